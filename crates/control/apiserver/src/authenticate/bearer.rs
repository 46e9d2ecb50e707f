//! Where a request has a token: in its `Authorization` header (RFC 6750), or among the subprotocols of a
//! WebSocket, because browsers cannot set that header there. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::{AUTHORIZATION, SEC_WEBSOCKET_PROTOCOL};
use http::{HeaderMap, HeaderValue};

/// What a subprotocol with a token begins with. The token follows in Base64 for URLs, without padding.
const SUBPROTOCOL: &str = "base64url.bearer.authorization.k8s.io.";

/// A request has a token that cannot be read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Unreadable;

/// Takes the token out of a request's headers. `None` when there is none. The subprotocol with it goes, so that it is not chosen.
pub(crate) fn take(headers: &mut HeaderMap) -> Result<Option<String>, Unreadable> {
    if let Some(value) = headers.get(AUTHORIZATION) {
        let text = value.to_str().map_err(|_| Unreadable)?;
        if let Some((scheme, token)) = text.trim().split_once(' ')
            && scheme.eq_ignore_ascii_case("bearer")
            && !token.trim().is_empty()
        {
            return Ok(Some(token.trim().to_owned()));
        }
    }
    of_subprotocol(headers)
}

fn of_subprotocol(headers: &mut HeaderMap) -> Result<Option<String>, Unreadable> {
    let offered: Vec<&str> = headers
        .get_all(SEC_WEBSOCKET_PROTOCOL)
        .into_iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .map(str::trim)
        .collect();
    let (tokens, others): (Vec<&str>, Vec<&str>) = offered
        .into_iter()
        .partition(|name| name.starts_with(SUBPROTOCOL));
    let token = match tokens.as_slice() {
        [] => return Ok(None),
        // The server must answer with a subprotocol, and that cannot be the token.
        [token] if !others.is_empty() => &token[SUBPROTOCOL.len()..],
        _ => return Err(Unreadable),
    };
    let token = URL_SAFE_NO_PAD.decode(token).map_err(|_| Unreadable)?;
    let token = String::from_utf8(token).map_err(|_| Unreadable)?;
    let others = HeaderValue::try_from(others.join(", ")).map_err(|_| Unreadable)?;
    headers.insert(SEC_WEBSOCKET_PROTOCOL, others);
    Ok(Some(token))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn headers(name: http::HeaderName, values: &[&str]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(&name, HeaderValue::from_str(value).unwrap());
        }
        headers
    }

    #[test]
    fn a_token_comes_in_the_authorization_header() {
        let taken = |value: &str| take(&mut headers(AUTHORIZATION, &[value]));
        assert_eq!(taken("Bearer a.b.c"), Ok(Some("a.b.c".into())));
        assert_eq!(taken("bearer  a.b.c "), Ok(Some("a.b.c".into())));
        assert_eq!(taken("Basic YTpi"), Ok(None));
        assert_eq!(taken("Bearer"), Ok(None));
        assert_eq!(take(&mut HeaderMap::new()), Ok(None));
    }

    #[test]
    fn a_token_comes_as_a_subprotocol_beside_another_one() {
        let token = format!("{SUBPROTOCOL}{}", URL_SAFE_NO_PAD.encode("a.b.c"));
        let mut both = headers(
            SEC_WEBSOCKET_PROTOCOL,
            &[&token, "v5.channel.k8s.io, other"],
        );
        assert_eq!(take(&mut both), Ok(Some("a.b.c".into())));
        let left: Vec<_> = both.get_all(SEC_WEBSOCKET_PROTOCOL).into_iter().collect();
        assert_eq!(left, ["v5.channel.k8s.io, other"]);
        let alone = take(&mut headers(SEC_WEBSOCKET_PROTOCOL, &[&token]));
        assert_eq!(alone, Err(Unreadable));
        let twice = take(&mut headers(SEC_WEBSOCKET_PROTOCOL, &[&token, &token, "x"]));
        assert_eq!(twice, Err(Unreadable));
        let bad = format!("{SUBPROTOCOL}???");
        let bad = take(&mut headers(SEC_WEBSOCKET_PROTOCOL, &[&bad, "x"]));
        assert_eq!(bad, Err(Unreadable));
    }
}

//! Text with variables of nginx.

use serde::{Deserialize, Serialize};

/// Text that is completed for each request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Template(Vec<Part>);

/// Text or a variable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Part {
    /// As it is.
    Text(String),
    /// `http` or `https`.
    Scheme,
    /// The host in lower case, without a port.
    Host,
    /// The host as the client has sent it.
    Authority,
    /// The method.
    Method,
    /// The address of the client.
    Source,
    /// Path and query.
    Target,
    /// Path and query, escaped for the value of a parameter.
    EscapedTarget,
    /// The normalised path.
    Path,
    /// `?` if there is a query.
    QueryMark,
    /// The query without `?`.
    Query,
    /// A group of the expression that matched the path.
    Group(u8),
}

impl Template {
    /// `None` if it has a variable that is not known, or other characters than printable ASCII.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return None;
        }
        let mut pieces = text.split('$');
        let mut parts = vec![Part::Text(pieces.next()?.to_owned())];
        for piece in pieces {
            let (name, rest) = match piece.bytes().next()? {
                b'{' => piece[1..].split_once('}')?,
                b'1'..=b'9' => piece.split_at(1),
                _ => {
                    let end = piece.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
                    piece.split_at(end.unwrap_or(piece.len()))
                }
            };
            parts.extend([Part::named(name)?, Part::Text(rest.to_owned())]);
        }
        parts.retain(|part| !matches!(part, Part::Text(text) if text.is_empty()));
        Some(Self(parts))
    }

    /// Its parts in order.
    #[must_use]
    pub fn parts(&self) -> &[Part] {
        &self.0
    }
}

impl Part {
    fn named(name: &str) -> Option<Self> {
        Some(match name {
            "scheme" | "pass_access_scheme" => Self::Scheme,
            "host" => Self::Host,
            "http_host" | "best_http_host" => Self::Authority,
            "request_method" => Self::Method,
            "remote_addr" => Self::Source,
            "request_uri" => Self::Target,
            "escaped_request_uri" => Self::EscapedTarget,
            "uri" => Self::Path,
            "is_args" => Self::QueryMark,
            "args" | "query_string" => Self::Query,
            _ => Self::Group(name.parse().ok().filter(|it| (1..=9).contains(it))?),
        })
    }
}

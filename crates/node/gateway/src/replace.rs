//! The changes of paths and URLs that Traefik's Middlewares make.

use crate::answer::Content;
use crate::exchange::Exchange;
use crate::limits::{REGEX_BYTES, REPLACEMENTS_COUNT};
use crate::path;
use crate::refusal::Refusal;
use http::{Method, Response, StatusCode, request::Parts};
use regex::{Regex, RegexBuilder};

pub(crate) struct Replace {
    regex: Regex,
    replacement: String,
}

impl Replace {
    pub(crate) fn new(pattern: &str, replacement: String) -> Result<Self, String> {
        let regex = RegexBuilder::new(pattern).size_limit(REGEX_BYTES).build();
        Ok(Self {
            regex: regex.map_err(|error| error.to_string())?,
            replacement,
        })
    }

    pub(crate) fn redirect(
        &self,
        permanent: bool,
        head: &Parts,
        exchange: &Exchange,
    ) -> Result<Option<Response<Content>>, Refusal> {
        let authority = exchange.host.to_str().map_err(|_| Refusal::BAD_HOST)?;
        let url = format!("{}://{authority}{}", exchange.scheme(), head.uri);
        let location = self
            .regex
            .replacen(&url, REPLACEMENTS_COUNT, &self.replacement);
        let status = match (permanent, head.method == Method::GET) {
            (true, true) => StatusCode::MOVED_PERMANENTLY,
            (true, false) => StatusCode::PERMANENT_REDIRECT,
            (false, true) => StatusCode::FOUND,
            (false, false) => StatusCode::TEMPORARY_REDIRECT,
        };
        (location != url)
            .then(|| Content::redirect(status, &location))
            .transpose()
    }

    pub(crate) fn change_path(&self, head: &mut Parts) -> Result<(), Refusal> {
        let old = path::normalise(head.uri.path())?;
        let new = self
            .regex
            .replacen(&old, REPLACEMENTS_COUNT, &self.replacement);
        head.uri = path::replace(&head.uri, path::rooted(new.into_owned())?)?;
        Ok(())
    }
}

pub(crate) fn strip_prefix(prefixes: &[String], head: &mut Parts) -> Result<(), Refusal> {
    let old = path::normalise(head.uri.path())?.into_owned();
    if let Some((prefix, rest)) = prefixes
        .iter()
        .find_map(|it| Some((it, old.strip_prefix(it)?)))
    {
        head.uri = path::replace(&head.uri, path::rooted(rest.to_owned())?)?;
        let prefix = prefix.parse().map_err(|_| Refusal::BAD_ROUTE)?;
        head.headers.append("x-forwarded-prefix", prefix);
    }
    Ok(())
}

//! The annotations that answer with a redirect.

use super::annotations::{Annotations, made_of, word};
use crate::steps::{Step, Template};
use crate::{Filter, PathChange, Redirect};

/// `permanent-redirect` or `temporal-redirect`, with its code.
pub(super) fn read(given: &mut Annotations<'_>, name: &str, usual: u16) -> Option<Step> {
    let status = given.take(&format!("{name}-code"), "from 300 to 308", |text| {
        text.parse().ok().filter(|code| (300..=308).contains(code))
    });
    let status = status.unwrap_or(usual);
    given.take(name, "a URL with known variables", |text| {
        if !is_url(text) && !text.starts_with('/') {
            return None;
        }
        Some(match as_filter(text) {
            Some(to) => Step::Filter(Filter::Redirect(Redirect { status, ..to })),
            None => Step::Redirect {
                status,
                location: Template::parse(text)?,
                keeps_query: false,
            },
        })
    })
}

/// A `rewrite-target` that is a URL. As in nginx, a `?` at its end drops the query.
pub(super) fn of_rewrite(target: &str) -> Option<Step> {
    let bare = Some(target.trim_end_matches('?')).filter(|it| is_url(it))?;
    Some(Step::Redirect {
        status: 302,
        location: Template::parse(bare)?,
        keeps_query: bare == target,
    })
}

/// nginx sends a request for `/app` to its location `/app/`.
pub(super) fn to_directory(path: &str) -> Filter {
    Filter::Redirect(Redirect {
        status: 301,
        path: Some(PathChange::Full(path.to_owned())),
        ..Redirect::default()
    })
}

pub(super) fn is_url(text: &str) -> bool {
    let scheme = text.split_once("://").map(|(scheme, _)| scheme);
    matches!(scheme, Some("http" | "https" | "$scheme"))
}

/// The forms that gateways of every version serve.
fn as_filter(text: &str) -> Option<Redirect> {
    let (scheme, rest) = text.split_once("://")?;
    Some(match rest.strip_suffix("$request_uri") {
        Some(host) => Redirect {
            scheme: Some(made_of(scheme, "")?),
            host: Some(made_of(host, "-.")?),
            ..Redirect::default()
        },
        None => Redirect {
            url: Some(word(text)?),
            ..Redirect::default()
        },
    })
}

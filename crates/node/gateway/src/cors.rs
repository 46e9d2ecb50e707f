//! Cross-origin resource sharing, as the Fetch standard defines it.

use http::{HeaderMap, HeaderValue, Method, header, request::Parts};
use pontoon_routes::Cors;

pub(crate) fn is_preflight(head: &Parts) -> bool {
    head.method == Method::OPTIONS
        && head.headers.contains_key(header::ORIGIN)
        && head
            .headers
            .contains_key(header::ACCESS_CONTROL_REQUEST_METHOD)
}

/// Adds to an answer what the origin of its request may do.
pub(crate) fn allow(cors: &Cors, head: &Parts, answer: &mut HeaderMap) {
    answer.append(header::VARY, HeaderValue::from_static("Origin"));
    answer.remove(header::ACCESS_CONTROL_ALLOW_ORIGIN);
    answer.remove(header::ACCESS_CONTROL_ALLOW_CREDENTIALS);
    let Some(origin) = head
        .headers
        .get(header::ORIGIN)
        .and_then(|origin| allowed(cors, origin))
    else {
        return;
    };
    answer.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    let mut set = |name, value: Option<HeaderValue>| {
        answer.extend(
            value
                .filter(|value| !value.is_empty())
                .map(|value| (Some(name), value)),
        );
    };
    let joined = |list: &[String]| list.join(", ").parse().ok();
    set(
        header::ACCESS_CONTROL_ALLOW_CREDENTIALS,
        cors.credentials.then(|| HeaderValue::from_static("true")),
    );
    set(header::ACCESS_CONTROL_EXPOSE_HEADERS, joined(&cors.expose));
    if is_preflight(head) {
        // With credentials, browsers take a `*` literally.
        let granted = |list: &[String], asked| {
            if list.iter().any(|item| item == "*") {
                head.headers.get(asked).cloned()
            } else {
                joined(list)
            }
        };
        set(
            header::ACCESS_CONTROL_ALLOW_METHODS,
            granted(&cors.methods, header::ACCESS_CONTROL_REQUEST_METHOD),
        );
        set(
            header::ACCESS_CONTROL_ALLOW_HEADERS,
            granted(&cors.headers, header::ACCESS_CONTROL_REQUEST_HEADERS),
        );
        set(
            header::ACCESS_CONTROL_MAX_AGE,
            Some(cors.max_age_seconds.into()),
        );
    }
}

/// A lone `*` is answered as `*`, so that not every page can read with a user's cookies.
fn allowed(cors: &Cors, origin: &HeaderValue) -> Option<HeaderValue> {
    let text = origin.to_str().ok()?;
    let names = |pattern: &String| match pattern.split_once('*') {
        Some(("", "")) => false,
        Some((start, end)) => text
            .strip_prefix(start)
            .is_some_and(|rest| rest.ends_with(end)),
        None => pattern.eq_ignore_ascii_case(text),
    };
    if cors.origins.iter().any(names) {
        return Some(origin.clone());
    }
    cors.origins
        .iter()
        .any(|pattern| pattern == "*")
        .then(|| HeaderValue::from_static("*"))
}

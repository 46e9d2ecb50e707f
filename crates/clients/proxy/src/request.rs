//! What a request is, as far as it matters for asking it again. Pure.

use http::{HeaderMap, Method, header};

/// How a request may be passed on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Reads, or may be done again without harm: asked of one server after another until one answers.
    Repeatable,
    /// Writes one object: gets an id, under which the cluster does it once, and is then repeatable.
    Write,
    /// A watch: goes on at another server from the last event.
    Watch,
    /// A stream that cannot be begun in its middle (logs that are followed): another server is asked until it begins.
    Stream,
    /// gRPC, whose clients repeat by themselves: passed on once.
    Grpc,
    /// Switches protocols (exec, attach, port-forward): a connection of its own.
    Upgrade,
}

/// What a request is.
#[must_use]
pub fn kind(method: &Method, path: &str, query: &str, headers: &HeaderMap) -> Kind {
    let media = headers
        .get(header::CONTENT_TYPE)
        .map_or(&b""[..], |value| value.as_bytes());
    if media.starts_with(b"application/grpc") {
        return Kind::Grpc;
    }
    if headers.contains_key(header::UPGRADE) {
        return Kind::Upgrade;
    }
    match *method {
        Method::GET | Method::HEAD if flag(query, "watch") => Kind::Watch,
        Method::GET | Method::HEAD if flag(query, "follow") => Kind::Stream,
        Method::POST | Method::PUT | Method::PATCH => Kind::Write,
        // Deleting a collection is many writes, takes no id, and twice is as good as once.
        Method::DELETE if names_object(path) => Kind::Write,
        _ => Kind::Repeatable,
    }
}

/// Whether a flag is set, as Kubernetes reads it.
fn flag(query: &str, name: &str) -> bool {
    pairs(query).any(|(key, value)| key == name && !matches!(value, "0" | "false"))
}

/// The parameters of a query, as they were written.
pub(crate) fn pairs(query: &str) -> impl Iterator<Item = (&str, &str)> {
    query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

/// Whether a path is one object's: `/api/VERSION/...` or `/apis/GROUP/VERSION/...`, and then `[namespaces/NAMESPACE/]RESOURCE/NAME`.
fn names_object(path: &str) -> bool {
    let mut segments = path.split('/').filter(|segment| !segment.is_empty());
    let root = match segments.next() {
        Some("api") => 1,
        Some("apis") => 2,
        _ => return false,
    };
    let rest: Vec<&str> = segments.skip(root).collect();
    match rest.as_slice() {
        ["namespaces", _, _] => false,
        rest => rest.len() >= 2,
    }
}

/// A query without some parameters, and with others.
#[must_use]
pub fn with(query: &str, without: &[&str], more: &[(&str, &str)]) -> String {
    let kept = pairs(query).filter(|(key, _)| !without.contains(key));
    let more = more.iter().copied();
    let pairs: Vec<String> = kept
        .chain(more)
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    pairs.join("&")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn of(method: Method, uri: &str) -> Kind {
        let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
        kind(&method, path, query, &HeaderMap::new())
    }

    #[test]
    fn a_request_is_known_by_its_method_and_place() {
        let maps = "/api/v1/namespaces/default/configmaps";
        assert_eq!(of(Method::GET, maps), Kind::Repeatable);
        assert_eq!(of(Method::GET, "/api/v1/pods?watch=true&x=1"), Kind::Watch);
        assert_eq!(of(Method::GET, "/api/v1/pods?watch=0"), Kind::Repeatable);
        let log = "/api/v1/namespaces/default/pods/p/log?follow=true";
        assert_eq!(of(Method::GET, log), Kind::Stream);
        assert_eq!(of(Method::POST, maps), Kind::Write);
        assert_eq!(of(Method::PATCH, &format!("{maps}/x")), Kind::Write);
    }

    #[test]
    fn only_the_deletion_of_one_object_is_one_write() {
        for (path, one) in [
            ("/api/v1/namespaces/default/configmaps/x", true),
            ("/api/v1/namespaces/default/configmaps", false),
            ("/api/v1/namespaces/default", true),
            ("/api/v1/nodes/n", true),
            ("/api/v1/nodes", false),
            ("/apis/apps/v1/namespaces/a/deployments/d", true),
            ("/apis/apps/v1/namespaces/a/deployments", false),
            ("/apis/node.k8s.io/v1/runtimeclasses/r", true),
            ("/apis/node.k8s.io/v1/runtimeclasses", false),
        ] {
            let expected = if one { Kind::Write } else { Kind::Repeatable };
            assert_eq!(of(Method::DELETE, path), expected, "{path}");
        }
    }

    #[test]
    fn a_query_keeps_what_is_not_replaced_as_it_was_written() {
        let query = "labelSelector=a%3Db&resourceVersion=7&watch=1";
        let resumed = with(query, &["resourceVersion"], &[("resourceVersion", "9")]);
        assert_eq!(resumed, "labelSelector=a%3Db&watch=1&resourceVersion=9");
    }
}

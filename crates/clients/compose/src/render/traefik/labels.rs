//! Traefik's labels, grouped by the router, service or middleware that they describe.

use crate::node::Node;
use std::collections::BTreeMap;

/// By the rest of the label in lower case, such as `tls.certresolver`.
pub(super) type Options<'a> = BTreeMap<String, &'a Node>;
/// By name in lower case.
pub(super) type Section<'a> = BTreeMap<String, Options<'a>>;

/// The labels of a service that Traefik would read.
pub(super) fn of(service: &Node) -> Options<'_> {
    let mut all = Options::new();
    for (key, node) in service
        .entries("labels")
        .chain(service.entries("deploy.labels"))
    {
        if let Some(rest) = key.to_lowercase().strip_prefix("traefik.") {
            all.insert(rest.to_owned(), node);
        }
    }
    if all.contains_key("enable") && !word(&all, "enable").eq_ignore_ascii_case("true") {
        all.clear();
    }
    all
}

pub(super) fn section<'a>(labels: &Options<'a>, prefix: &str) -> Section<'a> {
    let mut all = Section::new();
    for (key, node) in labels {
        if let Some((name, option)) = key.strip_prefix(prefix).and_then(|it| it.split_once('.')) {
            all.entry(name.to_owned())
                .or_default()
                .insert(option.to_owned(), *node);
        }
    }
    all
}

pub(super) fn word<'a>(options: &Options<'a>, key: &str) -> &'a str {
    options
        .get(key)
        .copied()
        .and_then(Node::scalar)
        .unwrap_or_default()
}

pub(super) fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|it| !it.is_empty())
}

/// A name without the provider that reads labels.
pub(super) fn local(name: &str) -> String {
    name.trim_end_matches("@docker")
        .trim_end_matches("@swarm")
        .to_lowercase()
}

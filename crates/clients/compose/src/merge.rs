//! Lays one file or service over another. Both are in their long form.

use crate::node::{Content, Node, Tag};
use std::collections::BTreeMap;

/// `key` is the one that has both values.
pub(crate) fn merge(base: &mut Node, over: Node, key: &str) {
    let is_other_log =
        key == "logging" && driver(base).zip(driver(&over)).is_some_and(|(a, b)| a != b);
    let is_command = matches!(key, "command" | "entrypoint" | "test")
        && !matches!(base.content, Content::Map(_));
    if over.tag.is_some() || base.tag == Some(Tag::Reset) || is_command || is_other_log {
        *base = over;
        return;
    }
    match (&mut base.content, over.content) {
        (_, Content::Null) => {}
        (Content::List(items), Content::List(more)) => items.extend(more),
        (Content::Map(map), Content::Map(more)) => {
            let is_pairs = matches!(key, "environment" | "args" | "labels");
            for (name, value) in more {
                match map.get_mut(&name) {
                    Some(known) if !(is_pairs && value.is_null()) => merge(known, value, &name),
                    _ => drop(map.insert(name, value)),
                }
            }
        }
        (_, content) => *base = Node { content, ..over },
    }
}

fn driver(logging: &Node) -> Option<&str> {
    logging
        .get("driver")
        .filter(|it| it.tag != Some(Tag::Reset))?
        .scalar()
}

/// Removes what was reset, and items that a later one replaces.
pub(crate) fn settle(node: &mut Node, key: &str) {
    node.tag = None;
    match &mut node.content {
        Content::Map(map) => {
            map.retain(|_, it| it.tag != Some(Tag::Reset));
            map.iter_mut().for_each(|(key, it)| settle(it, key));
        }
        Content::List(items) if !matches!(key, "command" | "entrypoint" | "test") => {
            let mut places = BTreeMap::new();
            for item in std::mem::take(items)
                .into_iter()
                .filter(|it| it.tag != Some(Tag::Reset))
            {
                let place = *places.entry(identity(&item, key)).or_insert(items.len());
                match items.get_mut(place) {
                    Some(earlier) => *earlier = item,
                    None => items.push(item),
                }
            }
        }
        _ => {}
    }
}

fn identity(item: &Node, key: &str) -> String {
    let word = |key| item.word(key).unwrap_or_default();
    match key {
        "volumes" | "secrets" | "configs" => word("target").to_owned(),
        "ports" => ["host_ip", "published", "target", "protocol"]
            .map(word)
            .join(" "),
        _ => item.json().to_string(),
    }
}

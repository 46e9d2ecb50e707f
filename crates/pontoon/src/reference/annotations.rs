//! Annotations and labels. `annotations.txt` explains them, and must name exactly those of the sources.

use super::{SOURCES, check, table};
use regex::Regex;
use std::collections::BTreeSet;

const HEAD: &str = "\
# Annotations and labels

These are Pontoon's own. Values are strings, so put `\"true\"` and numbers in quotes. Those of ingress-nginx
that Pontoon follows are in [Ingress](../reference/ingress-annotations.md#annotations).
";

/// Headings, and under each `KEY | ON | MEANING`.
const EXPLAINED: &str = include_str!("annotations.txt");

/// Strings that only look like a key: paths, and labels inside containerd.
const OTHERS: &[&str] = &[
    "pontoon/attempt",
    "pontoon/epochs",
    "pontoon/proxy",
    "pontoon/sandbox",
    "pontoon/state-dir",
];

fn row(line: &str) -> [String; 3] {
    let cells: Vec<&str> = line.split(" | ").collect();
    let [key, on, meaning] = cells[..] else {
        panic!("not KEY | ON | MEANING: {line}");
    };
    [format!("`{key}`"), on.to_owned(), meaning.to_owned()]
}

#[test]
fn every_key_of_the_sources_is_explained_and_every_explained_one_exists() {
    let literal = Regex::new(r#""((?:[a-z-]+\.)*pontoon/[a-z][a-z0-9-]+[a-z0-9])["=]"#).unwrap();
    let found = SOURCES
        .values()
        .flat_map(|text| literal.captures_iter(text));
    let mut used: BTreeSet<&str> = found.map(|it| it.get(1).unwrap().as_str()).collect();
    let rows = EXPLAINED.lines().filter_map(|line| line.split_once(" | "));
    for (key, _) in rows {
        // Some keys are put together from a prefix and a name.
        let (prefix, name) = key.split_once('/').unwrap();
        let parts = [format!("\"{prefix}\""), format!("\"{name}\"")];
        let has = |text: &String| text.contains(key) || parts.iter().all(|it| text.contains(it));
        assert!(
            used.remove(key) || SOURCES.values().any(has),
            "no source has {key}"
        );
    }
    used.retain(|key| !OTHERS.contains(key));
    assert!(
        used.is_empty(),
        "add to src/reference/annotations.txt: {used:#?}"
    );
}

#[test]
fn the_page_is_current() {
    let mut page = HEAD.to_owned();
    for section in EXPLAINED.split("\n\n") {
        let (heading, rows) = section.split_once('\n').unwrap();
        page += &format!("\n## {heading}\n");
        page += &table(["key", "on", "meaning"], rows.lines().map(row));
    }
    check("annotations", &page);
}

//! The manual stays short. Words are counted as by `wc -w`, with code and tables.

use super::links::pages;
use pontoon_tests::root;
use std::fs;
use std::path::Path;

const MANUAL_WORDS: usize = 55_000;
const GUIDE_WORDS: usize = 1_200;
const VERSION_WORDS: usize = 1_000;

/// The pages of docs/reference that `make reference` writes.
const GENERATED: [&str; 6] = [
    "annotations",
    "commands",
    "grpc",
    "metrics",
    "ports",
    "settings",
];

/// A test writes the part of a page that follows this.
const GENERATED_REST: &str = "<!-- `UPDATE_TESTDATA=1";

fn words(page: &Path) -> usize {
    let text = fs::read_to_string(page).unwrap();
    text.split(GENERATED_REST)
        .next()
        .unwrap()
        .split_whitespace()
        .count()
}

#[test]
fn the_written_pages_for_users_keep_their_budget() {
    let docs = root().join("docs");
    let generated = GENERATED.map(|name| docs.join(format!("reference/{name}.md")));
    let mut written = pages(&docs);
    written.retain(|page| {
        !generated.contains(page)
            && !["adr", "contributing"]
                .iter()
                .any(|it| page.starts_with(docs.join(it)))
    });
    written.extend(["README.md", "SECURITY.md"].map(|name| root().join(name)));
    let total: usize = written.iter().map(|page| words(page)).sum();
    assert!(total <= MANUAL_WORDS, "the manual has {total} words");
}

#[test]
fn no_guide_is_long() {
    for folder in ["docs/guides", "docs/getting-started"] {
        for page in pages(&root().join(folder)) {
            let count = words(&page);
            assert!(count <= GUIDE_WORDS, "{} has {count} words", page.display());
        }
    }
}

#[test]
fn the_changelog_of_each_version_is_brief() {
    let text = fs::read_to_string(root().join("CHANGELOG.md")).unwrap();
    for version in text.split("\n## ") {
        let (title, count) = (
            version.lines().next().unwrap(),
            version.split_whitespace().count(),
        );
        assert!(count <= VERSION_WORDS, "{title} has {count} words");
    }
}

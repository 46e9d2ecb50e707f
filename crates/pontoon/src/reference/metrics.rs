//! Metrics, from the constants with their names and the macros that describe and record them. A
//! running program knows the labels of a metric only after it has happened, so the sources are read.

use super::{SOURCES, check, table};
use regex::Regex;
use std::collections::{BTreeMap, BTreeSet};

const HEAD: &str = "\
# Metrics

These are Pontoon's own Prometheus metrics. Histograms of times have buckets from 50 µs to 30 s. Only the
leader has those of `reconcile`, `scheduler` and `acme`. The usual `process_*` metrics exist as well.
[The guide](../guides/metrics.md) explains scraping, alerts, and the series that have Kubernetes' names.
";

fn package(path: &str) -> &str {
    path.split("/src/").next().unwrap()
}

/// The labels by crate and constant.
fn labels() -> BTreeMap<(&'static str, &'static str), BTreeSet<String>> {
    let recorded =
        Regex::new(r"[^_](?:counter|gauge|histogram)!\(\s*(?:\w+::)*(\w+),([^;!]*=>)").unwrap();
    // A collector writes the text format itself.
    let written = Regex::new(r#""\{([A-Z_]+)\}\{\{(.*)\}\} "#).unwrap();
    let label = Regex::new(r#"(\w+)(?:" =>|=[{\\])"#).unwrap();
    let mut all = BTreeMap::<_, BTreeSet<String>>::new();
    for (path, text) in SOURCES.iter().filter(|(_, text)| text.contains("metrics")) {
        let uses = recorded
            .captures_iter(text)
            .chain(written.captures_iter(text));
        for (_, [constant, rest]) in uses.map(|it| it.extract()) {
            let names = label.captures_iter(rest).map(|it| format!("`{}`", &it[1]));
            all.entry((package(path), constant))
                .or_default()
                .extend(names);
        }
    }
    all
}

#[test]
fn the_page_is_current() {
    let named = Regex::new(r#"const (\w+): &str =\s*"(pontoon_([a-z]+)_[a-z_]*[a-z])""#).unwrap();
    let described = Regex::new(r#"describe_(\w+)!?\(\s*(?:f,\s*)?(\w+),[^"]*"([^"]*)""#).unwrap();
    let labels = labels();
    let mut components = BTreeMap::<&str, BTreeSet<[String; 4]>>::new();
    for (path, text) in SOURCES.iter() {
        for (_, [constant, name, component]) in named.captures_iter(text).map(|it| it.extract()) {
            let found = described.captures_iter(text).find(|it| it[2] == *constant);
            let found = found.unwrap_or_else(|| panic!("{path} does not describe {name}"));
            let own = labels.get(&(package(path), constant)).into_iter().flatten();
            components.entry(component).or_default().insert([
                format!("`{name}`"),
                found[1].to_owned(),
                own.cloned().collect::<Vec<_>>().join(", "),
                found[3].trim_end_matches('.').to_owned(),
            ]);
        }
    }
    let mut page = HEAD.to_owned();
    for (component, rows) in components {
        page += &format!("\n## {component}\n");
        page += &table(["name", "type", "labels", "meaning"], rows);
    }
    check("metrics", &page);
}

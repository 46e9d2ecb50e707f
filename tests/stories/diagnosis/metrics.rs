//! What docs/reference/metrics.md says of metrics is what there is.

use crate::files::files;
use pontoon_tests::{Cluster, root};
use std::collections::BTreeSet;
use std::path::Path;

fn documented() -> BTreeSet<String> {
    let text = std::fs::read_to_string(root().join("docs/reference/metrics.md")).unwrap();
    let rows = text.lines().filter_map(|line| line.strip_prefix("| `"));
    let names = rows.filter_map(|row| row.split_once('`').map(|(name, _)| name));
    names
        .filter(|name| name.starts_with("pontoon_") && !name.contains(' '))
        .filter(|name| name.chars().all(|c| c.is_ascii_lowercase() || c == '_'))
        .map(str::to_owned)
        .collect()
}

/// Names in the product's sources that are formed as metrics' are: `pontoon_<component>_<noun>…`.
fn counted(folder: &Path, names: &mut BTreeSet<String>) {
    for path in files(folder) {
        if path.extension().is_none_or(|extension| extension != "rs") {
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        let product = text.split("#[cfg(test)]").next().unwrap();
        let literals = product.split('"').filter(|word| {
            word.starts_with("pontoon_")
                && word.matches('_').count() >= 2
                && !word.ends_with('_')
                && word.chars().all(|c| c.is_ascii_lowercase() || c == '_')
        });
        names.extend(literals.map(str::to_owned));
    }
}

#[test]
fn every_metric_is_documented_and_every_documented_one_exists() {
    let mut names = BTreeSet::new();
    for folder in crate::project::layers::crates().values() {
        counted(&folder.join("src"), &mut names);
    }
    assert!(names.len() > 50, "{names:?}");
    assert_eq!(names, documented());
}

#[test]
fn a_running_cluster_says_what_each_of_its_metrics_is() {
    let cluster = Cluster::start();
    let text = cluster.kubectl(["get", "--raw", "/metrics"]).ok();
    let said = |what: &str| -> BTreeSet<&str> {
        let lines = text.lines().filter_map(|line| line.strip_prefix(what));
        let names = lines.filter_map(|line| line.split(' ').next());
        names.filter(|name| name.starts_with("pontoon_")).collect()
    };
    let (typed, described) = (said("# TYPE "), said("# HELP "));
    let mute: Vec<_> = typed.difference(&described).collect();
    assert!(mute.is_empty(), "without a description: {mute:?}");
    let documented = documented();
    for name in &typed {
        assert!(documented.contains(*name), "{name} is not documented");
    }
    for line in text
        .lines()
        .filter(|line| line.starts_with("# TYPE pontoon_"))
    {
        let is_total = line.contains("_total ");
        assert_eq!(line.ends_with(" counter"), is_total, "{line}");
    }
    let version = cluster.kubectl(["get", "--raw", "/version"]).ok();
    let version: serde_json::Value = serde_json::from_str(&version).unwrap();
    let [major, minor, git] = ["major", "minor", "gitVersion"].map(|it| &version[it]);
    let build = format!("kubernetes_build_info{{major={major},minor={minor},git_version={git}}} 1");
    assert!(text.contains(&build), "{text}");
    // What an operator looks at first.
    assert!(text.contains("\npontoon_consensus_leader 1\n"), "{text}");
}

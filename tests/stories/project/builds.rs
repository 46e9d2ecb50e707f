//! Everything is compiled once, and no manifest hides a test.

use pontoon_tests::root;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    kind: Vec<String>,
    src_path: PathBuf,
    test: bool,
    doctest: bool,
}

fn cargo(words: &str) -> String {
    let mut command = Command::new(env!("CARGO"));
    let command = command.args(words.split(' ')).arg("--locked");
    let output = command.current_dir(root()).output().unwrap();
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "cargo {words}: {complaint}");
    String::from_utf8(output.stdout).unwrap()
}

/// Each package that this selection builds, with its features.
fn features(selection: &str) -> BTreeSet<String> {
    let tree = cargo(&format!(
        "tree --prefix=none --format={{p}}:{{f}} {selection}"
    ));
    let lines = tree.lines().map(|line| line.trim_end_matches(" (*)"));
    lines.map(str::to_owned).collect()
}

#[test]
fn the_program_and_the_tests_have_one_set_of_features() {
    let program = features("-p pontoon -p pontoon-features --edges=normal,build");
    let tests = features("--workspace --edges=normal,build,dev");
    let different: Vec<_> = program.difference(&tests).collect();
    assert!(
        different.is_empty(),
        "the tests give these more features; add their cause to tests/features/Cargo.toml: {different:#?}"
    );
}

#[test]
fn a_release_has_no_feature_of_tests() {
    let has_one = |line: &&String| line.contains("test-util") || line.contains("seeded-bugs");
    let release = features("-p pontoon -p pontoon-remote --edges=normal,build");
    assert_eq!(release.iter().find(has_one), None);
}

/// The Rust files of a library or program.
fn sources(target: &Target) -> Vec<String> {
    fn below(path: &Path) -> Vec<String> {
        match fs::read_dir(path) {
            Ok(entries) => entries.flat_map(|it| below(&it.unwrap().path())).collect(),
            Err(_) if path.extension().is_some_and(|it| it == "rs") => {
                vec![fs::read_to_string(path).unwrap()]
            }
            Err(_) => Vec::new(),
        }
    }
    let first = &target.src_path;
    if first.ends_with("lib.rs") || first.ends_with("main.rs") {
        below(first.parent().unwrap())
    } else {
        [below(first), below(&first.with_extension(""))].concat()
    }
}

fn has_unit_test(source: &str) -> bool {
    let mut lines = source.lines().map(str::trim_start);
    lines.any(|line| line.starts_with("#[test]") || line.starts_with("#[tokio::test"))
}

fn has_doctest(source: &str) -> bool {
    let fences = source.lines().filter_map(|line| {
        let line = line.trim_start();
        let comment = line.strip_prefix("///").or(line.strip_prefix("//!"))?;
        comment.trim_start().strip_prefix("```")
    });
    let mut opening = fences.step_by(2);
    opening.any(|language| !["text", "sh", "yaml", "json", "toml"].contains(&language))
}

#[test]
fn a_crate_has_a_program_of_unit_tests_and_a_pass_of_doctests_exactly_if_it_has_such_tests() {
    let metadata = cargo("metadata --no-deps --format-version=1");
    let metadata: Metadata = serde_json::from_str(&metadata).unwrap();
    let mut wrong = Vec::new();
    for Package { name, targets } in &metadata.packages {
        for target in targets {
            let sources = sources(target);
            let has = |test: fn(&str) -> bool| sources.iter().any(|source| test(source));
            let is_library = target.kind == ["lib"];
            if (is_library || target.kind == ["bin"]) && target.test != has(has_unit_test) {
                wrong.push(format!("{name}: set `test = {}`", !target.test));
            }
            if is_library && target.doctest != has(has_doctest) {
                wrong.push(format!("{name}: set `doctest = {}`", !target.doctest));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

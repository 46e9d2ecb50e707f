//! In the crates that have many subjects, the top modules import each other in no circle.

use super::sources::{Sources, sources};
use regex::Regex;
use std::collections::{BTreeMap, BTreeSet};

const CRATES: [&str; 9] = [
    "agent",
    "volumes",
    "node-service",
    "successors",
    "image-control",
    "volume-control",
    "cli",
    "operations",
    "compose-client",
];

type Imports<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// The code of a crate's modules, without the re-exports that keep released paths.
fn modules(name: &str) -> Sources {
    let released = Regex::new(r"(?m)^pub use crate::compat::[^;]*;").unwrap();
    let all = sources(name).into_iter().filter(|it| it.0 != "lib.rs");
    all.map(|(path, code)| (path, released.replace_all(&code, "").into()))
        .collect()
}

fn subject(path: &str) -> &str {
    path.split(['/', '.']).next().unwrap()
}

/// The first name of a path, or of each path in `{…}`.
fn first_names<'a>(tokens: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let (mut names, mut depth, mut before) = (Vec::new(), 0, ",");
    for token in tokens {
        match token {
            "{" => depth += 1,
            "}" => depth -= 1,
            name if depth <= 1 && matches!(before, "," | "{") => names.push(name),
            _ => {}
        }
        if depth == 0 {
            break;
        }
        before = token;
    }
    names
}

fn imports(sources: &Sources) -> Imports<'_> {
    let [start, token, defined, extended] = [
        r"\bcrate::|\b(super::)+",
        r"\w+|\S",
        r"\b(?:struct|enum) (\w+)",
        r"(?m)^impl(?:<.*?>)? (?:\w+::)*(\w+)(?:<[^>]*>)? \{",
    ]
    .map(|it| Regex::new(it).unwrap());
    let (mut imports, mut owners) = (Imports::new(), Imports::new());
    for (path, code) in sources {
        let used = imports.entry(subject(path)).or_default();
        let to_root = "super::".repeat(path.split('/').count());
        for found in start.find_iter(code) {
            if ["crate::", &to_root].contains(&found.as_str()) {
                used.extend(first_names(
                    token.find_iter(&code[found.end()..]).map(|it| it.as_str()),
                ));
            }
        }
        used.remove(subject(path));
        for (_, [name]) in defined.captures_iter(code).map(|it| it.extract()) {
            owners.entry(name).or_default().insert(subject(path));
        }
    }
    // The owner of a type can call its methods without an import, wherever they are written.
    for (path, code) in sources {
        for found in extended.captures_iter(code) {
            let others = owners
                .get(&found[1])
                .filter(|it| !it.contains(subject(path)));
            for owner in others.into_iter().flatten() {
                imports.entry(owner).or_default().insert(subject(path));
            }
        }
    }
    imports
}

/// The subjects of one circle, or none.
fn circle(sources: &Sources) -> Vec<&str> {
    let mut left = imports(sources);
    for name in left.values().flatten() {
        assert!(
            left.contains_key(name),
            "import crate::{name} from its subject, not through lib.rs"
        );
    }
    while let Some((&lowest, _)) = left.iter().find(|(_, used)| used.is_empty()) {
        left.remove(lowest);
        left.values_mut().for_each(|used| _ = used.remove(lowest));
    }
    let mut way = Vec::from_iter(left.keys().next().copied());
    while let Some(next) = way.last().and_then(|last| left[last].first()) {
        if let Some(start) = way.iter().position(|it| it == next) {
            return way.split_off(start);
        }
        way.push(next);
    }
    way
}

#[test]
fn subjects_import_each_other_in_no_circle() {
    for name in CRATES {
        assert_eq!(circle(&modules(name)), [""; 0], "a circle in {name}");
    }
}

#[test]
fn a_circle_is_found_however_it_is_written() {
    let agent = modules("agent");
    for (path, code) in [
        ("cluster/new.rs", "use crate::session::Session;"),
        ("cluster/new.rs", "use crate::{limits::{A, B},\n session};"),
        ("cluster/new.rs", "fn f() { super::super::session::f() }"),
        ("session/new.rs", "impl Cluster {}"),
    ] {
        let mut changed = agent.clone();
        changed.insert(path.into(), code.into());
        assert_eq!(circle(&changed), ["cluster", "session"], "{code}");
    }
    let long = [
        ("a.rs", "crate::b"),
        ("b.rs", "super::c"),
        ("c.rs", "crate::a"),
    ];
    let long = Sources::from(long.map(|(path, code)| (path.into(), code.into())));
    assert_eq!(circle(&long), ["a", "b", "c"]);
}

#[test]
fn alerts_do_not_depend_on_the_command() {
    let mut alerts = sources("pontoon");
    alerts.retain(|path, _| subject(path) == "alerts");
    assert!(!alerts.is_empty());
    for (path, code) in alerts {
        assert!(!code.contains("pontoon_cli::"), "{path}");
    }
}

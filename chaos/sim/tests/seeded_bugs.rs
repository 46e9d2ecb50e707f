//! Every known mistake, built in, is caught; those of the verb layer by the invariant that is there for each. The true program passes
//! the very seed. One program has them all: which it makes is chosen when it is started.
#![cfg(feature = "seeded-bugs")]
#![allow(clippy::unwrap_used)]

use std::process::Command;

/// Seeds within which a mistake must show. Most do within ten, the rarest in one of a thousand.
const SEEDS: u64 = 2_000;

/// Mistakes that show at one rare moment, and the sort of runs that has many of them.
const RARE: [(&str, &str); 5] = [
    ("kept-data-is-free", "--sort=mistakes"),
    ("drain-skips-deleted-claim", "--sort=mistakes"),
    ("restore-ignores-drain", "--sort=mistakes"),
    ("restore-ignores-requests", "--sort=mistakes"),
    ("snapshot-behind", "--sort=lean"),
];

/// Mistakes without an effect. openraft 0.10.2 purges nothing that a stream may still read, and counts
/// an answer for the earliest append that it covers.
const HARMLESS: [&str; 3] = ["gap-in-append", "old-answer-counts", "purged-awaited"];

/// The invariants that mistakes of the verb layer, of restores and of drains break.
const BREAKS: [(&str, &str); 10] = [
    ("kept-data-is-free", "newest data"),
    ("drain-skips-deleted-claim", "nothing is left"),
    ("restore-ignores-drain", "the pod can run"),
    ("restore-ignores-requests", "the pod can run"),
    ("update-unconditional", "no lost update"),
    ("page-of-present", "pages of one revision"),
    ("present-assumed", "fresh reads"),
    ("revision-not-awaited", "fresh reads"),
    ("watch-repeats", "streams = log"),
    ("leaving-untold", "streams = log"),
];

#[test]
fn every_known_mistake_is_caught() {
    let bugs = simulate(&["--bugs"]).1;
    assert!(bugs.lines().count() >= 25, "{bugs}");
    let mut missed = Vec::new();
    println!("not sought, because openraft prevents them: {HARMLESS:?}");
    for bug in bugs.lines().filter(|bug| !HARMLESS.contains(bug)) {
        let sort = RARE
            .iter()
            .find(|(of, _)| of == &bug)
            .map(|(_, sort)| *sort);
        let breaks = BREAKS.iter().find(|(of, _)| of == &bug);
        let seed = search(bug, sort, breaks.map(|(_, invariant)| *invariant));
        println!("{bug}: seed {seed:?}");
        let passes_without = seed.is_some_and(|seed| {
            let from = format!("--from={seed}");
            let alone = ["--seeds=1", &from].into_iter().chain(sort);
            !simulate(&alone.collect::<Vec<_>>()).0
        });
        if !passes_without {
            missed.push((bug, seed));
        }
    }
    assert!(
        missed.is_empty(),
        "not caught within {SEEDS} seeds, by another invariant, or in a seed that fails without the mistake: {missed:#?}"
    );
}

/// A seed that fails with a mistake. Another invariant may see it first; the search then goes on.
fn search(bug: &str, sort: Option<&str>, invariant: Option<&str>) -> Option<u64> {
    let mut next = 1;
    while next <= SEEDS {
        let (from, seeds) = (next.to_string(), (SEEDS + 1 - next).to_string());
        let arguments = ["--from", &from, "--seeds", &seeds, "--bug", bug];
        let (caught, told) = simulate(&arguments.into_iter().chain(sort).collect::<Vec<_>>());
        if !caught {
            break;
        }
        let seed: u64 = told.split_whitespace().nth(1).unwrap().parse().unwrap();
        let first = told.split("\nagain:").next().unwrap();
        if invariant.is_none_or(|it| first.contains(&format!("  {it}:"))) {
            return Some(seed);
        }
        next = seed + 1;
    }
    None
}

/// Runs the simulator; says whether it found something, and what it printed.
fn simulate(arguments: &[&str]) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_pontoon-sim"))
        .args(arguments)
        .output()
        .unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    let found = told.contains(" failed:");
    assert_eq!(output.status.success(), !found, "{told}");
    (found, told)
}

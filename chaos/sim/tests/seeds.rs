//! A short campaign, the seeds that once found something, and the simulator's own promise: one seed, one trace.
#![allow(clippy::unwrap_used)]

use std::process::{Command, Output};

fn simulate(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_pontoon-sim"))
        .args(arguments)
        .output()
        .unwrap()
}

#[track_caller]
fn passes(output: &Output) {
    let told = String::from_utf8_lossy(&output.stdout);
    let erred = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{told}{erred}");
}

#[test]
fn one_seed_gives_one_trace() {
    passes(&simulate(&["--twice", "--from", "5000", "--seeds", "4"]));
}

#[test]
fn no_invariant_breaks_in_a_short_campaign() {
    // The same seeds each time: what fails is the change that is tested. `make sim` looks for more.
    let output = simulate(&["--from=6000", "--seeds=16"]);
    passes(&output);
    let summary = String::from_utf8_lossy(&output.stdout);
    assert!(summary.contains("16 seeds in"), "{summary}");
    assert!(!summary.contains("inside a transaction: 0\n"), "{summary}");
}

#[test]
fn members_come_back_from_older_disks_and_nothing_is_lost() {
    let output = simulate(&["--sort=rollback", "--from=1", "--seeds=8"]);
    passes(&output);
    let summary = String::from_utf8_lossy(&output.stdout);
    assert!(summary.contains("Rollback"), "{summary}");
}

#[test]
fn members_catch_up_after_connections_broke_inside_a_write() {
    let output = simulate(&["--sort=torn", "--from=81", "--seeds=8"]);
    passes(&output);
    let summary = String::from_utf8_lossy(&output.stdout);
    assert!(summary.contains("Tear"), "{summary}");
}

#[test]
fn large_entries_are_committed_on_narrow_links_and_the_run_repeats() {
    let output = simulate(&["--sort=narrow", "--twice", "--from=1", "--seeds=3"]);
    passes(&output);
    let summary = String::from_utf8_lossy(&output.stdout);
    assert!(summary.contains("\"Narrow\": 3"), "{summary}");
}

#[test]
fn seeds_that_found_bugs_find_no_more() {
    for line in include_str!("../seeds.txt").lines() {
        let mut words = line.split_whitespace();
        let seed = words.next().filter(|seed| !seed.starts_with('#'));
        let Some(seed) = seed else { continue };
        match words.next() {
            Some(sort @ ("bare" | "lean" | "storage")) => {
                passes(&simulate(&["--sort", sort, "--seed", seed]));
            }
            Some("any") => passes(&simulate(&["--seed", seed])),
            _ => passes(&simulate(&["--sort", "plain", "--seed", seed])),
        }
    }
}

#[test]
fn new_leaders_take_over_each_kind_of_work_and_the_run_repeats() {
    let output = simulate(&["--sort=storage", "--twice", "--from=1", "--seeds=4"]);
    passes(&output);
    let summary = String::from_utf8_lossy(&output.stdout);
    for work in [
        "new leader during a backup",
        "new leader during retention",
        "new leader during a prune",
        "new leader during a first pass",
        "new leader during a last pass",
        "backup expired",
        "group captured",
        "copy torn",
        "repository pruned",
        "move done",
    ] {
        assert!(summary.contains(work), "no {work:?} in {summary}");
    }
}

#[test]
fn overlapping_mistakes_cost_no_data_and_the_run_repeats() {
    let output = simulate(&["--sort=mistakes", "--twice", "--from=3", "--seeds=2"]);
    passes(&output);
    let summary = String::from_utf8_lossy(&output.stdout);
    for deed in ["Restore", "Undo", "DeleteNamespace"] {
        assert!(summary.contains(deed), "no {deed:?} in {summary}");
    }
}

#[test]
fn of_two_restores_to_one_node_the_successful_one_gets_the_room() {
    passes(&simulate(&["--sort=mistakes", "--from=1865", "--seeds=1"]));
}

#[test]
fn each_flaw_of_target_and_nodes_breaks_its_invariant() {
    for (flaw, invariant) in [
        ("prunes-snapshot", "backups are complete"),
        ("hides-torn-copy", "copies are consistent"),
        ("keeps-too-few", "retention"),
        ("skips-last-pass", "one complete volume"),
        ("ignores-seal", "one writer"),
        ("never-reports", "work ends"),
    ] {
        let is_found = (1..=20).any(|seed| {
            let output = simulate(&["--sort=storage", "--flaw", flaw, &format!("--seed={seed}")]);
            String::from_utf8_lossy(&output.stdout).contains(&format!("\"{invariant}: "))
        });
        assert!(is_found, "{flaw} does not break {invariant:?}");
    }
}

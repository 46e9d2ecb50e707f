//! Runs the tests of the calling program again in a guest: an emulated machine whose kernel has
//! only control groups v2, AppArmor and WireGuard. `make guest` prepares it.
//!
//! The guest sees this machine's files and cannot change them. It has no network device. Its
//! `TMPDIR` is on an ext4 disk of its own. The calling test runs there too, so it has this form:
//!
//! ```no_run
//! if pontoon_test_guest::is_inside() {
//!     // What holds only in the guest.
//!     return;
//! }
//! pontoon_test_guest::run(&[]);
//! ```
//!
//! `PONTOON_GUEST_CASES="limits:: descendants"` runs only the cases that have one of these words in
//! their names. `PONTOON_GUEST_CASES=all` adds those that a caller leaves to a complete run.

mod capture;
mod cases;
mod limits;
mod machine;
mod report;

use std::num::NonZero;
use std::thread;

pub use crate::capture::Capture;
use crate::limits::GUESTS_COUNT;
use crate::machine::Modules;

/// Whether this process runs in a guest.
#[must_use]
pub fn is_inside() -> bool {
    let line = std::fs::read_to_string("/proc/cmdline").unwrap_or_default();
    line.split_whitespace().any(|word| word == machine::MARK)
}

/// Runs the cases of this program in guests. A case that has one of the words `only_in_complete_run`
/// in its name runs only when `PONTOON_GUEST_CASES` asks for it.
///
/// # Panics
/// With the guest's output, unless every chosen case ran and passed and no control group is left.
pub fn run(only_in_complete_run: &[&str]) {
    run_module("", only_in_complete_run);
}

/// How the names of the cases in a `module_path!()` begin.
#[doc(hidden)]
#[must_use]
pub fn prefix_of(module: &str) -> String {
    let below_crate = module.split_once("::");
    below_crate.map_or_else(String::new, |(_, path)| format!("{path}::"))
}

/// As [`run`], for the cases in a `module_path!()`.
#[doc(hidden)]
pub fn run_module(module: &str, only_in_complete_run: &[&str]) {
    assert!(!is_inside(), "a guest does not start another guest");
    let program = std::env::current_exe().expect("a test program knows its path");
    let filter = std::env::var("PONTOON_GUEST_CASES").unwrap_or_default();
    let mut listed = cases::list(&program);
    listed.retain(|name| name.starts_with(&prefix_of(module)));
    let cases = cases::choose(&listed, &filter, only_in_complete_run);
    assert!(
        !cases.is_empty(),
        "PONTOON_GUEST_CASES={filter:?} chooses none of {listed:?}"
    );
    // Two guests with one processor each are much quicker than one guest with two.
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let guests = cores.min(GUESTS_COUNT).min(cases.len());
    let failures: Vec<String> = thread::scope(|scope| {
        let start = |number| {
            let share = cases.iter().copied().skip(number).step_by(guests);
            let (program, share) = (&program, share.collect::<Vec<_>>());
            scope.spawn(move || run_share(program, &share, Modules::Basic))
        };
        let running: Vec<_> = (0..guests).map(start).collect();
        let ended = running.into_iter().map(|guest| guest.join());
        ended
            .filter_map(|outcome| outcome.expect("a guest starts").err())
            .collect()
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Runs the cases that have `word` in their names in one guest, whose kernel has all that the network
/// of nodes needs. `PONTOON_GUEST_CASES` chooses among them.
///
/// # Panics
/// With the guest's output, unless every chosen case ran and passed.
pub fn run_nodes(word: &str) {
    let program = std::env::current_exe().expect("a test program knows its path");
    let filter = std::env::var("PONTOON_GUEST_CASES").unwrap_or_default();
    let mut listed = cases::list(&program);
    listed.retain(|name| name.contains(word));
    let cases = cases::choose(&listed, &filter, &[]);
    assert!(!cases.is_empty(), "{filter:?} chooses none of {listed:?}");
    if let Err(failure) = run_share(&program, &cases, Modules::OfNodes) {
        panic!("{failure}");
    }
}

/// Runs this program again in such a guest, with words that need no quotes. Returns all that it and
/// the guest have printed.
///
/// # Panics
/// When the guest cannot be started.
#[must_use]
pub fn run_again(words: &[String]) -> String {
    let program = std::env::current_exe().expect("a program knows its path");
    let output = machine::run(&program, &words.join(" "), Modules::OfNodes);
    output.console + &output.report + &output.failure.unwrap_or_default()
}

fn run_share(program: &std::path::Path, cases: &[&str], modules: Modules) -> Result<(), String> {
    let words = format!("--color never --test-threads 1 --exact {}", cases.join(" "));
    let output = machine::run(program, &words, modules);
    let mut faults = Vec::from_iter(output.failure);
    faults.extend(report::faults(&output.report, cases));
    if faults.is_empty() {
        println!("{}", output.report);
        return Ok(());
    }
    Err(format!(
        "--- the guest's console\n{}\n--- the guest's report\n{}\n--- faults\n{}",
        output.console,
        output.report,
        faults.join("\n")
    ))
}

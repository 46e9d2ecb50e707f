//! Runs the tests of the calling program again in a guest: an emulated machine whose kernel has
//! only control groups v2, and AppArmor. `make guest` prepares it.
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

mod cases;
mod limits;
mod machine;
mod report;

use std::num::NonZero;
use std::thread;

use crate::limits::GUESTS_COUNT;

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
    assert!(!is_inside(), "a guest does not start another guest");
    let program = std::env::current_exe().expect("a test program knows its path");
    let filter = std::env::var("PONTOON_GUEST_CASES").unwrap_or_default();
    let listed = cases::list(&program);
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
            scope.spawn(move || run_share(program, &share))
        };
        let running: Vec<_> = (0..guests).map(start).collect();
        let ended = running.into_iter().map(|guest| guest.join());
        ended
            .filter_map(|outcome| outcome.expect("a guest starts").err())
            .collect()
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn run_share(program: &std::path::Path, cases: &[&str]) -> Result<(), String> {
    let output = machine::run(program, cases);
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

//! The result of each backup, and the table of all.

use super::faults::Fault;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// One backup with its restore.
#[derive(Default)]
pub(super) struct Round {
    pub(super) fault: Fault,
    /// The command exited with 0.
    pub(super) is_good: bool,
    /// What the command printed otherwise.
    pub(super) failure: String,
    pub(super) is_verified: bool,
    pub(super) is_read_by_restic: bool,
    /// What the checks of the restored databases have found.
    pub(super) corruptions: Vec<String>,
    /// What fails the campaign whether or not the backup was good.
    pub(super) errors: Vec<String>,
    /// The longest pause that the backup reports.
    pub(super) pause: Option<Duration>,
    /// The longest time between two commits of a writer.
    pub(super) gap: Duration,
    pub(super) backup_time: Duration,
    pub(super) time: Duration,
}

impl Round {
    pub(super) fn violations(&self) -> Vec<String> {
        let corruptions = self.corruptions.iter().filter(|_| self.is_good);
        corruptions.chain(&self.errors).cloned().collect()
    }
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:?}: {} after {:.1?}, {} after {:.1?}; pause {} ms, gap {} ms",
            self.fault,
            if self.is_good { "good" } else { "failed" },
            self.backup_time,
            if self.is_verified {
                "verified"
            } else {
                "not verified"
            },
            self.time,
            self.pause.unwrap_or_default().as_millis(),
            self.gap.as_millis()
        )?;
        let details = self.errors.iter().chain(&self.corruptions);
        let mut lines = self
            .failure
            .lines()
            .chain(details.flat_map(|it| it.lines()));
        lines.try_for_each(|line| write!(f, "\n      {line}"))
    }
}

/// In Markdown, with a row for each fault.
pub(super) fn table(rounds: &[Round]) -> String {
    let mut by_fault = BTreeMap::<Fault, Vec<&Round>>::new();
    for round in rounds {
        by_fault.entry(round.fault).or_default().push(round);
    }
    let mut table = String::from(
        "| fault | good | failed | verified | also by restic | corrupt \
         | pause, ms: median / max | gap between commits, ms: median / max |\n\
         |---|---|---|---|---|---|---|---|\n",
    );
    for (fault, rounds) in by_fault {
        table += &row(&format!("{fault:?}"), &rounds);
    }
    table + &row("all", &Vec::from_iter(rounds))
}

fn row(name: &str, rounds: &[&Round]) -> String {
    let count = |test: fn(&Round) -> bool| rounds.iter().filter(|it| test(it)).count();
    format!(
        "| {name} | {} | {} | {} | {} | {} | {} | {} |\n",
        count(|it| it.is_good),
        count(|it| !it.is_good),
        count(|it| it.is_verified),
        count(|it| it.is_read_by_restic),
        count(|it| !it.corruptions.is_empty()),
        spread(rounds.iter().filter_map(|it| it.pause).collect()),
        spread(rounds.iter().map(|it| it.gap).collect()),
    )
}

fn spread(mut times: Vec<Duration>) -> String {
    times.sort();
    match times.last() {
        Some(longest) => format!(
            "{} / {}",
            times[times.len() / 2].as_millis(),
            longest.as_millis()
        ),
        None => "-".to_owned(),
    }
}

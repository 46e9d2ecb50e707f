//! Backs busy databases up under faults. Each backup that is reported as good must restore, and pass
//! the checks of PostgreSQL and SQLite. docs/contributing/testing.md describes the campaign.
//!
//! `make chaos-backups` sets `PONTOON_BACKUPS`, `PONTOON_SEED` and `PONTOON_FREEZE`. Without them the
//! short form runs, whose result depends on no timing.

mod faults;
mod oracle;
mod stage;
mod summary;

use faults::Fault;
use pontoon_fixtures::eventually;
use pontoon_tests::{Output, reported_pause};
use rand::{SeedableRng as _, rngs::SmallRng, seq::SliceRandom as _};
use stage::Stage;
use std::time::Instant;
use summary::Round;

/// After this many backups the target is pruned, and restic reads the volumes of one database.
const RESTIC_EVERY: usize = 8;

struct Plan {
    seed: u64,
    /// One for each backup.
    faults: Vec<Fault>,
    servers: u8,
    freeze_timeout: Option<&'static str>,
    probe_seconds: u32,
}

impl Plan {
    fn of_environment() -> Self {
        let variable = |name: &str| std::env::var(name).ok().filter(|it| !it.is_empty());
        let mut plan = Self {
            seed: 1,
            faults: vec![
                Fault::None,
                Fault::S3Errors,
                Fault::AgentKilledInCgroupFreeze,
            ],
            servers: 1,
            freeze_timeout: Some("2m"),
            probe_seconds: 120,
        };
        let Some(backups) = variable("PONTOON_BACKUPS") else {
            return plan;
        };
        let backups: usize = backups.parse().expect("BACKUPS is a number");
        plan.seed = match variable("PONTOON_SEED") {
            Some(seed) => seed.parse().expect("SEED is a number"),
            None => u64::from(rand::random::<u32>()),
        };
        match variable("PONTOON_FREEZE").as_deref() {
            Some("no") => {
                plan.faults = vec![Fault::None; backups];
                plan.freeze_timeout = Some("0");
            }
            Some("yes") | None => {
                plan.faults = Fault::MIX.into_iter().cycle().take(backups).collect();
                plan.faults.shuffle(&mut SmallRng::seed_from_u64(plan.seed));
                (plan.servers, plan.freeze_timeout, plan.probe_seconds) = (3, None, 2);
            }
            Some(other) => panic!("FREEZE is yes or no, not {other}"),
        }
        plan
    }

    /// The control has no freeze, so the checks must find corruption.
    fn is_control(&self) -> bool {
        self.freeze_timeout == Some("0")
    }
}

#[test]
fn every_backup_that_is_reported_as_good_restores_sound_databases() {
    let plan = Plan::of_environment();
    println!("seed {}", plan.seed);
    let mut stage = Stage::start(&plan);
    let mut random = SmallRng::seed_from_u64(plan.seed);
    let mut rounds = Vec::new();
    for number in 1..=plan.faults.len() {
        let round = run_round(&mut stage, &plan, number, &mut random);
        println!("{number:>3} {round}");
        rounds.push(round);
    }
    println!("\nseed {}\n{}", plan.seed, summary::table(&rounds));
    let violations: Vec<String> = rounds.iter().flat_map(Round::violations).collect();
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    assert!(
        !plan.is_control() || rounds.iter().any(|it| !it.corruptions.is_empty()),
        "the checks found no corruption without the freeze"
    );
    // One fault can miss its backup by chance.
    for fault in Fault::MIX {
        let planned = plan.faults.iter().filter(|it| **it == fault).count();
        let has_hit = rounds.iter().any(|it| it.fault == fault);
        assert!(has_hit || planned < 5, "{fault:?} hit no backup");
    }
}

fn run_round(stage: &mut Stage, plan: &Plan, number: usize, random: &mut SmallRng) -> Round {
    let (began, acknowledged) = (Instant::now(), stage.commits());
    let (fault, output) = faults::back_up(stage, plan.faults[number - 1], random);
    let mut round = Round {
        fault,
        is_good: output.code == 0,
        backup_time: began.elapsed(),
        ..Round::default()
    };
    stage.await_commits();
    for (database, commits) in stage.databases.iter().zip(acknowledged) {
        database.require(commits);
        round.gap = round.gap.max(database.longest_gap_after(commits));
    }
    let may_fail = fault.may_fail_a_backup() || plan.is_control();
    // Any other code is a crash, or a backup that never ended.
    let is_excused = may_fail && output.code == 1;
    if !round.is_good {
        round.failure = format!("{}{}", output.stdout, output.stderr);
        if !is_excused {
            round
                .errors
                .push(format!("{fault:?}: the backup exited with {}", output.code));
        }
    }
    if round.is_good || plan.is_control() {
        let is_due = number.is_multiple_of(RESTIC_EVERY) || number == plan.faults.len();
        let restic = (is_due && round.is_good).then_some(number / RESTIC_EVERY);
        let verified = verify(stage, backup_id(&output), restic, &mut round);
        round.errors.extend(verified.err());
    }
    round.errors.extend(stage.new_restarts());
    round.time = began.elapsed();
    round
}

/// `restic` chooses the database that restic reads too.
fn verify(stage: &Stage, id: &str, restic: Option<usize>, round: &mut Round) -> Result<(), String> {
    let listing = stage.try_run(&format!("backup list {id} -o json"))?;
    round.pause = Some(reported_pause(&listing));
    if restic.is_some() {
        stage.try_run("backup prune")?;
    }
    let mut restore = format!("restore namespace/live --as restored --backup {id}");
    if !round.is_good {
        restore += " --allow-inconsistent";
    }
    if round.fault == Fault::FullDisk {
        // The node reports its free disk space only every few seconds.
        eventually("the restore fits", || {
            stage.try_run(&format!("{restore} --dry-run"))
        });
    }
    round.corruptions = oracle::check_with_pontoon(stage, &restore)?;
    if let Some(turn) = restic {
        let database = &stage.databases[turn % stage.databases.len()];
        oracle::check_with_restic(stage, database, &listing)?;
        round.is_read_by_restic = true;
    }
    round.is_verified = round.corruptions.is_empty();
    Ok(())
}

/// The backup that the command has named to its user.
fn backup_id(output: &Output) -> &str {
    let line = output
        .stdout
        .lines()
        .find_map(|it| it.strip_prefix("Backup "));
    let id = line.and_then(|it| it.split(' ').next());
    id.unwrap_or_else(|| panic!("no backup is named: {output:?}"))
}

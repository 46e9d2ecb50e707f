//! The updater: carries out the mailbox's orders as root, and is the watchdog of a new version.
//!
//! Invariants:
//! - the program's path always names a complete program, the old or the new one;
//! - a step forward is recorded before it begins, and every step can be repeated;
//! - a rollback needs no order and no free disk space;
//! - this process stays the old program until the upgrade is finished.

mod commands;
mod orders;
mod programs;
mod record;
mod staging;
#[cfg(test)]
mod tests;

use crate::failure::Failure;
use crate::format::architecture;
use crate::keys;
use crate::limits::{COMMAND_TIMEOUT, POLL_INTERVAL, RETRY_INTERVAL, TRIAL_RESUMPTIONS};
use crate::mailbox::Mailbox;
use crate::mailbox::{INBOX, RUNNING, STATUS};
use crate::protocol::{Phase, Status};
use pontoon_files::{Durability, PUBLIC};
use programs::Programs;
use record::{Build, Record, Upgrade};
use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::PathBuf;
use std::time::{Duration, Instant};

const PRIVATE: &str = "private";
const RECORD: &str = "private/record.json";
/// The verified copy of the release's archive.
const ARCHIVE: &str = "private/archive.tar.gz";

/// What root has configured. Commands are run by `sh -c`.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Holds the mailbox and the updater's own state.
    pub directory: PathBuf,
    /// The absolute path from which server and agent are started.
    pub program: PathBuf,
    /// The directory of trusted keys.
    pub keys: PathBuf,
    /// Has `$NEW_PROGRAM` check the machine's settings.
    pub check_command: Option<String>,
    /// How long a check may take.
    pub check_timeout: Duration,
    /// Each restarts one service, in this order.
    pub restart_commands: Vec<String>,
    /// Installs the other files of `$ARCHIVE`.
    pub finish_command: Option<String>,
    /// Reboots the machine.
    pub reboot_command: String,
    /// Has the id of this boot.
    pub boot_id_file: PathBuf,
}

struct Updater {
    settings: Settings,
    mailbox: Mailbox,
    programs: Programs,
    boot_id: String,
    record: Record,
    saved: Option<Record>,
    published: Option<Status>,
    /// The lock that tells readers that the status is current.
    running: Option<File>,
    /// The monotonic start of the trial, so a wrong clock neither ends nor extends it.
    trial_began: Option<Instant>,
    /// The restart commands that a rollback has completed. Only the others are retried.
    restarted: BTreeSet<usize>,
    /// Whether this process may be another build than the installed program.
    is_outdated: bool,
}

/// Serves the mailbox. Returns when the installed program should take over as the updater.
///
/// # Errors
/// The directory is unusable or has another updater, or the program cannot be read.
pub fn run(settings: Settings) -> Result<(), Failure> {
    prepare(&settings)?;
    let private = settings.directory.join(PRIVATE);
    let lock = File::open(&private).map_err(Failure::io(&private))?;
    lock.try_lock().map_err(|error| Failure::Io {
        path: settings.directory.display().to_string(),
        detail: format!("another updater may be using it: {error}"),
    })?;
    let mut updater = Updater::open(settings)?;
    loop {
        match updater.tick(Instant::now()) {
            Ok(()) if updater.may_hand_over() => return Ok(()),
            Ok(()) => std::thread::sleep(POLL_INTERVAL),
            Err(failure) => {
                tracing::warn!(%failure, "a step of the updater failed and will be retried");
                std::thread::sleep(RETRY_INTERVAL);
            }
        }
    }
}

fn prepare(settings: &Settings) -> Result<(), Failure> {
    for (name, mode) in [(INBOX, 0o755), (PRIVATE, 0o700)] {
        let path = settings.directory.join(name);
        let made = fs::DirBuilder::new()
            .recursive(true)
            .mode(mode)
            .create(&path);
        made.map_err(Failure::io(&path))?;
    }
    keys::require_protected(&settings.directory)?;
    keys::require_protected(&settings.directory.join(PRIVATE))
}

impl Updater {
    fn open(settings: Settings) -> Result<Self, Failure> {
        let mailbox = Mailbox::new(&settings.directory);
        let mut programs = Programs::new(&settings.program);
        let boot_id = fs::read_to_string(&settings.boot_id_file)
            .map_err(Failure::io(&settings.boot_id_file))?;
        let saved = Record::read(&mailbox.path(RECORD))?;
        let record = match saved.clone() {
            Some(record) => record,
            None => Record::new(Build::identify(&settings, programs.installed_hash()?)?),
        };
        let mut updater = Self {
            is_outdated: programs.has_previous(),
            settings,
            mailbox,
            programs,
            boot_id: boot_id.trim().to_owned(),
            record,
            saved,
            published: None,
            running: None,
            trial_began: None,
            restarted: BTreeSet::new(),
        };
        updater.count_resumption();
        // The first step may restart a program that takes the machine down again.
        if let Err(failure) = updater.commit(updater.record.clone()) {
            tracing::warn!(%failure, "the updater cannot record its start");
        }
        Ok(updater)
    }

    fn count_resumption(&mut self) {
        if let Some(upgrade) = &mut self.record.upgrade
            && matches!(upgrade.phase, Phase::Installing | Phase::Trial)
        {
            upgrade.resumptions += 1;
            let times = upgrade.resumptions;
            if times > TRIAL_RESUMPTIONS {
                self.roll_back(Failure::Interrupted { times });
            }
        }
    }

    /// Takes one step, and records and publishes its result.
    fn tick(&mut self, now: Instant) -> Result<(), Failure> {
        let stepped = self.step(now);
        let done = stepped.and(self.commit(self.record.clone()));
        let published = self.publish(done.clone().err());
        done.and(published.map_err(Failure::io(&self.settings.directory)))
    }

    fn step(&mut self, now: Instant) -> Result<(), Failure> {
        // The watchdog must also work when the new program cannot be read.
        let noticed = self.notice_replacement();
        match self.record.upgrade.clone() {
            Some(upgrade) if upgrade.phase == Phase::Installing => {
                if let Err(failure) = self.switch(&upgrade) {
                    self.roll_back(failure);
                }
            }
            Some(upgrade) if upgrade.phase == Phase::Reverting => return self.revert(),
            Some(upgrade) if upgrade.phase == Phase::Trial => {
                self.serve_order();
                self.watch(now, upgrade.confirm_seconds);
            }
            Some(_) => self.serve_order(),
            None => {
                let cleaned = self.clean();
                self.serve_order();
                cleaned?;
            }
        }
        noticed
    }

    /// What root installs by hand wins over an open upgrade.
    fn notice_replacement(&mut self) -> Result<(), Failure> {
        let hash = self.programs.installed_hash()?;
        let is_old = hash == self.record.base.hash;
        let is_new = self
            .record
            .upgrade
            .as_ref()
            .is_some_and(|it| it.hash == hash);
        match self.record.phase() {
            Phase::Idle | Phase::Staged if is_old => {}
            Phase::Installing | Phase::Reverting if is_old || is_new => {}
            Phase::Trial | Phase::Confirmed if is_new => {}
            // A rollback on a full disk is not recorded, and may still lack its restarts.
            Phase::Trial if is_old => self.roll_back(Failure::NotInstalled),
            _ => {
                let base = Build::identify(&self.settings, hash)?;
                tracing::info!(version = %base.version, "the program was replaced by hand");
                self.commit(Record {
                    base,
                    upgrade: None,
                    lacks_files: false,
                    rolled_back: None,
                    ..self.record.clone()
                })?;
                self.is_outdated = true;
            }
        }
        Ok(())
    }

    fn switch(&mut self, upgrade: &Upgrade) -> Result<(), Failure> {
        self.programs.switch(&upgrade.hash)?;
        for command in &self.settings.restart_commands {
            restart(command)?;
        }
        self.trial_began = None;
        self.record.enter(Phase::Trial);
        Ok(())
    }

    fn watch(&mut self, now: Instant, seconds: u64) {
        let began = *self.trial_began.get_or_insert(now);
        if self.record.phase() == Phase::Trial && now.duration_since(began).as_secs() >= seconds {
            self.roll_back(Failure::NotConfirmed { seconds });
        }
    }

    fn roll_back(&mut self, failure: Failure) {
        tracing::warn!(%failure, "returning to the old version");
        self.record.rolled_back = Some(failure);
        self.begin_revert();
    }

    fn begin_revert(&mut self) {
        self.restarted.clear();
        self.record.enter(Phase::Reverting);
    }

    fn revert(&mut self) -> Result<(), Failure> {
        self.programs.switch_back(&self.record.base.hash)?;
        let mut result = Ok(());
        for (index, command) in self.settings.restart_commands.iter().enumerate() {
            if !self.restarted.contains(&index) {
                let restarted = restart(command);
                if restarted.is_ok() {
                    self.restarted.insert(index);
                }
                result = result.and(restarted);
            }
        }
        result?;
        self.record.upgrade = None;
        Ok(())
    }

    /// Removes the files of an upgrade that is closed.
    fn clean(&self) -> Result<(), Failure> {
        if !self.record.lacks_files {
            programs::remove(&self.mailbox.path(ARCHIVE))?;
        }
        self.programs.clean()
    }

    fn may_hand_over(&self) -> bool {
        self.is_outdated && self.record.upgrade.is_none() && !self.programs.has_previous()
    }

    /// Takes on `record` only once it is durable.
    fn commit(&mut self, record: Record) -> Result<(), Failure> {
        if self.saved.as_ref() != Some(&record) {
            record.write(&self.mailbox.path(RECORD))?;
            self.saved = Some(record.clone());
        }
        self.record = record;
        Ok(())
    }

    fn publish(&mut self, obstacle: Option<Failure>) -> io::Result<()> {
        let installed = self.record.installed();
        let status = Status {
            machine: self.record.machine.clone(),
            boot_id: self.boot_id.clone(),
            architecture: architecture().to_owned(),
            version: installed.version,
            installed: installed.release,
            phase: self.record.phase(),
            release: self.record.upgrade.as_ref().map(|it| it.manifest.clone()),
            outcome: self.record.outcome.clone(),
            rolled_back: self.record.rolled_back.clone(),
            obstacle: obstacle.or_else(|| keys::read(&self.settings.keys).err()),
            reader: None,
        };
        if self.published.as_ref() != Some(&status) {
            let (path, content) = (self.mailbox.path(STATUS), serde_json::to_vec(&status)?);
            // Readers must not act on a status that cannot be kept current.
            pontoon_files::replace(&path, &content, PUBLIC, Durability::UntilReboot)
                .inspect_err(|_| self.running = None)?;
            self.published = Some(status);
        }
        if self.running.is_none() {
            // It is a new file, because any reader can hold a lock on the last one.
            let file = tempfile::NamedTempFile::new_in(self.mailbox.path(PRIVATE))?;
            file.as_file().lock()?;
            file.as_file()
                .set_permissions(Permissions::from_mode(PUBLIC))?;
            self.running = Some(file.persist(self.mailbox.path(RUNNING))?);
        }
        Ok(())
    }
}

fn restart(command: &str) -> Result<(), Failure> {
    let ran = commands::run(command, None, COMMAND_TIMEOUT);
    ran.map(drop).map_err(|error| Failure::RestartFailed {
        detail: error.to_string(),
    })
}

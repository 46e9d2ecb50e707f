//! What each order does in each phase.
//!
//! An order stays in the mailbox, and is applied until it is answered. So after a power cut it
//! simply runs again.

use super::record::{Record, Upgrade};
use super::{ARCHIVE, Updater, commands};
use crate::failure::Failure;
use crate::limits::{COMMAND_TIMEOUT, CONFIRM_SECONDS};
use crate::protocol::{Action, Phase};

impl Updater {
    pub(super) fn serve_order(&mut self) {
        let order = self.mailbox.last_order();
        let Some(order) = order.filter(|it| !self.record.answered.contains(&it.id)) else {
            return;
        };
        let result = match &order.action {
            Action::Stage { digest } => self.stage(digest),
            Action::Install {
                digest,
                confirm_seconds,
            } => self.install(digest, *confirm_seconds),
            Action::Confirm { digest } => self.confirm(digest),
            Action::Undo { digest } => self.undo(digest),
            Action::Finish { digest } => self.finish(digest),
            Action::Reboot { boot_id } => self.reboot(boot_id),
            Action::Unknown => Err(Failure::UnknownOrder),
        };
        if matches!(self.record.phase(), Phase::Installing | Phase::Reverting) {
            return;
        }
        if matches!(order.action, Action::Stage { .. }) {
            self.sweep_inbox();
        }
        match &result {
            Ok(()) => tracing::info!(?order, "an order is done"),
            Err(failure) => tracing::warn!(?order, %failure, "an order failed"),
        }
        self.record.answer(order.id, result.err());
    }

    fn stage(&mut self, digest: &str) -> Result<(), Failure> {
        if self.record.upgrade_to(digest).is_some() {
            return Ok(());
        }
        if !matches!(self.record.phase(), Phase::Idle | Phase::Staged) {
            return Err(self.busy());
        }
        self.record.upgrade = None;
        self.record.rolled_back = None;
        if self.record.has_finished(digest) {
            return Ok(());
        }
        // From here on the archive is unverified, and no finish command may use it.
        self.commit(Record {
            lacks_files: false,
            ..self.record.clone()
        })?;
        self.clean()?;
        let upgrade = self.prepare_upgrade(digest)?;
        self.advance(upgrade)
    }

    fn install(&mut self, digest: &str, seconds: u64) -> Result<(), Failure> {
        match self.record.upgrade_to(digest) {
            Some(upgrade) if upgrade.phase == Phase::Staged => {
                // The settings may have changed since the release was staged.
                self.check()?;
                let confirm_seconds =
                    seconds.clamp(*CONFIRM_SECONDS.start(), *CONFIRM_SECONDS.end());
                self.advance(Upgrade {
                    phase: Phase::Installing,
                    confirm_seconds,
                    ..upgrade
                })
            }
            Some(_) => Ok(()),
            None => self.require_finished(digest, Failure::NotStaged),
        }
    }

    fn confirm(&mut self, digest: &str) -> Result<(), Failure> {
        match self.record.upgrade_to(digest) {
            Some(upgrade) if upgrade.phase != Phase::Staged => self.advance(Upgrade {
                phase: Phase::Confirmed,
                ..upgrade
            }),
            _ => self.require_finished(digest, Failure::NotInstalled),
        }
    }

    fn undo(&mut self, digest: &str) -> Result<(), Failure> {
        match self.record.upgrade_to(digest) {
            Some(upgrade) if upgrade.phase == Phase::Staged => self.record.upgrade = None,
            Some(_) => self.begin_revert(),
            None if self.record.has_finished(digest) => return Err(Failure::Finished),
            None => self.record.rolled_back = None,
        }
        Ok(())
    }

    fn finish(&mut self, digest: &str) -> Result<(), Failure> {
        if self
            .record
            .upgrade_to(digest)
            .is_some_and(|it| it.phase != Phase::Staged)
        {
            self.commit(Record {
                base: self.record.installed(),
                upgrade: None,
                lacks_files: true,
                ..self.record.clone()
            })?;
            self.is_outdated = true;
        }
        self.require_finished(digest, Failure::NotInstalled)?;
        if self.record.lacks_files
            && let Some(command) = &self.settings.finish_command
        {
            let archive = self.mailbox.path(ARCHIVE);
            commands::run(
                command,
                Some(("ARCHIVE", archive.as_path())),
                COMMAND_TIMEOUT,
            )
            .map_err(|error| Failure::FinishFailed {
                detail: error.to_string(),
            })?;
        }
        self.commit(Record {
            lacks_files: false,
            ..self.record.clone()
        })
    }

    /// The boot id, not a record, makes it happen once: no power cut can separate the two.
    fn reboot(&self, boot_id: &str) -> Result<(), Failure> {
        if boot_id != self.boot_id {
            return Ok(());
        }
        if self.record.phase() == Phase::Trial {
            return Err(self.busy());
        }
        let ran = commands::run(&self.settings.reboot_command, None, COMMAND_TIMEOUT);
        ran.map(drop).map_err(|error| Failure::RebootFailed {
            detail: error.to_string(),
        })
    }

    fn advance(&mut self, upgrade: Upgrade) -> Result<(), Failure> {
        self.commit(Record {
            upgrade: Some(upgrade),
            ..self.record.clone()
        })
    }

    fn require_finished(&self, digest: &str, otherwise: Failure) -> Result<(), Failure> {
        if self.record.has_finished(digest) {
            return Ok(());
        }
        Err(self.record.rolled_back.clone().unwrap_or(otherwise))
    }

    fn busy(&self) -> Failure {
        Failure::Busy {
            version: self.record.installed().version,
        }
    }
}

//! Machines that no longer have what a run left there, after a crash or the restore of a disk
//! snapshot. It is pure.

use crate::limits::BOOT_ID_CHARACTERS;
use crate::run::{Cause, ControlError, Goal, Machine, Run, Stage, State};
use crate::updaters::{Endpoint, Replies, endpoints};
use pontoon_release::internal::{Failure, Phase, Status, is_older};
use pontoon_wire::internal::pontoon::v1::control_maintenance_request::Verb;

impl Run {
    /// Whether a command needs the status of all machines.
    pub(crate) fn checks_machines(&self, verb: Verb) -> bool {
        match (verb, self.goal) {
            // Repeated orders need the ids of a new attempt.
            (Verb::Resume, Goal::Upgrade) | (Verb::Undo, Goal::Undo) => !self.is_active(),
            (Verb::Finish, Goal::Upgrade | Goal::Finish) => self.state == State::Done,
            _ => false,
        }
    }

    /// Applies a command to the run, in the light of what its machines have now.
    pub(crate) fn control(&mut self, verb: Verb, replies: &Replies) -> Result<(), ControlError> {
        let was_done = self.state == State::Done;
        if self.checks_machines(verb) {
            self.note_drift(replies);
            self.note_restarts(replies);
        }
        match verb {
            Verb::Resume => {
                self.resume()?;
                self.note_restarts(replies);
                Ok(())
            }
            Verb::Cancel => self.cancel(),
            Verb::Undo => self.undo(),
            Verb::Finish if self.goal != Goal::Upgrade || !was_done => self.finish(),
            // The stop is stored, so that `why` shows it.
            Verb::Finish if self.state != State::Done => Ok(()),
            Verb::Finish => {
                let is_silent =
                    |it: &&Machine| it.member.is_some() && status(it, replies).is_none();
                if let Some(server) = self.machines.iter().find(is_silent) {
                    return Err(ControlError::Silent(server.name.clone()));
                }
                self.finish()
            }
            Verb::Unspecified => Ok(()),
        }
    }

    /// Makes such machines pending again, and stops a run that was done.
    pub(crate) fn note_drift(&mut self, replies: &Replies) {
        for at in 0..self.machines.len() {
            let machine = &self.machines[at];
            let status = status(machine, replies).filter(|_| machine.stage == Stage::Done);
            let Some(cause) = status.and_then(|it| self.drift(machine, it)) else {
                continue;
            };
            self.machines[at].stage = Stage::Pending;
            if self.state == State::Done {
                self.state = State::Stopped(cause);
            }
        }
    }

    /// Stops an upgrade if a process of the new version has ended, unless its machine has rebooted.
    pub(crate) fn note_restarts(&mut self, replies: &Replies) {
        if self.goal != Goal::Upgrade || !matches!(self.state, State::Running | State::Done) {
            return;
        }
        for machine in self
            .machines
            .iter_mut()
            .filter(|it| it.stage >= Stage::Checking)
        {
            for endpoint in endpoints(machine) {
                let status = replies.get(&endpoint).and_then(|it| it.status.as_ref());
                let Some(status) =
                    status.filter(|it| matches!(it.phase, Phase::Trial | Phase::Confirmed))
                else {
                    continue;
                };
                let boot_id: String = status.boot_id.chars().take(BOOT_ID_CHARACTERS).collect();
                if machine.boot_id != boot_id {
                    (machine.boot_id, machine.processes) = (boot_id, [None; 2]);
                }
                let (known, role) = match endpoint {
                    Endpoint::Server(_) => (&mut machine.processes[0], "server"),
                    Endpoint::Node(_) => (&mut machine.processes[1], "agent"),
                };
                if known.is_none() {
                    *known = status.reader;
                } else if *known != status.reader {
                    self.state =
                        State::Stopped(Cause::Restarted(machine.name.clone(), role.to_owned()));
                    return;
                }
            }
        }
    }

    /// Whether the machine has the release, or root has installed that or a later version since.
    pub(crate) fn is_upgraded(&self, machine: &Machine, status: &Status) -> bool {
        let release = self.releases.get(machine.release);
        release.is_some_and(|release| match &status.installed {
            Some(digest) => *digest == release.digest && status.phase != Phase::Reverting,
            None => {
                status.version != machine.version && !is_older(&status.version, &release.version)
            }
        })
    }

    fn drift(&self, machine: &Machine, status: &Status) -> Option<Cause> {
        let (name, release) = (machine.name.clone(), self.releases.get(machine.release)?);
        if self.goal != Goal::Undo && !self.is_upgraded(machine, status) {
            return Some(Cause::Outdated(name));
        }
        let is_open = status.release.as_ref()?.digest == release.digest;
        let version = release.version.clone();
        (is_open && self.goal != Goal::Upgrade)
            .then_some(Cause::Refused(name, Failure::Busy { version }))
    }
}

fn status<'a>(machine: &Machine, replies: &'a Replies) -> Option<&'a Status> {
    endpoints(machine)
        .iter()
        .find_map(|it| replies.get(it)?.status.as_ref())
}

//! Paused machines, killed processes and scarce memory.

use super::{Fault, require};
use crate::limits::FLOOD_BYTES;
use crate::messages::Action;
use crate::setup::NAMES;
use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use rand::RngExt as _;

impl Fault<'_> {
    pub(super) fn pause(&mut self, node: usize) -> Result<String> {
        self.cluster.machines[node].signal(Signal::SIGSTOP)?;
        self.cluster.excuse(node);
        let dropped = self.wait_for_drop(node);
        self.cluster.machines[node].signal(Signal::SIGCONT)?;
        dropped?;
        Ok(format!("{} dropped, {}", NAMES[node], self.rejoin()?))
    }

    /// The writer is not excused: the watchdog must kill it.
    pub(super) fn hung_mirror(&mut self) -> Result<String> {
        let node = self.primary;
        self.cluster.act(node, &Action::HangMirror)?;
        let dropped = self.wait_for_drop(node);
        self.cluster.act(node, &Action::ResumeMirror)?;
        dropped?;
        Ok(format!("{} dropped, {}", NAMES[node], self.rejoin()?))
    }

    /// The term ends during a backup. The node returns only if its mirror process thaws the volume.
    pub(super) fn frozen_volume(&mut self) -> Result<String> {
        self.cluster.act(self.primary, &Action::Freeze)?;
        let mut state = "mounted";
        if self.random.random() {
            self.cluster.act(self.primary, &Action::Unmount)?;
            state = "unmounted";
        }
        Ok(format!("{state}, {}", self.isolate(self.primary)?))
    }

    pub(super) fn kill_agents(&mut self) -> Result<String> {
        let errors = self.cluster.read(|it| it.io_errors);
        for &node in &self.replicas {
            self.kill(node, &Action::KillAgent)?;
        }
        let writes = self.expect_no_effect();
        for &node in &self.replicas {
            self.cluster.act(node, &Action::StartAgent)?;
        }
        let writes = writes?;
        self.expect_same_term()?;
        ensure!(
            self.cluster.read(|it| it.io_errors) == errors,
            "the writer got an IO error"
        );
        Ok(format!("{writes} writes without any agent"))
    }

    /// The primary has no agent, and then `cause` leaves it no reason to stay.
    pub(super) fn lose_agent(&mut self, cause: impl FnOnce(&Self) -> Result<()>) -> Result<String> {
        let node = self.primary;
        self.kill(node, &Action::KillAgent)?;
        let dropped = cause(self).and_then(|()| self.wait_for_drop(node));
        self.cluster.act(node, &Action::StartAgent)?;
        dropped?;
        Ok(format!("{} dropped, {}", NAMES[node], self.rejoin()?))
    }

    pub(super) fn signals(&mut self) -> Result<String> {
        let errors = self.cluster.read(|it| it.io_errors);
        let signals = self.cluster.act(self.primary, &Action::SignalWriters)?;
        self.expect_same_term()?;
        let errors_after = self.cluster.read(|it| it.io_errors);
        ensure!(errors == errors_after, "the writer got an IO error");
        Ok(format!("{signals} signals to programs that sync"))
    }

    pub(super) fn kill_mirror(&mut self, node: usize) -> Result<String> {
        let old = self
            .cluster
            .read(|it| Some(it.status(node)?.report.incarnation));
        self.cluster.excuse(node);
        self.kill(node, &Action::KillMirror)?;
        self.cluster.wait("another mirror process", |state| {
            state
                .status(node)
                .is_some_and(|it| Some(it.report.incarnation) != old)
        })?;
        Ok(format!(
            "{} has another process, {}",
            NAMES[node],
            self.rejoin()?
        ))
    }

    /// The writer and the array are left alone until a successor has written.
    pub(super) fn kill_mirror_and_agent(&mut self) -> Result<String> {
        let node = self.primary;
        self.cluster.excuse(node);
        self.kill(node, &Action::KillAgent)?;
        self.kill(node, &Action::KillMirror)?;
        let dropped = self.wait_for_drop(node);
        self.cluster.act(node, &Action::StartAgent)?;
        dropped?;
        Ok(format!("{} dropped, {}", NAMES[node], self.rejoin()?))
    }

    /// Writeback needs the mirror process, which must not wait for writeback to get memory.
    pub(super) fn memory_pressure(&mut self) -> Result<String> {
        let nodes = [self.primary, self.secondary];
        for node in nodes {
            self.cluster.act(node, &Action::FillMemory)?;
        }
        let before = self.cluster.act(self.primary, &Action::CountReclaimed)?;
        self.cluster.update(|it| it.wants_flood = true);
        self.cluster.wait("the large write", |it| !it.wants_flood)?;
        let pages = self.cluster.act(self.primary, &Action::CountReclaimed)? - before;
        for node in nodes {
            self.cluster.act(node, &Action::Release)?;
            let kills = self.cluster.act(node, &Action::CountOomKills)?;
            ensure!(kills == 0, "the OOM killer acted on {}", NAMES[node]);
        }
        self.expect_same_term()?;
        require(pages > 0, "the kernel reclaimed nothing")?;
        Ok(format!(
            "{} MiB written, {pages} pages reclaimed",
            FLOOD_BYTES >> 20
        ))
    }

    pub(super) fn kill(&self, node: usize, action: &Action) -> Result<()> {
        ensure!(
            self.cluster.act(node, action)? > 0,
            "{action:?} found no process"
        );
        Ok(())
    }
}

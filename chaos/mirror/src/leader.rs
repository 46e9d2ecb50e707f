//! Stands in for Raft and placement. The decisions are those of the product.

use crate::setup::NAMES;
use pontoon_replication::internal::{Config, Decision, Epoch, Goal, Nodes, Record, Report, Wait};

pub struct Leader {
    pub record: Record,
    pub wait: Option<Wait>,
    pub replicas: Nodes,
    /// The size that the images should have.
    pub bytes: u64,
    pub policy: Policy,
    /// Like the store's, it grows across a restore.
    revision: u64,
}

/// How a fault steers the leader.
#[derive(Default)]
pub struct Policy {
    /// The next primary, if the protocol allows it.
    pub preferred: Option<usize>,
    /// The term that should stop cleanly.
    pub stopping: Option<Epoch>,
    /// The term that should end without its primary's help.
    pub sealing: Option<Epoch>,
    pub promotes_nobody: bool,
    /// A change that makes this node current is not committed.
    pub held: Option<usize>,
}

impl Leader {
    pub fn new(copies: u8, bytes: u64) -> Self {
        Self {
            record: Record::new(Config::first(NAMES[0], copies, Epoch(1))),
            wait: None,
            replicas: NAMES
                .into_iter()
                .take(copies.into())
                .map(str::to_owned)
                .collect(),
            bytes,
            policy: Policy::default(),
            revision: 1,
        }
    }

    /// Commits the next change, and tells whether there was one.
    pub fn step(&mut self) -> bool {
        self.wait = None;
        match self.record.decide(&self.goal(), Epoch(self.revision + 1)) {
            Decision::Change(next) if !self.is_held(&next) => {
                self.revision = self.revision.max(next.config.epoch.0);
                self.record = next;
                return true;
            }
            Decision::Wait(wait) => self.wait = Some(wait),
            Decision::Change(_) | Decision::Keep => {}
        }
        false
    }

    fn is_held(&self, next: &Record) -> bool {
        let added = &next.config.current - &self.record.config.current;
        self.policy.held.is_some_and(|it| added.contains(NAMES[it]))
    }

    fn goal(&self) -> Goal {
        let Record {
            config, reports, ..
        } = &self.record;
        let has_answered = |node| reports.get(node).and_then(Report::config) == Some(config);
        let mut candidates = Vec::from_iter(self.policy.preferred.map(|it| NAMES[it].to_owned()));
        // The preferred node must not lose only because another one answers first.
        if candidates.is_empty() || config.current.iter().all(has_answered) {
            candidates.extend(self.replicas.iter().cloned());
        }
        if self.policy.promotes_nobody {
            candidates.clear();
        }
        Goal {
            replicas: self.replicas.clone(),
            candidates,
            should_stop: self.policy.stopping == Some(config.term),
            should_seal: self.policy.sealing == Some(config.term),
        }
    }
}

//! The leader's decisions. They need no clock and no list of live nodes: a replica reports when the
//! primary's lease is over. A [`Goal`] chooses among safe steps, so a wrong one loses no write.

use crate::config::{Config, Epoch, Node, Nodes, Phase};
use crate::replica::Condition;
use crate::report::{Activity, Proposal, Report};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the store holds of the protocol. Each change must be conditional on the last.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// What the replicas are told.
    pub config: Config,
    /// The last report of each replica.
    pub reports: BTreeMap<Node, Report>,
    /// False while a disk may know a newer config.
    pub is_verified: bool,
}

/// What placement wants.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Goal {
    /// The nodes that should keep an image, at most `copies`. It is ignored without the primary.
    pub replicas: Nodes,
    /// The nodes that may become the primary, best first.
    pub candidates: Vec<Node>,
    /// Whether the primary should stop, once the volume is unmounted.
    pub should_stop: bool,
    /// Whether to end the term without the primary's help. Its lease then ends its pods.
    pub should_seal: bool,
}

/// The next step for a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Nothing is due.
    Keep,
    /// Store this.
    Change(Record),
    /// A step is due, and is not known to be safe.
    Wait(Wait),
}

/// What a volume waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wait {
    /// The cluster was restored, and these replicas may know a newer config, or have lost it.
    Verification(Nodes),
    /// These current replicas have not reported, and may have newer data than the others.
    Reports(Nodes),
    /// The pods on this former primary may still run.
    Lease(Node),
    /// These current replicas have come back with older data, or with none.
    OlderDisk(Nodes),
    /// These replicas have the data, but report a fault or are not candidates.
    Unfit(Nodes),
}

/// Why even an operator cannot promote a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ForceError {
    /// It has no report.
    #[error("it has not reported a replica")]
    Unknown,
    /// The primary may live.
    #[error(
        "it has heard the primary in the last seconds, so a switchover can take the volume there without a loss"
    )]
    PrimaryAlive,
}

impl Record {
    /// The record of a new volume.
    #[must_use]
    pub const fn new(config: Config) -> Self {
        Self {
            config,
            reports: BTreeMap::new(),
            is_verified: true,
        }
    }

    /// Takes the report of an authenticated node, and tells whether the record has changed.
    pub fn take(&mut self, node: &str, report: Report) -> bool {
        let stored = self.reports.get(node);
        let is_news =
            self.config.replicas.contains(node) && stored.is_none_or(|it| report.is_news(it));
        if is_news {
            self.reports.insert(node.to_owned(), report);
        }
        is_news
    }

    /// Call it once after a restore or recovery of the cluster, before any other method. A report
    /// from before the restore must not be taken, and a node must accept no config of the former
    /// servers once it has reported.
    pub fn distrust(&mut self) {
        self.reports.clear();
        self.is_verified = false;
    }

    /// The next step. A change gets at least the epoch `fresh`, which must exceed every epoch that
    /// another history of the cluster has used. The store's revision does (ADR 13).
    #[must_use]
    pub fn decide(&self, goal: &Goal, fresh: Epoch) -> Decision {
        if let Some(newest) = self.newer_config() {
            let mut record = Self::new(newest.clone());
            record.distrust();
            return Decision::Change(record);
        }
        let epoch = self.next_epoch(fresh);
        let next = if !self.is_verified {
            self.verify()
        } else if self.config.phase == Phase::Sealed {
            self.promote(goal, epoch)
        } else {
            self.maintain(goal)
        };
        match next {
            Ok(config) if self.is_verified && config == self.config => Decision::Keep,
            Ok(config) => Decision::Change(self.with(Config { epoch, ..config })),
            Err(wait) => Decision::Wait(wait),
        }
    }

    /// Promotes a replica on an operator's word that the others are lost. Acknowledged writes that
    /// it lacks are lost too, and in the middle of a resync its file system may be damaged.
    /// For a primary that still serves, it only ends [`Wait::Verification`].
    ///
    /// # Errors
    /// See [`ForceError`].
    pub fn force(&self, node: &str, fresh: Epoch) -> Result<Self, ForceError> {
        let report = self.reports.get(node).ok_or(ForceError::Unknown)?;
        let serves = node == self.config.primary && matches!(report.activity, Activity::Primary(_));
        if serves && !self.is_verified && self.newer_config().is_none() {
            return Ok(self.with(Config {
                epoch: self.next_epoch(fresh),
                ..self.config.clone()
            }));
        }
        // If the only candidate fails at each promotion, no lease of the others ever ends.
        let is_over =
            self.is_verified && self.newer_config().is_none() && self.has_primary_stopped();
        if !is_over && !matches!(report.activity, Activity::Expired | Activity::Stopped) {
            return Err(ForceError::PrimaryAlive);
        }
        Ok(self.with(Config {
            current: Nodes::from([node.to_owned()]),
            floor: report.state.position,
            bytes: report.bytes,
            ..self.led_by(node, report, self.next_epoch(fresh))
        }))
    }

    fn newer_config(&self) -> Option<&Config> {
        let known = self.reports.values().filter_map(Report::config);
        let newest = known.max_by_key(|it| it.epoch)?;
        (newest.epoch > self.config.epoch).then_some(newest)
    }

    fn next_epoch(&self, fresh: Epoch) -> Epoch {
        fresh.max(Epoch(self.config.epoch.0.saturating_add(1)))
    }

    fn with(&self, config: Config) -> Self {
        let mut reports = self.reports.clone();
        reports.retain(|node, _| config.replicas.contains(node));
        Self {
            reports,
            ..Self::new(config)
        }
    }

    /// The report of a replica that has synced the present config.
    fn answer(&self, node: &str) -> Option<&Report> {
        let report = self.reports.get(node)?;
        (report.config()?.epoch == self.config.epoch).then_some(report)
    }

    fn answers(&self) -> impl Iterator<Item = &Report> {
        self.config.current.iter().filter_map(|it| self.answer(it))
    }

    fn current_where(&self, holds: impl Fn(&str) -> bool) -> Nodes {
        let current = self.config.current.iter();
        current.filter(|it| holds(it)).cloned().collect()
    }

    /// No later config has had an effect before a replica synced it. That need not be a current
    /// one: another can join and take over while the primary hears nothing.
    fn verify(&self) -> Result<Config, Wait> {
        let mut missing = self.config.replicas.clone();
        missing.retain(|node| {
            // A current replica without data was deleted, and has forgotten the later configs.
            self.answer(node).is_none_or(|it| {
                it.state.condition == Condition::Inconsistent && self.config.current.contains(node)
            })
        });
        if missing.is_empty() {
            return Ok(self.config.clone());
        }
        Err(Wait::Verification(missing))
    }

    /// Any epoch of the term counts, because a failed disk syncs no further config.
    fn has_primary_stopped(&self) -> bool {
        self.reports.get(&self.config.primary).is_some_and(|it| {
            let term = it.config().map(|config| config.term);
            it.activity == Activity::Stopped && term == Some(self.config.term)
        })
    }

    fn maintain(&self, goal: &Goal) -> Result<Config, Wait> {
        let mut config = self.config.clone();
        let has_expired = self.answers().any(|it| it.activity == Activity::Expired);
        if has_expired || goal.should_seal || self.has_primary_stopped() {
            config.phase = Phase::Sealed;
            return Ok(config);
        }
        let Some(primary) = self.answer(&config.primary) else {
            return Ok(config);
        };
        if self.is_outdated(primary) {
            return Err(Wait::OlderDisk(Nodes::from([config.primary])));
        }
        if let Activity::Primary(Some(Proposal { current, floor })) = &primary.activity
            && current.contains(&config.primary)
            && current.is_subset(&config.replicas)
        {
            config.current.clone_from(current);
            config.floor = config.floor.max(*floor);
            config.epoch = self.next_epoch(Epoch(0));
            return Ok(config);
        }
        if goal.replicas.contains(&config.primary) && goal.replicas.len() <= config.copies.into() {
            config.replicas.clone_from(&goal.replicas);
            config.current = &config.current & &config.replicas;
        }
        config.phase = if goal.should_stop {
            Phase::Stopping
        } else {
            Phase::Serving
        };
        config.bytes = self.common_bytes();
        Ok(config)
    }

    fn common_bytes(&self) -> u64 {
        let current = self.config.current.iter();
        let sizes = current.map(|node| self.reports.get(node).map_or(0, |it| it.bytes));
        sizes.min().unwrap_or(0).max(self.config.bytes)
    }

    fn is_outdated(&self, report: &Report) -> bool {
        let position = report.state.position;
        let mut others = self.reports.values();
        // A primary without a proposal does not report its checkpoints.
        report.activity != Activity::Primary(None)
            && (report.state.condition == Condition::Inconsistent
                || position < self.config.floor
                || others.any(|it| position.is_outdated_by(it.state.position)))
    }

    /// A replica that has restarted may have an older disk. It is believed if none is ahead of it
    /// in a majority of the current set.
    fn has_all_data(&self, report: &Report) -> bool {
        let has_majority = 2 * self.answers().count() > self.config.current.len();
        let mut answers = self.answers();
        let is_newest = answers.all(|it| it.state.position <= report.state.position);
        !self.is_outdated(report) && (report.is_continuous || (has_majority && is_newest))
    }

    fn promote(&self, goal: &Goal, epoch: Epoch) -> Result<Config, Wait> {
        let complete = self.current_where(|node| {
            let answer = self.answer(node);
            answer.is_some_and(|it| self.has_all_data(it))
        });
        let candidates = goal.candidates.iter().filter(|it| complete.contains(*it));
        let mut candidates = candidates.filter_map(|node| Some((node, self.answer(node)?)));
        let Some((node, report)) = candidates.find(|(_, it)| it.fault.is_none()) else {
            let missing = self.current_where(|it| self.answer(it).is_none());
            return Err(match (complete.is_empty(), missing.is_empty()) {
                (false, _) => Wait::Unfit(complete),
                (true, false) => Wait::Reports(missing),
                (true, true) => Wait::OlderDisk(self.config.current.clone()),
            });
        };
        if report.activity != Activity::Expired && !self.has_primary_stopped() {
            return Err(Wait::Lease(self.config.primary.clone()));
        }
        // The others stay current until the new primary has shown that it lives.
        Ok(self.led_by(node, report, epoch))
    }

    fn led_by(&self, node: &str, report: &Report, epoch: Epoch) -> Config {
        Config {
            epoch,
            term: epoch,
            phase: Phase::Serving,
            primary: node.to_owned(),
            incarnation: Some(report.incarnation),
            bytes: self.common_bytes(),
            ..self.config.clone()
        }
    }
}

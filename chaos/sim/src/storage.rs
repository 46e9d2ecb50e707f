//! Backups, pruning and moves. The leader's tasks are the product's. The target, the nodes with
//! their volumes and pods, and the operator are simulated.
//!
//! No partition separates a member from the target or the nodes. So a deposed leader can go on
//! acting there, which is the hard case.

mod calls;
mod facts;
mod nodes;
mod objects;
mod operator;
mod server;
mod target;
mod transfer;

pub use calls::Call;
pub use facts::{Facts, entries, good_copy, text};
pub use nodes::Volume;
pub use objects::target_record;
pub use server::{Server, serve};

use crate::chance::Chance;
use crate::chronicle::Chronicle;
use crate::member::Member;
use crate::trace::Trace;
use calls::Calls;
use clap::ValueEnum;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How often the nodes and the operator act.
const TICK: Duration = Duration::from_millis(40);

/// A mistake of a simulated part. It proves that an invariant can fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Flaw {
    /// The last pass of a move copies nothing.
    SkipsLastPass,
    /// Pods never end, and the last pass does not wait for them.
    IgnoresSeal,
    /// A prune removes a snapshot.
    PrunesSnapshot,
    /// The cluster keeps fewer backups than the operator wants.
    KeepsTooFew,
    /// Nodes never end a backup job.
    NeverReports,
    /// Nodes report torn copies as crash-consistent.
    HidesTornCopy,
}

/// What the operator wants kept: the last backups, and one for each of the last days.
#[derive(Debug, Clone, Copy)]
pub struct Keep {
    pub last: usize,
    pub daily: usize,
}

/// The target and the disks of the nodes, which all members reach.
#[derive(Debug)]
pub struct Site {
    repositories: BTreeMap<String, target::Contents>,
    pub volumes: BTreeMap<String, Volume>,
    /// How many writes its pods have made, by PVC.
    pub written: BTreeMap<String, u64>,
    /// When each crash-consistent snapshot was captured.
    pub instants: BTreeMap<String, Duration>,
    /// The rows of each snapshot, in a run with mistakes.
    pub copies: BTreeMap<String, BTreeSet<u64>>,
    /// The nodes without power.
    pub off: BTreeSet<String>,
    /// Whether a backup has all objects, so that it can be restored.
    has_objects: bool,
    /// How often each kind of work was done or interrupted.
    pub work: BTreeMap<String, u64>,
    /// Whether it or the facts may have changed since the invariants looked.
    is_changed: bool,
    /// The newest term that had a leader.
    term: u64,
    /// The share of calls to the target and the nodes that fail.
    failing_percent: u64,
    /// The share that take longer than an election.
    slow_percent: u64,
    flaw: Option<Flaw>,
    chance: Chance,
    trace: Trace,
}

/// A clone shares the site.
pub type SharedSite = Arc<Mutex<Site>>;

/// The storage of a run.
#[derive(Debug)]
pub struct Storage {
    pub site: SharedSite,
    /// At `revision`.
    pub facts: Arc<Facts>,
    pub keep: Keep,
    nodes: Vec<nodes::Node>,
    calls: Calls,
    next: Duration,
    /// The newest that any member has applied.
    revision: u64,
    /// How many backups had been requested when the faults ended. One more must succeed.
    requested_before: Option<u64>,
}

impl Site {
    fn new(chance: Chance, flaw: Option<Flaw>, trace: &Trace) -> Self {
        Self {
            repositories: target::first_repositories(),
            volumes: nodes::first_volumes(),
            written: BTreeMap::new(),
            instants: BTreeMap::new(),
            copies: BTreeMap::new(),
            off: BTreeSet::new(),
            has_objects: false,
            work: BTreeMap::new(),
            is_changed: false,
            term: 0,
            failing_percent: *chance.pick(&[0, 0, 3]).unwrap_or(&0),
            slow_percent: *chance.pick(&[0, 1, 3]).unwrap_or(&0),
            flaw,
            chance,
            trace: trace.clone(),
        }
    }

    /// Its disks are empty.
    pub fn for_mistakes(chance: Chance, trace: &Trace) -> Self {
        Self {
            volumes: BTreeMap::new(),
            has_objects: true,
            ..Self::new(chance, None, trace)
        }
    }

    pub const fn chance(&self) -> &Chance {
        &self.chance
    }

    /// For how long a node hears nothing new.
    pub fn delay(&self) -> Duration {
        match self.chance.percent(self.slow_percent) {
            true => self.chance.millis(0, 1_000),
            false => Duration::ZERO,
        }
    }

    /// Ends the faults of the target and the nodes.
    pub const fn heal(&mut self) {
        (self.failing_percent, self.slow_percent) = (0, 0);
    }

    pub fn count(&mut self, what: &str) {
        self.trace.event(what);
        *self.work.entry(what.to_owned()).or_default() += 1;
    }
}

/// Takes as long as a call to the target or a node, and says whether that succeeds.
async fn travel(site: &SharedSite, longest_millis: u64) -> bool {
    let (time, fails) = {
        let site = site.lock();
        let is_slow = site.chance.percent(site.slow_percent);
        let longest = longest_millis + if is_slow { 3_000 } else { 0 };
        (
            site.chance.millis(5, longest),
            site.chance.percent(site.failing_percent),
        )
    };
    tokio::time::sleep(time).await;
    !fails
}

impl Storage {
    /// Nothing of it is in the cluster yet.
    pub fn new(seed: u64, flaw: Option<Flaw>, trace: &Trace) -> Self {
        let chance = Chance::new(seed, "storage");
        let keep = Keep {
            last: *chance.pick(&[1, 2, 2]).unwrap_or(&1),
            daily: *chance.pick(&[0, 2]).unwrap_or(&0),
        };
        let site = Site::new(chance, flaw, trace);
        Self {
            site: Arc::new(Mutex::new(site)),
            facts: Arc::default(),
            keep,
            nodes: objects::NODES.map(nodes::Node::new).into(),
            calls: Calls::new(Chance::new(seed, "storage calls"), trace.clone()),
            next: Duration::ZERO,
            revision: 0,
            requested_before: None,
        }
    }

    /// Takes in a turn of the members, and lets the nodes and the operator act.
    pub fn turn(&mut self, now: Duration, chronicle: &Chronicle, members: &BTreeMap<u64, Member>) {
        self.observe(chronicle);
        if now < self.next {
            return;
        }
        self.next = now + TICK;
        let mut site = self.site.lock();
        site.is_changed = true;
        let mut calls = self.operate(&site);
        for node in &mut self.nodes {
            calls.extend(node.tick(now, &self.facts, &mut site));
        }
        self.calls.send(now, calls, members);
    }

    /// Whether the invariants have something new to look at since this was last asked.
    pub fn take_changed(&self) -> bool {
        std::mem::take(&mut self.site.lock().is_changed)
    }

    /// The operator begins only one more backup.
    pub fn heal(&mut self) {
        self.site.lock().heal();
        self.requested_before = Some(self.facts.requested("backup"));
    }

    /// The work that has not ended.
    pub fn unfinished(&self) -> Vec<&'static str> {
        let (facts, keep) = (&self.facts, self.keep);
        let has_succeeded = Some(facts.requested("backup")) > self.requested_before
            && facts.state["backup"]["last"]["error"] == "";
        let has_no_claim = |it: &serde_json::Value| it["spec"]["claimRef"]["uid"].is_null();
        let running: usize = self.nodes.iter().map(nodes::Node::running_pods).sum();
        let left = [
            (!has_succeeded, "a last backup"),
            (
                facts.is_requested("backup") || facts.is_requested("check"),
                "a request",
            ),
            (!facts.jobs.is_empty(), "a job"),
            (
                facts.rounds().len() > keep.last + keep.daily
                    || facts.restorable().count() < facts.backups.len(),
                "expired backups",
            ),
            (
                facts.volumes.values().any(has_no_claim),
                "an unfinished copy",
            ),
            (running < objects::PODS.len(), "a stopped pod"),
        ];
        let left = left.into_iter().filter_map(|(is, it)| is.then_some(it));
        facts.under_way().chain(left).collect()
    }

    fn observe(&mut self, chronicle: &Chronicle) {
        let mut site = self.site.lock();
        for seen in &chronicle.seen {
            if seen.says.leads && seen.says.term > site.term {
                site.term = seen.says.term;
                for work in self.facts.under_way() {
                    site.count(&format!("new leader during {work}"));
                }
            }
            if seen.view.revision().0 <= self.revision {
                continue;
            }
            self.revision = seen.view.revision().0;
            if let Some(facts) = self.facts.updated(&seen.view) {
                for work in facts.ended_since(&self.facts) {
                    site.count(work);
                }
                self.facts = Arc::new(facts);
                site.is_changed = true;
            }
        }
    }
}

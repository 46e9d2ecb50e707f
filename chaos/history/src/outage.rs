//! Faults of nodes' machines: soon after each, requests succeed again or `pontoon why` names it.
//! What must run once never runs twice.
//!
//! The evidence is what clients got, what `why` printed, and what the pods' processes recorded.

mod naming;

use crate::limits::{OUTAGE_NANOS, OUTAGE_REQUESTS};
use crate::{Anomaly, Moment, Verdict};
use std::collections::BTreeMap;
use std::fmt;

/// What is done to a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Kind {
    /// It loses power.
    Power,
    /// It runs on, and reaches nothing.
    Isolate,
    /// Its nftables rules are flushed.
    Rules,
    /// Its sysctls are changed.
    Sysctls,
    /// Its pods' links are deleted.
    Links,
    /// Its routes to pods or services are deleted.
    Routes,
    /// It does not reach one other node.
    Cut,
    /// Its clock steps.
    Clock,
    /// It gets another address.
    Address,
}

impl Kind {
    /// Every kind.
    pub const ALL: [Self; 9] = [
        Self::Power,
        Self::Isolate,
        Self::Rules,
        Self::Sysctls,
        Self::Links,
        Self::Routes,
        Self::Cut,
        Self::Clock,
        Self::Address,
    ];
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}").to_lowercase())
    }
}

/// One fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// What was done.
    pub kind: Kind,
    /// To which node.
    pub node: String,
    /// The other end of a cut.
    pub peer: Option<String>,
    /// When it was injected.
    pub from: Moment,
    /// Until when nothing was done to mend it.
    pub to: Moment,
}

/// How a client reaches the pods.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Path {
    /// From a pod on this node, by the name of a service.
    Service(String),
    /// From outside, through the Ingress at this node.
    Ingress(String),
}

impl Path {
    /// The node at which it begins.
    #[must_use]
    pub fn node(&self) -> &str {
        let (Self::Service(node) | Self::Ingress(node)) = self;
        node
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Service(node) => write!(f, "the service from {node}"),
            Self::Ingress(node) => write!(f, "the Ingress at {node}"),
        }
    }
}

/// One request of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// Its way.
    pub path: Path,
    /// When it was sent.
    pub at: Moment,
    /// Who answered, or why nobody did.
    pub outcome: Result<String, String>,
}

/// One run of `pontoon why`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnosis {
    /// When it began.
    pub from: Moment,
    /// When it ended.
    pub to: Moment,
    /// What it printed.
    pub text: String,
}

/// A process of a workload that must have only one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    /// Its workload.
    pub workload: String,
    /// Its pod and node.
    pub place: String,
    /// Its first sign of life.
    pub from: Moment,
    /// Its last one.
    pub to: Moment,
}

/// All that a run saw.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// The paths on which clients were to send requests.
    pub paths: Vec<Path>,
    /// The workloads that must have only one process.
    pub singletons: Vec<String>,
    /// One after the other.
    pub faults: Vec<Fault>,
    /// In any order.
    pub requests: Vec<Request>,
    /// One after the other.
    pub diagnoses: Vec<Diagnosis>,
    /// In any order.
    pub processes: Vec<Process>,
}

impl Fault {
    fn deadline(&self) -> Moment {
        Moment(self.from.0.saturating_add(OUTAGE_NANOS))
    }

    /// Nothing can serve a path that begins at a machine that is gone.
    fn spares(&self, path: &Path) -> bool {
        !matches!(self.kind, Kind::Power | Kind::Isolate) || path.node() != self.node
    }
}

impl History {
    /// The requests that were sent during a fault, on the paths that can work.
    pub fn during<'a>(&'a self, fault: &'a Fault) -> impl Iterator<Item = &'a Request> {
        let requests = self.requests.iter();
        requests.filter(|it| (fault.from..fault.to).contains(&it.at) && fault.spares(&it.path))
    }

    /// The last of them that failed.
    #[must_use]
    pub fn last_failure<'a>(&'a self, fault: &'a Fault) -> Option<&'a Request> {
        let failed = self.during(fault).filter(|it| it.outcome.is_err());
        failed.max_by_key(|it| it.at)
    }

    /// When `why` first named a fault.
    #[must_use]
    pub fn first_named(&self, fault: &Fault) -> Option<Moment> {
        let mut all = self.diagnoses(fault, fault.to);
        Some(all.find(|it| naming::names(&it.text, fault))?.to)
    }

    /// Judges the run.
    #[must_use]
    pub fn check(&self) -> Verdict {
        let outages = self.faults.iter().map(|fault| self.outage(fault));
        let copies = self.singletons.iter().map(|name| self.copies(name));
        outages.chain(copies).fold(self.coverage(), Verdict::and)
    }

    fn diagnoses(&self, fault: &Fault, until: Moment) -> impl Iterator<Item = &Diagnosis> {
        let (all, from) = (self.diagnoses.iter(), fault.from);
        all.filter(move |it| from <= it.from && it.to <= until)
    }

    /// A run that tried nothing shows nothing.
    fn coverage(&self) -> Verdict {
        let served = |path: &Path| {
            let mut requests = self.requests.iter();
            requests.any(|it| it.path == *path && it.outcome.is_ok())
        };
        let mut anomalies = Vec::new();
        if self.faults.is_empty() {
            anomalies.push(Anomaly::new("no-fault", "no fault was injected"));
        }
        if self.paths.is_empty() {
            anomalies.push(Anomaly::new("no-request", "there was no client"));
        }
        for path in self.paths.iter().filter(|path| !served(path)) {
            let story = format!("no request to {path} was ever answered");
            anomalies.push(Anomaly::new("no-request", story));
        }
        Verdict::of(anomalies)
    }

    fn outage(&self, fault: &Fault) -> Verdict {
        let deadline = fault.deadline();
        let what = format!("{} of {} at {}", fault.kind, fault.node, fault.from);
        let late = self.during(fault).filter(|it| it.at >= deadline);
        let late: Vec<&Request> = late.collect();
        let is_idle = |path: &&Path| {
            let own = late.iter().filter(|it| it.path == **path);
            fault.spares(path) && own.count() < OUTAGE_REQUESTS
        };
        let failure = self.last_failure(fault).filter(|it| it.at >= deadline);
        let harm = match (failure, self.paths.iter().find(is_idle)) {
            (Some(Request { path, at, outcome }), _) => {
                let (Ok(error) | Err(error)) = outcome;
                format!("a request to {path} failed at {at} ({error})")
            }
            (None, Some(path)) => format!("too few requests were sent to {path}"),
            (None, None) => return Verdict::Valid,
        };
        // An earlier answer does not count: `why` may have lost sight of the fault since.
        let said = match self.diagnoses(fault, deadline).last() {
            Some(last) if naming::names(&last.text, fault) => {
                let story = format!("{what}: no request was sent after the deadline");
                let idle = late.is_empty().then(|| Anomaly::new("no-request", story));
                return Verdict::of(idle.into_iter().collect());
            }
            Some(last) => format!("said:\n{}", last.text.trim_end()),
            None => "did not answer in time".to_owned(),
        };
        let story = format!("{what}: {harm}, and `why` {said}");
        Verdict::Invalid(vec![Anomaly::new("silent-outage", story)])
    }

    /// Judges whether a workload ever had two processes at once.
    #[doc(hidden)]
    #[must_use]
    pub fn copies(&self, workload: &str) -> Verdict {
        let own = self.processes.iter().filter(|it| it.workload == workload);
        let mut own: Vec<&Process> = own.collect();
        if own.is_empty() {
            return Verdict::Unknown(format!("no process of {workload} was ever seen"));
        }
        // If any two overlap, then two neighbours in this order do.
        own.sort_by_key(|it| it.from);
        let pairs = own.windows(2).filter(|pair| pair[1].from <= pair[0].to);
        let anomalies = pairs.map(|pair| {
            let story = format!(
                "{workload} ran as {} until {}, and as {} from {}",
                pair[0].place, pair[0].to, pair[1].place, pair[1].from
            );
            Anomaly::new("two-processes", story)
        });
        Verdict::of(anomalies.collect())
    }

    /// When the `count`th pod answered for the first time during a fault, not counting `gone`.
    #[must_use]
    pub fn answered_by(
        &self,
        fault: &Fault,
        count: usize,
        gone: impl Fn(&str) -> bool,
    ) -> Option<Moment> {
        let mut first: BTreeMap<&str, Moment> = BTreeMap::new();
        for request in self.during(fault) {
            if let Some(pod) = request.outcome.as_deref().ok().filter(|pod| !gone(pod)) {
                let at = first.entry(pod).or_insert(request.at);
                *at = request.at.min(*at);
            }
        }
        let mut moments: Vec<Moment> = first.into_values().collect();
        moments.sort();
        moments.get(count.checked_sub(1)?).copied()
    }
}

#[cfg(test)]
mod tests;

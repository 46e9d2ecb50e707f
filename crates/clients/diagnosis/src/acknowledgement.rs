//! Findings that somebody has marked as known.
//!
//! The records are in an annotation of the finding's outermost workload, or else of its object. So
//! RBAC decides who may write one, and it says nothing of any other object. Findings without a
//! stored object have theirs on a ConfigMap.

use crate::{
    Subject, alerts, backups,
    finding::{Acknowledgement, Finding, Level},
    limits::{
        ACKNOWLEDGED_GROWTH_PERCENT, ACKNOWLEDGED_OUTAGES_COUNT, ACKNOWLEDGEMENTS_COUNT,
        REASON_BYTES,
    },
    lookup::Lookup,
    object::{ConfigMap, Head, Kind as _},
    wording::{Evidence, State},
};
use jiff::Timestamp;
use pontoon_types::internal::{ACKNOWLEDGED, reports::MAINTENANCE_KIND};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;

const CONFIG_MAP: &str = "pontoon-acknowledgements";
const SYSTEM_NAMESPACE: &str = "kube-system";

/// The acknowledgements on one object that have not expired.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Acknowledgements(Vec<Record>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    kind: String,
    /// Absent for what a workload owns, because that is replaced under other names.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    code: String,
    /// Tells faults of one code apart.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    detail: String,
    /// The most urgent level that it covers.
    level: Level,
    /// Fingerprints of the backends and effects that were failing when it was written.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    outages: BTreeSet<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<Timestamp>,
    #[serde(default)]
    reason: String,
}

impl Acknowledgements {
    /// The longest reason.
    pub const REASON_BYTES: usize = REASON_BYTES;

    /// Reads the annotation. One that is malformed hides nothing.
    #[must_use]
    pub fn parse(annotation: Option<&str>, now: Timestamp) -> Self {
        let all = annotation.and_then(|it| serde_json::from_slice(it.as_bytes()).ok());
        let mut all: Vec<Record> = all.unwrap_or_default();
        all.retain(|it| it.until.is_none_or(|end| end > now) && it.reason.len() <= REASON_BYTES);
        all.truncate(ACKNOWLEDGEMENTS_COUNT);
        Self(all)
    }

    /// The value of the annotation. None if there is nothing to keep.
    #[must_use]
    pub fn annotation(&self) -> Option<String> {
        let text = serde_json::to_string(&self.0).ok();
        text.filter(|_| !self.0.is_empty())
    }

    /// Replaces the record of a finding. At the limit, the oldest record goes.
    pub fn add(&mut self, finding: &Finding, effects: &[Finding], terms: &Acknowledgement) {
        let Some(level) = finding.level else { return };
        let known = self.0.iter().filter(|it| it.is_about(finding));
        let outages = backend_fingerprints(finding)
            .chain(effects.iter().flat_map(outage_fingerprints))
            .chain(share_ceilings(finding))
            .chain(effects.iter().flat_map(share_ceilings))
            .chain(known.flat_map(|it| it.outages.iter().copied()))
            .take(ACKNOWLEDGED_OUTAGES_COUNT)
            .collect();
        self.0.retain(|it| !it.is_about(finding));
        let record = Record {
            kind: finding.subject.kind.clone(),
            name: name(finding).map(str::to_owned),
            code: code(&finding.state),
            detail: detail(finding),
            level,
            outages,
            until: terms.until,
            reason: terms.reason.clone(),
        };
        self.0.insert(0, record);
        self.0.truncate(ACKNOWLEDGEMENTS_COUNT);
    }

    /// Removes the records of a subject without a stored object.
    pub fn remove(&mut self, subject: &Subject) {
        self.0
            .retain(|it| it.kind != subject.kind || it.name.as_ref() != Some(&subject.name));
    }

    /// The subject that a lower-case kind and a name stand for, if it has no stored object.
    #[must_use]
    pub fn unstored(kind: &str, namespace: &str, name: &str) -> Option<Subject> {
        let mut kinds = ["Server", "Secret", backups::KIND.1, MAINTENANCE_KIND].into_iter();
        let kind = kinds.find(|it| it.eq_ignore_ascii_case(kind))?;
        let namespace = match kind {
            "Secret" if (namespace, name) == (alerts::NAMESPACE, alerts::NAME) => namespace,
            "Secret" => return None,
            _ if (kind, name) == (backups::KIND.1, backups::REHEARSAL) => namespace,
            _ => "",
        };
        Some(Subject::new(kind, namespace, name))
    }

    /// The ConfigMap for such subjects of a namespace, or of none.
    #[must_use]
    pub fn config_map(namespace: &str) -> Subject {
        let namespace = if namespace.is_empty() {
            SYSTEM_NAMESPACE
        } else {
            namespace
        };
        Subject::new(ConfigMap::NAME.1, namespace, CONFIG_MAP)
    }

    /// Those of that ConfigMap. Whoever may not read it sees the findings as faults.
    pub(crate) fn of_unstored(look: &Lookup<'_>, namespace: &str) -> Self {
        let namespace = Self::config_map(namespace).namespace;
        let named = format!("metadata.namespace={namespace},metadata.name={CONFIG_MAP}");
        let all = look.separate().list(ConfigMap::NAME, &namespace, &named);
        let holder = all.and_then(|it| it.named::<ConfigMap>(&namespace, CONFIG_MAP));
        Self::parse(holder.and_then(|it| it.annotation(ACKNOWLEDGED)), look.now)
    }

    pub(crate) fn covering(&self, finding: &Finding) -> Option<Record> {
        let level = finding.level?;
        self.0
            .iter()
            .find(|it| it.level <= level && it.is_about(finding))
            .filter(|record| backend_fingerprints(finding).all(|it| record.outages.contains(&it)))
            .filter(|record| !record.is_outgrown_by(finding))
            .cloned()
    }
}

impl Record {
    pub(crate) fn terms(&self) -> Acknowledgement {
        Acknowledgement {
            until: self.until,
            reason: self.reason.clone(),
        }
    }

    /// It covers no effect that is more urgent, and no outage that has begun or grown since.
    pub(crate) fn covers_effect(&self, cause: &Finding, effect: &Finding) -> bool {
        let is_known = holder(cause) == holder(effect)
            || (!self.is_outgrown_by(effect)
                && outage_fingerprints(effect)
                    .iter()
                    .all(|it| self.outages.contains(it)));
        is_known && effect.level.is_none_or(|it| self.level <= it)
    }

    /// Whether a backend's share of errors is above its ceiling. A record need not have one.
    fn is_outgrown_by(&self, route: &Finding) -> bool {
        error_shares(route).any(|(service, percent)| {
            let ceiling = (0..=100).rev().find(|it| {
                self.outages
                    .contains(&share_fingerprint(route, service, *it))
            });
            ceiling.is_some_and(|it| percent > it)
        })
    }

    fn is_about(&self, finding: &Finding) -> bool {
        self.kind == finding.subject.kind
            && self.name.as_deref() == name(finding)
            && self.code == code(&finding.state)
            && self.detail == detail(finding)
    }
}

/// The record that covers the finding of a stored object.
pub(crate) fn record(look: &Lookup<'_>, object: &Head, finding: &Finding) -> Option<Record> {
    finding.level?;
    let mut owners = look.owners(object).into_iter().map(|it| it.head());
    let workload = owners.find(|it| finding.workload == Some(it.subject()));
    let annotation = workload.unwrap_or(object).annotation(ACKNOWLEDGED);
    Acknowledgements::parse(annotation, look.now).covering(finding)
}

pub(crate) fn holder(finding: &Finding) -> &Subject {
    finding.workload.as_ref().unwrap_or(&finding.subject)
}

fn outage_fingerprints(effect: &Finding) -> Vec<u32> {
    if effect.level != Some(Level::Failing) {
        return Vec::new();
    }
    let Subject { kind, name, .. } = holder(effect);
    let mut all = degrees(&format!("{kind}/{name}"), &effect.state);
    all.extend(backend_fingerprints(effect));
    all
}

/// A route has one state, however many of its backends fail.
fn backend_fingerprints(route: &Finding) -> impl Iterator<Item = u32> {
    let Subject { kind, name, .. } = &route.subject;
    let all = route.failing_backends.iter();
    all.flat_map(move |(service, state)| degrees(&format!("{kind}/{name}/{service}"), state))
}

/// The percentage of errors of each backend that fails by them.
fn error_shares(route: &Finding) -> impl Iterator<Item = (&str, u64)> {
    let all = route.failing_backends.iter();
    all.filter_map(|(service, state)| match state {
        State::RouteErrors { percent } => Some((service.as_str(), *percent)),
        State::RouteDown => Some((service.as_str(), 100)),
        _ => None,
    })
}

/// Fingerprints of the highest shares that a record of this route covers.
fn share_ceilings(route: &Finding) -> impl Iterator<Item = u32> {
    error_shares(route).map(move |(service, percent)| {
        let ceiling = percent.saturating_add(ACKNOWLEDGED_GROWTH_PERCENT);
        share_fingerprint(route, service, ceiling.min(100))
    })
}

fn share_fingerprint(route: &Finding, service: &str, percent: u64) -> u32 {
    let Subject { kind, name, .. } = &route.subject;
    fingerprint(&format!("{kind}/{name}/{service}/{percent}%"))
}

/// One fingerprint for each degree that an outage has reached, so a record covers the milder ones.
fn degrees(name: &str, state: &State) -> Vec<u32> {
    let count = match state {
        State::RouteDown => 3,
        State::RouteErrors { .. } | State::RouteRejects { .. } | State::RouteSlow { .. } => 2,
        _ => 1,
    };
    (0..count)
        .map(|it| fingerprint(&format!("{name}/{it}")))
        .collect()
}

/// Tells one rollback of a Deployment from the next, whose note has another revision.
pub(crate) fn rollback_fingerprint(finding: &Finding) -> Option<u32> {
    finding.evidence.iter().find_map(|it| match it {
        Evidence::Rollback { message } => Some(fingerprint(message)),
        _ => None,
    })
}

/// It is stored, so it must be the same in every release.
fn fingerprint(text: &str) -> u32 {
    let hash: [u8; 32] = Sha256::digest(text).into();
    u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]])
}

fn name(finding: &Finding) -> Option<&str> {
    finding
        .workload
        .is_none()
        .then_some(finding.subject.name.as_str())
}

fn code(state: &State) -> String {
    match state {
        // A container that keeps crashing alternates between the two.
        State::BetweenCrashes { .. } => State::crash_loop("").code().to_owned(),
        State::NodeSuspected => State::NodeUnreachable.code().to_owned(),
        State::ServerFault { area, .. } => format!("{}/{area}", state.code()),
        _ => state.code().to_owned(),
    }
}

/// What the fault is about. It has no counts, ages or names of pods, which change while a fault lasts.
fn detail(finding: &Finding) -> String {
    let text = match &finding.state {
        State::CrashLoop { container, .. }
        | State::BetweenCrashes { container, .. }
        | State::ImagePullFailed { container, .. }
        | State::ConfigMissing { container, .. }
        | State::StartFailed { container, .. }
        | State::ProbeFailing { container, .. }
        | State::CpuThrottled { container, .. }
        | State::RecentOomKill { container, .. }
        | State::KeepsRestarting { container, .. } => container.clone(),
        State::FileSystemFull { volume, .. }
        | State::FileSystemFilling { volume, .. }
        | State::OutOfInodes { volume, .. } => volume.clone(),
        State::ConnectionBlocked { port, .. }
        | State::ConnectionRefused { port, .. }
        | State::ConnectionUnanswered { port, .. } => port.to_string(),
        State::PortClosed { port, .. } | State::TargetPortClosed { port, .. } => port.to_string(),
        State::RolledBack { .. } => rollback_fingerprint(finding)
            .unwrap_or_default()
            .to_string(),
        State::RouteDeleted { route } => format!("{}/{}", route.kind, route.name),
        State::NameUnresolved { host } => host.clone(),
        State::ApiCallDenied { resource, .. } => resource.clone(),
        State::NextStartFails { kind, name } => format!("{kind}/{name}"),
        State::WebhookDown { webhook } => webhook.clone(),
        State::ClaimDegraded { condition } => condition.clone(),
        State::AdverseConditions | State::NodeDegraded { .. } => {
            let all = finding.evidence.iter().filter_map(|it| match it {
                Evidence::Condition { condition, .. }
                | Evidence::ConditionStatus { condition, .. } => Some(condition.as_str()),
                _ => None,
            });
            Vec::from_iter(BTreeSet::from_iter(all)).join(",")
        }
        State::BackupFailing { message } | State::MaintenanceStopped { message } => {
            let words = message
                .split(' ')
                .filter(|it| !it.contains(char::is_numeric));
            Vec::from_iter(words).join(" ")
        }
        State::RequestsMayFail { .. } | State::RouteDown | State::RouteErrors { .. } => {
            let cause = finding.cause.as_ref().filter(|it| it.kind != "Pod");
            cause.map(Subject::to_string).unwrap_or_default()
        }
        _ => String::new(),
    };
    text.chars().take(REASON_BYTES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{tests::answers::FOR_EVER, verdict::Verdict};

    #[test]
    fn a_record_covers_no_later_rollback_and_no_worse_outage() {
        let rollback = |note: &str| {
            Verdict::unhealthy(State::RolledBack { pods: 1 })
                .because(Evidence::rollback(note))
                .about(Subject::new("Deployment", "a", "web"))
        };
        let site =
            |state: State| Verdict::unhealthy(state).about(Subject::new("Ingress", "a", "site"));
        let (mut all, cause) = (Acknowledgements::default(), rollback("revision 2"));
        all.add(
            &cause,
            &[site(State::RouteErrors { percent: 30 })],
            &FOR_EVER,
        );
        // Renewing it keeps its effects.
        all.add(&cause, &[], &FOR_EVER);
        assert!(all.covering(&rollback("revision 4")).is_none());
        let record = all.covering(&cause).expect("it is acknowledged");
        assert!(record.covers_effect(&cause, &site(State::RouteErrors { percent: 31 })));
        assert!(!record.covers_effect(&cause, &site(State::RouteDown)));
    }

    #[test]
    fn a_record_covers_no_share_of_errors_that_has_grown_much() {
        let site = |percent: u64| {
            Verdict::unhealthy(State::RouteErrors { percent })
                .failing_at("a/web", State::RouteErrors { percent })
                .about(Subject::new("Ingress", "a", "site"))
        };
        let cause = Verdict::unhealthy(State::PodNotReady).about(Subject::new("Pod", "a", "web"));
        let mut all = Acknowledgements::default();
        all.add(&site(33), &[], &FOR_EVER);
        all.add(&cause, &[site(33)], &FOR_EVER);
        let record = all.covering(&cause).expect("it is acknowledged");
        for (percent, is_covered) in [(10, true), (45, true), (66, false)] {
            assert_eq!(all.covering(&site(percent)).is_some(), is_covered);
            assert_eq!(record.covers_effect(&cause, &site(percent)), is_covered);
        }
        all.add(&site(66), &[], &FOR_EVER);
        assert!(all.covering(&site(66)).is_some());
    }

    #[test]
    fn a_further_condition_of_a_node_shows() {
        let node = |conditions: &[&str], message: &str| {
            let verdict = Verdict::unhealthy(State::node_degraded(conditions[0]));
            let all = conditions
                .iter()
                .map(|it| Evidence::condition(*it, message));
            all.fold(verdict, Verdict::because)
                .about(Subject::new("Node", "", "one"))
        };
        let mut all = Acknowledgements::default();
        all.add(&node(&["ClockSkew"], "5 s"), &[], &FOR_EVER);
        assert!(all.covering(&node(&["ClockSkew"], "6 s")).is_some());
        assert!(
            all.covering(&node(&["ClockSkew", "DiskPressure"], "5 s"))
                .is_none()
        );
    }

    #[test]
    fn a_record_covers_replaced_pods_but_no_other_worse_or_later_fault() {
        let pod = |name: &str, level, state| Finding {
            workload: Some(Subject::new("Deployment", "a", "web")),
            ..Verdict::open()
                .raise(level, state)
                .about(Subject::new("Pod", "a", name))
        };
        let (before, end) = (Timestamp::MIN, Timestamp::UNIX_EPOCH);
        let terms = Acknowledgement {
            until: Some(end),
            reason: String::new(),
        };
        let mut all = Acknowledgements::default();
        all.add(
            &pod("old", Level::AtRisk, State::crash_loop("c")),
            &[],
            &terms,
        );
        for (level, state, now, is_covered) in [
            (Level::AtRisk, State::between_crashes("c"), before, true),
            (Level::Notice, State::crash_loop("c"), before, true),
            (Level::Failing, State::crash_loop("c"), before, false),
            (Level::AtRisk, State::crash_loop("other"), before, false),
            (Level::AtRisk, State::PodNotReady, before, false),
            (Level::AtRisk, State::crash_loop("c"), end, false),
        ] {
            let stored = Acknowledgements::parse(all.annotation().as_deref(), now);
            let new = pod("new", level, state);
            assert_eq!(stored.covering(&new).is_some(), is_covered, "{new:?}");
        }
        assert_eq!(
            Acknowledgements::parse(Some("true"), before).annotation(),
            None
        );
    }
}

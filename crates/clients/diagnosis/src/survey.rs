//! All that is ill in a cluster, causes before their effects.

mod amend;

use crate::{
    Finding, Health, Subject, Unchecked, diagnose, fields,
    finding::Printable,
    limits::NAMED_COUNT,
    lookup::{CLAIMS, GATEWAY_API, Kind, Look, NODES, PODS, Pass, SERVICES},
    pod,
    verdict::{counted, is_deleted},
};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt,
};

/// The kinds that are looked at. A cause is of an earlier kind than its effect.
const KINDS: [Kind<'_>; 20] = [
    NODES,
    CLAIMS,
    PODS,
    ("apps/v1", "ReplicaSet"),
    ("v1", "ReplicationController"),
    ("apps/v1", "Deployment"),
    ("apps/v1", "StatefulSet"),
    ("apps/v1", "DaemonSet"),
    ("batch/v1", "Job"),
    ("batch/v1", "CronJob"),
    SERVICES,
    ("networking.k8s.io/v1", "Ingress"),
    (GATEWAY_API, "Gateway"),
    (GATEWAY_API, "ListenerSet"),
    (GATEWAY_API, "BackendTLSPolicy"),
    (GATEWAY_API, "HTTPRoute"),
    (GATEWAY_API, "GRPCRoute"),
    (GATEWAY_API, "TLSRoute"),
    (GATEWAY_API, "TCPRoute"),
    (GATEWAY_API, "UDPRoute"),
];

/// What is ill among nodes, claims, pods, workloads, services and routes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Survey {
    /// Each cause, with the findings that follow from it.
    pub causes: Vec<(Finding, Vec<Finding>)>,
    /// What could not be looked at.
    pub unchecked: BTreeSet<Unchecked>,
    /// How many objects were looked at.
    pub objects: usize,
}

/// A survey while it is made.
#[derive(Default)]
struct Sorter {
    survey: Survey,
    /// For each ill object, the place of its first cause.
    roots: HashMap<Subject, usize>,
}

pub(crate) fn of<'a>(pass: &'a Pass<'a>, namespace: &str) -> Survey {
    let look = Look::new(pass);
    let lists = KINDS.map(|kind| {
        let all = look.all(kind, if kind == NODES { "" } else { namespace }, "");
        (kind, all.map_or(&[][..], |all| &all.items))
    });
    let mut sorter = Sorter::default();
    if !pass.is_complete() {
        return sorter.survey;
    }
    for (kind, objects) in lists {
        sorter.survey.objects += objects.len();
        let present = objects.iter().filter(|it| !is_told_by_owner(&look, it));
        if kind == PODS {
            for alike in groups(&look, present) {
                sorter.add(diagnose::finding(pass, alike[0]), &alike[1..]);
            }
        } else {
            present.for_each(|it| sorter.add(diagnose::finding(pass, it), &[]));
        }
    }
    for finding in crate::folders::findings(pass) {
        sorter.add(finding, &[]);
    }
    if let Some(finding) = crate::backups::finding(pass, namespace) {
        sorter.add(finding, &[]);
    }
    if let Some(finding) = crate::alerts::finding(pass, namespace) {
        sorter.add(finding, &[]);
    }
    sorter.survey.unchecked.extend(look.unchecked());
    sorter.survey
}

/// Whether an object is history, or says only what the finding of its owner says.
fn is_told_by_owner(look: &Look<'_>, object: &Value) -> bool {
    let Some(owner) = fields::controller(object).filter(|_| !is_deleted(object)) else {
        return false;
    };
    match fields::text(object, "/kind") {
        "Pod" => pod::has_ended(object),
        "ReplicaSet" => owner["kind"] == "Deployment",
        "Job" => look.owners(object).first().is_some_and(|owner| {
            fields::time(owner, "/status/lastSuccessfulTime")
                > fields::time(object, "/metadata/creationTimestamp")
        }),
        _ => false,
    }
}

/// The pods of one controller that are in the same state. Only the first of each is asked for its
/// log and its sockets.
fn groups<'a>(look: &Look<'_>, pods: impl Iterator<Item = &'a Value>) -> Vec<Vec<&'a Value>> {
    let mut places = HashMap::new();
    let mut groups: Vec<Vec<&Value>> = Vec::new();
    for one in pods {
        let Some(owner) = fields::controller(one).filter(|_| !is_deleted(one)) else {
            groups.push(vec![one]);
            continue;
        };
        let story = pod::state(look, one);
        let state = story.is_ill().then_some((story.headline, story.cause));
        let key = (fields::namespace(one), owner.to_string(), state);
        let at = *places.entry(key).or_insert(groups.len());
        match groups.get_mut(at) {
            Some(group) => group.push(one),
            None => groups.push(vec![one]),
        }
    }
    groups
}

impl Sorter {
    fn add(&mut self, mut finding: Finding, alike: &[&Value]) {
        self.survey.unchecked.extend(finding.unchecked.drain(..));
        if finding.health != Health::Ill {
            return;
        }
        if !alike.is_empty() {
            let more = counted(alike.len(), "more pod", "more pods");
            finding.summary += &format!(" The same holds for {more} of its owner.");
        }
        let causes = &mut self.survey.causes;
        let root = finding.cause.as_ref().and_then(|it| self.roots.get(it));
        let root = root.copied().unwrap_or(causes.len());
        let subjects = alike.iter().map(|it| Subject::of(it));
        let subjects = subjects.chain([finding.subject.clone()]);
        self.roots.extend(subjects.map(|subject| (subject, root)));
        match causes.get_mut(root) {
            Some((_, effects)) => effects.push(finding),
            None => causes.push((finding, Vec::new())),
        }
    }
}

impl fmt::Display for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (cause, effects) in &self.causes {
            write!(f, "{cause}")?;
            for effect in effects {
                writeln!(
                    f,
                    "Effect: {} {}",
                    effect.subject,
                    Printable(&effect.summary)
                )?;
            }
            writeln!(f)?;
        }
        let objects = counted(self.objects, "object", "objects");
        match self.causes.len() {
            0 => writeln!(f, "No fault was found in {objects}.")?,
            count => {
                let faults = counted(count, "fault was", "faults were");
                writeln!(f, "{faults} found in {objects}.")?;
            }
        }
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for Unchecked { what, why } in &self.unchecked {
            by_reason.entry(why).or_default().push(what);
        }
        for (why, all) in by_reason {
            let mut what = all[..all.len().min(NAMED_COUNT)].join(", ");
            if all.len() > NAMED_COUNT {
                what += &format!(" and {} more", all.len() - NAMED_COUNT);
            }
            let why = why.to_owned();
            writeln!(f, "{}", Unchecked { what, why })?;
        }
        Ok(())
    }
}

//! Chooses the write that explains a fault, and decides whether to suggest its undo.

use super::{
    Action,
    fault::{Fault, PodFacts},
    guards::may_guard,
    limits::{
        NEIGHBOUR_LEAD_SECONDS, RIVAL_LEAD_SECONDS, SIGNAL_SLACK_SECONDS, STATUS_SLACK_SECONDS,
    },
    relevance::{is_config, is_in_template, restricts},
    standing,
    timeline::{Timeline, Write},
};
use crate::{
    command::Command,
    finding::{Finding, Level, Next},
    limits::NAMED_COUNT,
    wording::{Evidence, State},
};
use pontoon_types::internal::changes::FieldChange;
use pontoon_types::internal::suggest;
use std::cmp::Reverse;

/// An undo of these can lose data, run something again, or is refused.
const NEVER_UNDONE: [&str; 7] = [
    "CustomResourceDefinition",
    "Job",
    "Namespace",
    "Node",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "Pod",
];

/// Helm records each upgrade in Secrets, which must go back with it.
const HELM_RELEASE: &str = "sh.helm.release.v1.";

/// A write that can cause the fault, with the fields by which it can.
struct Suspect<'a> {
    write: Write<'a>,
    fields: Vec<&'a FieldChange>,
}

pub(super) fn explain(fault: &Fault, timeline: &Timeline<'_>, finding: &mut Finding) {
    finding.evidence.extend(standing::unread(fault, timeline));
    let all = suspects(fault, timeline);
    let timely = all
        .iter()
        .filter(|it| !fault.worked_with(it.write.object))
        .filter(|it| fault.follows(it.write.second()) || was_latent(fault, timeline, it.write));
    let timely = Vec::from_iter(timely);
    let best = timely.iter().copied().min_by_key(|it| {
        let second = it.write.second();
        (
            !fault.follows(second),
            !is_named(fault, it.write),
            fault.onset.abs_diff(second),
            Reverse(it.write.change.revision),
        )
    });
    let Some(best) = best.filter(|it| fault.is_dated && !may_be_repair(fault, it, &all)) else {
        finding.evidence.extend(standing::setting(fault, timeline));
        name_neighbour(fault, timeline, finding);
        return;
    };
    // A guard may rely on a server of its own.
    if may_guard(best.write.object) {
        name_neighbour(fault, timeline, finding);
    }
    // Alerts cut a long finding at its end.
    let at = finding.evidence.len().min(1);
    let mut named = Vec::from_iter(rival(fault, best, &timely).into_iter().chain([best]));
    named.sort_by_key(|it| it.write.change.revision);
    finding
        .evidence
        .splice(at..at, named.iter().flat_map(|it| evidence(fault, it)));
    if named.len() == 1
        && is_worth_undoing(finding)
        && !is_half_rotated(finding, best)
        && !returns_to_fault(fault, best, &all)
        && undo_is_safe(fault, timeline, best, &all)
    {
        let commands = commands(fault, best.write, finding.level);
        // Reading comes first, because the undo may remove what is read.
        let (reads, others): (Vec<_>, Vec<_>) =
            std::mem::take(&mut finding.next).into_iter().partition(
                |it| matches!(it, Next::Command(command) if crate::command::only_reads(command)),
            );
        let reads = reads
            .into_iter()
            .take(NAMED_COUNT.saturating_sub(commands.len()));
        finding.next = reads
            .chain(commands.into_iter().map(Next::Command))
            .chain(others)
            .collect();
    }
}

/// Whether the evidence says that this very object is missing, or is in the way.
fn is_named(fault: &Fault, write: Write<'_>) -> bool {
    write.object.action != Action::Changed && fault.involved.contains(&write.object.subject)
}

/// The closest change of another object that the evidence does not rule out.
fn rival<'s, 'a>(
    fault: &Fault,
    best: &Suspect<'_>,
    timely: &[&'s Suspect<'a>],
) -> Option<&'s Suspect<'a>> {
    let has_worked_since = |second: i64| {
        let mut good = fault.pods.iter().filter_map(|it| it.last_good);
        good.any(|it| it + STATUS_SLACK_SECONDS >= second)
            || fault
                .worked_until
                .is_some_and(|it| it > second + RIVAL_LEAD_SECONDS)
    };
    let rivals = timely.iter().copied().filter(|it| {
        it.write.object.subject != best.write.object.subject
            && it.write.change.revision != best.write.change.revision
            && it.write.change.undoes == 0
            && fault.follows(it.write.second())
            && !has_worked_since(it.write.second())
    });
    let closest = rivals.min_by_key(|it| fault.onset.abs_diff(it.write.second()));
    closest.filter(|_| !is_named(fault, best.write))
}

fn name_neighbour(fault: &Fault, timeline: &Timeline<'_>, finding: &mut Finding) {
    if let Some(it) = neighbour(fault, timeline) {
        let doubt = Evidence::may_be_backend(it.write.object.subject.clone());
        let at = finding.evidence.len().min(1);
        finding
            .evidence
            .splice(at..at, evidence(fault, &it).into_iter().chain([doubt]));
    }
}

fn suspects<'a>(fault: &Fault, timeline: &Timeline<'a>) -> Vec<Suspect<'a>> {
    let creation = timeline
        .of(&fault.root)
        .iter()
        .find(|it| it.object.action == Action::Created);
    let creation = creation.map_or(0, |it| it.change.revision);
    let writes = fault
        .namespaces()
        .into_iter()
        .flat_map(|it| timeline.within(it));
    writes
        .filter(|it| it.change.revision > creation && it.second() >= fault.root_created)
        .filter_map(|&write| {
            let mut fields = fault.relevant(write.object)?;
            fields.retain(|it| !timeline.is_reverted(write, it));
            let stands = match write.object.action {
                Action::Changed => !fields.is_empty(),
                // Only a replacement can break what worked.
                Action::Created if is_config(write.object) => timeline
                    .of(&write.object.subject)
                    .iter()
                    .any(|it| it.object.is_deletion()),
                _ => true,
            };
            (stands && !timeline.is_superseded(write)).then_some(Suspect { write, fields })
        })
        .collect()
}

/// The closest change behind another Service. Its address may be in an image or a Secret.
fn neighbour<'a>(fault: &Fault, timeline: &Timeline<'a>) -> Option<Suspect<'a>> {
    let timely = timeline.within(&fault.root.namespace).iter().filter(|it| {
        it.change.undoes == 0
            && it.second() >= fault.root_created
            && (-fault.slack..=NEIGHBOUR_LEAD_SECONDS).contains(&(fault.onset - it.second()))
    });
    let all = timely.filter_map(|&write| {
        let mut fields = fault.of_neighbour(write.object);
        fields.retain(|it| !timeline.is_reverted(write, it));
        (!fields.is_empty() && !timeline.is_superseded(write)).then_some(Suspect { write, fields })
    });
    all.min_by_key(|it| fault.onset.abs_diff(it.write.second()))
}

/// Whether an older write of a ConfigMap or Secret first took effect when the fault began.
fn was_latent(fault: &Fault, timeline: &Timeline<'_>, write: Write<'_>) -> bool {
    let is_first_reader = |pod: &PodFacts| {
        if let Some(good) = pod.last_good {
            return good < write.second();
        }
        let first_rollout = timeline.of(&pod.workload).iter().rfind(|it| {
            it.second() >= write.second() && it.object.fields.iter().any(is_in_template)
        });
        match first_rollout {
            Some(rollout) => fault.follows(rollout.second()),
            None => fault.involved.contains(&write.object.subject),
        }
    };
    write.second() < fault.onset
        && fault.pods.iter().any(|it| {
            fault.began_with(it) && !fault.uses(it, write.object).is_empty() && is_first_reader(it)
        })
}

/// Whether an earlier template has had no working pod either. Then either may be the cause.
fn may_be_repair(fault: &Fault, suspect: &Suspect<'_>, all: &[Suspect<'_>]) -> bool {
    let subject = &suspect.write.object.subject;
    let pod = fault.pods.iter().find(|it| it.workload == *subject);
    pod.and_then(|it| it.last_good).is_some_and(|good| {
        all.iter().any(|it| {
            it.write.object.subject == *subject
                && it.write.change.undoes == 0
                && it.write.change.revision < suspect.write.change.revision
                && it.write.second() > good + STATUS_SLACK_SECONDS
        })
    })
}

fn evidence(fault: &Fault, suspect: &Suspect<'_>) -> Vec<Evidence> {
    let Write { change, object } = suspect.write;
    let action = match object.action {
        Action::Created => "created",
        Action::Changed => "changed",
        Action::Deleted | Action::Cascaded => "deleted",
    };
    let delay = (fault.onset - suspect.write.second()).max(0);
    let fields = summary(&suspect.fields);
    let mut all = vec![Evidence::began_after_change(
        delay,
        change.revision,
        &change.user,
        action,
        object.subject.clone(),
        fields,
    )];
    if !fault.follows(suspect.write.second()) {
        all.push(Evidence::ChangeReadAtStart);
    }
    all
}

/// The first fields. A container that came or went is one field, with its image as the value.
fn summary(fields: &[&FieldChange]) -> Vec<FieldChange> {
    let whole = Vec::from_iter(fields.iter().filter_map(|it| {
        let is_image = matches!(
            it.keys().as_slice(),
            [.., "containers" | "initContainers", _, "image"]
        );
        let (_, container) = it.path.split_last()?;
        (is_image && it.before.is_some() != it.after.is_some()).then(|| FieldChange {
            path: container.to_vec(),
            before: it.before.clone(),
            after: it.after.clone(),
        })
    }));
    let rest = fields
        .iter()
        .copied()
        .filter(|it| !whole.iter().any(|own| it.path.starts_with(&own.path)));
    whole
        .iter()
        .chain(rest)
        .take(NAMED_COUNT)
        .cloned()
        .collect()
}

/// A rollout that is under way needs time, and one that was rolled back needs nothing.
fn is_worth_undoing(finding: &Finding) -> bool {
    let is_passing = |state: &State| {
        matches!(
            state,
            State::CreatingContainers { .. }
                | State::PullingImage { .. }
                | State::PodNotReported { .. }
                | State::SchedulerPending
                | State::RolledBack { .. }
        )
    };
    let cites_passing =
        |it: &Evidence| matches!(it, Evidence::Related { state, .. } if is_passing(state));
    let only_rolls = matches!(finding.state, State::RollingOut { .. }) && finding.cause.is_none();
    !(only_rolls || is_passing(&finding.state) || finding.evidence.iter().any(cites_passing))
}

/// Whether only some pods have read a new Secret. An undo would bring a retired credential back.
fn is_half_rotated(finding: &Finding, suspect: &Suspect<'_>) -> bool {
    finding.evidence.iter().any(|it| {
        matches!(it, Evidence::ChangeNotRead { revision, source, .. }
            if source.kind == "Secret" && *revision == suspect.write.change.revision)
    })
}

/// Whether the template before this one is a suspect too, and requests failed with it.
fn returns_to_fault(fault: &Fault, suspect: &Suspect<'_>, all: &[Suspect<'_>]) -> bool {
    let (write, subject) = (suspect.write, &suspect.write.object.subject);
    let has_earlier = all.iter().any(|it| {
        it.write.object.subject == *subject
            && it.write.change.revision < write.change.revision
            && it.fields.iter().copied().any(is_in_template)
    });
    let began_before = fault
        .routes_onset
        .is_some_and(|it| it + SIGNAL_SLACK_SECONDS < write.second());
    let old_pod_errs = fault
        .pods
        .iter()
        .any(|it| it.workload == *subject && it.last_good_errs);
    has_earlier && (began_before || old_pod_errs)
}

fn undo_is_safe<'a>(
    fault: &Fault,
    timeline: &Timeline<'a>,
    suspect: &Suspect<'a>,
    all: &[Suspect<'a>],
) -> bool {
    let change = suspect.write.change;
    let is_safe = |write: Write<'a>| {
        let (subject, kind) = (&write.object.subject, write.object.subject.kind.as_str());
        let is_suspect = all
            .iter()
            .any(|it| std::ptr::eq(it.write.object, write.object));
        // A StatefulSet does not replace a pod that is not ready.
        let stays_stuck = kind == "StatefulSet"
            && fault
                .pods
                .iter()
                .any(|it| it.workload == *subject && !it.is_ready);
        match write.object.action {
            _ if timeline.may_conflict(write) || may_guard(write.object) => false,
            _ if kind == "Secret" && subject.name.starts_with(HELM_RELEASE) => true,
            // Controllers make pods anew.
            Action::Cascaded => kind == "Pod" || !NEVER_UNDONE.contains(&kind),
            Action::Created => is_suspect && restricts(kind),
            Action::Changed | Action::Deleted => {
                is_suspect && !stays_stuck && !NEVER_UNDONE.contains(&kind)
            }
        }
    };
    // A later change may rely on this one, as when clients move to a renamed Service.
    let is_last = all.iter().all(|it| {
        it.write.change.revision <= change.revision || it.write.change.undoes > change.revision
    });
    change.may_undo
        && change.undoes == 0
        && is_last
        && change
            .objects
            .iter()
            .all(|object| is_safe(Write { change, object }))
}

/// The undo, and a restart of the workloads that run with the configuration that it takes back.
fn commands(fault: &Fault, write: Write<'_>, level: Option<Level>) -> Vec<Command> {
    let revision = write.change.revision.to_string();
    let mut all = vec![suggest!("pontoon undo {} --yes", revision)];
    for pod in &fault.pods {
        let workload = &pod.workload;
        // A restart may interrupt what still works.
        if level == Some(Level::Failing)
            && matches!(&*workload.kind, "Deployment" | "StatefulSet" | "DaemonSet")
            && pod.running_since.is_some_and(|it| it >= write.second())
            && !fault.uses(pod, write.object).is_empty()
        {
            let name = format!("{}/{}", workload.kind.to_lowercase(), workload.name);
            all.push(suggest!(
                "pontoon rollout restart {} -n {}",
                name,
                workload.namespace
            ));
        }
    }
    all
}

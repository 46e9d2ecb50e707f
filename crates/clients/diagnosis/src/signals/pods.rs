//! What a pod fails at, and whether that harms anybody.

use super::{
    connections, denials, harm,
    impact::{self, Impact},
    index::PodSignals,
    limits::{LEAD_SECONDS, SYMPTOMS_COUNT},
    names, resources, services, tally,
};
use crate::{
    Subject,
    finding::{Level, Next},
    limits::{NAMED_COUNT, NOTICE_EVIDENCE_COUNT},
    log_line::error_line,
    lookup::Lookup,
    object::{Head, Pod, Text as _, time},
    pod::{Status as _, logged_cause},
    verdict::Verdict,
    wording::{Evidence, State},
    workload,
};
use pontoon_types::internal::signals::Tally;
use pontoon_types::internal::suggest;

/// One thing that was measured of a pod.
pub(super) struct Symptom {
    /// With the level that it has while no route fails.
    pub(super) verdict: Verdict,
    /// Its age, if it can make requests fail. Zero if the age is not known.
    pub(super) onset: Option<u32>,
}

impl Symptom {
    /// A count that spans an earlier outage too cannot date this one, so the route does.
    fn redated(mut self, look: &Lookup<'_>, count: &Tally, impact: Option<&Impact>) -> Self {
        let onset = tally::onset(count);
        if let Some(impact) = impact
            && let Some(earlier) = impact.earlier_ago
            && onset > impact.began_ago
            && (count.first_ago.abs_diff(earlier) <= LEAD_SECONDS || onset < count.first_ago / 2)
        {
            self.onset = Some(impact.began_ago);
            self.verdict.since = tally::ago(look.now, impact.began_ago);
        }
        self
    }

    pub(super) fn counted(look: &Lookup<'_>, verdict: Verdict, count: &Tally) -> Self {
        let onset = tally::onset(count);
        let verdict = verdict
            .because(tally::evidence(count))
            .began(tally::ago(look.now, onset));
        Self {
            verdict,
            onset: Some(onset),
        }
    }
}

/// Equal for pods of which one can stand for the others.
pub(crate) fn group_key(look: &Lookup<'_>, pod: &Pod) -> Vec<(Option<Level>, State)> {
    let all = symptoms(&look.separate(), pod).into_iter();
    all.map(|it| (it.level, it.state)).collect()
}

pub(super) fn notice(state: State) -> Verdict {
    Verdict::open().raise(Level::Notice, state)
}

pub(super) fn verdict(look: &Lookup<'_>, mut verdict: Verdict, pod: &Pod) -> Verdict {
    let all = symptoms(look, pod);
    if !all.is_empty() && !verdict.is_unhealthy() {
        // How it was placed explains nothing that was measured.
        verdict
            .evidence
            .retain(|it| !matches!(it, Evidence::Placement { .. }));
    }
    // The rules for a pod that is not ready quote its log themselves.
    let line = match all.first().filter(|_| pod.is_ready()) {
        Some(Verdict {
            state: State::KeepsRestarting { container },
            ..
        }) => {
            let line = look.log(pod, container, true).and_then(error_line);
            line.map(|it| Evidence::backend_logs(&pod.name, it))
        }
        Some(it) if !it.evidence.iter().any(is_quote) => logged_error(look, pod),
        _ => None,
    };
    let hint = hint(look, pod, line.as_ref());
    quote(all.into_iter().fold(verdict, merge), line).because(hint)
}

/// Adds a log line near the start, because notices and alerts are cut short.
pub(super) fn quote(mut verdict: Verdict, line: Option<Evidence>) -> Verdict {
    if let Some(line) = line.filter(|it| !verdict.evidence.contains(it)) {
        let at = verdict.evidence.len().min(NOTICE_EVIDENCE_COUNT - 1);
        verdict.evidence.insert(at, line);
    }
    verdict
}

/// The setting that fits a line of a pod's log.
pub(super) fn hint(look: &Lookup<'_>, pod: &Pod, quote: Option<&Evidence>) -> Option<Evidence> {
    match quote? {
        Evidence::BackendLogs { line, .. } => logged_cause::of_line(look, pod, line),
        _ => None,
    }
}

fn is_quote(evidence: &Evidence) -> bool {
    matches!(evidence, Evidence::BackendLogs { .. })
}

/// A workload or a Service, by the worst of its pods.
pub(super) fn of_selected(look: &Lookup<'_>, mut verdict: Verdict, owner: &Head) -> Verdict {
    let mut pods = workload::own_pods(look, owner).unwrap_or_default();
    // The failed attempts of a Job that goes on are history.
    pods.retain(|it| verdict.is_unhealthy() || !it.has_ended());
    let all = pods
        .into_iter()
        .filter_map(|it| Some((it, symptoms(look, it).into_iter().next()?)));
    let Some((pod, own)) = all.min_by_key(|it| it.1.level) else {
        return verdict;
    };
    // The fault of a Service becomes that of its routes, so it takes a failing route.
    let spreads = owner.kind != "Service"
        || (own.level == Some(Level::Failing) && impact::on(look, pod).is_some());
    if let Some(level) = own.level.filter(|_| own.is_unhealthy() && spreads) {
        verdict = verdict
            .or_caused_by(pod)
            .raise(level, State::pod_impaired(&pod.name));
    }
    cite(verdict, pod, own)
}

/// Adds a pod's symptom to the verdict on another object.
pub(super) fn cite(mut verdict: Verdict, pod: &Pod, own: Verdict) -> Verdict {
    if own.is_unhealthy() {
        verdict = own
            .involved
            .into_iter()
            .fold(verdict.began(own.since), Verdict::involving);
    }
    let verdict = verdict.because(Evidence::related(pod.subject(), own.state, None));
    own.evidence
        .into_iter()
        .fold(verdict.see(pod), Verdict::because)
}

/// Adds a symptom to the verdict on its own object. The more urgent one gives the state.
pub(super) fn merge(mut verdict: Verdict, symptom: Verdict) -> Verdict {
    let symptom = symptom.about(Subject::new("", "", ""));
    let level = symptom.level.unwrap_or(Level::Notice);
    if verdict.level.is_none_or(|own| level < own) {
        verdict = verdict.raise(level, symptom.state);
        (verdict.since, verdict.cause) = (symptom.since, symptom.cause);
        verdict.evidence.splice(..0, symptom.evidence);
    } else {
        verdict.cause = verdict.cause.or(symptom.cause);
        verdict = verdict
            .began(symptom.since)
            .because(Evidence::also_measured(symptom.state));
        verdict = symptom.evidence.into_iter().fold(verdict, Verdict::because);
    }
    for next in symptom.next {
        if let Next::Command(command) = next {
            verdict = verdict.next(command);
        }
    }
    symptom
        .involved
        .into_iter()
        .fold(verdict, Verdict::involving)
}

/// A line that states an error, in the log of a container that runs.
pub(super) fn logged_error(look: &Lookup<'_>, pod: &Pod) -> Option<Evidence> {
    let line = logs(look, pod).into_iter().find_map(error_line)?;
    Some(Evidence::backend_logs(&pod.name, line))
}

/// Whether a line tells of a refused connection, though the pod's node sees none fail any more.
pub(super) fn is_outdated(look: &Lookup<'_>, pod: &Pod, quote: &Evidence) -> bool {
    let Evidence::BackendLogs { line, .. } = quote else {
        return false;
    };
    let own = look
        .signals(&pod.namespace)
        .and_then(|it| it.pods.get(&pod.uid));
    line.to_ascii_lowercase().contains("refused")
        && own.is_some_and(|it| {
            !it.outgoing.is_empty() && !it.outgoing.iter().any(|it| tally::goes_on(&it.tally))
        })
}

pub(super) fn logs<'a>(look: &Lookup<'a>, pod: &Pod) -> Vec<&'a str> {
    let running = pod
        .statuses()
        .filter(|it| it.is_running())
        .take(NAMED_COUNT);
    running
        .filter_map(|it| look.log(pod, &it.name, false))
        .collect()
}

/// All that was measured of a pod, the most urgent first.
pub(super) fn symptoms(look: &Lookup<'_>, pod: &Pod) -> Vec<Verdict> {
    let is_over = pod.is_deleted() || pod.is_at_rest() || pod.status.phase.text() == "Succeeded";
    let has_run = pod
        .statuses()
        .any(|it| it.is_running() || it.last_exit().is_some());
    let Some(index) = look.signals(&pod.namespace).filter(|_| has_run && !is_over) else {
        return Vec::new();
    };
    let impact = impact::on(look, pod);
    let mut all = Vec::new();
    if impact.is_some() || !pod.is_ready() {
        let standing = resources::full_claims(look, pod)
            .into_iter()
            .chain(names::bypass(look, pod));
        all.extend(standing.map(|verdict| Symptom {
            verdict,
            onset: Some(0),
        }));
    } else if let Some(verdict) =
        names::bypass(look, pod).and_then(|it| harm::weigh(look, pod, it).fault())
    {
        all.push(Symptom {
            verdict,
            onset: None,
        });
    }
    if let Some(own) = index.pods.get(&pod.uid) {
        all.extend(measured(look, pod, own, impact.as_ref()));
    }
    let mut all = Vec::from_iter(all.into_iter().map(|it| weigh(it, pod, impact.as_ref())));
    if let Some(Impact {
        outlier: Some(it),
        began_ago,
        ..
    }) = impact
    {
        let verdict = Verdict::unhealthy(State::FailsUnlikePeers)
            .because(Evidence::endpoint_errors(it.errors, it.requests));
        all.push(verdict.began(tally::ago(look.now, began_ago)));
    }
    let own = services::pod_addresses(pod).filter(|_| pod.is_ready());
    for it in own.filter_map(|it| index.rejecting.get(&pod.namespace)?.get(&it)) {
        let counts = Evidence::endpoint_rejections(it.rejections, it.requests);
        let verdict = Verdict::unhealthy(State::FailsUnlikePeers).because(counts);
        all.push(verdict.next(pod.command(suggest!("pontoon logs {}", pod.name))));
    }
    all.sort_by_key(|it| it.level);
    // Each pod of a Service gives the same symptom.
    all.dedup_by(|one, other| one.state == other.state);
    all
}

fn measured(
    look: &Lookup<'_>,
    pod: &Pod,
    own: &PodSignals,
    impact: Option<&Impact>,
) -> Vec<Symptom> {
    // A program that exits at its first failure is silent during the back-off.
    let exits = pod
        .statuses()
        .filter_map(|it| it.last_exit().filter(|it| it.exit_code != 0));
    let exited = look
        .age(exits.filter_map(|it| time(&it.finished_at)).max())
        .0;
    let ended_run = |it: &Tally| {
        exited.is_some_and(|age| age.abs_diff(it.last_ago.into()) <= u64::from(LEAD_SECONDS))
    };
    let counts = |it: &Tally| match pod.is_ready() {
        true if impact.is_some() => it.total > 1 && tally::goes_on(it),
        true => tally::is_lasting(it),
        false => tally::goes_on(it) || ended_run(it),
    };
    let mut all = Vec::new();
    let outgoing = own
        .outgoing
        .iter()
        .filter(|it| counts(&it.tally))
        .take(SYMPTOMS_COUNT);
    all.extend(outgoing.filter_map(|it| {
        Some(connections::outgoing(look, pod, it)?.redated(look, &it.tally, impact))
    }));
    let lookups = own
        .lookups
        .iter()
        .filter(|it| counts(&it.tally))
        .take(SYMPTOMS_COUNT);
    all.extend(
        lookups
            .filter_map(|it| Some(names::symptom(look, pod, it)?.redated(look, &it.tally, impact))),
    );
    let denied = own
        .denials
        .iter()
        .filter(|it| counts(&it.tally))
        .take(SYMPTOMS_COUNT);
    all.extend(denied.map(|it| denials::symptom(look, it).redated(look, &it.tally, impact)));
    if pod.is_ready() && impact.is_none() {
        all = Vec::from_iter(all.into_iter().map(|it: Symptom| Symptom {
            verdict: harm::weigh(look, pod, it.verdict),
            onset: it.onset,
        }));
    }
    let incoming = own
        .incoming
        .iter()
        .filter(|it| counts(&it.tally))
        .take(SYMPTOMS_COUNT);
    for mut symptom in incoming.filter_map(|it| connections::incoming(look, pod, it)) {
        // The caller is a stranger unless the gateway gets no answer.
        symptom.onset = symptom
            .onset
            .filter(|_| impact.is_some_and(|it| it.is_unanswered));
        all.push(symptom);
    }
    let volumes = own.volumes.iter().filter_map(|(name, it)| {
        resources::file_system(
            name,
            it,
            || resources::is_troubled(look, pod),
            || resources::failed_write(look, pod),
        )
    });
    all.extend(volumes.map(|verdict| Symptom {
        verdict,
        onset: None,
    }));
    all.extend(
        own.containers
            .iter()
            .flat_map(|it| resources::container(look, pod, it)),
    );
    all
}

/// A symptom fails somebody if a route that depends on the pod has not worked since it began.
fn weigh(symptom: Symptom, pod: &Pod, impact: Option<&Impact>) -> Verdict {
    let Symptom { mut verdict, onset } = symptom;
    if impact
        .zip(onset)
        .is_some_and(|(it, onset)| onset.saturating_sub(LEAD_SECONDS) <= it.worked_ago)
    {
        let state = verdict.state.clone();
        return verdict.but(state);
    }
    let is_oom = pod
        .crashed()
        .and_then(|it| it.last_exit())
        .is_some_and(|it| it.reason.text() == "OOMKilled");
    if !verdict.is_unhealthy() && (pod.is_ready() || is_oom) {
        // Whatever else is wrong with the pod does not follow from this.
        verdict.cause = None;
    }
    verdict
}

//! Disk space, inodes, CPU, memory, and the exits of containers.

use super::{
    impact,
    limits::{
        DISK_HORIZON_SECONDS, EXHAUSTED_BYTES, FULL_PERCENT, GROWING_PERCENT, HIGH_PERCENT,
        LARGE_WRITE_BYTES, LAST_BYTES, MEMORY_HORIZON_SECONDS, OOM_SECONDS, QUIET_MIN_SECONDS,
        SPARE_BYTES, SPARE_INODES_COUNT, START_UP_SECONDS, STARVED_SECONDS, THROTTLED_SECONDS,
    },
    pods::{Symptom, logged_error, merge, notice},
    tally::{ago, percent},
};
use crate::{
    Subject,
    collection::Key,
    finding::Level,
    limits::NAMED_COUNT,
    log_line::mentions,
    lookup::Lookup,
    object::{Head, Items as _, Kind as _, Pod, Text as _, time},
    pod::Status as _,
    verdict::Verdict,
    wording::{Evidence, State},
};
use pontoon_types::internal::suggest;
use pontoon_types::internal::{
    reports::NODE_SHUTDOWN,
    restart::STOPPED,
    signals::{ContainerStrain, FileSystem, Mount},
};

/// How C libraries, SQLite and MySQL word a write that found no space.
const NO_SPACE: &[&str] = &[
    "no space left",
    "enospc",
    "disk quota exceeded",
    "disk is full",
    "disk full",
];

/// A PVC or a node.
pub(super) fn of_storage(look: &Lookup<'_>, verdict: Verdict, owner: &Head) -> Verdict {
    // Who may not read pods must assume harm.
    let is_harmful =
        || users(look, owner).is_none_or(|all| all.iter().any(|it| is_troubled(look, it)));
    let complaint = || {
        users(look, owner)?
            .into_iter()
            .find_map(|it| failed_write(look, it))
    };
    storage(look, &owner.subject(), &is_harmful, &complaint)
        .into_iter()
        .fold(verdict, merge)
}

/// The full PVCs that a pod may write to.
pub(super) fn full_claims(look: &Lookup<'_>, pod: &Pod) -> Vec<Verdict> {
    let is_written = |name: &str| {
        let containers = pod.spec.init_containers.items().chain(&pod.spec.containers);
        containers
            .flat_map(|it| it.volume_mounts.items())
            .any(|it| it.name == name && it.read_only != Some(true))
    };
    let claims = pod
        .spec
        .volumes
        .items()
        .filter(|it| is_written(&it.name))
        .flat_map(|it| &it.persistent_volume_claim);
    let full = claims
        .filter(|it| it.read_only != Some(true))
        .filter_map(|it| {
            let claim = Subject::new("PersistentVolumeClaim", &pod.namespace, &it.claim_name);
            let own = storage(look, &claim, &|| true, &|| failed_write(look, pod))
                .pop()
                .filter(|it| it.level == Some(Level::Failing))?;
            let mut verdict = notice(own.state);
            (verdict.evidence, verdict.cause) = (own.evidence, Some(claim));
            Some(verdict)
        });
    full.collect()
}

pub(super) fn is_troubled(look: &Lookup<'_>, pod: &Pod) -> bool {
    !pod.is_ready() || impact::on(look, pod).is_some() || logged_error(look, pod).is_some()
}

/// The line in which a pod says that it found no space. The container may have died of it.
pub(super) fn failed_write(look: &Lookup<'_>, pod: &Pod) -> Option<Evidence> {
    let telling = pod
        .statuses()
        .filter(|it| it.is_running() || it.last_exit().is_some_and(|exit| exit.exit_code != 0));
    let logs = Vec::from_iter(
        telling
            .take(NAMED_COUNT)
            .filter_map(|it| look.log(pod, &it.name, false)),
    );
    Some(Evidence::backend_logs(
        &pod.name,
        mentions(&logs, NO_SPACE).line?,
    ))
}

/// The first pods that use a PVC.
fn users<'a>(look: &Lookup<'a>, claim: &Head) -> Option<Vec<&'a Pod>> {
    let key = Key::UserOf(claim.namespace.clone(), claim.name.clone());
    let all = look.list(Pod::NAME, &claim.namespace, "")?.by::<Pod>(&key);
    Some(all.filter(|it| !it.has_ended()).take(NAMED_COUNT).collect())
}

/// A volume that was sized for its data has a little space left, does not grow, and harms nobody.
pub(super) fn file_system(
    name: &str,
    it: &FileSystem,
    is_harmful: impl Fn() -> bool,
    complaint: impl Fn() -> Option<Evidence>,
) -> Option<Verdict> {
    let bytes = percent(
        it.used_bytes,
        it.used_bytes.saturating_add(it.available_bytes),
    );
    let inodes = percent(
        it.used_inodes,
        it.used_inodes.saturating_add(it.available_inodes),
    );
    let used = bytes.max(inodes);
    let forecast = it.full_in_seconds.filter(|it| *it <= DISK_HORIZON_SECONDS);
    // A program may delete the file that did not fit, so the figures alone do not show the failure.
    let is_tight = (bytes >= HIGH_PERCENT && it.available_bytes < LARGE_WRITE_BYTES)
        || (bytes >= GROWING_PERCENT && it.available_bytes < SPARE_BYTES + LAST_BYTES);
    let complaint = is_tight.then(complaint).flatten();
    let (level, state) = match forecast {
        _ if bytes >= FULL_PERCENT
            && it.available_bytes < SPARE_BYTES
            && (it.available_bytes < EXHAUSTED_BYTES || forecast.is_some() || is_harmful()) =>
        {
            (Level::Failing, State::file_system_full(name))
        }
        _ if inodes >= FULL_PERCENT && it.available_inodes < SPARE_INODES_COUNT => {
            (Level::Failing, State::out_of_inodes(name))
        }
        _ if complaint.is_some() => (Level::Failing, State::file_system_full(name)),
        _ if bytes >= HIGH_PERCENT && it.available_bytes < LAST_BYTES => {
            (Level::AtRisk, State::file_system_nearly_full(name))
        }
        Some(_) if used >= GROWING_PERCENT => (Level::AtRisk, State::file_system_filling(name)),
        Some(_) => (Level::Notice, State::file_system_filling(name)),
        None if used >= HIGH_PERCENT => (Level::Notice, State::file_system_nearly_full(name)),
        None => return None,
    };
    let verdict = Verdict::open()
        .raise(level, state)
        .because(Evidence::space_used(bytes, it.available_bytes))
        .because((inodes > bytes).then(|| Evidence::inodes_used(inodes, it.available_inodes)));
    let forecast = forecast.filter(|_| level != Level::Failing);
    let remedy = match &it.mount {
        Mount::Claim { .. } => Some(Evidence::grow_claim(name)),
        Mount::Pod { .. } if name == "/dev/shm" => Some(Evidence::GrowSharedMemory),
        _ => None,
    };
    Some(
        verdict
            .because(complaint)
            .because(forecast.map(|it| Evidence::full_in(i64::from(it))))
            .because(remedy),
    )
}

pub(super) fn container(look: &Lookup<'_>, pod: &Pod, it: &ContainerStrain) -> Vec<Symptom> {
    let exits = oom_kills(look, pod, it).or_else(|| restarts(look, pod, it));
    let all = [exits, throttling(look, pod, it), memory(look, pod, it)];
    all.into_iter().flatten().collect()
}

fn storage(
    look: &Lookup<'_>,
    owner: &Subject,
    is_harmful: &dyn Fn() -> bool,
    complaint: &dyn Fn() -> Option<Evidence>,
) -> Vec<Verdict> {
    let all = look
        .signals(&owner.namespace)
        .and_then(|it| it.storage.get(owner));
    let verdicts = all.into_iter().flatten().filter_map(|it| match &it.mount {
        // Pulls and builds fill a node's disk in bursts, and the node frees space by itself.
        Mount::Node { path, .. } => file_system(
            path,
            &FileSystem {
                full_in_seconds: None,
                ..it.clone()
            },
            || true,
            || None,
        ),
        _ => file_system(&owner.name, it, is_harmful, complaint),
    });
    verdicts.collect()
}

fn limit<'a>(pod: &'a Pod, container: &str, resource: &str) -> Option<&'a str> {
    let limits = pod
        .container(container)?
        .resources
        .as_ref()?
        .limits
        .as_ref()?;
    Some(&limits.get(resource)?.0)
}

/// Batch work uses what it gets, and its Job counts its failures.
fn risk_unless_batch(pod: &Pod) -> Level {
    match pod.spec.restart_policy.text() {
        "Never" | "OnFailure" => Level::Notice,
        _ => Level::AtRisk,
    }
}

/// Whether events, the latest first, have repeated and the next is not long overdue.
fn recurs(ages: &[u32]) -> bool {
    let longest = ages.windows(2).map(|it| it[1].saturating_sub(it[0])).max();
    longest.is_some_and(|it| ages[0] / 2 <= it)
}

fn throttling(look: &Lookup<'_>, pod: &Pod, it: &ContainerStrain) -> Option<Symptom> {
    (it.throttled_seconds >= THROTTLED_SECONDS).then(|| {
        let limit = limit(pod, &it.container, "cpu").unwrap_or_default();
        let is_starved = it.throttled_seconds >= STARVED_SECONDS
            && u64::from(it.throttled_percent) >= HIGH_PERCENT;
        let level = if is_starved {
            risk_unless_batch(pod)
        } else {
            Level::Notice
        };
        let verdict = Verdict::open()
            .raise(level, State::cpu_throttled(&it.container))
            .because(Evidence::throttled_share(it.throttled_percent, limit))
            .began(ago(look.now, it.throttled_seconds))
            .next(pod.command(suggest!("pontoon top pods")));
        Symptom {
            verdict,
            onset: Some(it.throttled_seconds),
        }
    })
}

/// Where to see the use of memory, and where to change its limit.
fn with_memory_steps(look: &Lookup<'_>, verdict: Verdict, pod: &Pod) -> Verdict {
    verdict
        .next(pod.command(suggest!("pontoon top pods")))
        .next(crate::pod::template_owner(look, pod).map(|it| it.verb("edit")))
}

fn memory(look: &Lookup<'_>, pod: &Pod, it: &ContainerStrain) -> Option<Symptom> {
    let used = u64::from(it.memory_percent);
    let forecast = it
        .memory_full_in_seconds
        .filter(|it| *it <= MEMORY_HORIZON_SECONDS);
    let (level, state) = match forecast {
        Some(_) if used >= GROWING_PERCENT => {
            (risk_unless_batch(pod), State::memory_growing(&it.container))
        }
        Some(_) => (Level::Notice, State::memory_growing(&it.container)),
        None if used >= HIGH_PERCENT => (Level::Notice, State::memory_near_limit(&it.container)),
        None => return None,
    };
    let verdict = Verdict::open()
        .raise(level, state)
        .because(Evidence::memory_used(
            used,
            limit(pod, &it.container, "memory").unwrap_or_default(),
        ))
        .because(forecast.map(|it| Evidence::full_in(i64::from(it))));
    Some(Symptom {
        verdict: with_memory_steps(look, verdict, pod),
        onset: None,
    })
}

fn oom_kills(look: &Lookup<'_>, pod: &Pod, it: &ContainerStrain) -> Option<Symptom> {
    let ages = &it.oom_kills_ago;
    let last = *ages
        .first()
        .filter(|last| **last <= OOM_SECONDS || recurs(ages))?;
    let verdict = Verdict::open()
        .raise(
            risk_unless_batch(pod),
            State::recent_oom_kill(&it.container),
        )
        .because(Evidence::times_in_hour(ages.len(), i64::from(last)))
        .because(limit(pod, &it.container, "memory").map(Evidence::memory_limit))
        .began(ago(look.now, *ages.last()?));
    Some(Symptom {
        verdict: with_memory_steps(look, verdict, pod),
        onset: (last <= QUIET_MIN_SECONDS).then_some(last),
    })
}

fn restarts(look: &Lookup<'_>, pod: &Pod, it: &ContainerStrain) -> Option<Symptom> {
    // A reboot gives the pod a new sandbox, and it starts up again.
    let sandbox = pod
        .holds("PodReadyToStartContainers")
        .and_then(|it| it.since);
    let age = look.age(sandbox.max(time(&pod.status.start_time))).0?;
    let mut ages = it.restarts_ago.clone();
    ages.retain(|it| age - i64::from(*it) > START_UP_SECONDS);
    let name = &it.container;
    let exit = pod.statuses().find(|it| it.name == *name)?.last_exit()?;
    if !recurs(&ages)
        || pod.crashed().is_some()
        || [NODE_SHUTDOWN, STOPPED].contains(&exit.reason.text())
    {
        return None;
    }
    let level = if crate::pod::crash::is_voluntary(pod, name, exit) {
        Level::Notice
    } else {
        risk_unless_batch(pod)
    };
    let last = *ages.first()?;
    let verdict = Verdict::open()
        .raise(level, State::keeps_restarting(name))
        .because(Evidence::times_in_hour(ages.len(), i64::from(last)))
        .began(ago(look.now, *ages.last()?))
        .next(pod.command(suggest!("pontoon logs {} -c {} --previous", pod.name, name)));
    Some(Symptom {
        verdict,
        onset: (last <= QUIET_MIN_SECONDS).then_some(last),
    })
}

//! `apply --wait`: until what was applied does its work.

use crate::{console::Console, error::CliError, exit, limits, progress::Progress, volume_sizes};
use pontoon_client::messages::applied::Action;
use pontoon_diagnosis::{
    fields,
    internal::{Object, Progress as Change},
    wait,
};
use pontoon_operations::internal::{
    Found, Session, Subject,
    diagnosis::{self, Faults},
    metadata, watching,
};
use pontoon_types::internal::{
    restart::{RESTART, Restart},
    volume_annotations::ENFORCED_SIZE,
};
use pontoon_types::volume::annotation;
use serde_json::Value;
use std::{cell::RefCell, collections::BTreeSet, fmt, time::Duration};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout_at},
};

/// Waits for each in turn; all share one time limit. Each is checked once, also when no time is left.
pub async fn wait(
    session: &Session,
    console: &mut Console,
    applied: &[(Found, Action)],
    timeout: Duration,
) -> Result<u8, CliError> {
    let end = watching::deadline(timeout);
    let progress = Progress::new(console, "waiting".to_owned());
    let rolling = Box::pin(rolling(session, applied)).await;
    let rolling = match rolling {
        Err(error) if error.is_forbidden() => {
            let note = format!("Not waited for: other workloads that may roll for it: {error}");
            progress.pause(|| console.note(&note));
            Vec::new()
        }
        rolling => rolling?,
    };
    for found in applied.iter().map(|(found, _)| found).chain(&rolling) {
        Box::pin(one(session, (console, &progress), found, end)).await?;
    }
    for namespace in namespaces_with_sizes(applied) {
        for why in Box::pin(volume_sizes::present_failures(session, namespace)).await? {
            progress.pause(|| console.note(&format!("Warning: {why}")));
        }
    }
    Ok(exit::OK)
}

/// Where a plain directory is to get a size.
fn namespaces_with_sizes(applied: &[(Found, Action)]) -> BTreeSet<&str> {
    applied
        .iter()
        .filter(|it| annotation(&metadata(&it.0.value), ENFORCED_SIZE).is_some())
        .map(|it| fields::namespace(&it.0.value))
        .collect()
}

/// The workloads that were not applied, and roll because a ConfigMap or Secret was.
async fn rolling(session: &Session, applied: &[(Found, Action)]) -> Result<Vec<Found>, CliError> {
    let (mut changed, mut namespaces, mut uids) =
        (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for (Found { value, .. }, action) in applied {
        let (kind, namespace) = (fields::built_in_kind(value), fields::namespace(value));
        uids.insert(fields::text(value, "/metadata/uid"));
        if matches!(kind, "ConfigMap" | "Secret") && *action != Action::Unchanged {
            changed.insert((namespace, kind, fields::name(value)));
            namespaces.insert(namespace);
        }
    }
    let mut rolling = Vec::new();
    for namespace in namespaces {
        for word in ["deployments", "statefulsets", "daemonsets"] {
            for workload in session.all(word, namespace).await? {
                let (value, now) = (&workload.value, session.now());
                if uids.contains(fields::text(value, "/metadata/uid")) {
                    continue;
                }
                let value = &Object::from(value);
                let sources = diagnosis::resolve(session, |it| it.config_sources(value, now));
                let is_changed =
                    |(kind, name): &(&str, String)| changed.contains(&(namespace, *kind, &**name));
                if sources.await?.iter().any(is_changed) {
                    rolling.push(workload);
                }
            }
        }
    }
    Ok(rolling)
}

async fn one(
    session: &Session,
    (console, progress): (&mut Console, &Progress),
    applied: &Found,
    end: Instant,
) -> Result<(), CliError> {
    let name = fields::name(&applied.value);
    let shown = format!("{}/{name}", applied.resource.qualified_kind());
    let watched = Subject::from(applied);
    let (awaited, waits) = (RefCell::new(Awaited::default()), Notify::new());
    let draw = || progress.set(format!("{shown}: {}", awaited.borrow()));
    let tell = |state: String| {
        awaited.borrow_mut().state = state;
        draw();
        waits.notify_one();
    };
    let ready = Box::pin(proven(session, (&watched, &shown), applied, end, &tell));
    let mut faults = Faults::default();
    // Its pods are watched only if it waits.
    let follow = async {
        waits.notified().await;
        diagnosis::follow(session, applied, |obstacle| {
            awaited.borrow_mut().obstacle = obstacle.map(|it| it.summary.clone());
            draw();
            if let Some(fault) = faults.news(obstacle) {
                progress.pause(|| console.note(&format!("{shown}: {fault}")));
            }
        })
        .await
    };
    let ready = tokio::select! {
        ready = ready => ready?,
        never = Box::pin(follow) => never,
    };
    if !ready {
        let message = format!("timed out waiting for {shown}: {}", awaited.borrow());
        return Err(CliError::timed_out(session, applied, message).await);
    }
    progress.pause(|| console.line(&format!("{shown} ready")))?;
    Ok(())
}

/// Whether a change does its work before `end`, and its containers keep running.
async fn proven(
    session: &Session,
    (watched, shown): (&Subject, &str),
    applied: &Found,
    end: Instant,
    tell: &impl Fn(String),
) -> Result<bool, CliError> {
    let mut earlier: Option<wait::Trial> = None;
    // The problems of an Ingress come and go while it stays the same.
    // Nor does a workload change when a pod that was never ready exits for good.
    let period = (fields::built_in_kind(&applied.value) == "Ingress" || may_exit(&applied.value))
        .then_some(limits::NOTE_PERIOD);
    loop {
        let left = end.saturating_duration_since(Instant::now());
        let judge =
            async |present: Option<&Value>| -> Result<Option<Option<wait::Trial>>, CliError> {
                let gone = || CliError::usage(format!("{shown} was deleted before it was ready"));
                let (present, now) = (present.ok_or_else(gone)?, session.now());
                let judged =
                    diagnosis::resolve(session, |it| it.progress(&applied.value, present, now));
                match judged.await? {
                    Change::Done => {
                        let present = &Object::from(present);
                        let trial = diagnosis::resolve(session, |it| it.trial(present, now));
                        return Ok(Some(trial.await?));
                    }
                    Change::Failed(why) => {
                        return Err(CliError::usage(format!("{shown}: {why}")));
                    }
                    Change::Waiting(what) => tell(what.to_string()),
                }
                Ok(None)
            };
        let done = if left.is_zero() {
            let present = session
                .find_in(&watched.resource, &watched.namespace, &watched.name)
                .await?;
            Box::pin(judge(present.as_ref().map(|it| &it.value))).await
        } else {
            watching::until_polled::<_, CliError>(session, watched, Some(left), period, judge).await
        };
        let trial = match done? {
            None => return Ok(false),
            Some(Some(trial)) if !earlier.as_ref().is_some_and(|it| trial.has_passed(it)) => trial,
            Some(_) => return Ok(true),
        };
        tell(trial.summary.clone());
        if timeout_at(end, sleep(trial.wait)).await.is_err() {
            return Ok(false);
        }
        earlier = Some(trial);
    }
}

/// Whether the containers of a workload of any kind may exit for good.
fn may_exit(workload: &Value) -> bool {
    let pod = workload.pointer("/spec/template").map(metadata);
    pod.and_then(|it| Restart::parse(annotation(&it, RESTART)?))
        .is_some_and(|it| it != Restart::Always)
}

/// What an object waits for.
#[derive(Debug, Default)]
struct Awaited {
    /// What the object itself says.
    state: String,
    /// What holds one of its pods up.
    obstacle: Option<String>,
}

impl fmt::Display for Awaited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.obstacle {
            Some(obstacle) => write!(f, "{obstacle}; {}", self.state),
            None => f.write_str(&self.state),
        }
    }
}

//! Keeps the table current. Docker's events say when to look, and its list finds what they missed.

use bollard::query_parameters::{EventsOptions, ListContainersOptions};
use futures::StreamExt;
use jiff::Timestamp;
use pontoon_runtime::{ContainerId, RuntimeError, SandboxId};
use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval_at, sleep, timeout};

use super::{Inner, driver};
use crate::daemon::{CallError, Removal, within};
use crate::limits::{PULSE_PERIOD, PULSE_WAIT, RETRY_PAUSE, STEP_WAIT, SURVEY_PERIOD, SURVEY_WAIT};
use crate::spec::OWNER;

/// Runs until it is dropped.
pub(super) async fn follow(inner: Arc<Inner>) {
    let mut looks = JoinSet::new();
    loop {
        let Err(cause) = match inner.daemon.greet().await {
            Ok(()) => tokio::select! {
                ended = pulse(&inner) => ended,
                ended = listen(&inner, &mut looks) => ended,
            },
            Err(cause) => Err(cause),
        };
        inner.table.set_synced(false);
        inner.daemon.set_away(&cause);
        sleep(RETRY_PAUSE).await;
    }
}

/// Ends when Docker hangs. Its connections then stay open and say nothing.
async fn pulse(inner: &Inner) -> Result<Infallible, CallError> {
    let client = inner.daemon.ready().await?;
    loop {
        sleep(PULSE_PERIOD).await;
        within(PULSE_WAIT, client.ping()).await?;
    }
}

async fn listen(inner: &Arc<Inner>, looks: &mut JoinSet<()>) -> Result<Infallible, CallError> {
    let mut filters = own(inner);
    let kinds = ["create", "start", "die", "destroy"].map(str::to_owned);
    filters.insert("event".to_owned(), kinds.to_vec());
    let options = EventsOptions {
        // Docker repeats what happens between this moment and the request.
        since: Some(Timestamp::now().as_second().to_string()),
        until: None,
        filters: Some(filters),
    };
    survey(inner, looks).await?;
    let first = async { while looks.join_next().await.is_some() {} };
    if timeout(SURVEY_WAIT, first).await.is_err() {
        tracing::warn!("Docker does not answer about some containers; they count as unchanged");
    }
    inner.table.set_synced(true);
    let mut events = inner.daemon.ready().await?.events(Some(options)).boxed();
    let mut period = interval_at(Instant::now() + SURVEY_PERIOD, SURVEY_PERIOD);
    loop {
        tokio::select! {
            event = events.next() => {
                let event = event.ok_or_else(|| CallError::gone("its events have ended"))??;
                let actor = event.actor.unwrap_or_default();
                if let Some(name) = actor.attributes.unwrap_or_default().remove("name") {
                    looks.spawn(look(inner.clone(), name, actor.id));
                }
            }
            _ = period.tick() => survey(inner, looks).await?,
            Some(_) = looks.join_next() => {}
        }
    }
}

fn own(inner: &Inner) -> HashMap<String, Vec<String>> {
    let label = format!("{OWNER}={}", inner.instance);
    HashMap::from([("label".to_owned(), vec![label])])
}

/// Looks at everything that Docker or the table has.
async fn survey(inner: &Arc<Inner>, looks: &mut JoinSet<()>) -> Result<(), CallError> {
    let options = ListContainersOptions {
        all: true,
        filters: Some(own(inner)),
        ..Default::default()
    };
    let client = inner.daemon.ready().await?;
    let listed = inner
        .daemon
        .call(client.list_containers(Some(options)))
        .await?;
    let mut all: BTreeMap<String, Option<String>> = BTreeMap::new();
    let (sandboxes, containers) = (inner.table.sandboxes(), inner.table.containers());
    all.extend(sandboxes.iter().map(|one| (one.id.to_string(), None)));
    all.extend(containers.iter().map(|one| (one.id.to_string(), None)));
    for found in listed {
        for name in found.names.unwrap_or_default() {
            all.insert(name.trim_start_matches('/').to_owned(), found.id.clone());
        }
    }
    for (name, id) in all {
        looks.spawn(look(inner.clone(), name, id));
    }
    Ok(())
}

/// What fails here is tried again by the next survey.
async fn look(inner: Arc<Inner>, name: String, docker_id: Option<String>) {
    let compared = Box::pin(compare(&inner, &name, docker_id));
    if let Ok(Err(error)) = timeout(STEP_WAIT, compared).await {
        tracing::debug!(container = name, %error, "a container is looked at later");
    }
}

async fn compare(
    inner: &Arc<Inner>,
    name: &str,
    docker_id: Option<String>,
) -> Result<(), RuntimeError> {
    if let Ok(container) = inner.table.container(&ContainerId::new(name)) {
        return driver::refresh(inner, &container).await;
    }
    if let Some(sandbox) = inner.table.created_sandbox(&SandboxId::new(name)).await {
        return driver::refresh_sandbox(&**inner, &sandbox).await;
    }
    // The label alone proves nothing: `docker commit` passes it on to other people's containers.
    let is_ours = name.starts_with(&format!("pontoon-{}_", inner.instance));
    if let Some(stray) = docker_id.filter(|_| is_ours) {
        inner.daemon.remove(&stray, Removal::Forced).await?;
    }
    Ok(())
}

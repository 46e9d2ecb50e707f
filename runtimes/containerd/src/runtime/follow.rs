//! The one task that follows containerd: whether it answers, what has ended, and what it has that
//! nobody knows.
//!
//! Events say at once what happened. A look at all tasks, after each connection and from time to
//! time, finds what events did not say.

use futures::StreamExt;
use pontoon_runtime::{ContainerId, SandboxId};
use prost::Message;
use std::pin::pin;
use std::sync::{Arc, Weak};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};
use tonic::Streaming;

use super::ending;
use super::launch::{SANDBOX_LABEL, STATE_LABEL};
use super::{CallError, Inner, driver, within};
use crate::daemon::{Daemon, Link};
use crate::limits::{KNOCK_PAUSE, LOOK_PERIOD, PULSE_PERIOD, PULSE_WAIT, RECONNECT_PAUSE};
use crate::proto::services::containers::v1::ListContainersRequest;
use crate::proto::services::events::v1::{PublishRequest, SubscribeRequest, TaskExit};
use crate::proto::types::Envelope;

/// The topic of our own events, which prove that the stream flows.
const KNOCK: &str = "/pontoon/knock";

/// The oldest version that works.
const OLDEST: [u32; 2] = [1, 6];

/// Follows containerd as long as the runtime exists.
pub(super) async fn follow(inner: Weak<Inner>, daemon: Daemon) {
    let mut told = String::new();
    loop {
        let error = session(&inner, &daemon).await;
        let Err(error) = error else { return };
        let why = match error {
            CallError::Gone(why) | CallError::Refused(why) => why,
            error => error.to_string(),
        };
        if why != told {
            tracing::warn!(%why, "containerd does not answer");
            told.clone_from(&why);
        }
        if let Some(inner) = inner.upgrade() {
            inner.table.set_synced(false);
        }
        daemon.set_link(Link::Down(why));
        sleep(RECONNECT_PAUSE).await;
        if inner.strong_count() == 0 {
            return;
        }
    }
}

/// One connection from its beginning to its end; no error when the runtime has gone.
async fn session(inner: &Weak<Inner>, daemon: &Daemon) -> Result<(), CallError> {
    let version = within(PULSE_WAIT, daemon.version_client().version(()))
        .await?
        .version;
    judge(&version)?;
    let mut events = subscribe(inner, daemon).await?;
    daemon.set_link(Link::Up);
    let Some(strong) = inner.upgrade() else {
        return Ok(());
    };
    // Nobody is answered from memory before it is true again.
    look_at_all(&strong).await?;
    strong.table.set_synced(true);
    drop(strong);
    tracing::debug!(%version, "containerd answers");
    let now = Instant::now();
    let mut pulse = interval_at(now + PULSE_PERIOD, PULSE_PERIOD);
    pulse.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut look = interval_at(now + LOOK_PERIOD, LOOK_PERIOD);
    loop {
        tokio::select! {
            event = events.next() => {
                let ended = || CallError::Gone("the stream of events has ended".to_owned());
                let event = event.ok_or_else(ended)??;
                let Some(inner) = inner.upgrade() else { return Ok(()) };
                heed(&inner, &event);
            }
            _ = pulse.tick() => {
                within(PULSE_WAIT, daemon.version_client().version(())).await?;
                if inner.strong_count() == 0 {
                    return Ok(());
                }
            }
            _ = look.tick() => {
                let Some(inner) = inner.upgrade() else { return Ok(()) };
                tokio::spawn(async move {
                    if let Err(error) = look_at_all(&inner).await {
                        tracing::debug!(%error, "a look at all containers was cut short");
                    }
                });
            }
        }
    }
}

fn judge(version: &str) -> Result<(), CallError> {
    let numbers = version
        .trim_start_matches('v')
        .split(|c: char| !c.is_ascii_digit());
    let numbers: Vec<u32> = numbers
        .take(2)
        .filter_map(|part| part.parse().ok())
        .collect();
    // A version of another form is a build of somebody's own, and gets its chance.
    if numbers.len() == 2 && numbers.as_slice() < OLDEST.as_slice() {
        let message = format!("it is version {version}, and Pontoon needs 1.6 or later");
        return Err(CallError::Refused(message));
    }
    Ok(())
}

/// Subscribes to ends. containerd answers a subscription only with the first event, so events of
/// our own are published until one arrives.
async fn subscribe(inner: &Weak<Inner>, daemon: &Daemon) -> Result<Streaming<Envelope>, CallError> {
    let namespace = match inner.upgrade() {
        Some(inner) => inner.config.namespace.clone(),
        None => return Err(CallError::Gone("the runtime has ended".to_owned())),
    };
    let topics = ["/tasks/exit", KNOCK];
    let request = SubscribeRequest {
        filters: topics
            .map(|topic| format!("topic==\"{topic}\",namespace==\"{namespace}\""))
            .to_vec(),
    };
    let mut client = daemon.events_client();
    let mut subscribed = pin!(within(PULSE_WAIT, client.subscribe(request)));
    let mut knocking = daemon.events_client();
    loop {
        tokio::select! {
            answer = &mut subscribed => return answer,
            () = sleep(KNOCK_PAUSE) => {
                let request = PublishRequest {
                    topic: KNOCK.to_owned(),
                    event: Some(prost_types::Any {
                        type_url: "containerd.events.TaskExit".to_owned(),
                        value: Vec::new(),
                    }),
                };
                let knocked = knocking.publish(request);
                within(PULSE_WAIT, knocked).await?;
            }
        }
    }
}

fn heed(inner: &Arc<Inner>, event: &Envelope) {
    let payload = event.event.as_ref().map(|any| any.value.as_slice());
    let Ok(exit) = TaskExit::decode(payload.unwrap_or_default()) else {
        return;
    };
    // Commands beside the program have ids of their own.
    if event.topic == KNOCK || exit.id != exit.container_id {
        return;
    }
    if let Ok(container) = inner.table.container(&ContainerId::new(exit.container_id)) {
        tokio::spawn(driver::refresh_until_known(
            Arc::downgrade(inner),
            container,
        ));
    }
}

/// Compares all that is known with what containerd has.
async fn look_at_all(inner: &Arc<Inner>) -> Result<(), CallError> {
    for container in inner.table.containers() {
        // Whoever changes a container sees its state.
        if !container.is_busy()
            && let Err(error) = driver::refresh(inner, &container).await
        {
            // A containerd that is away is not asked about each of the others.
            within(PULSE_WAIT, inner.daemon.version_client().version(())).await?;
            tracing::warn!(container = %container.id, %error, "what a container does is not known");
        }
    }
    for sandbox in inner.table.sandboxes() {
        let refreshed = driver::refresh_sandbox(&**inner, &sandbox).await;
        refreshed.map_err(|error| CallError::Refused(error.to_string()))?;
    }
    sweep(inner).await
}

/// Ends and removes containers of ours that no record explains: the state directory was deleted
/// while they ran.
async fn sweep(inner: &Arc<Inner>) -> Result<(), CallError> {
    let own = inner.config.state_dir.display();
    let request = ListContainersRequest {
        filters: vec![format!("labels.\"{STATE_LABEL}\"==\"{own}\"")],
    };
    let mut client = inner.daemon.containers_client();
    let found = within(PULSE_WAIT, client.list(request)).await?.containers;
    for stray in found {
        if inner.table.container(&ContainerId::new(&stray.id)).is_ok() {
            continue;
        }
        tracing::warn!(container = %stray.id, "a container that no pod explains is removed");
        ending::discard_stray(inner, &stray.id).await?;
        if let Some(sandbox) = stray.labels.get(SANDBOX_LABEL) {
            remove_groups(inner, &SandboxId::new(sandbox.as_str()));
        }
    }
    Ok(())
}

/// Removes the control groups of a sandbox that nobody knows.
fn remove_groups(inner: &Inner, sandbox: &SandboxId) {
    if inner.table.sandbox(sandbox).is_some() {
        return;
    }
    let found = inner.cgroups.found();
    for container in found.get(sandbox.as_str()).into_iter().flatten() {
        let group = inner.cgroups.group(sandbox.as_str(), Some(container));
        group.kill();
        group.remove();
    }
    inner.cgroups.group(sandbox.as_str(), None).remove();
    inner.cgroups.remove_others(sandbox.as_str());
    inner
        .table
        .if_empty(|| inner.cgroups.remove_empty_parents());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_versions_are_refused_by_name() {
        for good in ["1.6.20~ds1", "v1.7.0", "2.1.3", "10.0.0", "main"] {
            assert_eq!(judge(good), Ok(()), "{good}");
        }
        for bad in ["1.5.9", "v1.4.13~ds1"] {
            let why = judge(bad).map_err(|error| error.to_string());
            assert!(why.is_err_and(|why| why.contains(bad)), "{bad}");
        }
    }
}

//! Waiting for an object to be as wished: by watching it, never by asking again and again.

use crate::{
    error::CliError,
    fields,
    resources::Resource,
    session::{Session, found},
};
use futures::StreamExt as _;
use pontoon_client::{
    Selection,
    watcher::{self, Event},
};
use serde_json::Value;
use std::{ops::ControlFlow, pin::pin, time::Duration};

/// Which object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watched {
    /// Its kind.
    pub resource: Resource,
    /// Empty for kinds that have none.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

/// Watches until `decide`, which is given each state of the object (none while there is no such), breaks; none when
/// that took longer than `timeout`. A lost connection is made again, but one that never was is an error.
pub async fn until<T>(
    session: &Session,
    watched: &Watched,
    timeout: Option<Duration>,
    mut decide: impl FnMut(Option<&Value>) -> Result<ControlFlow<T>, CliError>,
) -> Result<Option<T>, CliError> {
    until_async(session, watched, timeout, async |object| decide(object)).await
}

/// As [`until`], with a decision that may ask the cluster.
pub async fn until_async<T>(
    session: &Session,
    watched: &Watched,
    timeout: Option<Duration>,
    decide: impl AsyncFnMut(Option<&Value>) -> Result<ControlFlow<T>, CliError>,
) -> Result<Option<T>, CliError> {
    until_polled(session, watched, timeout, None, decide).await
}

/// As [`until_async`]. With a `period`, it also decides when the object has not changed for so long.
pub async fn until_polled<T>(
    session: &Session,
    watched: &Watched,
    timeout: Option<Duration>,
    period: Option<Duration>,
    mut decide: impl AsyncFnMut(Option<&Value>) -> Result<ControlFlow<T>, CliError>,
) -> Result<Option<T>, CliError> {
    let selection = Selection {
        fields: format!("metadata.name={}", watched.name),
        ..Selection::default()
    };
    let target = watched.resource.target(&watched.namespace, "");
    session.learn_servers();
    let watching = async {
        let mut events = pin!(watcher::watch(
            session.client.clone(),
            target,
            selection,
            |delay| delay
        ));
        let mut present: Option<Value> = None;
        let mut known = false;
        loop {
            let next = match period {
                Some(period) => tokio::time::timeout(period, events.next()).await.ok(),
                None => Some(events.next().await),
            };
            match next {
                None => {}
                Some(None) => break,
                Some(Some(event)) => match event {
                    Ok(Event::Init) => {
                        present = None;
                        known = false;
                    }
                    Ok(Event::Apply(object)) => {
                        present = Some(found(&watched.resource, &object)?.value)
                    }
                    Ok(Event::Delete(_)) => present = None,
                    Ok(Event::InitDone { .. }) => known = true,
                    Err(error) if known && error.is_transient() => continue,
                    Err(error) => return Err(error.into()),
                },
            }
            if known && let ControlFlow::Break(done) = decide(present.as_ref()).await? {
                return Ok(Some(done));
            }
        }
        Ok(None)
    };
    match timeout {
        None => watching.await,
        Some(timeout) => tokio::time::timeout(timeout, watching)
            .await
            .unwrap_or(Ok(None)),
    }
}

/// Watches until an object is gone; false when that took longer than `timeout`. Another object that came to its name
/// since is not it; an empty `uid` is any.
pub async fn until_gone(
    session: &Session,
    watched: &Watched,
    uid: &str,
    timeout: Option<Duration>,
) -> Result<bool, CliError> {
    let gone = until(session, watched, timeout, |object| {
        let is_there = object
            .is_some_and(|object| uid.is_empty() || fields::text(object, "/metadata/uid") == uid);
        Ok(if is_there {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        })
    })
    .await?;
    Ok(gone.is_some())
}

/// When a timeout ends that begins now. A plain sum would panic for the longest that can be typed.
pub fn deadline(timeout: Duration) -> tokio::time::Instant {
    tokio::time::sleep(timeout).deadline()
}

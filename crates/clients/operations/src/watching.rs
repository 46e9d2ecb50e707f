//! Waiting for an object to be as wished: by watching it, never by asking again and again.

use crate::{
    error::OperationError,
    session::{Session, found},
    subject::Subject,
};
use futures::StreamExt as _;
use pontoon_client::{
    Selection,
    watcher::{self, Event},
};
use pontoon_diagnosis::fields;
use serde_json::Value;
use std::{pin::pin, time::Duration};

/// Watches until `decide`, which is given each state of the object (none while there is no such), gives a result; none when
/// that took longer than `timeout`. A lost connection is made again, but one that never was is an error.
pub async fn until<T, E: From<OperationError>>(
    session: &Session,
    watched: &Subject,
    timeout: Option<Duration>,
    mut decide: impl FnMut(Option<&Value>) -> Result<Option<T>, E>,
) -> Result<Option<T>, E> {
    until_async(session, watched, timeout, async |object| decide(object)).await
}

/// As [`until`], with a decision that may ask the cluster.
pub async fn until_async<T, E: From<OperationError>>(
    session: &Session,
    watched: &Subject,
    timeout: Option<Duration>,
    decide: impl AsyncFnMut(Option<&Value>) -> Result<Option<T>, E>,
) -> Result<Option<T>, E> {
    until_polled(session, watched, timeout, None, decide).await
}

/// As [`until_async`]. With a `period`, it also decides when the object has not changed for so long.
pub async fn until_polled<T, E: From<OperationError>>(
    session: &Session,
    watched: &Subject,
    timeout: Option<Duration>,
    period: Option<Duration>,
    mut decide: impl AsyncFnMut(Option<&Value>) -> Result<Option<T>, E>,
) -> Result<Option<T>, E> {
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
                    Err(error) => return Err(OperationError::from(error).into()),
                },
            }
            if known && let Some(done) = decide(present.as_ref()).await? {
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
    watched: &Subject,
    uid: &str,
    timeout: Option<Duration>,
) -> Result<bool, OperationError> {
    let gone = until(session, watched, timeout, |object| {
        let is_there = object
            .is_some_and(|object| uid.is_empty() || fields::text(object, "/metadata/uid") == uid);
        Ok::<_, OperationError>((!is_there).then_some(()))
    })
    .await?;
    Ok(gone.is_some())
}

/// When a timeout ends that begins now. A plain sum would panic for the longest that can be typed.
pub fn deadline(timeout: Duration) -> tokio::time::Instant {
    tokio::time::sleep(timeout).deadline()
}

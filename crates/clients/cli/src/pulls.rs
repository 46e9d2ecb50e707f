//! What the statuses of pods say of the pulls of their images.

use crate::{
    fields, pods,
    session::{Found, Session, found},
};
use futures::StreamExt as _;
use pontoon_client::{
    Selection,
    watcher::{self, Event},
};
use serde_json::Value;
use std::{collections::BTreeMap, pin::pin};

/// The message of a container that waits for a pull: `Pulling image "NAME": HOW FAR`.
pub(crate) fn progress(status: &Value) -> Option<&str> {
    let message = fields::text(status, "/state/waiting/message");
    message.starts_with("Pulling image ").then_some(message)
}

/// Why the image of a container was not pulled, with the name of the image.
pub(crate) fn failure(status: &Value) -> Option<String> {
    let reason = fields::text(status, "/state/waiting/reason");
    let message = fields::text(status, "/state/waiting/message");
    match reason {
        "ErrImagePull" | "ImagePullBackOff" | "InvalidImageName" | "ErrImageNeverPull" => {}
        _ => return None,
    }
    if message.contains("image \"") {
        return Some(format!("{reason}: {message}"));
    }
    let image = fields::text(status, "/image");
    Some(format!("{reason} of {image:?}: {message}"))
}

/// The progress or the failure of the first pull that a pod waits for. The progress comes before
/// the name of the image, because a spinner loses what is wider than the terminal.
pub(crate) fn of_pod(pod: &Value) -> Option<String> {
    let lists = ["/status/initContainerStatuses", "/status/containerStatuses"];
    let mut statuses = lists.into_iter().flat_map(|list| fields::list(pod, list));
    let reordered = |status: &Value| {
        let (image, how_far) = progress(status)?.split_once(": ")?;
        Some(format!(
            "{how_far}, {}",
            image.replacen("Pulling", "pulling", 1)
        ))
    };
    statuses.find_map(|status| reordered(status).or_else(|| failure(status)))
}

/// Tells the first pull that a pod of a workload waits for, after each change of its pods. It ends
/// if the object selects no pods, or if the caller may not watch them.
pub(crate) async fn follow(session: &Session, owner: &Found, tell: impl Fn(Option<String>)) {
    let Ok(selector) = pods::selector(&owner.resource, &owner.value) else {
        return;
    };
    let selection = Selection {
        labels: selector.to_string(),
        ..Selection::default()
    };
    let kind = session.builtin("pods");
    let target = kind.target(fields::namespace(&owner.value), "");
    let events = watcher::watch(session.client.clone(), target, selection, |delay| delay);
    let mut events = pin!(events);
    let mut pulls: BTreeMap<String, String> = BTreeMap::new();
    while let Some(event) = events.next().await {
        match &event {
            Ok(Event::Init) => pulls.clear(),
            Ok(Event::Apply(object) | Event::Delete(object)) => {
                let Ok(pod) = found(&kind, object) else {
                    continue;
                };
                let name = fields::name(&pod.value).to_owned();
                match of_pod(&pod.value).filter(|_| matches!(event, Ok(Event::Apply(_)))) {
                    Some(pull) => pulls.insert(name, pull),
                    None => pulls.remove(&name),
                };
            }
            Ok(Event::InitDone { .. }) => {}
            Err(error) if error.is_transient() => {}
            Err(_) => return,
        }
        let first = pulls.first_key_value();
        tell(first.map(|(pod, pull)| format!("{pull} (pod {pod})")));
    }
}

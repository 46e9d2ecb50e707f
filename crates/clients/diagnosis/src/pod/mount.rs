//! Pods that wait for a volume. Only an event tells of that: their status shows the last run.

use super::{cannot_start, crash, statuses};
use crate::{
    events, fields,
    lookup::Look,
    pulls,
    verdict::{Story, command, said, verb},
};
use serde_json::Value;

/// The story of a pod in which nothing has started since a mount last failed.
pub(super) fn failed(look: &Look<'_>, pod: &Value) -> Option<Story> {
    let is_further = |status: &Value| {
        status["state"]["running"].is_object()
            || pulls::progress(status).is_some()
            || (cannot_start(status) && status["state"]["waiting"]["reason"] != "CrashLoopBackOff")
    };
    if super::is_ready(pod) || statuses(pod).any(is_further) {
        return None;
    }
    let mut events = look.events(pod).into_iter();
    let event = events.find(|event| event["reason"] == "FailedMount")?;
    let ends = || statuses(pod).filter_map(crash::last_end);
    if ends().any(|ended| fields::time(ended, "/startedAt") >= events::last_seen(event)) {
        return None;
    }
    let message = said(event);
    let volume = fields::list(pod, "/spec/volumes").iter().find(|volume| {
        message.contains(&format!("for volume \"{}\"", fields::text(volume, "/name")))
    });
    let mut story = Story::ill(match volume {
        Some(it) => format!(
            "waits: its volume {} cannot be mounted.",
            fields::text(it, "/name")
        ),
        None => "waits: a volume cannot be mounted.".to_owned(),
    })
    .because(message);
    let Some(claim) = volume.and_then(|it| it["persistentVolumeClaim"]["claimName"].as_str())
    else {
        return Some(story.next(verb("describe", pod)));
    };
    if ends().any(crash::is_lost) {
        story = story.because(format!(
            "Node {} has lost its containers too. If that machine was replaced, the data of a local \
             volume is still on the old one.",
            fields::text(pod, "/spec/nodeName")
        ));
    }
    Some(story.next(command(
        pod,
        format!("describe persistentvolumeclaim/{claim}"),
    )))
}

//! Pods that report Ready. That is not enough to be well.

use super::{crash, is_about, statuses};
use crate::{
    events, fields,
    limits::{
        EVENT_DELAY_SECONDS, EVENT_REFILL_SECONDS, EVENT_THROTTLED_COUNT, RESTARTS_COUNT,
        SETTLED_SECONDS,
    },
    listeners::{self, BIND_ALL, Reach},
    lookup::Look,
    verdict::{Story, WELL, command, counted},
};
use pontoon_api::kinds::duration::since;
use serde_json::Value;

pub(super) fn story(look: &Look<'_>, pod: &Value, ready: &Value) -> Story {
    if let Some(story) = statuses(pod).find_map(|status| unsteady(look, pod, status)) {
        return story;
    }
    let ready = since(fields::time(ready, "/lastTransitionTime"), look.now);
    let mut story = Story::well(format!("{WELL}it runs, and has been ready for {ready}."));
    for status in statuses(pod) {
        if let Some(restarts @ 1..) = fields::integer(status, "/restartCount") {
            let last = status.pointer("/lastState/terminated");
            story = story.because(format!(
                "Container {} was restarted {}. {}",
                fields::text(status, "/name"),
                counted(restarts, "time", "times"),
                last.map(|it| crash::end(it, look.now)).unwrap_or_default()
            ));
        }
    }
    story
}

/// A container that is between two crashes, or whose probe cannot run.
fn unsteady(look: &Look<'_>, pod: &Value, status: &Value) -> Option<Story> {
    let container = fields::text(status, "/name");
    let started = fields::time(status, "/state/running/startedAt");
    if fields::integer(status, "/restartCount") >= Some(RESTARTS_COUNT)
        && look.is_recent(started, SETTLED_SECONDS)
    {
        let story = Story::ill(format!(
            "runs for now, but container {container} stops again and again."
        ));
        return Some(crash::story(look, story, pod, status));
    }
    let spec = ["/spec/containers", "/spec/initContainers"]
        .into_iter()
        .find_map(|list| fields::find(fields::list(pod, list), "name", container))?;
    let probes = [
        ("Readiness", "readinessProbe"),
        ("Liveness", "livenessProbe"),
    ];
    probes.into_iter().find_map(|(title, field)| {
        let period = spec.get(field)?["periodSeconds"].as_i64().unwrap_or(10);
        let errored = format!("{title} probe errored");
        let event = look.events(pod).into_iter().find(|event| {
            fields::text(event, "/message").contains(&errored) && is_about(event, container)
        })?;
        // A probe that still cannot run would have said so again by now.
        let mut silence = period.saturating_mul(2).saturating_add(EVENT_DELAY_SECONDS);
        if events::first_seen(event).1 >= EVENT_THROTTLED_COUNT {
            silence = silence.saturating_add(EVENT_REFILL_SECONDS);
        }
        let last = events::last_seen(event);
        (last >= started && look.is_recent(last, silence)).then(|| {
            Story::ill(format!(
                "counts as ready, but the {} probe of container {container} cannot run.",
                title.to_lowercase()
            ))
            .because(events::told(event, look.now))
            .because("A probe that cannot run neither passes nor fails, so nothing checks the container.")
            .next(command(pod, format!("describe pod/{}", fields::name(pod))))
        })
    })
}

/// Compares the ports that a ready pod declares with its sockets.
pub(crate) fn ports(look: &Look<'_>, mut story: Story, pod: &Value) -> Story {
    let declared: Vec<(&str, u64)> = listeners::declared(pod)
        .filter_map(|port| Some((listeners::protocol(port), port["containerPort"].as_u64()?)))
        .collect();
    // Nothing is expected of a pod that declares no port. But the answer shows that its node is
    // connected, and so that its status is up to date.
    let is_left_out = look.pass.is_survey() || fields::is_true(pod, "/spec/hostNetwork");
    if declared.is_empty() && is_left_out {
        return story;
    }
    let Some(sockets) = look.listeners(pod) else {
        return story;
    };
    let mut tcp = sockets.iter().filter(|it| it.protocol == "TCP").peekable();
    let has_tcp = tcp.peek().is_some();
    let is_inside = has_tcp && tcp.all(|it| it.is_inside());
    let reaches = declared
        .iter()
        .map(|(protocol, port)| listeners::reach(sockets, protocol, *port));
    let is_deaf = reaches.clone().all(|reach| reach == Reach::Closed);
    for ((protocol, port), reach) in declared.iter().zip(reaches) {
        story = match reach {
            Reach::Inside(address) => story
                .but(format!(
                    "runs and is ready, but listens on port {port} only at {address}."
                ))
                .because(BIND_ALL),
            Reach::Closed if is_deaf => story.but(format!(
                "runs and is ready, but nothing listens on its port {port}/{protocol}."
            )),
            Reach::Closed => story.because(format!(
                "It declares port {port}/{protocol}, on which nothing listens."
            )),
            Reach::Open | Reach::Unknown => story,
        };
    }
    if is_inside && !story.is_ill() {
        story.health = crate::Health::Unknown;
        story.headline = "runs and is ready, and only its own containers can reach it.".to_owned();
    }
    if has_tcp || story.is_ill() {
        story = story.because(format!(
            "It listens on {}.",
            listeners::told(sockets, "TCP")
        ));
    }
    story
}

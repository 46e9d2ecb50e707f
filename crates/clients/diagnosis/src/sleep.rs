//! Deployments that sleep when idle, and the Services in front of them.

use crate::{
    fields,
    limits::SLEEP_ANSWER_SECONDS,
    lookup::Look,
    verdict::{Story, WELL, holds, said, verb},
    workload,
};
use pontoon_api::sleep::{CONDITION, SLEEP_AFTER};
use serde_json::Value;

pub(crate) fn is_asleep(deployment: &Value) -> bool {
    holds(deployment, CONDITION).is_some()
}

/// Adds how it stands with sleep to the story of a Deployment that is rolled out.
pub(crate) fn deployment(look: &Look<'_>, mut story: Story, deployment: &Value) -> Story {
    let Some(condition) = fields::condition(deployment, CONDITION) else {
        return story;
    };
    let after = fields::plain(&deployment["metadata"]["annotations"][SLEEP_AFTER]);
    let since = fields::time(condition, "/lastUpdateTime");
    match fields::text(condition, "/reason") {
        "Asleep" => {
            story.headline = if story.is_ill() {
                "sleeps at its last good revision.".to_owned()
            } else {
                format!("{WELL}it sleeps, and the next request wakes it.")
            };
            story.because(format!("No request came for {after} ({SLEEP_AFTER})."))
        }
        "CannotSleep" => story.but("runs, but cannot sleep.").because(said(condition)),
        "Asking" if !look.is_recent(since, SLEEP_ANSWER_SECONDS) => story
            .but("runs, but cannot sleep: a node does not confirm that it is idle.")
            .because(said(condition))
            .because("A node confirms nothing while its agent is away, or while a replaced gateway still has connections.")
            .next("pontoon get nodes"),
        _ => story.because(format!("It sleeps after {after} without a request ({SLEEP_AFTER}).")),
    }
}

/// The story of a Service that has no ready endpoint because its Deployment sleeps.
pub(crate) fn service(look: &Look<'_>, service: &Value) -> Option<Story> {
    let owner = workload::with_template_for(look, service).filter(|it| is_asleep(it))?;
    let story = Story::well(format!(
        "{WELL}Deployment {} sleeps, and the next request through the gateway wakes it.",
        fields::name(owner)
    ));
    Some(
        story
            .because("Until then, connections from pods to this Service are refused.")
            .next(verb("why", owner)),
    )
}

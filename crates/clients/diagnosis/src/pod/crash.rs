//! Containers that ended: how, and with which last words.

use super::{remedy, statuses};
use crate::{
    fields,
    limits::LOG_LINE_CHARS,
    lookup::Look,
    rights,
    verdict::{Story, command, counted},
};
use jiff::Timestamp;
use pontoon_api::kinds::duration::since;
use serde_json::Value;

/// How a container last ended.
pub(crate) fn last_end(status: &Value) -> Option<&Value> {
    let ends = ["/state/terminated", "/lastState/terminated"];
    ends.into_iter().find_map(|end| status.pointer(end))
}

fn has_failed(ended: &Value) -> bool {
    fields::integer(ended, "/exitCode").is_some_and(|code| code != 0)
}

/// What never began has said nothing.
fn has_begun(ended: &Value) -> bool {
    !["StartError", "ContainerCannotRun"].contains(&fields::text(ended, "/reason"))
}

/// Whether the node has found nothing of a container, and so has no log of it.
pub(super) fn is_lost(ended: &Value) -> bool {
    ended["reason"] == "ContainerStatusUnknown"
}

/// The status of a container that has stopped and will be started again.
pub(crate) fn crashed(pod: &Value) -> Option<&Value> {
    statuses(pod).find(|status| {
        status["state"]["waiting"]["reason"] == "CrashLoopBackOff"
            || (has_failed(&status["state"]["terminated"])
                && pod["spec"]["restartPolicy"] != "Never")
    })
}

/// Adds how a container ended, and what to do about it.
pub(super) fn story(look: &Look<'_>, mut story: Story, pod: &Value, status: &Value) -> Story {
    let container = fields::text(status, "/name");
    let ended = last_end(status).unwrap_or(&Value::Null);
    if let Some(probe) = killing_probe(look, pod, container, ended) {
        story = story.because(format!("A probe stopped it: {probe}"));
    }
    if !ended.is_null() {
        story = story.because(end(ended, look.now));
    }
    let restarts = fields::integer(status, "/restartCount").unwrap_or(0);
    story = story.because(format!(
        "It was restarted {}. {}",
        counted(restarts, "time", "times"),
        fields::text(status, "/state/waiting/message")
    ));
    if ended["reason"] == "OOMKilled" {
        let spec = fields::find(fields::list(pod, "/spec/containers"), "name", container);
        if let Some(limit) = spec.and_then(|it| it["resources"]["limits"]["memory"].as_str()) {
            let story = story.because(format!("Its limit of memory is {limit}."));
            return remedy(look, story, pod, "limit");
        }
    }
    if is_lost(ended) {
        return story;
    }
    if !has_begun(ended) {
        return remedy(look, story, pod, "command, user or volumes");
    }
    let previous = if status["state"]["running"].is_object() {
        " --previous"
    } else {
        ""
    };
    let words = format!("logs {} -c {container}{previous}", fields::name(pod));
    story.next(command(pod, words))
}

/// The failure of a liveness or startup probe during the run that ended.
fn killing_probe<'a>(
    look: &Look<'a>,
    pod: &Value,
    container: &str,
    ended: &Value,
) -> Option<&'a str> {
    let began = fields::time(ended, "/startedAt")?;
    if ended["reason"] == "OOMKilled" || !matches!(ended["exitCode"].as_i64(), Some(0 | 137 | 143))
    {
        return None;
    }
    look.events(pod).into_iter().find_map(|event| {
        let message = fields::text(event, "/message");
        let is_fatal = ["Liveness", "Startup"].map(|it| format!("{it} probe failed"));
        (is_fatal.iter().any(|it| message.contains(it))
            && super::is_about(event, container)
            && crate::events::last_seen(event) >= Some(began))
        .then_some(message)
    })
}

/// How a container ended.
pub(super) fn end(ended: &Value, now: Timestamp) -> String {
    let code = fields::integer(ended, "/exitCode").unwrap_or(0);
    let meaning = match (fields::text(ended, "/reason"), code) {
        ("OOMKilled", _) => "; it used more memory than its limit",
        (_, 126) => "; its command cannot be executed",
        (_, 127) => "; its command was not found",
        (_, 137) => "; it was killed",
        (_, 143) => "; it was told to stop",
        (_, 0) => "; it was done, and its restart policy restarts it",
        _ => "",
    };
    let message = fields::text(ended, "/message").trim();
    let ago = fields::time(ended, "/finishedAt")
        .map(|at| format!(" {} ago", since(Some(at), now)))
        .unwrap_or_default();
    let told = if message.is_empty() {
        String::new()
    } else {
        format!(" It said: {message}")
    };
    format!("It last ended{ago} with exit code {code}{meaning}.{told}")
}

/// Adds the last line in the log of the first failed container, and a refusal of the API in it.
pub(crate) fn last_words(look: &Look<'_>, mut story: Story, pod: &Value) -> Story {
    let failed = |status: &&Value| last_end(status).is_some_and(has_failed);
    let Some(status) = crashed(pod).or_else(|| statuses(pod).find(failed)) else {
        return story;
    };
    let container = fields::text(status, "/name");
    let previous = status["state"]["running"].is_object();
    let begun = last_end(status).filter(|ended| has_begun(ended) && !is_lost(ended));
    let Some(log) = begun.and_then(|_| look.log(pod, container, previous)) else {
        return story;
    };
    story = story.because(
        match log.lines().map(str::trim).rfind(|it| !it.is_empty()) {
            None => format!("Container {container} ended with an empty log."),
            Some(line) => {
                let mut shown: String = line.chars().take(LOG_LINE_CHARS).collect();
                if shown.len() < line.len() {
                    shown.push_str("...");
                }
                format!("The log of container {container} ends with: {shown}")
            }
        },
    );
    match log.lines().rev().find_map(rights::of_refusal) {
        Some(missing) => story.because(format!(
            "The log of pod {} (service account {}) shows a refusal: {missing}.",
            fields::name(pod),
            fields::text(pod, "/spec/serviceAccountName")
        )),
        None => story,
    }
}

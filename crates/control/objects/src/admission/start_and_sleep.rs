//! Checks the annotations for start order and sleep. A wrong value is refused. A wrong place or a
//! near misspelling gets a warning.

use crate::limits::MISSPELLING_EDITS;
use crate::{Origin, Review, Stop};
use pontoon_api::FieldError;
use pontoon_api::kind::Refusal;
use pontoon_api::sleep::{self, SLEEP_AFTER};
use pontoon_api::start_order::{self, START_AFTER};
use pontoon_api::validation::Path;
use serde_json::Value;

/// The ways to all that has metadata in a kind with pods. The last one leads to the pod.
fn places(group: &str, kind: &str) -> Option<&'static [&'static str]> {
    match (group, kind) {
        ("", "Pod") => Some(&[""]),
        ("", "ReplicationController")
        | ("batch", "Job")
        | ("apps", "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet") => {
            Some(&["", "spec.template."])
        }
        ("batch", "CronJob") => Some(&["", "spec.jobTemplate.", "spec.jobTemplate.spec.template."]),
        _ => None,
    }
}

fn at<'a>(object: &'a Value, place: &str) -> &'a Value {
    place
        .split_terminator('.')
        .fold(object, |it, member| &it[member])
}

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let is_asked = review.request.origin == Origin::Client && review.target.subresource.is_empty();
    let Some(object) = object.filter(|_| is_asked) else {
        return Ok(());
    };
    let descriptor = review.target.descriptor();
    let places = places(descriptor.group, descriptor.kind);
    let pod = places.and_then(|all| all.last()).map(|it| at(object, it));
    let mut errors = Vec::new();
    for place in places.unwrap_or(&[""]) {
        let [new, old] = [object, review.old.unwrap_or(&Value::Null)]
            .map(|it| &at(it, place)["metadata"]["annotations"]);
        let may_sleep = place.is_empty() && review.writes("apps", "deployments");
        // What is stored already must not keep anybody from changing something else.
        let all = new.as_object().into_iter().flatten();
        for (name, value) in all.filter(|(name, value)| old.get(name.as_str()) != Some(*value)) {
            let text = value.as_str().unwrap_or_default();
            let field = || format!("{place}metadata.annotations[{name}]");
            match check(name, text, pod, may_sleep) {
                Ok(None) => {}
                Ok(Some(why)) => review.warn(format!("{}: it has no effect; {why}", field())),
                Err(why) => errors.push(FieldError::invalid(&Path::new(&field()), text, why)),
            }
        }
    }
    if errors.is_empty() {
        return Ok(());
    }
    Err(review.target.refused(Refusal::Invalid(errors)).into())
}

/// Why an annotation has no effect, if it was meant to have one.
fn check(
    name: &str,
    text: &str,
    pod: Option<&Value>,
    may_sleep: bool,
) -> Result<Option<String>, String> {
    Ok(match (name, pod) {
        (START_AFTER, Some(pod)) => {
            start_order::parse(text)?;
            let is_placed = pod["spec"]["nodeName"].is_string();
            is_placed.then(|| "a pod with a nodeName cannot wait, so use a nodeSelector".to_owned())
        }
        (START_AFTER, None) => Some("it belongs on a pod, a pod template or a workload".to_owned()),
        (SLEEP_AFTER, _) if may_sleep => sleep::seconds(text).map(|_| None)?,
        (SLEEP_AFTER, _) => Some("it belongs in the metadata of a Deployment itself".to_owned()),
        _ => meant(name).map(|known| format!("did you mean {known}?")),
    })
}

fn meant(name: &str) -> Option<&'static str> {
    let is_near = |one: &str, other: &str| {
        one.len().abs_diff(other.len()) <= MISSPELLING_EDITS
            && strsim::osa_distance(&one.to_ascii_lowercase(), other) <= MISSPELLING_EDITS
    };
    let (prefix, last) = name.split_once('/').unwrap_or(("pontoon", name));
    [START_AFTER, SLEEP_AFTER].into_iter().find(|known| {
        is_near(name, known)
            || (prefix.contains("pontoon") && is_near(last, known.trim_start_matches("pontoon/")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_near_names_count_as_misspelled() {
        for name in [
            "pontoon/sleepAfter",
            "pontoon.io/sleep-after",
            "ponton/sleep_after",
            "sleep-after",
        ] {
            assert_eq!(meant(name), Some(SLEEP_AFTER), "{name}");
        }
        assert_eq!(meant("pontoon/starts-after"), Some(START_AFTER));
        assert_eq!(meant("example.com/sleep-after"), None);
        assert_eq!(meant("pontoon/share-hosts"), None);
    }
}

//! Checks Pontoon's annotations that a client adds or changes. A wrong value is refused. For start
//! order and sleep, a wrong place or a near misspelling gets a warning.
//!
//! Controllers only carry out stored templates, which may be older than a rule.

mod durations;

use super::pod_view::PodView;
use crate::compose_versions::check_servers;
use crate::limits::MISSPELLING_EDITS;
use crate::outline::Metadata;
use crate::typed::Lazy;
use crate::{Origin, Review, Stop, Target, VerbError};
use k8s_openapi::Resource as _;
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{Pod, PodTemplate};
use pontoon_api::FieldError;
use pontoon_api::sleep::{self, SLEEP_AFTER};
use pontoon_api::start_order::{self, START_AFTER};
use pontoon_api::validation::Path;
use pontoon_types::internal::compose_feature;
use pontoon_types::internal::traffic::{NETWORK_OF, SHARE_NETWORK};
use pontoon_types::validation::format::dns_label;
use serde_json::Value;
use std::collections::BTreeMap;

/// The annotations of an object and of its templates, by the path to their metadata and their name.
fn annotations<'a>(
    target: &Target,
    json: Option<&'a Value>,
    typed: &'a Lazy<'_>,
) -> Result<BTreeMap<(&'static str, &'a str), &'a str>, VerbError> {
    let own = Metadata::of(json).annotations;
    let mut all = BTreeMap::from_iter(own.iter().map(|(name, text)| (("", *name), text.0)));
    let mut add = |place, more: Option<&'a BTreeMap<String, String>>| {
        let more = more.into_iter().flatten();
        all.extend(more.map(|(name, text)| ((place, &**name), &**text)));
    };
    let of_pod = PodView::within(typed, target)?.and_then(PodView::annotations);
    if let Some(cron_job) = typed.get::<CronJob>(target)? {
        let job = cron_job.spec.job_template.metadata.as_ref();
        add(
            "spec.jobTemplate.",
            job.and_then(|it| it.annotations.as_ref()),
        );
    }
    if !target.is_kind::<Pod>() {
        add(place_of_pod(target), of_pod);
    }
    Ok(all)
}

/// The path to the metadata of the pod or its template, in a kind that has one.
fn place_of_pod(target: &Target) -> &'static str {
    match target.descriptor().plural {
        Pod::URL_PATH_SEGMENT => "",
        PodTemplate::URL_PATH_SEGMENT => "template.",
        CronJob::URL_PATH_SEGMENT => "spec.jobTemplate.spec.template.",
        _ => "spec.template.",
    }
}

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let is_asked = review.request.origin == Origin::Client && review.target.subresource.is_empty();
    let Some(object) = object.filter(|_| is_asked) else {
        return Ok(());
    };
    let (target, mut errors) = (review.target, Vec::new());
    let pod = PodView::within(&review.typed_new, target)?;
    let pod_place = pod.map(|_| place_of_pod(target));
    let pod = pod.filter(|_| !target.is_kind::<PodTemplate>());
    let old = annotations(target, review.old, &review.typed_old)?;
    let new = annotations(target, Some(object), &review.typed_new)?.into_iter();
    // What is stored already must not keep anybody from changing something else.
    for ((place, name), text) in new.filter(|(key, text)| old.get(key) != Some(text)) {
        let is_of_deployment = place.is_empty() && review.writes("apps", "deployments");
        let field = || format!("{place}metadata.annotations[{name}]");
        if compose_feature::covers(name)
            && let Err(why) = check_servers(review.view)
        {
            errors.push(FieldError::invalid(&Path::new(&field()), text, why));
            break;
        }
        let duration = if is_of_deployment {
            durations::of_deployment(review.view, name, text)
        } else if pod_place == Some(place) {
            durations::of_pod(review.view, name, text).map(|warning| {
                if let Some(why) = warning {
                    review.warn(format!("{}: {why}", field()));
                }
            })
        } else {
            Ok(())
        };
        let checked = match place {
            // No controller starts the pod of a PodTemplate.
            "template." => Ok(None),
            _ => check(name, text, pod, is_of_deployment),
        };
        match checked.and_then(|warning| duration.map(|()| warning).map_err(String::from)) {
            Ok(None) => {}
            Ok(Some(why)) => review.warn(format!("{}: it has no effect; {why}", field())),
            Err(why) => errors.push(FieldError::invalid(&Path::new(&field()), text, why)),
        }
    }
    review.refuse_if_any(errors)
}

/// Why an annotation has no effect, if it was meant to have one.
fn check(
    name: &str,
    text: &str,
    pod: Option<PodView<'_>>,
    may_sleep: bool,
) -> Result<Option<String>, String> {
    pontoon_types::internal::volume_annotations::validate(name, text)?;
    pontoon_types::internal::container_dns::check(name, text)?;
    Ok(match (name, pod) {
        (START_AFTER, Some(pod)) => {
            start_order::parse(text)?;
            let is_placed = pod.spec.node_name.is_some();
            is_placed.then(|| "a pod with a nodeName cannot wait, so use a nodeSelector".to_owned())
        }
        (_, Some(_)) if let Some(why) = pontoon_types::internal::restart::mistake(name, text) => {
            return Err(why.to_owned());
        }
        (START_AFTER, None) => Some("it belongs on a pod, a pod template or a workload".to_owned()),
        (NETWORK_OF | SHARE_NETWORK, Some(pod)) if pod.spec.host_network == Some(true) => {
            return Err("may not be used with hostNetwork".to_owned());
        }
        (NETWORK_OF | SHARE_NETWORK, Some(_)) => dns_label(text).pop().map_or(Ok(None), Err)?,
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

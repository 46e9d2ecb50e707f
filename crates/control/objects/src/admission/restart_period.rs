//! Checks the annotation by which a pod shortens its restart back-off, in pods and in templates.

use super::pod_security::pod_in;
use crate::{Review, Stop};
use k8s_openapi::Resource as _;
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{Pod, PodTemplate};
use pontoon_api::FieldError;
use pontoon_api::kind::Refusal;
use pontoon_api::pod_metadata::{MAX_RESTART_PERIOD, max_restart_period};
use pontoon_api::validation::Path;
use serde_json::Value;

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let Some(text) = object.and_then(|object| annotation(review, object)) else {
        return Ok(());
    };
    let is_valid = max_restart_period(text).is_some();
    // An object that has a wrong one already can still lose its finalizers.
    if is_valid || review.old.and_then(|old| annotation(review, old)) == Some(text) {
        return Ok(());
    }
    let path = match review.target.descriptor().plural {
        Pod::URL_PATH_SEGMENT => "metadata.annotations",
        PodTemplate::URL_PATH_SEGMENT => "template.metadata.annotations",
        CronJob::URL_PATH_SEGMENT => "spec.jobTemplate.spec.template.metadata.annotations",
        _ => "spec.template.metadata.annotations",
    };
    let detail = "must be a duration from 1s to 5m, such as 10s";
    let error = FieldError::invalid(&Path::new(path).key(MAX_RESTART_PERIOD), text, detail);
    Err(review.target.refused(Refusal::Invalid(vec![error])).into())
}

fn annotation<'a>(review: &Review<'_>, object: &'a Value) -> Option<&'a str> {
    let pod = if review.writes_kind::<Pod>() {
        object
    } else {
        pod_in(review, object)?
    };
    pod["metadata"]["annotations"][MAX_RESTART_PERIOD].as_str()
}

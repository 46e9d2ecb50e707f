//! Checks the annotation by which a pod shortens its restart back-off, in pods and in templates.

use super::pod_view::PodView;
use crate::{Review, Stop};
use k8s_openapi::Resource as _;
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{Pod, PodTemplate};
use pontoon_api::FieldError;
use pontoon_api::kind::Refusal;
use pontoon_api::pod_metadata::{MAX_RESTART_PERIOD, max_restart_period};
use pontoon_api::validation::Path;
use serde_json::Value;

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    let pod = if review.writes_kind::<Pod>() {
        PodView::within(&review.typed_new, review.target)?
    } else {
        PodView::written(review)?
    };
    let Some(text) = pod.and_then(annotation) else {
        return Ok(());
    };
    let is_valid = max_restart_period(text).is_some();
    let old = PodView::within(&review.typed_old, review.target)?;
    let old = old.filter(|_| review.target.subresource.is_empty());
    // An object that has a wrong one already can still lose its finalizers.
    if is_valid || old.and_then(annotation) == Some(text) {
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

fn annotation(pod: PodView<'_>) -> Option<&str> {
    Some(pod.annotations()?.get(MAX_RESTART_PERIOD)?.as_str())
}

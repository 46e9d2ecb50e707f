//! Job: pods that run until enough of them have succeeded.

mod policies;
pub(super) mod spec;
mod status;
mod update;

use super::duration::{age, since};
use super::typed::{Definition, selectable};
use super::without_effect::Patterns;
use super::{label_selector, pod, workload};
use crate::batch;
use crate::kind::{Behaviour, Column, Descriptor, Part, Subresource};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, FieldError, Path, format};
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::{Job, JobSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;
use std::collections::BTreeMap;

const CONTROLLER_UID: &str = "batch.kubernetes.io/controller-uid";

pub(super) struct Jobs;

static DESCRIPTOR: Descriptor = Descriptor {
    categories: &["all"],
    subresources: &[Subresource::status("Job")],
    columns: &[
        Column::NAME,
        Column::text("Status", "Whether it runs, or how it ended."),
        Column::text("Completions", "How many pods succeeded, of how many."),
        Column::text("Duration", "How long it ran."),
        Column::AGE,
        workload::CONTAINERS,
        workload::IMAGES,
        workload::SELECTOR,
    ],
    ..Descriptor::of::<Job>("job")
};

impl Definition for Jobs {
    type Object = Job;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const BEHAVIOUR: Behaviour = Behaviour {
        orphans_by_default: true,
        ..Behaviour::USUAL
    };
    const GENERATION: bool = true;
    const WITHOUT_EFFECT: &'static [Patterns] = &[("spec.template.spec", pod::WITHOUT_EFFECT)];

    selectable! {
        "status.successful" => "/status/succeeded" or "0",
    }

    fn default(object: &mut Job) {
        let spec = object.spec.get_or_insert_default();
        spec::default(spec);
        if spec.parallelism.is_none() {
            spec.parallelism = Some(1);
            spec.completions.get_or_insert(1);
        }
        spec.backoff_limit
            .get_or_insert(spec.backoff_limit_per_index.map_or(6, |_| i32::MAX));
        spec.suspend.get_or_insert(false);
        spec.manual_selector.get_or_insert(false);
        pod::defaults::set_absent(&mut spec.completion_mode, "NonIndexed");
        let replaces = if spec.pod_failure_policy.is_some() {
            "Failed"
        } else {
            "TerminatingOrFailed"
        };
        pod::defaults::set_absent(&mut spec.pod_replacement_policy, replaces);
    }

    fn prepare_create(object: &mut Job) {
        object.status = Some(Default::default());
        generate_selector(object);
    }

    fn prepare_update(object: &mut Job, old: &Job, part: Part) {
        match part {
            Part::Status => object.spec.clone_from(&old.spec),
            _ => object.status.clone_from(&old.status),
        }
    }

    /// A Job without labels has those of its pods, the generated ones too.
    fn complete(object: &mut Job, _old: Option<&Job>) -> Errors {
        if let (None, Some(spec)) = (&object.metadata.labels, &object.spec) {
            let name = object.metadata.name.as_deref().unwrap_or("");
            // Where the author gave no labels, Kubernetes reports a wrong name only in the template's.
            let labels = workload::labels(&spec.template).filter(|it| {
                format::label_value(name).is_empty() || **it != own_labels(&object.metadata)
            });
            object.metadata.labels = labels.cloned();
        }
        Errors::new()
    }

    fn spec_changed(new: &Job, old: &Job) -> bool {
        new.spec != old.spec
    }

    fn validate(object: &Job, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        if spec.manual_selector != Some(true) {
            generated_selector(&object.metadata, spec, errors);
        }
        spec::validate(spec, &path, errors);
        let field = path.child("selector");
        match &spec.selector {
            None => errors.extend([
                FieldError::required(&field, ""),
                workload::unselected(&spec.template),
            ]),
            Some(selector) => {
                label_selector::validate(selector, &field, errors);
                workload::selects(selector, &spec.template, errors);
            }
        }
        if let (true, Some(completions @ 1..), Some(name)) = (
            batch::is_indexed(spec),
            spec.completions,
            &object.metadata.name,
        ) {
            let hostname = format!("{name}-{}", completions - 1);
            if !format::dns_label(&hostname).is_empty() {
                let detail = format!("the hostname of its last pod is not a DNS label: {hostname}");
                errors.invalid(&Path::new("metadata.name"), name, detail);
            }
        }
    }

    fn validate_status(object: &Job, errors: &mut Errors) {
        if let (Some(spec), Some(status)) = (&object.spec, &object.status) {
            status::validate(spec, status, errors);
        }
    }

    fn warnings(object: &Job) -> Vec<String> {
        workload::warnings(object.spec.as_ref().map(|spec| &spec.template))
    }

    fn validate_update(new: &Job, old: &Job, part: Part, errors: &mut Errors) {
        let (Some(spec), Some(old_spec)) = (&new.spec, &old.spec) else {
            return;
        };
        let [status, old_status] = [new, old].map(|job| job.status.clone().unwrap_or_default());
        match part {
            Part::Status => status::validate_update(spec, &status, &old_status, errors),
            _ => update::validate(spec, old_spec, &old_status, errors),
        }
    }

    fn row(object: &Job, now: Timestamp) -> Vec<Value> {
        let spec = object.spec.clone().unwrap_or_default();
        let status = object.status.clone().unwrap_or_default();
        let state = match batch::finished(&status) {
            Some(condition) => &condition.type_,
            None if object.metadata.deletion_timestamp.is_some() => "Terminating",
            None => ["Suspended", "FailureTarget", "SuccessCriteriaMet"]
                .into_iter()
                .find(|kind| batch::holds(&status, kind).is_some())
                .unwrap_or("Running"),
        };
        let succeeded = status.succeeded.unwrap_or(0);
        let completions = match (spec.completions, spec.parallelism) {
            (None, Some(parallelism @ 2..)) => format!("{succeeded}/1 of {parallelism}"),
            (completions, _) => format!("{succeeded}/{}", completions.unwrap_or(1)),
        };
        let end = status.completion_time.as_ref().map_or(now, |time| time.0);
        let duration = status
            .start_time
            .as_ref()
            .map(|time| since(Some(time.0), end));
        let (names, images) = workload::containers(Some(&spec.template));
        vec![
            object.metadata.name.clone().into(),
            state.into(),
            completions.into(),
            duration.unwrap_or_default().into(),
            age(&object.metadata, now),
            names.into(),
            images.into(),
            label_selector::shown(&spec.selector.unwrap_or_default()).into(),
        ]
    }
}

/// The labels that tie a pod to its Job.
fn own_labels(job: &ObjectMeta) -> BTreeMap<String, String> {
    [
        ("controller-uid", &job.uid),
        ("job-name", &job.name),
        (CONTROLLER_UID, &job.uid),
        ("batch.kubernetes.io/job-name", &job.name),
    ]
    .map(|(label, value)| (label.to_owned(), value.clone().unwrap_or_default()))
    .into()
}

fn generate_selector(job: &mut Job) {
    let Some(spec) = job
        .spec
        .as_mut()
        .filter(|spec| spec.manual_selector != Some(true))
    else {
        return;
    };
    let labels = spec
        .template
        .metadata
        .get_or_insert_default()
        .labels
        .get_or_insert_default();
    let selected = spec
        .selector
        .get_or_insert_default()
        .match_labels
        .get_or_insert_default();
    for (label, value) in own_labels(&job.metadata) {
        if label == CONTROLLER_UID {
            selected.entry(label.clone()).or_insert(value.clone());
        }
        labels.entry(label).or_insert(value);
    }
}

fn generated_selector(job: &ObjectMeta, spec: &JobSpec, errors: &mut Errors) {
    let Some(selector) = &spec.selector else {
        return;
    };
    let own = own_labels(job);
    let path = Path::new("spec.template.metadata.labels");
    for (label, value) in &own {
        let detail = format!("must be '{value}'");
        match workload::labels(&spec.template).and_then(|labels| labels.get(label)) {
            None => errors.required(&path.key(label), &detail),
            Some(found) if found != value => errors.invalid(&path.key(label), found, detail),
            Some(_) => {}
        }
    }
    if label_selector::matches(selector, &own) == Some(false) {
        let detail = "`selector` not auto-generated; remove it, or set manualSelector";
        errors.invalid(&Path::new("spec.selector"), selector, detail);
    }
}

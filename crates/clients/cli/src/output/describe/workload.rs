//! Deployments and ReplicaSets, and the pods they make.

use super::{
    Common, Related, Sheet, condition_table, container, controlled_by, decoded, identity,
    int_or_string, items, labels_and_annotations, lines, moment, or_none, pairs, pod, text,
    unless_empty,
};
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use pontoon_api::decode::typed;
use pontoon_operations::internal::controller_reference;
use serde::Deserialize;
use serde_json::Value;

/// What a ReplicaSet and a ReplicationController both have.
#[derive(Deserialize)]
pub(super) struct Replicated {
    spec: Option<Replicas>,
    status: Option<Replicas>,
}

#[derive(Default, Deserialize)]
struct Replicas {
    replicas: Option<i32>,
    /// It stays JSON for the shared decoder (ADR 24).
    #[serde(default)]
    template: Value,
}

pub(super) fn deployment(
    sheet: &mut Sheet,
    deployment: Deployment,
    common: &Common,
    related: &Related,
) {
    let metadata = &deployment.metadata;
    let spec = deployment.spec.unwrap_or_default();
    let status = deployment.status.unwrap_or_default();
    identity(sheet, metadata);
    let created = moment(&metadata.creation_timestamp);
    sheet.field(0, "CreationTimestamp", &created);
    labels_and_annotations(sheet, metadata);
    sheet.field(0, "Selector", or_none(&common.selector));
    let replicas = format!(
        "{} desired | {} updated | {} total | {} available | {} unavailable",
        spec.replicas.unwrap_or(1),
        status.updated_replicas.unwrap_or(0),
        status.replicas.unwrap_or(0),
        status.available_replicas.unwrap_or(0),
        status.unavailable_replicas.unwrap_or(0)
    );
    sheet.field(0, "Replicas", &replicas);
    let strategy = spec.strategy.unwrap_or_default();
    sheet.field(0, "StrategyType", text(&strategy.type_));
    let seconds = spec.min_ready_seconds.unwrap_or(0);
    sheet.field(0, "MinReadySeconds", &seconds.to_string());
    if let Some(rolling) = strategy.rolling_update {
        let [unavailable, surge] = [rolling.max_unavailable, rolling.max_surge]
            .map(|bound| bound.as_ref().map(int_or_string).unwrap_or_default());
        let bounds = format!("{unavailable} max unavailable, {surge} max surge");
        sheet.field(0, "RollingUpdateStrategy", &bounds);
    }
    pod_template(sheet, spec.template);
    condition_table(sheet, &common.conditions, false);
    replica_sets(sheet, text(&metadata.uid), decoded(&related.replica_sets));
}

/// Which ReplicaSets are old, and which is the present one: that of the highest revision.
fn replica_sets(sheet: &mut Sheet, deployment_uid: &str, mut sets: Vec<ReplicaSet>) {
    const REVISION: &str = "deployment.kubernetes.io/revision";
    sets.retain(|it| controller_reference(&it.metadata).is_some_and(|it| it.uid == deployment_uid));
    sets.sort_by_key(|set| {
        let annotations = set.metadata.annotations.as_ref();
        let revision = annotations.and_then(|all| all.get(REVISION)?.parse::<i64>().ok());
        revision.unwrap_or(0)
    });
    let shown = |set: ReplicaSet| {
        let name = text(&set.metadata.name);
        let current = set.status.map_or(0, |status| status.replicas);
        let desired = set.spec.and_then(|spec| spec.replicas).unwrap_or(0);
        format!("{name} ({current}/{desired} replicas created)")
    };
    let present = sets.pop().map(shown).unwrap_or_default();
    let old: Vec<String> = sets.into_iter().map(shown).collect();
    sheet.field(0, "OldReplicaSets", or_none(&old.join(", ")));
    sheet.field(0, "NewReplicaSet", or_none(&present));
}

pub(super) fn replica_set(sheet: &mut Sheet, set: Replicated, common: &Common, related: &Related) {
    identity(sheet, &common.metadata);
    sheet.field(0, "Selector", or_none(&common.selector));
    labels_and_annotations(sheet, &common.metadata);
    controlled_by(sheet, &common.metadata);
    let [spec, status] = [set.spec, set.status].map(Option::unwrap_or_default);
    let [desired, current] = [spec.replicas, status.replicas].map(|it| it.unwrap_or(0));
    let replicas = format!("{current} current / {desired} desired");
    sheet.field(0, "Replicas", &replicas);
    pods_status(sheet, related);
    pod_template(sheet, typed(&spec.template).unwrap_or_default());
    condition_table(sheet, &common.conditions, false);
}

pub(super) fn pods_status(sheet: &mut Sheet, related: &Related) {
    let pods: Vec<Pod> = decoded(&related.pods);
    let count = |phase: &str| pods.iter().filter(|it| pod::phase(it) == phase).count();
    let counts = format!(
        "{} Running / {} Waiting / {} Succeeded / {} Failed",
        count("Running"),
        count("Pending"),
        count("Succeeded"),
        count("Failed")
    );
    sheet.field(0, "Pods Status", &counts);
}

pub(super) fn pod_template(sheet: &mut Sheet, template: PodTemplateSpec) {
    sheet.line(0, "Pod Template:");
    template_fields(sheet, 1, template);
}

/// The pod template of a revision.
pub(crate) fn template(sheet: &mut Sheet, level: usize, template: &Value) {
    template_fields(sheet, level, typed(template).unwrap_or_default());
}

fn template_fields(sheet: &mut Sheet, level: usize, template: PodTemplateSpec) {
    let metadata = template.metadata.unwrap_or_default();
    let spec = template.spec.unwrap_or_default();
    lines(sheet, level, "Labels", &pairs(&metadata.labels, "="));
    if metadata.annotations.is_some() {
        let annotations = pairs(&metadata.annotations, ": ");
        lines(sheet, level, "Annotations", &annotations);
    }
    unless_empty(sheet, level, "Service Account", &spec.service_account_name);
    unless_empty(sheet, level, "Runtime Class Name", &spec.runtime_class_name);
    let init_containers = items(&spec.init_containers);
    container::list(sheet, level, "Init Containers", init_containers, &[]);
    container::list(sheet, level, "Containers", &spec.containers, &[]);
    pod::volumes(sheet, level, items(&spec.volumes));
    pod::placement(sheet, level, &spec);
}

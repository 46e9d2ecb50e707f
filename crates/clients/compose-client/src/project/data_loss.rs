//! Warns before a command removes containers in which an earlier release left a VOLUME's data.
//! It never stops the command, because scripts rely on these commands.

use super::container_data::{SERVICE_LABEL, may_run};
use crate::frontend::Frontend;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet};
use k8s_openapi::api::{batch::v1::Job, core::v1::Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_compose::internal::IMAGE_CHECKS;
use pontoon_operations::internal::{Found, Session, Subject};
use pontoon_types::volume::annotation;
use std::collections::BTreeSet;

/// Gives the metadata and the number of an object's pods.
type PodReader = fn(&Found) -> Option<(ObjectMeta, i32)>;

/// For an object that is about to lose all its pods.
pub fn warn(frontend: &mut dyn Frontend, object: &Found) {
    if let Some(text) = warning(object, 0) {
        frontend.note(&text);
    }
}

/// For objects that will keep at most `kept_pods` each.
pub async fn read_and_warn(
    session: &Session,
    frontend: &mut dyn Frontend,
    subjects: &[Subject],
    kept_pods: u32,
) {
    let mut warnings = BTreeSet::new();
    for subject in subjects {
        if pod_reader(&subject.resource.qualified_plural()).is_none() {
            continue;
        }
        match Box::pin(subject.get(session)).await {
            Ok(object) => warnings.extend(warning(&object, kept_pods)),
            Err(error) if error.is_not_found() || error.is_forbidden() => {}
            // The command's own request reports an outage.
            Err(_) => break,
        }
    }
    for text in warnings {
        frontend.note(&text);
    }
}

fn warning(object: &Found, kept_pods: u32) -> Option<String> {
    let read = pod_reader(&object.resource.qualified_plural())?;
    let (pod, count) = read(object)?;
    let service = pod.labels.as_ref()?.get(SERVICE_LABEL)?;
    let is_checked = IMAGE_CHECKS.iter().any(|it| annotation(&pod, it).is_some());
    (!is_checked && i64::from(count) > i64::from(kept_pods)).then(|| {
        format!(
            "Warning: an earlier release started {service}. If its image has a VOLUME without a mount, that data is deleted with its container"
        )
    })
}

fn pod_reader(resource: &str) -> Option<PodReader> {
    let reader: PodReader = match resource {
        "deployments.apps" => |object: &Found| {
            let it: Deployment = object.typed().ok()?;
            Some((it.spec?.template.metadata?, it.status?.replicas?))
        },
        "replicasets.apps" => |object: &Found| {
            let it: ReplicaSet = object.typed().ok()?;
            Some((it.spec?.template?.metadata?, it.status?.replicas))
        },
        "daemonsets.apps" => |object: &Found| {
            let it: DaemonSet = object.typed().ok()?;
            let count = it.status?.current_number_scheduled;
            Some((it.spec?.template.metadata?, count))
        },
        "jobs.batch" => |object: &Found| {
            let it: Job = object.typed().ok()?;
            Some((it.spec?.template.metadata?, it.status?.active?))
        },
        "pods" => |object: &Found| {
            let it: Pod = object.typed().ok()?;
            may_run(&it).then_some((it.metadata, 1))
        },
        _ => return None,
    };
    Some(reader)
}

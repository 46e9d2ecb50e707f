//! Who may run `image: host`, which is root on the node.
//!
//! In a restricted namespace, only cluster administrators decide what such a container runs. Each
//! write is judged by its writer, so a stored template with this image has passed this step, and
//! controllers may make pods from it. A stored object that cannot be read counts against the writer.

use super::cluster_defaults;
use crate::admission::folder;
use crate::json::config_sources;
use crate::outline::{self, Metadata, PodOutline};
use crate::rbac::{self, Access};
use crate::summaries::PodSummary;
use crate::write::Source;
use crate::{Catalogue, Operation, Origin, Review, Stop, Target};
use k8s_openapi::api::apps::v1::{
    ControllerRevision, DaemonSet, Deployment, ReplicaSet, StatefulSet,
};
use k8s_openapi::api::autoscaling::v1::{CrossVersionObjectReference, ScaleSpec};
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{
    ConfigMap, Namespace, Pod, PodTemplate, ReplicationController, Secret,
};
use pontoon_api::{Resource as _, rollout};
use pontoon_state::{DecodeError, Key, Object, Stored, Summary};
use pontoon_types::internal::suggest;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

/// The label of a namespace that says who may run the image there.
pub(super) const LABEL: &str = "pontoon/host-image";
/// Everybody who may create pods.
pub(super) const ALLOWED: &str = "allowed";
/// Only cluster administrators.
pub(super) const RESTRICTED: &str = "restricted";

const IMAGE: &str = "host";

/// Each resource that holds a pod or its template, and where. Owners come first, so that a refusal
/// names the object that a person wrote.
pub(super) const HOLDERS: [(&str, &str); 10] = [
    (Deployment::RESOURCE, "/spec/template"),
    (StatefulSet::RESOURCE, "/spec/template"),
    (DaemonSet::RESOURCE, "/spec/template"),
    (CronJob::RESOURCE, "/spec/jobTemplate/spec/template"),
    (Job::RESOURCE, "/spec/template"),
    (ReplicaSet::RESOURCE, "/spec/template"),
    (ReplicationController::RESOURCE, "/spec/template"),
    (ControllerRevision::RESOURCE, "/data/spec/template"),
    (PodTemplate::RESOURCE, "/template"),
    (Pod::RESOURCE, ""),
];

/// The namespaces in which a search has found no holder of the image. It is kept until a holder
/// changes, so a run of writes to ConfigMaps reads the namespace's pods once.
#[derive(Default)]
struct WithoutHost(Mutex<BTreeSet<Arc<str>>>);

/// The ConfigMaps and Secrets of a template that has the image. `None` for all others.
struct HostSources(Option<Vec<Key>>);

impl Summary for HostSources {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        let (key, value) = (&object.key, object.value()?);
        let pod = pod_of(&key.resource, &value).filter(|pod| host_container(pod).is_some());
        Ok(Self(pod.map(|pod| {
            let sources = config_sources(pod).into_iter();
            sources
                .map(|(resource, name)| Key::new(resource, &key.namespace, name))
                .collect()
        })))
    }
}

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    let Some(object) = object.filter(|_| is_restricted(review)) else {
        return Ok(());
    };
    if has_foreign_fields(review, object) == Some(true) {
        return review.forbid(
            "it would run image: host with fields that others have set: delete it, so that it can be created anew",
        );
    }
    let objection = match review.request.origin {
        Origin::Server => None,
        Origin::Controller => of_controller(review, object, review.update_of()?),
        Origin::Client if review.user.in_group("system:masters") => None,
        Origin::Client if keeps_data(review)? => None,
        Origin::Client => of_client(review, object).filter(|_| !is_administrator(review)),
    };
    let Some(objection) = objection else {
        return Ok(());
    };
    let namespace = &review.target.namespace;
    let why = format!(
        "{objection}. That image is root on the node, so only cluster administrators may use it in this namespace. \
         An administrator allows it with `{command}`",
        command = suggest!(
            "kubectl label namespace {} {}={} --overwrite",
            namespace,
            LABEL,
            ALLOWED
        )
    );
    review.forbid(why)
}

/// Whether an undo or the manifests folder brings the image into a pod that has more than its source.
/// While the pod had another image, a team could choose its command.
fn has_foreign_fields(review: &Review<'_>, object: &Value) -> Option<bool> {
    let source = match review.source {
        Source::Earlier(earlier) => earlier,
        Source::Manifest(manifest) if review.user.name == folder::USER => manifest,
        _ => return None,
    };
    let resource = review.target.kind.storage();
    host_container(pod_of(&resource, object)?)?;
    if host_container(pod_of(&resource, review.old?)?).is_some() {
        return None;
    }
    let spec_of = |holder: &Value| {
        let defaulted = review.target.kind.defaulted(holder.clone()).ok()?;
        let mut spec = pod_of(&resource, &defaulted)?["spec"].clone();
        for list in ["initContainers", "containers"] {
            let containers = spec.get_mut(list).and_then(Value::as_array_mut);
            for container in containers.into_iter().flatten() {
                // Its default comes from the first image.
                container.as_object_mut()?.remove("imagePullPolicy");
            }
        }
        Some(spec)
    };
    Some(spec_of(object).is_none_or(|spec| Some(spec) != spec_of(source)))
}

/// Whether the writer has the right in the whole cluster. A RoleBinding does not give it.
pub(super) fn is_administrator(review: &Review<'_>) -> bool {
    let right = rbac::Request {
        verb: "administer",
        group: "cluster.pontoon",
        resource: "host-image",
        ..rbac::Request::default()
    };
    Access::of(review.view).allows(review.user, &right)
}

/// A value that is not known restricts. A namespace that comes in the same apply has no say yet:
/// only an administrator can have labelled it.
fn is_restricted(review: &Review<'_>) -> bool {
    let namespace = &review.target.namespace;
    if namespace.is_empty() {
        return false;
    }
    let stored = review.view.of::<Namespace>().find("", namespace);
    let own = stored.and_then(|stored| stored.meta().labels.get(LABEL));
    own.map(|value| &**value)
        .or_else(|| cluster_defaults::get(review.view, cluster_defaults::HOST_IMAGE))
        .is_some_and(|value| value != ALLOWED)
}

/// Whether it is an update that leaves the data of a ConfigMap or a Secret as it is.
fn keeps_data(review: &Review<'_>) -> Result<bool, Stop> {
    if let Some([old, new]) = review.update_of::<ConfigMap>()? {
        return Ok(old.data == new.data && old.binary_data == new.binary_data);
    }
    let secrets = review.update_of::<Secret>()?;
    Ok(secrets.is_some_and(|[old, new]| old.data == new.data))
}

/// What a request has to do with the image, if only an administrator may make it.
fn of_client(review: &Review<'_>, object: &Value) -> Option<String> {
    let (key, old) = (review.target.key(), review.old);
    let resource = &*key.resource;
    if review.operation == Operation::Connect {
        let enters = matches!(&*review.target.subresource, "exec" | "attach");
        // The stream goes to the pod that was found a moment ago. If it is gone, nothing is known.
        let is_safe = || {
            review
                .view
                .stored(&key)
                .is_some_and(|pod| matches!(runs_host(pod), Ok(false)))
        };
        return (enters && !is_safe()).then(|| "the pod runs image: host".to_owned());
    }
    match resource {
        ConfigMap::RESOURCE | Secret::RESOURCE => {
            let user = user_of(review, &key)?;
            Some(format!("{user} runs image: host with its data"))
        }
        HorizontalPodAutoscaler::RESOURCE => {
            // Each version of an autoscaler has another type.
            #[derive(Default, Deserialize)]
            #[serde(rename_all = "camelCase")]
            struct Spec {
                scale_target_ref: CrossVersionObjectReference,
            }
            let is_same = old.map(outline::spec::<Value>) == Some(outline::spec(object));
            let scaled = outline::spec::<Spec>(object).scale_target_ref;
            let version = scaled.api_version.as_deref().unwrap_or("v1");
            let scaled = referred(review, version, &scaled.kind, &scaled.name)?;
            let scales_host = !is_same && runs_host(scaled).unwrap_or(true);
            scales_host.then(|| "it scales a workload that runs image: host".to_owned())
        }
        _ => {
            let mut both = [object].into_iter().chain(old);
            let container = both.find_map(|object| host_container(pod_of(resource, object)?))?;
            let is_harmless = old.is_some_and(|old| starts_nothing(old, object));
            (!is_harmless).then(|| format!("container {container:?} uses image: host"))
        }
    }
}

/// A controller starts the image only for an owner whose own template has it. Otherwise a user
/// could get it from a webhook that injects containers, or let a Deployment adopt or revive an
/// administrator's ReplicaSet.
fn of_controller(
    review: &Review<'_>,
    object: &Value,
    set_update: Option<[&ReplicaSet; 2]>,
) -> Option<String> {
    if review.old.is_some() && !set_update.is_some_and(adopts_or_revives) {
        return None;
    }
    let container = host_container(pod_of(&review.target.kind.storage(), object)?)?;
    let metadata = Metadata::of(object);
    let owner =
        (metadata.controller()).and_then(|it| referred(review, it.api_version, it.kind, it.name));
    let is_asked_for = owner.is_some_and(|owner| {
        // Below its partition, a StatefulSet makes pods of an earlier template.
        let earlier = review.view.of_resource(ControllerRevision::RESOURCE);
        let mut holders = [owner]
            .into_iter()
            .chain(earlier.owned_by(&owner.meta().uid));
        holders.any(|holder| runs_host(holder).unwrap_or(false))
    });
    (!is_asked_for).then(|| {
        format!("container {container:?} uses image: host, and the template of its owner does not")
    })
}

fn adopts_or_revives(update: [&ReplicaSet; 2]) -> bool {
    let [was_empty, is_empty] =
        update.map(|set| set.spec.as_ref().and_then(|it| it.replicas) == Some(0));
    let [old_owner, owner] = update.map(|set| {
        let mut owners = set.metadata.owner_references.iter().flatten();
        owners.find(|it| it.controller == Some(true))
    });
    (owner.is_some() && owner != old_owner) || (was_empty && !is_empty)
}

/// Whether an update changes only status, plain metadata, or replicas to fewer.
fn starts_nothing(old: &Value, new: &Value) -> bool {
    // All else counts, whatever members the kind has.
    let rest = |object: &Value| {
        let mut members = object.as_object()?.clone();
        members.retain(|member, _| member != "metadata" && member != "status");
        if let Some(Value::Object(spec)) = members.get_mut("spec") {
            spec.remove("replicas");
        }
        Some(members)
    };
    let [before, after] = [old, new].map(|object| {
        let mut metadata = Metadata::of(object);
        // These say to which template a Deployment goes back.
        (metadata.annotations.0).retain(|key, _| key.starts_with(rollout::PREFIX));
        metadata
    });
    let replicas = |object| outline::spec::<ScaleSpec>(object).replicas.unwrap_or(1);
    replicas(new) <= replicas(old)
        && rest(old) == rest(new)
        && before.annotations == after.annotations
        && before.controller() == after.controller()
}

/// A pod or a workload with the image that takes variables or files from this ConfigMap or Secret.
fn user_of(review: &Review<'_>, source: &Key) -> Option<String> {
    let (view, namespace) = (review.view, &source.namespace);
    let resources = HOLDERS.map(|(resource, _)| resource);
    let known = view.derived(&resources, |_, _| WithoutHost::default());
    let without_host = || known.0.lock().unwrap_or_else(PoisonError::into_inner);
    if without_host().contains(namespace) {
        return None;
    }
    let holders = (resources.iter()).flat_map(|it| view.of_resource(it).list(Some(namespace)));
    let mut holders = holders
        .filter(|holder| runs_host(*holder).unwrap_or(true))
        .peekable();
    if holders.peek().is_none() && view.of::<Namespace>().find("", namespace).is_some() {
        without_host().insert(namespace.clone());
    }
    let user = holders
        .find(|holder| uses(*holder, source).unwrap_or(true))?
        .key();
    Some(format!("{}/{}", user.resource, user.name))
}

fn uses(holder: Stored<'_>, source: &Key) -> Result<bool, DecodeError> {
    if holder.key().is::<Pod>() {
        let pod = holder.summary::<PodSummary>()?;
        let mut sources = pod.host_sources.iter();
        return Ok(sources
            .any(|(resource, name)| **resource == *source.resource && **name == *source.name));
    }
    let sources = holder.summary::<HostSources>()?;
    Ok(sources.0.iter().flatten().any(|it| it == source))
}

fn runs_host(holder: Stored<'_>) -> Result<bool, DecodeError> {
    Ok(match &*holder.key().resource {
        Pod::RESOURCE => holder.summary::<PodSummary>()?.has_host_image,
        _ => holder.summary::<HostSources>()?.0.is_some(),
    })
}

/// It is JSON, because the data of a ControllerRevision has no type, and no kind has checked it.
pub(super) fn pod_of<'a>(resource: &str, object: &'a Value) -> Option<&'a Value> {
    let (_, pointer) = HOLDERS.iter().find(|(holder, _)| *holder == resource)?;
    object.pointer(pointer)
}

/// After a change of its image, a container still runs the image that its status names.
fn host_container(pod: &Value) -> Option<&str> {
    let PodOutline { spec, status, .. } = outline::read(pod);
    let lists = [
        &spec.init_containers,
        &spec.containers,
        &spec.ephemeral_containers,
        &status.init_container_statuses,
        &status.container_statuses,
    ];
    let mut containers = lists.into_iter().flat_map(|list| list.iter());
    containers.find(|it| *it.image == IMAGE).map(|it| *it.name)
}

/// The object of the request's namespace that a reference names.
fn referred<'a>(review: &Review<'a>, version: &str, kind: &str, name: &str) -> Option<Stored<'a>> {
    let kind = Catalogue::of(review.view).by_reference(version, kind)?;
    let target = Target::new(kind, &review.target.namespace, name);
    review.view.stored(&target.key())
}

#[cfg(test)]
pub(super) mod tests;

//! The pods of a group of PVCs.

use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_api::volume;
use pontoon_objects::internal::operation::{Member, Operation, split};
use pontoon_objects::internal::readable;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::records::Record as _;
use pontoon_state::{Object, Stored, View};
use pontoon_successors::internal::pods::{is_active, replacement};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The pods of a namespace that have one of these claims.
pub(crate) fn claimants<'a, F: Fn(&str) -> bool + Copy>(
    view: &'a View,
    namespace: &str,
    is_wanted: F,
) -> impl Iterator<Item = Stored<'a, Pod>> + use<'a, F> {
    let has_claims = move |it: Arc<PodSummary>| it.claims.iter().any(|name| is_wanted(name));
    let pods = view.of::<Pod>().list(Some(namespace));
    pods.filter(move |pod| readable(pod.summary()).is_some_and(has_claims))
}

/// The claims of a pod that outlive it.
#[must_use]
pub fn claim_names(pod: &Pod) -> BTreeSet<String> {
    let lasting = volume::claims_of(pod).filter(|(source, _)| source.ephemeral.is_none());
    lasting.map(|(_, name)| name).collect()
}

/// The pods that name a PVC of a group, with or without a node.
#[must_use]
pub fn users<'a>(view: &'a View, group: &[Member]) -> Vec<Stored<'a, Pod>> {
    let is_ours = |name: &str| group.iter().any(|(path, _)| split(path).1 == name);
    claimants(view, split(&group[0].0).0, is_ours).collect()
}

/// Those that are on a node and not on their way out.
pub(crate) fn holders<'a>(view: &'a View, group: &[Member]) -> Vec<&'a Arc<Object>> {
    let pods = users(view, group).into_iter();
    pods.filter(|pod| pod.meta().node.is_some() && !pod.meta().deleting)
        .map(Stored::as_object)
        .collect()
}

/// The pods that will want the destination. A StatefulSet has none between two pods, so then those
/// of the record count.
pub(crate) fn stand_ins(view: &View, group: &[Member]) -> Vec<Pod> {
    let (path, first) = &group[0];
    let mut pods = users(view, group);
    if pods.iter().any(is_active) {
        pods.retain(is_active);
    } else if first.pods.is_empty() {
        pods.retain(|it| it.meta().deleting && it.controller().is_some());
    } else {
        return first.pods.clone();
    }
    // The restore of a cluster has no groups, and a pod must get its room only once.
    let has_room = |claim: &String| {
        let other = format!("{}/{claim}", split(path).0);
        group.iter().all(|it| it.0 != other)
            && Operation::find(view, &other)
                .is_some_and(|(it, _)| !it.is_over() && !it.pods.is_empty())
    };
    let pods = pods.into_iter();
    let pods = pods.filter_map(|it| replacement(view, it).or_else(|| readable(it.content())));
    let pods = pods.filter(|it| !claim_names(it).iter().any(has_room));
    pods.enumerate()
        .map(|(at, pod)| stand_in(pod, path, at))
        .collect()
}

/// What would tie the next pod of a workload that has none at present.
pub(super) fn idle_pod(view: &View, group: &[Member]) -> Option<Pod> {
    let namespace = Some(split(&group[0].0).0);
    let has = |test: &dyn Fn(&str) -> bool| group.iter().any(|(path, _)| test(split(path).1));
    let names_one = |spec: &PodSpec| {
        let volumes = spec.volumes.iter().flatten();
        let mut claims = volumes.filter_map(|it| it.persistent_volume_claim.as_ref());
        claims.any(|it| has(&|name| name == it.claim_name))
    };
    let of_sets = view.of::<StatefulSet>().list(namespace).filter_map(|set| {
        let spec = readable(set.content())?.spec?;
        let templates = spec.volume_claim_templates.into_iter().flatten();
        let mut stems =
            templates.filter_map(|it| Some(format!("{}-{}", it.metadata.name?, set.key().name)));
        let makes_one =
            stems.any(|stem| has(&|name| name.rsplit_once('-').is_some_and(|it| it.0 == stem)));
        spec.template.spec.filter(|it| makes_one || names_one(it))
    });
    let deployments = view.of::<Deployment>().list(namespace);
    let deployments = deployments.filter_map(|it| readable(it.content())?.spec?.template.spec);
    let jobs = view.of::<CronJob>().list(namespace);
    let jobs = jobs.filter_map(|it| {
        readable(it.content())?
            .spec
            .job_template
            .spec?
            .template
            .spec
    });
    let spec = Some(
        of_sets
            .chain(deployments.chain(jobs).filter(names_one))
            .next()?,
    );
    Some(relaxed(stand_in(
        Pod {
            spec,
            ..Pod::default()
        },
        &group[0].0,
        0,
    )))
}

/// What the scheduler reads of a pod, under a name that no pod can have.
#[must_use]
pub fn stand_in(pod: Pod, claim: &str, index: usize) -> Pod {
    let (namespace, claim) = split(claim);
    let name = format!("{claim}#{index}");
    let mut spec = pod.spec.unwrap_or_default();
    (spec.node_name, spec.scheduler_name) = (None, None);
    (spec.scheduling_gates, spec.ephemeral_containers) = (None, None);
    let volumes = spec.volumes.iter_mut();
    volumes.for_each(|all| all.retain(|it| it.persistent_volume_claim.is_some()));
    for container in spec
        .init_containers
        .iter_mut()
        .flatten()
        .chain(&mut spec.containers)
    {
        let whole = std::mem::take(container);
        *container = Container {
            name: whole.name,
            ports: whole.ports,
            resources: whole.resources,
            restart_policy: whole.restart_policy,
            ..Container::default()
        };
    }
    let metadata = ObjectMeta {
        namespace: Some(namespace.to_owned()),
        uid: Some(name.clone()),
        name: Some(name),
        labels: pod.metadata.labels,
        owner_references: pod.metadata.owner_references,
        ..ObjectMeta::default()
    };
    Pod {
        metadata,
        spec: Some(spec),
        status: None,
    }
}

/// Leaves only what ties a pod to nodes, whatever runs on them.
pub(super) fn relaxed(mut pod: Pod) -> Pod {
    let spec = pod.spec.get_or_insert_default();
    (spec.containers, spec.init_containers, spec.volumes) = (Vec::new(), None, None);
    (
        spec.resources,
        spec.overhead,
        spec.topology_spread_constraints,
    ) = (None, None, None);
    spec.runtime_class_name = None;
    if let Some(affinity) = &mut spec.affinity {
        (affinity.pod_affinity, affinity.pod_anti_affinity) = (None, None);
    }
    pod
}

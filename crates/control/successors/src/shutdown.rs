//! What a node that shuts down is told about its pods.
//!
//! Only the agent makes a pod fail, after its containers have stopped. So an outdated answer can
//! delay a pod, but never runs it twice.

#[cfg(test)]
mod tests;

use crate::placement;
use crate::placement::{controller, needs_of_claims, nodes_that, try_place};
use crate::pods::{is_active, is_ready, is_starting, replacement, serving};
use crate::prefetch::{Departure, lacks_images};
use crate::spares::manifest;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::core::v1::{Node, Pod, Service};
use pontoon_objects::internal::readable;
use pontoon_objects::internal::{OwnStore, find_readable, has_label};
use pontoon_objects::{Start, VerbError};
use pontoon_scheduler::{Cluster, Decision};
use pontoon_state::{Stored, View};
use pontoon_wire::internal::node::v1::SpareProgress;
use std::collections::BTreeSet;

/// The ReplicaSet or ReplicationController of a pod.
struct Set<'a> {
    replicas: usize,
    /// Its active pods that are not on that pod's node.
    elsewhere: Vec<Stored<'a, Pod>>,
    has_spares: bool,
}

impl<'a> Set<'a> {
    fn of(view: &'a View, pod: Stored<'a, Pod>) -> Option<Self> {
        let owner = pod
            .controller()
            .filter(|it| matches!(&*it.kind, "ReplicaSet" | "ReplicationController"))?;
        let replicas = controller(view, pod)?["spec"]["replicas"].as_u64()?;
        let replicas = usize::try_from(replicas).ok()?;
        let mut pods = Vec::from_iter(view.of::<Pod>().owned_by(&owner.uid).filter(is_active));
        let has_spares = pods.len() > replicas;
        pods.retain(|it| it.meta().node != pod.meta().node);
        Some(Self {
            replicas,
            elsewhere: pods,
            has_spares,
        })
    }

    /// Whether so many pods elsewhere pass a test as the set has replicas.
    fn has_all(&self, test: impl Fn(&Stored<'a, Pod>) -> bool) -> bool {
        self.elsewhere.iter().copied().filter(test).count() >= self.replicas
    }
}

/// How far the spares for a node's ready pods are.
pub fn spares(view: &View, node: &str) -> SpareProgress {
    let mut progress = SpareProgress::default();
    if view.of::<Node>().list(None).nth(1).is_none() {
        return progress;
    }
    let mut owners = BTreeSet::new();
    let serving = serving(view, node).into_iter();
    let one_each = serving.filter(|pod| owners.insert(pod.controller().map(|it| it.uid.clone())));
    for set in one_each.filter_map(|pod| Set::of(view, pod)) {
        progress.missing |= set.elsewhere.len() < set.replicas;
        progress.starting |=
            set.has_spares && !set.has_all(is_ready) && set.elsewhere.iter().any(is_starting);
    }
    progress
}

/// The uids of the pods that have no spare, and whose replacements another node would take.
pub fn replaceable(view: &View, node: &str) -> Vec<String> {
    let webhooks = webhook_services(view);
    let (mut cluster, mut uids) = (None, Vec::new());
    for stored in view.of::<Pod>().on_node(node).filter(is_active) {
        let stays = Set::of(view, stored).is_some_and(|set| set.has_all(|it| it.meta().node.is_some()))
            || lacks_images(view, stored)
            // The replacement of a webhook's pod may need the answer of that pod.
            || webhooks.iter().any(|service| selects(service, stored));
        if !stays && let Some(pod) = replacement(view, stored) {
            let cluster = cluster.get_or_insert_with(|| placement::cluster(view));
            if place_elsewhere(view, cluster, &pod, node) {
                uids.push(stored.meta().uid.to_string());
            }
        }
    }
    uids
}

/// Requests the images for the pods of a node that shuts down. True while a first pull runs.
pub async fn prefetch_for_shutdown(store: &OwnStore, node: &str) -> Result<bool, VerbError> {
    let written = store
        .writer
        .write((store.request)(), Start::Local, |draft| {
            let mut pods = serving(draft.view, node);
            pods.retain(|pod| manifest(draft.view, *pod).is_none());
            let pods = pods.iter().map(|it| it.meta().uid.to_string()).collect();
            let to = None;
            Ok(Departure { node, pods, to }.request(draft))
        });
    Ok(written.await?.result.iter().any(|it| !it.has_failed))
}

/// Counts the pod on another node, if one takes it.
fn place_elsewhere(view: &View, cluster: &mut Cluster, pod: &Pod, node: &str) -> bool {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let name = pod.metadata.name.as_deref().unwrap_or_default();
    cluster.remove_pod(&format!("{namespace}/{name}"));
    let mut needs = needs_of_claims(view, pod);
    needs.push(nodes_that(
        view,
        |it| &*it.key.name != node,
        "node(s) shut down",
    ));
    matches!(try_place(cluster, pod, needs), Some(Decision::Bind { .. }))
}

fn webhook_services(view: &View) -> Vec<Service> {
    let mutating = view.of::<MutatingWebhookConfiguration>().list(None);
    let mutating = mutating
        .filter_map(|it| readable(it.content())?.webhooks)
        .flatten();
    let validating = view.of::<ValidatingWebhookConfiguration>().list(None);
    let validating = validating
        .filter_map(|it| readable(it.content())?.webhooks)
        .flatten();
    let clients = mutating
        .map(|it| it.client_config)
        .chain(validating.map(|it| it.client_config));
    let services = clients.filter_map(|client| {
        let named = client.service?;
        find_readable(view, &named.namespace, &named.name)
    });
    services.collect()
}

fn selects(service: &Service, pod: Stored<'_, Pod>) -> bool {
    let selector = service.spec.as_ref().and_then(|it| it.selector.as_ref());
    let is_on_pod = |(name, value): (&String, &String)| has_label(pod.meta(), name, value);
    service.metadata.namespace.as_deref() == Some(&*pod.key().namespace)
        && selector.is_some_and(|all| all.iter().all(is_on_pod))
}

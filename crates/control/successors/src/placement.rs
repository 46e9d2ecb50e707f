//! What the scheduler needs in order to say where else a pod could run. It is pure.

use k8s_openapi::api::core::v1::{
    Node, PersistentVolume, PersistentVolumeClaim, Pod, PodTemplateSpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use pontoon_api::{Resource, volume};
use pontoon_objects::Catalogue;
use pontoon_objects::internal::{find_readable, readable};
use pontoon_scheduler::volumes::{Need, Needs, only_node};
use pontoon_scheduler::{Cluster, Decision, Queue, schedule};
use pontoon_state::{Key, Object, Stored, View};
use serde_json::Value;

/// A pod's controller, which can be of any kind.
pub(crate) fn controller(view: &View, pod: Stored<'_, Pod>) -> Option<Value> {
    let owner = pod.controller()?;
    let kind = Catalogue::of(view).by_kind(&owner.api_version, &owner.kind)?;
    let key = Key::new(&kind.storage(), &pod.key().namespace, &owner.name);
    readable(view.stored(&key)?.object().value())
}

/// The pod that a controller would create from a template.
pub(crate) fn pod_of<K: k8s_openapi::Resource>(
    owner: Stored<'_, K>,
    template: PodTemplateSpec,
) -> Pod {
    let metadata = template.metadata.unwrap_or_default();
    Pod {
        metadata: ObjectMeta {
            generate_name: Some(format!("{}-", owner.key().name)),
            namespace: Some(owner.key().namespace.to_string()),
            labels: metadata.labels,
            annotations: metadata.annotations,
            finalizers: metadata.finalizers,
            owner_references: Some(vec![controller_reference(owner)]),
            ..ObjectMeta::default()
        },
        spec: template.spec,
        status: None,
    }
}

pub(crate) fn controller_reference<K: k8s_openapi::Resource>(
    owner: Stored<'_, K>,
) -> OwnerReference {
    OwnerReference {
        api_version: K::API_VERSION.to_owned(),
        kind: K::KIND.to_owned(),
        name: owner.key().name.to_string(),
        uid: owner.meta().uid.to_string(),
        controller: Some(true),
        block_owner_deletion: None,
    }
}

/// Whether its controller's template names a node.
pub fn is_pinned(view: &View, pod: Stored<'_, Pod>) -> bool {
    controller(view, pod)
        .is_some_and(|owner| owner["spec"]["template"]["spec"]["nodeName"].is_string())
}

/// Only this node.
pub fn is_node(node: &str) -> Need {
    Need::of(&[only_node(node)], "node(s) are not the destination")
}

/// The nodes that pass a test.
pub fn nodes_that(view: &View, fits: impl Fn(&Object) -> bool, refusal: &str) -> Need {
    let nodes = view.list(Node::RESOURCE, None).filter(|node| fits(node));
    let terms: Vec<_> = nodes.map(|node| only_node(&node.key.name)).collect();
    Need::of(&terms, refusal)
}

/// What the scheduler knows. This reads all pods.
pub fn cluster(view: &View) -> Cluster {
    fn all<K: Resource>(view: &View) -> impl Iterator<Item = K> {
        let all = view.of::<K>().list(None);
        all.filter_map(|it| readable(it.content()))
    }
    let mut cluster = Cluster::new(0);
    all(view).for_each(|it| _ = cluster.set_namespace(&it));
    all(view).for_each(|it| _ = cluster.set_runtime_class(&it));
    all(view).for_each(|it| _ = cluster.set_node(&it));
    all(view).for_each(|it| _ = cluster.set_service(&it));
    all(view).for_each(|it| _ = cluster.set_pod(&it));
    cluster
}

/// What the volume of a PVC asks of a node.
pub fn need_of_claim(view: &View, namespace: &str, name: &str) -> Option<Need> {
    let claim: PersistentVolumeClaim = find_readable(view, namespace, name)?;
    let volume: PersistentVolume = find_readable(view, "", &claim.spec?.volume_name?)?;
    let terms = volume.spec?.node_affinity?.required?.node_selector_terms;
    Some(Need::of(
        &terms,
        &format!("node(s) do not reach PVC {name}"),
    ))
}

/// What the volumes that outlive a pod ask of a node.
pub(crate) fn needs_of_claims(view: &View, pod: &Pod) -> Vec<Need> {
    let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
    let lasting = volume::claims_of(pod).filter(|(source, _)| source.ephemeral.is_none());
    let needs = lasting.filter_map(|(_, claim)| need_of_claim(view, namespace, &claim));
    needs.collect()
}

/// Counts the pod on a node that has what it needs, if one takes it.
pub fn try_place(cluster: &mut Cluster, pod: &Pod, needs: Vec<Need>) -> Option<Decision> {
    let mut queue = Queue::new();
    queue.set_pod_with(pod, Needs(needs));
    schedule(cluster, &queue.take(1)).pop()
}

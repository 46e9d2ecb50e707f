//! What the scheduler needs in order to say where else a pod could run. It is pure.

use k8s_openapi::api::core::v1::{
    Node, NodeSelectorRequirement, NodeSelectorTerm, PersistentVolume, PersistentVolumeClaim, Pod,
    PodTemplateSpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use pontoon_api::Resource;
use pontoon_objects::Catalogue;
use pontoon_objects::internal::readable;
use pontoon_scheduler::Cluster;
use pontoon_scheduler::volumes::{Need, Offer, Reach};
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

/// The requirement that a key has one of these values.
pub fn among(key: &str, values: Vec<String>) -> NodeSelectorRequirement {
    NodeSelectorRequirement {
        key: key.to_owned(),
        operator: "In".to_owned(),
        values: Some(values),
    }
}

/// The term that only this node matches.
pub fn only(node: &str) -> NodeSelectorTerm {
    NodeSelectorTerm {
        match_expressions: None,
        match_fields: Some(vec![among("metadata.name", vec![node.to_owned()])]),
    }
}

/// The nodes that match one of these terms. `refusal` is what the others are told.
pub fn need(terms: &[NodeSelectorTerm], refusal: &str) -> Need {
    let offer = Offer {
        free_volume: None,
        reach: Reach::of(terms),
    };
    Need {
        offers: vec![offer],
        refusal: refusal.to_owned(),
    }
}

/// Only this node.
pub fn is_node(node: &str) -> Need {
    need(&[only(node)], "node(s) are not the destination")
}

/// The nodes that pass a test.
pub fn nodes_that(view: &View, fits: impl Fn(&Object) -> bool, refusal: &str) -> Need {
    let nodes = view.list(Node::RESOURCE, None).filter(|node| fits(node));
    let terms: Vec<_> = nodes.map(|node| only(&node.key.name)).collect();
    need(&terms, refusal)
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
    let claim = view.of::<PersistentVolumeClaim>().find(namespace, name)?;
    let bound = readable(claim.content())?.spec?.volume_name?;
    let volume = readable(view.of::<PersistentVolume>().find("", &bound)?.content())?;
    let terms = volume.spec?.node_affinity?.required?.node_selector_terms;
    Some(need(&terms, &format!("node(s) do not reach PVC {name}")))
}

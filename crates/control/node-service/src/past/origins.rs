//! Tells a node whom its pods belong to.

use crate::limits::OWNER_DEPTH;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use pontoon_api::kinds;
use pontoon_objects::Target;
use pontoon_state::{Key, Object, View};
use pontoon_wire::internal::node::v1::{PodOrigin, PodOrigins, PodReference};
use std::collections::BTreeMap;

/// Pods that are gone or on another node are left out.
pub(crate) fn origins(view: &View, node: &str, pods: Vec<PodReference>) -> PodOrigins {
    let mut origins = BTreeMap::new();
    for PodReference {
        namespace,
        name,
        uid,
    } in pods
    {
        if let Some(stored) = view.stored(&Key::of::<Pod>(&namespace, &name))
            && let pod = stored.object()
            && *pod.meta.uid == *uid
            && pod.meta.node.as_deref() == Some(node)
            && let Some(namespace) = view.get(&Key::of::<Namespace>("", &namespace))
        {
            let labels = pod.meta.labels.iter();
            let labels = labels.map(|(name, value)| (name.to_string(), value.to_string()));
            let origin = PodOrigin {
                namespace_uid: namespace.meta.uid.to_string(),
                name,
                labels: labels.collect(),
                owners: owners(view, &pod),
            };
            origins.insert(uid, origin);
        }
    }
    PodOrigins { origins }
}

/// The chain of controllers. It ends with the first that is not of a built-in kind.
fn owners<'a>(view: &'a View, mut object: &'a Object) -> Vec<String> {
    let mut chain = Vec::new();
    while chain.len() < OWNER_DEPTH
        && let Some(owner) = object.meta.owners.iter().find(|it| it.controller)
    {
        chain.push(format!("{}/{}", owner.kind, owner.name));
        let kind = kinds::by_kind(&owner.api_version, &owner.kind);
        let key = kind.map(|kind| Target::new(kind, &object.key.namespace, &owner.name).key());
        match key.and_then(|key| view.get(&key)) {
            Some(next) if next.meta.uid == owner.uid => object = next,
            _ => break,
        }
    }
    chain
}

//! Tells a node whom its pods belong to.

use crate::Inner;
use crate::limits::OWNER_DEPTH;
use bytes::Bytes;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use pontoon_api::kinds;
use pontoon_api::usage::kept::Origin;
use pontoon_objects::Target;
use pontoon_state::{Key, Object, View};
use std::collections::BTreeMap;
use tonic::Status;

impl Inner {
    /// Pods that are gone or on another node are left out.
    pub(crate) fn tell_origins(&self, node: &str, body: &[u8]) -> Result<Bytes, Status> {
        let garbled = |error: serde_json::Error| Status::invalid_argument(error.to_string());
        let asked: Vec<[String; 3]> = serde_json::from_slice(body).map_err(garbled)?;
        let (view, mut origins) = (self.replica.view(), BTreeMap::new());
        for [namespace, name, uid] in asked {
            if let Some(stored) = view.stored(&Key::of::<Pod>(&namespace, &name))
                && let pod = stored.object()
                && *pod.meta.uid == *uid
                && pod.meta.node.as_deref() == Some(node)
                && let Some(namespace) = view.get(&Key::of::<Namespace>("", &namespace))
            {
                let mut origin = Origin::default();
                let labels = pod.meta.labels.iter();
                origin
                    .labels
                    .extend(labels.map(|(name, value)| (name.to_string(), value.to_string())));
                origin.namespace_uid = namespace.meta.uid.to_string();
                origin.owners = owners(&view, &pod);
                origin.name = name;
                origins.insert(uid, origin);
            }
        }
        Ok(serde_json::to_vec(&origins).map_err(garbled)?.into())
    }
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

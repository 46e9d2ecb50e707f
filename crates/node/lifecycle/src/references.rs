//! What a pod refers to, as it travels with its assignment.

use bytes::Bytes;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolume, PersistentVolumeClaim, Pod, Secret};
use k8s_openapi::api::node::v1::RuntimeClass;
use pontoon_types::decode;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;

/// ConfigMaps, Secrets and RuntimeClasses by name. For the pod, an object that is not here does not
/// exist.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct References {
    /// ConfigMaps of the pod's namespace.
    pub config_maps: BTreeMap<String, ConfigMap>,
    /// Secrets of the pod's namespace.
    pub secrets: BTreeMap<String, Secret>,
    /// The handler of each RuntimeClass.
    pub handlers: BTreeMap<String, String>,
    /// Claims of the pod's namespace.
    pub claims: BTreeMap<String, PersistentVolumeClaim>,
    /// The volumes of these claims.
    pub volumes: BTreeMap<String, PersistentVolume>,
}

/// A pod with the objects that it refers to. A clone is cheap.
#[derive(Clone, Debug)]
pub struct PodObjects {
    /// The pod.
    pub pod: Arc<Pod>,
    /// What it refers to.
    pub references: Arc<References>,
}

#[derive(Deserialize)]
struct Kind {
    kind: String,
}

/// A reference could not be read: the server and the agent do not fit.
#[derive(Debug, thiserror::Error)]
#[error("a reference of the pod is not a Kubernetes object")]
pub struct BadReference(#[source] serde_json::Error);

impl References {
    /// Reads objects as JSON; kinds that a node has no use for are passed over.
    ///
    /// # Errors
    /// [`BadReference`].
    pub fn parse(objects: &[Bytes]) -> Result<Self, BadReference> {
        let mut references = Self::default();
        for object in objects {
            references.add(object).map_err(BadReference)?;
        }
        Ok(references)
    }

    fn add(&mut self, json: &[u8]) -> Result<(), serde_json::Error> {
        let kind: Kind = serde_json::from_slice(json)?;
        match kind.kind.as_str() {
            "ConfigMap" => {
                let mut map: ConfigMap = decode::stored(json)?;
                map.metadata.managed_fields = None;
                let name = map.metadata.name.clone().unwrap_or_default();
                self.config_maps.insert(name, map);
            }
            "Secret" => {
                let mut secret: Secret = decode::stored(json)?;
                secret.metadata.managed_fields = None;
                let name = secret.metadata.name.clone().unwrap_or_default();
                self.secrets.insert(name, secret);
            }
            "PersistentVolumeClaim" => {
                let claim: PersistentVolumeClaim = decode::stored(json)?;
                let name = claim.metadata.name.clone().unwrap_or_default();
                self.claims.insert(name, claim);
            }
            "PersistentVolume" => {
                let volume: PersistentVolume = decode::stored(json)?;
                let name = volume.metadata.name.clone().unwrap_or_default();
                self.volumes.insert(name, volume);
            }
            "RuntimeClass" => {
                let class: RuntimeClass = decode::stored(json)?;
                let name = class.metadata.name.clone().unwrap_or_default();
                self.handlers.insert(name, class.handler);
            }
            _ => {}
        }
        Ok(())
    }

    /// The files with logins for registries in a pod's pull secrets, in the pod's order. Secrets
    /// that do not exist or have another type are passed over, as kubelet does.
    #[must_use]
    pub fn logins(&self, pod: &Pod) -> Vec<Bytes> {
        let secrets = pod.spec.iter().flat_map(|s| s.image_pull_secrets.iter());
        let file = |name: &str| {
            let secret = self.secrets.get(name)?;
            let key = match secret.type_.as_deref()? {
                "kubernetes.io/dockerconfigjson" => ".dockerconfigjson",
                "kubernetes.io/dockercfg" => ".dockercfg",
                _ => return None,
            };
            let found = Self::secret_data(secret).get(key).copied()?;
            Some(Bytes::copy_from_slice(found))
        };
        secrets
            .flatten()
            .filter_map(|secret| file(&secret.name))
            .collect()
    }

    /// The pull secrets that a pod names and that do not exist.
    #[doc(hidden)]
    pub fn missing_pull_secrets<'a>(&self, pod: &'a Pod) -> Vec<&'a str> {
        let secrets = pod.spec.iter().flat_map(|s| s.image_pull_secrets.iter());
        let names = secrets.flatten().map(|secret| secret.name.as_str());
        names
            .filter(|name| !self.secrets.contains_key(*name))
            .collect()
    }

    /// Every key of a ConfigMap with its bytes; `binaryData` included.
    #[must_use]
    pub fn config_map_data(map: &ConfigMap) -> BTreeMap<&str, &[u8]> {
        let text = map.data.iter().flatten();
        let binary = map.binary_data.iter().flatten();
        text.map(|(key, value)| (key.as_str(), value.as_bytes()))
            .chain(binary.map(|(key, value)| (key.as_str(), value.0.as_slice())))
            .collect()
    }

    /// Every key of a Secret with its bytes.
    #[must_use]
    pub fn secret_data(secret: &Secret) -> BTreeMap<&str, &[u8]> {
        let plain = secret.string_data.iter().flatten();
        let data = secret.data.iter().flatten();
        data.map(|(key, value)| (key.as_str(), value.0.as_slice()))
            .chain(plain.map(|(key, value)| (key.as_str(), value.as_bytes())))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pull_secrets_that_do_not_exist_are_named() {
        let secrets = [
            serde_json::json!({"name": "there"}),
            serde_json::json!({"name": "typo"}),
        ];
        let pod = serde_json::json!({"spec": {"containers": [], "imagePullSecrets": secrets}});
        let pod: Pod = serde_json::from_value(pod).expect("it is a pod");
        let mut references = References::default();
        references
            .secrets
            .insert("there".to_owned(), Secret::default());
        assert_eq!(references.missing_pull_secrets(&pod), ["typo"]);
    }
}

//! What a pod refers to: the objects its node needs beside it.

use k8s_openapi::api::core::v1::{ConfigMap, Secret, ServiceAccount};
use k8s_openapi::api::node::v1::RuntimeClass;
use pontoon_api::Resource as _;
use pontoon_api::volume::{CLAIMS, VOLUMES};
use pontoon_state::{DecodeError, Key, Object, View};
use serde::Deserialize;
use std::collections::BTreeSet;

#[derive(Deserialize)]
struct Holder<T> {
    spec: T,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PodSpec {
    containers: Option<Vec<Container>>,
    init_containers: Option<Vec<Container>>,
    ephemeral_containers: Option<Vec<Container>>,
    volumes: Option<Vec<Source>>,
    image_pull_secrets: Option<Vec<Named>>,
    service_account_name: Option<String>,
    runtime_class_name: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Container {
    env_from: Option<Vec<Source>>,
    env: Option<Vec<Variable>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Variable {
    value_from: Option<Source>,
}

/// A volume, a part of a projected one, or where variables come from.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Source {
    name: Option<String>,
    #[serde(alias = "configMapRef", alias = "configMapKeyRef")]
    config_map: Option<Named>,
    #[serde(alias = "secretRef", alias = "secretKeyRef")]
    secret: Option<Named>,
    persistent_volume_claim: Option<Named>,
    ephemeral: Option<serde::de::IgnoredAny>,
    projected: Option<Projected>,
}

#[derive(Deserialize)]
struct Projected {
    sources: Option<Vec<Source>>,
}

#[derive(Deserialize)]
struct Named {
    #[serde(alias = "secretName", alias = "claimName")]
    name: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ClaimSpec {
    volume_name: Option<String>,
}

/// ConfigMaps, Secrets, claims, the ServiceAccount and the RuntimeClass that a pod names.
///
/// # Errors
/// The pod cannot be read.
pub fn of(pod: &Object) -> Result<BTreeSet<Key>, DecodeError> {
    let spec = pod.select::<Holder<PodSpec>>()?.spec;
    let mut keys = BTreeSet::new();
    let mut add = |resource: &str, named: Option<Named>| {
        let name = named.and_then(|it| it.name).filter(|name| !name.is_empty());
        keys.extend(name.map(|name| Key::new(resource, &pod.key.namespace, &name)));
    };
    let mut sources = spec.volumes.unwrap_or_default();
    let containers = [
        spec.containers,
        spec.init_containers,
        spec.ephemeral_containers,
    ];
    for container in containers.into_iter().flatten().flatten() {
        sources.extend(container.env_from.into_iter().flatten());
        sources.extend(
            container
                .env
                .into_iter()
                .flatten()
                .filter_map(|it| it.value_from),
        );
    }
    while let Some(source) = sources.pop() {
        add(ConfigMap::RESOURCE, source.config_map);
        add(Secret::RESOURCE, source.secret);
        add(CLAIMS, source.persistent_volume_claim);
        let volume = source.ephemeral.and(source.name);
        let name = volume.map(|volume| format!("{}-{volume}", pod.key.name));
        add(CLAIMS, Some(Named { name }));
        sources.extend(
            source
                .projected
                .and_then(|it| it.sources)
                .into_iter()
                .flatten(),
        );
    }
    for secret in spec.image_pull_secrets.into_iter().flatten() {
        add(Secret::RESOURCE, Some(secret));
    }
    let name = spec.service_account_name;
    add(ServiceAccount::RESOURCE, Some(Named { name }));
    let class = spec.runtime_class_name;
    keys.extend(class.map(|class| Key::of::<RuntimeClass>("", &class)));
    Ok(keys)
}

/// The volume that an object names, if it is a claim.
#[must_use]
pub fn volume_of(view: &View, key: &Key) -> Option<Key> {
    let claim = (&*key.resource == CLAIMS).then(|| view.get(key))??;
    let claim = claim.decode::<Holder<ClaimSpec>>().ok()?;
    Some(Key::new(VOLUMES, "", &claim.spec.volume_name?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn every_place_a_pod_can_name_an_object_is_looked_at() {
        let pod = json!({
            "metadata": {"namespace": "n"},
            "spec": {
                "serviceAccountName": "sa", "runtimeClassName": "rc", "imagePullSecrets": [{"name": "s1"}],
                "containers": [{
                    "envFrom": [{"configMapRef": {"name": "c1"}}, {"secretRef": {"name": "s2"}}],
                    "env": [{"valueFrom": {"configMapKeyRef": {"name": "c2"}}}, {"valueFrom": {"secretKeyRef": {"name": "s3"}}}],
                }],
                "initContainers": [{"envFrom": [{"configMapRef": {"name": "c3"}}]}],
                "volumes": [
                    {"configMap": {"name": "c4"}}, {"secret": {"secretName": "s4"}},
                    {"projected": {"sources": [{"configMap": {"name": "c5"}}, {"secret": {"name": "s5"}}]}},
                ],
            },
        });
        let pod = Object {
            key: Key::new("pods", "n", "p"),
            revision: pontoon_api::Revision(1),
            meta: pontoon_state::Meta::default(),
            json: pod.to_string().into(),
        };
        let names: Vec<String> = of(&pod).unwrap().iter().map(ToString::to_string).collect();
        assert_eq!(
            names,
            [
                "configmaps/n/c1",
                "configmaps/n/c2",
                "configmaps/n/c3",
                "configmaps/n/c4",
                "configmaps/n/c5",
                "runtimeclasses.node.k8s.io/rc",
                "secrets/n/s1",
                "secrets/n/s2",
                "secrets/n/s3",
                "secrets/n/s4",
                "secrets/n/s5",
                "serviceaccounts/n/sa",
            ]
        );
    }
}

//! Typed parts of JSON that has no decoded object: that of any kind, of another object of an apply,
//! or of a ControllerRevision's data. Reading one skips all other members, and borrows its texts.
//!
//! No kind may have checked the JSON. So a member of the wrong type reads as absent, and cannot hide
//! its neighbours from admission.

use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::collections::BTreeMap;

/// A `T`, or its default in place of anything else. Only [`read`] may decode it: a parser of text
/// cannot go on after an error.
#[derive(Default, PartialEq)]
pub(crate) struct Lenient<T>(pub(crate) T);

pub(crate) type Text<'a> = Lenient<&'a str>;
pub(crate) type List<T> = Lenient<Vec<Lenient<T>>>;
pub(crate) type TextMap<'a> = Lenient<BTreeMap<&'a str, Text<'a>>>;

/// An object, of whose metadata, spec and status the given parts are read.
#[derive(Default, Deserialize)]
#[serde(
    default,
    bound = "Lenient<M>: Deserialize<'de>, Lenient<S>: Deserialize<'de>, Lenient<T>: Deserialize<'de>"
)]
pub(crate) struct Outline<M: Default, S: Default = Skipped, T: Default = Skipped> {
    pub(crate) metadata: Lenient<M>,
    pub(crate) spec: Lenient<S>,
    pub(crate) status: Lenient<T>,
}

pub(crate) type Skipped = serde::de::IgnoredAny;

/// A pod or its template.
pub(crate) type PodOutline<'a> = Outline<Skipped, PodSpec<'a>, PodStatus<'a>>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", bound = "'de: 'a")]
pub(crate) struct Metadata<'a> {
    pub(crate) labels: TextMap<'a>,
    pub(crate) annotations: TextMap<'a>,
    owner_references: List<OwnerReference<'a>>,
}

#[derive(Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct OwnerReference<'a> {
    pub(crate) api_version: &'a str,
    pub(crate) kind: &'a str,
    pub(crate) name: &'a str,
    uid: &'a str,
    controller: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", bound = "'de: 'a")]
pub(crate) struct PodSpec<'a> {
    pub(crate) init_containers: List<Container<'a>>,
    pub(crate) containers: List<Container<'a>>,
    pub(crate) ephemeral_containers: List<Container<'a>>,
    pub(crate) host_network: Lenient<bool>,
    pub(crate) priority_class_name: Text<'a>,
    pub(crate) priority: Lenient<Option<i32>>,
    pub(crate) preemption_policy: Lenient<Option<&'a str>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", bound = "'de: 'a")]
pub(crate) struct PodStatus<'a> {
    pub(crate) init_container_statuses: List<Container<'a>>,
    pub(crate) container_statuses: List<Container<'a>>,
}

/// A container or its status.
#[derive(Default, Deserialize)]
#[serde(default, bound = "'de: 'a")]
pub(crate) struct Container<'a> {
    pub(crate) name: Text<'a>,
    pub(crate) image: Text<'a>,
    pub(crate) ports: List<ContainerPort<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", bound = "'de: 'a")]
pub(crate) struct ContainerPort<'a> {
    pub(crate) container_port: Lenient<u16>,
    pub(crate) host_port: Lenient<u16>,
    #[serde(rename = "hostIP")]
    pub(crate) host_ip: Text<'a>,
    pub(crate) protocol: Lenient<Option<&'a str>>,
}

pub(crate) fn read<'a, T: Deserialize<'a> + Default>(json: &'a Value) -> T {
    T::deserialize(json).unwrap_or_default()
}

pub(crate) fn spec<'a, S: Deserialize<'a> + Default>(object: &'a Value) -> S {
    read::<Outline<Skipped, S>>(object).spec.0
}

pub(crate) fn status<'a, T: Deserialize<'a> + Default>(object: &'a Value) -> T {
    read::<Outline<Skipped, Skipped, T>>(object).status.0
}

impl<'de, T: Deserialize<'de> + Default> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(T::deserialize(deserializer).unwrap_or_default()))
    }
}

impl<T> std::ops::Deref for Lenient<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<'a> TextMap<'a> {
    pub(crate) fn text(&self, key: &str) -> Option<&'a str> {
        self.get(key).map(|it| it.0)
    }
}

impl<'a> Metadata<'a> {
    /// It is empty without an object.
    pub(crate) fn of(object: impl Into<Option<&'a Value>>) -> Self {
        let object = object.into().map(read::<Outline<Self>>);
        object.unwrap_or_default().metadata.0
    }

    pub(crate) fn controller(&self) -> Option<&OwnerReference<'a>> {
        let mut owners = self.owner_references.iter().map(|it| &it.0);
        owners.find(|it| it.controller == Some(true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_member_of_the_wrong_type_hides_no_other() {
        let container =
            json!({"name": 1, "image": "host", "ports": [7, {"hostIP": {}, "hostPort": 80}]});
        let spec =
            json!({"hostNetwork": "x", "initContainers": 1, "containers": [null, container]});
        let json = json!({"metadata": 1, "spec": spec, "status": 5});
        let pod: PodOutline<'_> = read(&json);
        let container = &pod.spec.containers[1];
        assert_eq!(
            (*container.image, *container.ports[1].host_port),
            ("host", 80)
        );
    }
}

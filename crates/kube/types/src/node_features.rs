//! Fields of pods that not every version of the agent honours.
//!
//! An agent lists those that it knows in its Node's `status.declaredFeatures`. Whether its machine
//! can enforce one is the agent's own check. To add a field, add an entry to `FEATURES`.

use crate::compose;
use k8s_openapi::api::core::v1::{Container, PodSpec};

/// In a Node's `declaredFeatures`: it pulls images for pods that are yet to come.
#[doc(hidden)]
pub const NODE_PREFETCHES: &str = "ImagePrefetch";

struct Feature {
    /// In `declaredFeatures`.
    name: &'static str,
    /// In messages.
    field: &'static str,
    is_used: fn(&PodSpec, &Container) -> bool,
}

const SECCOMP: &str = "LocalhostSeccomp";

/// Sorted by name, as Kubernetes wants `declaredFeatures`.
const FEATURES: &[Feature] = &[
    Feature {
        name: "AppArmor",
        field: "appArmorProfile",
        is_used: |spec, container| {
            let own = container.security_context.as_ref();
            own.and_then(|it| it.app_armor_profile.as_ref())
                .or_else(|| spec.security_context.as_ref()?.app_armor_profile.as_ref())
                .is_some_and(|it| it.type_ != "Unconfined")
        },
    },
    Feature {
        name: compose::NAME,
        field: "the annotations of compose services",
        // See `Features::with_annotations`.
        is_used: |_, _| false,
    },
    Feature {
        name: "DynamicResourceAllocation",
        field: "resourceClaims",
        is_used: |spec, _| {
            spec.resource_claims
                .as_ref()
                .is_some_and(|it| !it.is_empty())
        },
    },
    Feature {
        name: SECCOMP,
        field: "a Localhost seccompProfile",
        is_used: |spec, container| {
            let own = container.security_context.as_ref();
            own.and_then(|it| it.seccomp_profile.as_ref())
                .or_else(|| spec.security_context.as_ref()?.seccomp_profile.as_ref())
                .is_some_and(|it| it.type_ == "Localhost")
        },
    },
    Feature {
        name: "NFSVolumes",
        field: "nfs volumes",
        is_used: |spec, _| spec.volumes.iter().flatten().any(|it| it.nfs.is_some()),
    },
    Feature {
        name: "PodLevelResources",
        field: "spec.resources",
        is_used: |spec, _| crate::pod::whole(spec).is_some(),
    },
    Feature {
        name: "RecursiveReadOnlyMounts",
        field: "recursiveReadOnly",
        is_used: |_, container| {
            let mut mounts = container.volume_mounts.iter().flatten();
            mounts.any(|it| it.recursive_read_only.as_deref() == Some("Enabled"))
        },
    },
    Feature {
        name: "UserNamespacesSupport",
        field: "hostUsers: false",
        is_used: |spec, _| spec.host_users == Some(false),
    },
];

const _: () = assert!(FEATURES.len() <= u16::BITS as usize);

/// A set of features. It is displayed as the fields that they stand for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Features(u16);

/// What an agent of this version declares.
#[must_use]
pub fn declared() -> Vec<String> {
    FEATURES.iter().map(|it| it.name.to_owned()).collect()
}

impl Features {
    /// Those that a pod needs.
    #[must_use]
    pub fn used_by(spec: &PodSpec) -> Self {
        Self::matching(|feature| {
            let init = spec.init_containers.iter().flatten();
            init.chain(&spec.containers)
                .any(|container| (feature.is_used)(spec, container))
        })
    }

    /// Adds those that a pod needs for the annotations with these keys.
    #[doc(hidden)]
    #[must_use]
    pub fn with_annotations<'a>(self, mut keys: impl Iterator<Item = &'a String>) -> Self {
        let is_used = keys.any(|key| compose::covers(key));
        Self(self.0 | Self::matching(|it| is_used && it.name == compose::NAME).0)
    }

    /// Those that a node lacks, by its `kubeletVersion`, `containerRuntimeVersion` and
    /// `declaredFeatures`. A node of another program lacks none: it does not know these names.
    #[must_use]
    pub fn lacking(agent: &str, runtime: &str, declares: impl Fn(&str) -> bool) -> Self {
        if !agent.contains("-pontoon") {
            return Self::default();
        }
        // The other runtimes apply such profiles in every version.
        let always_has = |name: &str| name == SECCOMP && !runtime.starts_with("process:");
        Self::matching(|it| !declares(it.name) && !always_has(it.name))
    }

    /// Those that are in both sets.
    #[must_use]
    pub const fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// Whether the set has none.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    fn matching(is_in: impl Fn(&Feature) -> bool) -> Self {
        let all = FEATURES.iter().enumerate();
        Self(all.map(|(bit, it)| u16::from(is_in(it)) << bit).sum())
    }
}

impl std::fmt::Display for Features {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let bits = (0..FEATURES.len()).filter(|bit| self.0 & (1_u16 << *bit) != 0);
        let fields: Vec<&str> = bits.map(|bit| FEATURES[bit].field).collect();
        f.write_str(&fields.join(" and "))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::{Value, json};

    fn used(mut spec: Value, mut container: Value) -> Features {
        container["name"] = json!("c");
        spec["containers"] = json!([container]);
        Features::used_by(&serde_json::from_value(spec).unwrap())
    }

    fn profile(field: &str, kind: &str) -> Value {
        json!({"securityContext": {field: {"type": kind}}})
    }

    #[test]
    fn a_pod_needs_only_what_it_insists_on() {
        let init = |mode: &str| {
            let mount = json!({"name": "v", "mountPath": "/v", "recursiveReadOnly": mode});
            json!({"initContainers": [{"name": "i", "volumeMounts": [mount]}]})
        };
        let share = json!({"name": "v", "nfs": {"server": "s", "path": "/"}});
        let confined = profile("appArmorProfile", "RuntimeDefault");
        for (spec, fields) in [
            (
                json!({"resources": {}, "resourceClaims": [], "hostUsers": true}),
                "",
            ),
            (json!({"resourceClaims": [{"name": "c"}]}), "resourceClaims"),
            (json!({"volumes": [share]}), "nfs volumes"),
            (init("Enabled"), "recursiveReadOnly"),
            (init("IfPossible"), ""),
            (profile("seccompProfile", "RuntimeDefault"), ""),
            (confined.clone(), "appArmorProfile"),
        ] {
            assert_eq!(used(spec, json!({})).to_string(), fields);
        }
        assert!(used(confined, profile("appArmorProfile", "Unconfined")).is_empty());
    }

    #[test]
    fn an_older_agent_lacks_only_the_newer_annotations() {
        let lacking = Features::lacking("v1.36.0-pontoon.0.2.0", "process://1", |_| false);
        for (key, suits) in [("pontoon/user", true), ("pontoon/pids-limit", false)] {
            let needed = Features::default().with_annotations([key.to_owned()].iter());
            assert_eq!(needed.intersection(lacking).is_empty(), suits, "{key}");
        }
    }

    #[test]
    fn only_an_older_agent_with_the_process_runtime_lacks_seccomp_profiles() {
        let needed = used(json!({}), profile("seccompProfile", "Localhost"));
        let suits = |agent: &str, runtime: &str, names: &[String]| {
            let lacking =
                Features::lacking(agent, runtime, |name| names.iter().any(|it| it == name));
            lacking.intersection(needed).is_empty()
        };
        assert!(!suits("v1.36.0-pontoon.0.1.0", "process://1", &[]));
        assert!(suits("v1.36.0-pontoon.0.1.0", "process://1", &declared()));
        assert!(suits("v1.36.0-pontoon.0.1.0", "docker://1", &[]));
        assert!(suits("v1.36.0", "process://1", &[]));
        assert!(declared().is_sorted());
    }
}

//! From the security contexts of a pod and a container to what a runtime is asked for. Pure.
//!
//! Users and groups are in [`crate::pods::container`].

use k8s_openapi::api::core::v1::{Container, Pod, SeccompProfile};
use pontoon_runtime::{Privileges, ProcessScope, Seccomp};
use std::path::Path;

/// Which processes the containers of a pod see.
pub(crate) fn scope(pod: &Pod) -> ProcessScope {
    let spec = pod.spec.as_ref();
    if spec.and_then(|s| s.host_pid) == Some(true) {
        ProcessScope::Node
    } else if spec.and_then(|s| s.share_process_namespace) == Some(true) {
        ProcessScope::Pod
    } else {
        ProcessScope::Container
    }
}

/// What a container may do. `profiles` is the node's directory of seccomp profiles.
pub(crate) fn of(pod: &Pod, container: &Container, profiles: &Path) -> Privileges {
    let all = pod.spec.as_ref().and_then(|s| s.security_context.as_ref());
    let own = container.security_context.as_ref();
    let capabilities = own.and_then(|c| c.capabilities.as_ref());
    let privileged = own.and_then(|c| c.privileged) == Some(true);
    let profile = own
        .and_then(|c| c.seccomp_profile.as_ref())
        .or(all.and_then(|c| c.seccomp_profile.as_ref()));
    Privileges {
        privileged,
        added: capabilities.and_then(|c| c.add.clone()).unwrap_or_default(),
        dropped: capabilities
            .and_then(|c| c.drop.clone())
            .unwrap_or_default(),
        no_new_privileges: own.and_then(|c| c.allow_privilege_escalation) == Some(false),
        read_only_root: own.and_then(|c| c.read_only_root_filesystem) == Some(true),
        // A privileged container has no profile, whatever the pod says.
        seccomp: if privileged {
            Seccomp::Unconfined
        } else {
            profile.map_or(Seccomp::Unconfined, |profile| seccomp(profile, profiles))
        },
    }
}

fn seccomp(profile: &SeccompProfile, profiles: &Path) -> Seccomp {
    match (profile.type_.as_str(), &profile.localhost_profile) {
        ("RuntimeDefault", _) => Seccomp::RuntimeDefault,
        ("Localhost", Some(file)) => Seccomp::Profile(profiles.join(file)),
        _ => Seccomp::Unconfined,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    fn pod(spec: serde_json::Value) -> Pod {
        serde_json::from_value(json!({"spec": spec})).unwrap()
    }

    fn first(spec: serde_json::Value) -> Privileges {
        let pod = pod(spec);
        let container = &pod.spec.as_ref().unwrap().containers[0];
        of(&pod, container, Path::new("/profiles"))
    }

    #[test]
    fn a_pod_that_says_nothing_has_the_usual_rights() {
        let privileges = first(json!({"containers": [{"name": "a"}]}));
        assert_eq!(privileges, Privileges::default());
    }

    #[test]
    fn everything_a_container_says_is_asked_for() {
        let privileges = first(json!({
            "securityContext": {"seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{"name": "a", "securityContext": {
                "capabilities": {"add": ["NET_ADMIN"], "drop": ["ALL"]},
                "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
                "seccompProfile": {"type": "Localhost", "localhostProfile": "audit.json"},
            }}],
        }));
        let expected = Privileges {
            privileged: false,
            added: vec!["NET_ADMIN".to_owned()],
            dropped: vec!["ALL".to_owned()],
            no_new_privileges: true,
            read_only_root: true,
            seccomp: Seccomp::Profile("/profiles/audit.json".into()),
        };
        assert_eq!(privileges, expected);
    }

    #[test]
    fn a_privileged_container_has_no_profile() {
        let privileges = first(json!({
            "securityContext": {"seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{"name": "a", "securityContext": {"privileged": true}}],
        }));
        assert!(privileges.privileged);
        assert_eq!(privileges.seccomp, Seccomp::Unconfined);
    }

    #[test]
    fn pods_say_which_processes_they_see() {
        let of = |spec: serde_json::Value| scope(&pod(spec));
        assert_eq!(of(json!({"containers": []})), ProcessScope::Container);
        let shared = json!({"containers": [], "shareProcessNamespace": true});
        assert_eq!(of(shared), ProcessScope::Pod);
        assert_eq!(
            of(json!({"containers": [], "hostPID": true})),
            ProcessScope::Node
        );
    }
}

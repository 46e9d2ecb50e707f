//! The protections that a container asks for, and whether the node enforces them. A container that
//! lacks one waits with the reason.

use k8s_openapi::api::core::v1::{Container, Pod, SELinuxOptions};
use pontoon_lifecycle::internal::security;
use pontoon_runtime::{AppArmor, Capabilities, Protection, StartOptions};

use pontoon_volumes::internal::mounts::mount_path;

/// How pods named a profile before Kubernetes 1.30. The container's name follows.
const APPARMOR_ANNOTATION: &str = "container.apparmor.security.beta.kubernetes.io/";

/// A protection that a container asks for and cannot get.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unenforceable {
    #[error("{field} cannot be enforced: {why}")]
    Runtime { field: &'static str, why: String },
    #[error(
        "seLinuxOptions cannot be enforced: SELinux enforces on this node, and Pontoon gives containers no labels"
    )]
    SeLinux,
}

/// Whether the pod says `hostUsers: false`.
pub(crate) fn has_own_users(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(|spec| spec.host_users) == Some(false)
}

/// Writes them into the options of a start.
pub(crate) fn ask(
    pod: &Pod,
    container: &Container,
    runtime: &Capabilities,
    options: &mut StartOptions,
) {
    let own = container.security_context.as_ref();
    options.apparmor = apparmor(pod, container);
    options.own_users = has_own_users(pod);
    // Only without the node's root is there nothing to hide, so Kubernetes asks for both.
    options.unmasked_proc =
        options.own_users && own.and_then(|c| c.proc_mount.as_deref()) == Some("Unmasked");
    let mounts = container.volume_mounts.iter().flatten();
    let recursive = mounts.filter(|mount| match mount.recursive_read_only.as_deref() {
        Some("IfPossible") => runtime.enforces(Protection::RecursiveReadOnly).is_ok(),
        other => other == Some("Enabled"),
    });
    options.recursive_read_only = recursive.map(|one| mount_path(&one.mount_path)).collect();
}

/// Makes sure that a runtime enforces all that the options ask for.
pub(crate) fn check(options: &StartOptions, runtime: &Capabilities) -> Result<(), Unenforceable> {
    let asked = [
        (
            options.own_users,
            Protection::UserNamespace,
            "hostUsers: false",
        ),
        (
            options.apparmor.is_required(),
            Protection::AppArmor,
            "appArmorProfile",
        ),
        (
            !options.recursive_read_only.is_empty(),
            Protection::RecursiveReadOnly,
            "recursiveReadOnly",
        ),
    ];
    for (_, protection, field) in asked.into_iter().filter(|(is_asked, ..)| *is_asked) {
        let enforced = runtime.enforces(protection);
        enforced.map_err(|why| Unenforceable::Runtime {
            field,
            why: why.to_owned(),
        })?;
    }
    Ok(())
}

/// No runtime sets labels of SELinux. Where it does not enforce, they have no effect in Kubernetes
/// either.
pub(crate) fn check_selinux(
    pod: &Pod,
    container: &Container,
    enforces: impl FnOnce() -> bool,
) -> Result<(), Unenforceable> {
    let own = container.security_context.as_ref();
    let own = own.and_then(|context| context.se_linux_options.as_ref());
    let asked = own.or_else(|| security(pod)?.se_linux_options.as_ref());
    if asked.is_some_and(|asked| *asked != SELinuxOptions::default()) && enforces() {
        return Err(Unenforceable::SeLinux);
    }
    Ok(())
}

/// Whether SELinux enforces on this machine.
pub(crate) fn selinux_enforces() -> bool {
    std::fs::read("/sys/fs/selinux/enforce").is_ok_and(|mode| mode.starts_with(b"1"))
}

/// The container's field, or else its annotation, or else the pod's field: kubelet's order.
fn apparmor(pod: &Pod, container: &Container) -> AppArmor {
    let own = container.security_context.as_ref();
    let own = own.and_then(|context| context.app_armor_profile.as_ref());
    let annotation = pod.metadata.annotations.as_ref().and_then(|all| {
        let value = all.get(&format!("{APPARMOR_ANNOTATION}{}", container.name))?;
        (own.is_none() && !value.is_empty()).then_some(value.as_str())
    });
    match annotation {
        Some("runtime/default") => return AppArmor::RuntimeDefault,
        Some("unconfined") => return AppArmor::Unconfined,
        Some(name) => {
            return AppArmor::Profile(name.strip_prefix("localhost/").unwrap_or(name).into());
        }
        None => {}
    }
    let Some(field) = own.or_else(|| security(pod)?.app_armor_profile.as_ref()) else {
        return AppArmor::Unspecified;
    };
    match field.type_.as_str() {
        "Unconfined" => AppArmor::Unconfined,
        "Localhost" => AppArmor::Profile(field.localhost_profile.clone().unwrap_or_default()),
        _ => AppArmor::RuntimeDefault,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_runtime::Support;
    use serde_json::{Value, json};

    fn pod(annotation: &str, mut spec: Value, mut container: Value) -> (Pod, Container) {
        container["name"] = json!("a");
        spec["containers"] = json!([container]);
        let annotations = json!({format!("{APPARMOR_ANNOTATION}a"): annotation});
        let pod = json!({"metadata": {"annotations": annotations}, "spec": spec});
        let pod = serde_json::from_value(pod).unwrap();
        (pod, serde_json::from_value(container).unwrap())
    }

    #[test]
    fn a_profile_is_that_of_the_container_then_the_annotation_then_the_pod() {
        let field = |kind: &str| json!({"securityContext": {"appArmorProfile": {"type": kind}}});
        let of = |annotation, spec, container| {
            let (pod, container) = pod(annotation, spec, container);
            apparmor(&pod, &container)
        };
        let (default, none) = (field("RuntimeDefault"), json!({}));
        assert_eq!(of("", none.clone(), none.clone()), AppArmor::Unspecified);
        assert_eq!(
            of("", default.clone(), none.clone()),
            AppArmor::RuntimeDefault
        );
        let named = AppArmor::Profile("web".to_owned());
        assert_eq!(of("localhost/web", default.clone(), none), named);
        assert_eq!(
            of("localhost/web", default, field("Unconfined")),
            AppArmor::Unconfined
        );
    }

    #[test]
    fn a_runtime_that_says_nothing_of_a_protection_does_not_get_the_container() {
        let mount = json!({"name": "v", "mountPath": "v", "recursiveReadOnly": "Enabled"});
        let cases = [
            (
                pod("", json!({"hostUsers": false}), json!({})),
                Protection::UserNamespace,
            ),
            (
                pod("runtime/default", json!({}), json!({})),
                Protection::AppArmor,
            ),
            (
                pod("", json!({}), json!({"volumeMounts": [mount]})),
                Protection::RecursiveReadOnly,
            ),
        ];
        let silent = Capabilities::new(Vec::new());
        for ((pod, container), protection) in cases {
            let mut options = StartOptions::default();
            assert_eq!(check(&options, &silent), Ok(()));
            ask(&pod, &container, &silent, &mut options);
            assert!(check(&options, &silent).is_err(), "{protection:?}");
            let with = |support| check(&options, &silent.clone().with(protection, support));
            assert_eq!(with(Support::Yes(String::new())), Ok(()));
            let refusal = with(Support::No("old kernel".to_owned()))
                .unwrap_err()
                .to_string();
            assert!(
                refusal.ends_with("cannot be enforced: old kernel"),
                "{refusal}"
            );
        }
    }

    #[test]
    fn labels_of_selinux_hold_a_container_back_only_where_it_enforces() {
        let verdict = |options: Value, enforces: bool| {
            let spec = json!({"securityContext": {"seLinuxOptions": options}});
            let (pod, container) = pod("", spec, json!({}));
            check_selinux(&pod, &container, || enforces).is_ok()
        };
        assert!(!verdict(json!({"level": "s0:c1"}), true));
        assert!(verdict(json!({"level": "s0:c1"}), false) && verdict(json!({}), true));
    }
}

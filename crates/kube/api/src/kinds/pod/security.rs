//! Security contexts, and what the host's namespaces exclude.

use super::volumes;
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::core::v1::{
    AppArmorProfile, Container, PodSpec, SeccompProfile, SecurityContext, Sysctl,
};
use std::collections::BTreeSet;

const PROFILES: &[&str] = &["Localhost", "RuntimeDefault", "Unconfined"];

/// User and group numbers Kubernetes accepts.
pub(super) fn identity(id: Option<i64>, field: &Path<'_>, errors: &mut Errors) {
    if id.is_some_and(|id| !(0..=i64::from(i32::MAX)).contains(&id)) {
        errors.invalid(field, id, "must be between 0 and 2147483647, inclusive");
    }
}

/// Finds what is wrong with a pod's security context.
pub(super) fn pod(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let Some(context) = &spec.security_context else {
        return;
    };
    let field = path.child("securityContext");
    identity(context.fs_group, &field.child("fsGroup"), errors);
    identity(context.run_as_user, &field.child("runAsUser"), errors);
    identity(context.run_as_group, &field.child("runAsGroup"), errors);
    let groups = field.child("supplementalGroups");
    for (index, group) in context.supplemental_groups.iter().flatten().enumerate() {
        identity(Some(*group), &groups.index(index), errors);
    }
    if spec.share_process_namespace == Some(true) && spec.host_pid == Some(true) {
        // Kubernetes keeps this field with the context.
        let field = field.child("shareProcessNamespace");
        let detail = "ShareProcessNamespace and HostPID cannot both be enabled";
        errors.invalid(&field, true, detail);
    }
    let parameters = context.sysctls.as_deref().unwrap_or_default();
    sysctls(parameters, spec, &field.child("sysctls"), errors);
    if let Some(policy) = &context.fs_group_change_policy {
        let known = ["Always", "OnRootMismatch"];
        errors.check_choice(&field.child("fsGroupChangePolicy"), policy, &known);
    }
    seccomp(context.seccomp_profile.as_ref(), &field, errors);
    app_armor(context.app_armor_profile.as_ref(), &field, errors);
    if let Some(policy) = &context.supplemental_groups_policy {
        let field = field.child("supplementalGroupsPolicy");
        errors.check_choice(&field, policy, &["Merge", "Strict"]);
    }
    if let Some(policy) = &context.se_linux_change_policy {
        let known = ["MountOption", "Recursive"];
        errors.check_choice(&field.child("seLinuxChangePolicy"), policy, &known);
    }
}

/// Kernel parameters that belong to a namespace of the pod's; in the host's they would be the
/// host's.
fn sysctls(sysctls: &[Sysctl], spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let mut names = BTreeSet::new();
    for (index, sysctl) in sysctls.iter().enumerate() {
        let path = path.index(index);
        let field = path.child("name");
        let name = sysctl.name.as_str();
        let problems = format::sysctl_name(name);
        if name.is_empty() {
            errors.required(&field, "");
        } else if !problems.is_empty() {
            validation::each(errors, &field, name, problems);
        } else if names.contains(name) {
            errors.duplicate(&field, name);
        }
        names.insert(name);
        let dotted = name.replace('/', ".");
        let of = |starts: &[&str]| starts.iter().any(|start| dotted.starts_with(start));
        let shared = if spec.host_network == Some(true) && of(&["net."]) {
            "hostNetwork"
        } else if spec.host_ipc == Some(true)
            && of(&["kernel.shm", "kernel.msg", "kernel.sem", "fs.mqueue."])
        {
            "hostIPC"
        } else {
            continue;
        };
        let detail = format!("may not be specified when '{shared}' is true");
        errors.invalid(&field, name, detail);
    }
}

/// A pod with users of its own cannot share the host's other namespaces.
pub(super) fn host_users(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    if spec.host_users != Some(false) {
        return;
    }
    let detail = "when `hostUsers` is false";
    // Kubernetes writes two of these fields with a capital.
    let shared = [
        ("hostNetwork", spec.host_network == Some(true)),
        ("HostPID", spec.host_pid == Some(true)),
        ("HostIPC", spec.host_ipc == Some(true)),
    ];
    errors.forbid_set(path, &shared, detail);
    for (name, list) in super::containers::lists(spec) {
        let field = path.child(name);
        for (index, container) in list.iter().enumerate() {
            if container
                .volume_devices
                .as_ref()
                .is_some_and(|list| !list.is_empty())
            {
                let path = field.index(index);
                errors.forbidden(&path.child("volumeDevices"), detail);
            }
        }
    }
}

fn seccomp(profile: Option<&SeccompProfile>, context: &Path<'_>, errors: &mut Errors) {
    let Some(profile) = profile else { return };
    let path = &context.child("seccompProfile");
    let local = profile.localhost_profile.as_deref();
    self::profile(&profile.type_, "seccomp", path, errors);
    let field = path.child("localhostProfile");
    match (profile.type_.as_str(), local) {
        ("Localhost", None) => {
            let detail = "must be set when seccomp type is Localhost";
            errors.required(&field, detail);
        }
        ("Localhost", Some(local)) => volumes::descending(local, &field, errors),
        (_, Some(_)) => {
            let detail = "can only be set when seccomp type is Localhost";
            errors.invalid(&field, profile, detail);
        }
        (_, None) => {}
    }
}

/// Longest path of a file on Linux, in bytes.
const PATH_BYTES: usize = 4095;

fn app_armor(profile: Option<&AppArmorProfile>, context: &Path<'_>, errors: &mut Errors) {
    let Some(profile) = profile else { return };
    let path = &context.child("appArmorProfile");
    let local = profile.localhost_profile.as_deref();
    self::profile(&profile.type_, "appArmor", path, errors);
    let field = path.child("localhostProfile");
    match (profile.type_.as_str(), local) {
        ("Localhost", None | Some("")) => {
            let detail = "must be set when AppArmor type is Localhost";
            errors.required(&field, detail);
        }
        ("Localhost", Some(local)) => {
            if local.trim() != local {
                let detail = "must not be padded with whitespace";
                errors.invalid(&field, local, detail);
            }
            errors.check_length(&field, local, PATH_BYTES);
        }
        ("RuntimeDefault" | "Unconfined", Some(local)) => {
            let detail = "can only be set when AppArmor type is Localhost";
            errors.invalid(&field, local, detail);
        }
        _ => {}
    }
}

fn profile(kind: &str, what: &str, path: &Path<'_>, errors: &mut Errors) {
    let field = path.child("type");
    if kind.is_empty() {
        let detail = format!("type is required when {what}Profile is set");
        errors.required(&field, &detail);
    } else {
        errors.check_choice(&field, kind, PROFILES);
    }
}

/// Finds what is wrong with a container's security context.
pub(super) fn container(
    container: &Container,
    spec: &PodSpec,
    path: &Path<'_>,
    errors: &mut Errors,
) {
    let Some(context) = &container.security_context else {
        return;
    };
    let path = path.child("securityContext");
    identity(context.run_as_user, &path.child("runAsUser"), errors);
    identity(context.run_as_group, &path.child("runAsGroup"), errors);
    if let Some(mount) = &context.proc_mount {
        let field = path.child("procMount");
        errors.check_choice(&field, mount, &["Default", "Unmasked"]);
        if mount == "Unmasked" && spec.host_users != Some(false) {
            let detail = "`hostUsers` must be false to use `Unmasked`";
            errors.invalid(&field, mount, detail);
        }
    }
    seccomp(context.seccomp_profile.as_ref(), &path, errors);
    if context.allow_privilege_escalation == Some(false) {
        contradiction(context, &path, errors);
    }
    app_armor(context.app_armor_profile.as_ref(), &path, errors);
}

fn contradiction(context: &SecurityContext, path: &Path<'_>, errors: &mut Errors) {
    if context.privileged == Some(true) {
        let detail = "cannot set `allowPrivilegeEscalation` to false and `privileged` to true";
        errors.invalid(path, context, detail);
    }
    let added = context
        .capabilities
        .iter()
        .filter_map(|capabilities| capabilities.add.as_ref())
        .flatten();
    if added.into_iter().any(|name| name == "CAP_SYS_ADMIN") {
        let detail =
            "cannot set `allowPrivilegeEscalation` to false and `capabilities.Add` CAP_SYS_ADMIN";
        errors.invalid(path, context, detail);
    }
}

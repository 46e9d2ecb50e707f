//! What a pod may ask for on the operating system that it names.

use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path};
use k8s_openapi::api::core::v1::{PodSpec, SecurityContext};

const WINDOWS: &str = "cannot be set for a windows pod";

/// Finds what the pod's operating system does not have.
pub(super) fn validate(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let Some(system) = &spec.os else { return };
    let field = path.child("os");
    match system.name.as_str() {
        "" => errors.required(&field.child("name"), ""),
        "linux" => linux(spec, path, errors),
        "windows" => windows(spec, path, errors),
        other => errors.not_supported(&field, other, &["linux", "windows"]),
    }
}

fn linux(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let detail = "windows options cannot be set for a linux pod";
    let pod = spec.security_context.as_ref();
    if pod.is_some_and(|context| context.windows_options.is_some()) {
        let path = path.child("securityContext");
        errors.forbidden(&path.child("windowsOptions"), detail);
    }
    each_context(spec, path, |context, path| {
        if context.windows_options.is_some() {
            errors.forbidden(&path.child("windowsOptions"), detail);
        }
    });
}

fn windows(spec: &PodSpec, path: &Path<'_>, errors: &mut Errors) {
    let fields = [
        ("hostUsers", spec.host_users.is_some()),
        ("hostPID", spec.host_pid == Some(true)),
        ("hostIPC", spec.host_ipc == Some(true)),
        (
            "shareProcessNamespace",
            spec.share_process_namespace.is_some(),
        ),
        ("resources", spec.resources.is_some()),
    ];
    errors.forbid_set(path, &fields, WINDOWS);
    if let Some(context) = &spec.security_context {
        let sysctls = context.sysctls.as_ref();
        let fields = [
            ("appArmorProfile", context.app_armor_profile.is_some()),
            ("seLinuxOptions", context.se_linux_options.is_some()),
            ("seccompProfile", context.seccomp_profile.is_some()),
            ("fsGroup", context.fs_group.is_some()),
            (
                "fsGroupChangePolicy",
                context.fs_group_change_policy.is_some(),
            ),
            ("sysctls", sysctls.is_some_and(|list| !list.is_empty())),
            ("runAsUser", context.run_as_user.is_some()),
            ("runAsGroup", context.run_as_group.is_some()),
            ("supplementalGroups", context.supplemental_groups.is_some()),
            (
                "supplementalGroupsPolicy",
                context.supplemental_groups_policy.is_some(),
            ),
            (
                "seLinuxChangePolicy",
                context.se_linux_change_policy.is_some(),
            ),
        ];
        errors.forbid_set(&path.child("securityContext"), &fields, WINDOWS);
    }
    each_context(spec, path, |context, path| {
        let escalation = context.allow_privilege_escalation.is_some();
        let read_only = context.read_only_root_filesystem.is_some();
        let fields = [
            ("appArmorProfile", context.app_armor_profile.is_some()),
            ("seLinuxOptions", context.se_linux_options.is_some()),
            ("seccompProfile", context.seccomp_profile.is_some()),
            ("capabilities", context.capabilities.is_some()),
            ("readOnlyRootFilesystem", read_only),
            ("privileged", context.privileged.is_some()),
            ("allowPrivilegeEscalation", escalation),
            ("procMount", context.proc_mount.is_some()),
            ("runAsUser", context.run_as_user.is_some()),
            ("runAsGroup", context.run_as_group.is_some()),
        ];
        errors.forbid_set(path, &fields, WINDOWS);
    });
}

fn each_context(
    spec: &PodSpec,
    path: &Path<'_>,
    mut look: impl FnMut(&SecurityContext, &Path<'_>),
) {
    for (list, index, context) in contexts(spec) {
        if let Some(context) = context {
            look(
                context,
                &path.child(list).index(index).child("securityContext"),
            );
        }
    }
}

/// The security context of each container, with the name of its list and its index there.
pub(super) fn contexts(
    spec: &PodSpec,
) -> impl Iterator<Item = (&'static str, usize, Option<&SecurityContext>)> {
    let init = spec.init_containers.iter().flatten().enumerate();
    let main = spec.containers.iter().enumerate();
    let ephemeral = spec.ephemeral_containers.iter().flatten().enumerate();
    let init = init.map(|(at, it)| ("initContainers", at, it.security_context.as_ref()));
    init.chain(main.map(|(at, it)| ("containers", at, it.security_context.as_ref())))
        .chain(ephemeral.map(|(at, it)| ("ephemeralContainers", at, it.security_context.as_ref())))
}

//! What protects a container, found before its attempt begins. A container whose protection is
//! missing is refused, and the same attempt can start once it is there.

use oci_spec::runtime::LinuxSeccomp;
use pontoon_runtime::oci::capabilities::{self, CapabilitySet};
use pontoon_runtime::oci::{apparmor, seccomp};
use pontoon_runtime::{ContainerSpec, RuntimeError, Seccomp, Stage, StartOptions};

use super::{Inner, unavailable, users};
use crate::layout::SandboxDirectory;
use crate::plan::Users;

/// What the shim cannot find by itself.
pub(super) struct Protections {
    pub users: Option<Users>,
    pub apparmor: Option<String>,
    pub seccomp: Option<LinuxSeccomp>,
}

/// Blocks.
///
/// # Errors
/// [`RuntimeError::NotPermitted`] for a protection that cannot be enforced.
pub(super) fn of(
    inner: &Inner,
    sandbox: &SandboxDirectory,
    spec: &ContainerSpec,
    options: &StartOptions,
    is_image: bool,
) -> Result<Protections, RuntimeError> {
    let privileges = &spec.privileges;
    let users = users::of(sandbox).map_err(|error| unavailable("users.json", error))?;
    let refusal = match (&users, is_image) {
        (Some(_), false) => {
            Some("hostUsers: false cannot be enforced for image: host, which has the node's files")
        }
        (None, _) if options.own_users => Some(
            "hostUsers: false cannot be enforced: the pod was made without a user namespace; delete it",
        ),
        _ if privileges.read_only_root && !inner.isolation.mount => Some(
            "readOnlyRootFilesystem cannot be enforced: the agent may not make mount namespaces",
        ),
        // libcontainer would run this program of the image before the last rights are dropped.
        _ if options
            .edits
            .hooks
            .iter()
            .any(|it| it.stage == Stage::StartContainer) =>
        {
            Some(
                "a device has a startContainer hook, which the runtime process does not run; use containerd",
            )
        }
        _ => None,
    };
    if let Some(message) = refusal.map(str::to_owned) {
        return Err(RuntimeError::NotPermitted { message });
    }
    let mut profile = None;
    if let Seccomp::Profile(_) = privileges.seccomp {
        // The shim refuses a capability that does not exist.
        let held = capabilities::wanted_above(CapabilitySet::ALL, privileges);
        profile = seccomp::load(privileges, held.unwrap_or(CapabilitySet::NONE))?;
    }
    // A program of the node gets a profile only if its pod asks for one.
    let apparmor = match is_image || options.apparmor.is_required() {
        true => apparmor::choose(&options.apparmor, privileges.privileged)?,
        false => None,
    };
    Ok(Protections {
        users,
        apparmor,
        seccomp: profile.filter(|_| !is_image),
    })
}

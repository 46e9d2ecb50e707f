//! What a program may do beyond its user's rights: capabilities, and gaining more of them.

use nix::errno::Errno;
use pontoon_runtime::Seccomp;

use crate::capabilities::{self, Set};
use crate::plan::{Identity, StartFailure};
use crate::{seccomp, syscall};

/// The rights of a program that is about to be executed. They are taken in two steps, because a
/// change of user needs capabilities.
pub(super) struct Rights {
    capabilities: Option<Set>,
    no_new_privileges: bool,
}

impl Rights {
    /// Takes away for good what the program must not have, but leaves it to this process.
    pub(super) fn bound(identity: &Identity) -> Result<Self, StartFailure> {
        let (asked, is_image) = (&identity.privileges, identity.image_user.is_some());
        let capabilities =
            capabilities::wanted(asked, is_image).map_err(|error| StartFailure::Preparation {
                message: error.to_string(),
            })?;
        if let Some(wanted) = capabilities {
            match syscall::bound_capabilities(wanted) {
                // An agent without root has none to give. What stays is told as a warning of the
                // container.
                Err(Errno::EPERM) if !is_image => {}
                bounded => bounded.map_err(failed("capabilities"))?,
            }
        }
        // Here, because without this capability a filter would also forbid to gain privileges.
        if is_image && asked.seccomp == Seccomp::RuntimeDefault {
            let mut filter = seccomp::runtime_default(capabilities.unwrap_or(Set(0)));
            syscall::filter_calls(&mut filter).map_err(failed("seccompProfile"))?;
        }
        Ok(Self {
            capabilities,
            no_new_privileges: asked.no_new_privileges,
        })
    }

    /// Lets go of everything else.
    pub(super) fn drop_others(self) -> Result<(), StartFailure> {
        if let Some(wanted) = self.capabilities {
            syscall::keep_capabilities(wanted).map_err(failed("capabilities"))?;
        }
        if self.no_new_privileges {
            nix::sys::prctl::set_no_new_privs().map_err(failed("no new privileges"))?;
        }
        Ok(())
    }
}

fn failed(what: &'static str) -> impl Fn(Errno) -> StartFailure {
    move |errno| StartFailure::preparation(what, errno.desc())
}

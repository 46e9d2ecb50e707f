//! Entering with no thread left in the machine's network.

use super::{EnterError, Entered, Options, enter_users_and_mounts, join};
use nix::sched::CloneFlags;

/// Moves the process into the namespaces of the state directory's holder, which is started if there is none.
///
/// # Errors
/// [`EnterError::Forbidden`] where user namespaces are not allowed; the process is then where it was, and may go on without.
#[deprecated(note = "use `enter_node`")]
pub fn enter(options: &Options) -> Result<Entered, EnterError> {
    let (entered, _) = enter_users_and_mounts(options)?;
    join(entered.holder, "net", CloneFlags::CLONE_NEWNET)?;
    Ok(entered)
}

impl Entered {
    /// What pods lack in namespaces of our own, a sentence each: for [`crate::linux::Config::lacks`].
    #[must_use]
    pub fn lacks(&self) -> Vec<String> {
        let ports = "Node ports and host ports are reached from pods and the node only, not from this machine.";
        self.outbound
            .lacks()
            .into_iter()
            .chain([ports.to_owned()])
            .collect()
    }
}

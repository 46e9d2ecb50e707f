//! Ephemeral containers. They run once, wait for no init container, and count for neither phase
//! nor readiness.

use crate::machine::Machine;
use crate::slot::{Role, Slot};
use k8s_openapi::api::core::v1::{Container, EphemeralContainer, Pod};

/// Those of a pod.
pub fn of(pod: &Pod) -> impl Iterator<Item = &EphemeralContainer> {
    pod.spec
        .iter()
        .flat_map(|spec| spec.ephemeral_containers.iter().flatten())
}

/// All of it but its target.
#[must_use]
pub fn as_container(ephemeral: &EphemeralContainer) -> Container {
    serde_json::to_value(ephemeral)
        .and_then(serde_json::from_value)
        .expect("both types have the same fields")
}

impl Machine {
    /// Gives a slot to each that has none.
    pub(crate) fn add_ephemeral(&mut self) {
        for wanted in of(&self.pod) {
            if self.slots.iter().all(|slot| slot.name != wanted.name) {
                let container = as_container(wanted);
                self.slots.push(Slot {
                    role: Role::Ephemeral,
                    ..Slot::new(&container, false)
                });
                self.ephemeral.push(container);
            }
        }
    }
}

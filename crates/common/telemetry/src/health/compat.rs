//! Forms that released programs call.

use super::{Health, Probe};
use parking_lot::RwLock;
use std::sync::Arc;

impl Health {
    /// Adds a check that fails with the reason `why` until the returned [`Switch`] changes it.
    #[deprecated(note = "use `add`")]
    pub fn add_switch(&self, probe: Probe, name: &'static str, why: &str) -> Switch {
        let state = Arc::new(RwLock::new(Err(why.to_owned())));
        let read = Arc::clone(&state);
        self.add(probe, name, move || read.read().clone());
        Switch { state }
    }
}

/// Turns one check on and off. The component that knows the state holds it.
#[derive(Debug, Clone)]
pub struct Switch {
    state: Arc<RwLock<Result<(), String>>>,
}

impl Switch {
    /// The check passes from now on.
    pub fn pass(&self) {
        *self.state.write() = Ok(());
    }

    /// The check fails from now on.
    pub fn fail(&self, why: &str) {
        *self.state.write() = Err(why.to_owned());
    }
}

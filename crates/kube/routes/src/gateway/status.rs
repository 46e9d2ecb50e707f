//! The status of a Gateway or a ListenerSet.

use super::OpenParent;
use super::conditions::{Fault, condition};
use super::listeners::Listener;
use super::spec::ListenerSpec;
use crate::compile::Compiler;
use crate::object::Kind;
use serde_json::{Value, json};

impl OpenParent {
    pub(super) fn report(&self, compiler: &mut Compiler<'_>) {
        let name = &self.parent.name;
        for (spec, listener) in self.with_specs() {
            for fault in listener.refused.iter().chain(&listener.unresolved) {
                compiler.complain(name, format!("listener {}: {}", spec.name, fault.message));
            }
        }
        if let Err(fault) = &self.address {
            compiler.complain(name, fault.message.clone());
        }
        if self.parent.object.spec.tls.backend.is_some() {
            compiler.complain(
                name,
                "spec.tls.backend is not supported and has no effect".to_owned(),
            );
        }
        compiler.report(name).status = self.status();
    }

    pub(super) fn is_accepted(&self) -> bool {
        self.refused.is_none() && !self.listeners.iter().all(|it| self.is_invalid(it))
    }

    fn status(&self) -> Value {
        let metadata = &self.parent.object.metadata;
        let invalid = self.with_specs().filter(|(_, it)| self.is_invalid(it));
        let invalid: Vec<&str> = invalid.map(|(spec, _)| &*spec.name).collect();
        let partly = Fault::new(
            "ListenersNotValid",
            format!("these listeners are not valid: {}", invalid.join(", ")),
        );
        let accepted = if self.refused.is_some() || invalid.is_empty() {
            condition("Accepted", self.refused.as_ref(), metadata)
        } else if self.is_accepted() {
            partly.asserted("Accepted", metadata)
        } else {
            condition("Accepted", Some(&partly), metadata)
        };
        let reason = if self.is_set() {
            partly.reason
        } else {
            "Invalid"
        };
        let idle = self.listeners.iter().all(|it| it.place.is_none());
        let idle = idle.then(|| Fault::new(reason, "no listener is served"));
        let programmed = condition(
            "Programmed",
            self.address.as_ref().err().or(idle.as_ref()),
            metadata,
        );
        let listeners: Value = self
            .with_specs()
            .map(|(spec, listener)| listener.status(spec, &self.parent))
            .collect();
        let mut status = json!({"conditions": [accepted, programmed], "listeners": listeners});
        if !self.is_set() {
            status["addresses"] = match self.address {
                Ok(None) => Value::Null,
                Ok(Some(address)) => json!([{"type": "IPAddress", "value": address}]),
                Err(_) => json!([]),
            };
        }
        // A definition from before ListenerSets would prune the field, and it would be written for ever.
        if self.parent.object.spec.allowed_listeners.is_some() {
            status["attachedListenerSets"] = self.sets.into();
        }
        status
    }

    /// In a ListenerSet, a listener without a usable certificate counts too.
    fn is_invalid(&self, listener: &Listener) -> bool {
        listener.refused.is_some()
            || (self.is_set() && listener.place.is_none() && listener.unresolved.is_some())
    }

    fn is_set(&self) -> bool {
        self.parent.name.kind == Kind::ListenerSet
    }

    fn with_specs(&self) -> impl Iterator<Item = (&ListenerSpec, &Listener)> {
        self.parent.listeners().iter().zip(&self.listeners)
    }
}

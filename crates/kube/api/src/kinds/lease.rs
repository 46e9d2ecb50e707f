//! Lease: who holds a role, and until when.

use super::typed::Definition;
use crate::kind::{Behaviour, Column, Descriptor};
use crate::kinds::checks::Checks as _;
use crate::validation::{self, Errors, Path, format};
use k8s_openapi::api::coordination::v1::Lease;
use serde_json::Value;

/// The one rule of coordinated elections that Kubernetes defines (KEP-4355).
const ELECTION: &str = "OldestEmulationVersion";

pub(super) struct Leases;

static DESCRIPTOR: Descriptor = Descriptor {
    columns: &[
        Column::NAME,
        Column::text("Holder", "Who holds it."),
        Column::AGE,
    ],
    ..Descriptor::of::<Lease>("lease")
};

impl Definition for Leases {
    type Object = Lease;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const FINALIZER_DOMAINS: bool = false;
    const BEHAVIOUR: Behaviour = Behaviour {
        created_by_update: true,
        needs_version: true,
        ..Behaviour::ORIGINAL
    };

    fn default(object: &mut Lease) {
        object.spec.get_or_insert_default();
    }

    fn validate(object: &Lease, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        if let Some(seconds) = spec.lease_duration_seconds.filter(|seconds| *seconds <= 0) {
            errors.invalid(
                &path.child("leaseDurationSeconds"),
                seconds,
                "must be greater than 0",
            );
        }
        let transitions = spec.lease_transitions.unwrap_or(0);
        validation::non_negative(errors, &path.child("leaseTransitions"), transitions.into());
        // An empty holder is fine: who gives a lease up writes it so.
        let strategy = spec.strategy.as_deref();
        if let Some(strategy) = strategy {
            self::strategy(strategy, &path.child("strategy"), errors);
        }
        let preferred = spec.preferred_holder.as_deref().unwrap_or("");
        if !preferred.is_empty() && strategy.unwrap_or("").is_empty() {
            errors.forbidden(
                &path.child("preferredHolder"),
                "may only be specified if `strategy` is defined",
            );
        }
    }

    fn cells(object: &Lease) -> Vec<Value> {
        let holder = object
            .spec
            .as_ref()
            .and_then(|spec| spec.holder_identity.clone())
            .unwrap_or_default();
        vec![holder.into()]
    }
}

/// How a coordinated election picks its leader: by Kubernetes' own rule, or by one with a domain.
fn strategy(strategy: &str, path: &Path<'_>, errors: &mut Errors) {
    // Kubernetes names the field twice.
    let field = path.child("strategy");
    if strategy.contains('/') {
        errors.check_format(&field, strategy, format::qualified_name);
    } else if strategy != ELECTION {
        errors.not_supported(&field, strategy, &[ELECTION]);
    }
}

//! ResourceClaim, which asks for devices, and ResourceClaimTemplate, which gives each pod its own.

use super::{claim_status, requests};
use crate::device_claim::{allocation, consumers};
use crate::kind::{Behaviour, Column, Descriptor, Part, Subresource};
use crate::kinds::metadata;
use crate::kinds::typed::Definition;
use crate::validation::{self, Errors, FieldError, Path};
use k8s_openapi::api::resource::v1::{ResourceClaim, ResourceClaimStatus, ResourceClaimTemplate};
use serde_json::Value;

pub(in crate::kinds) struct Claims;
pub(in crate::kinds) struct ClaimTemplates;

impl Definition for Claims {
    type Object = ResourceClaim;

    const DESCRIPTOR: &'static Descriptor = &Descriptor {
        columns: &[
            Column::NAME,
            Column::text("State", "Whether it has devices, and users."),
            Column::AGE,
        ],
        subresources: &[Subresource::status("ResourceClaim")],
        ..Descriptor::of::<ResourceClaim>("resourceclaim")
    };
    const BEHAVIOUR: Behaviour = super::BEHAVIOUR;

    fn default(claim: &mut ResourceClaim) {
        requests::default(&mut claim.spec);
        if let Some(allocation) = &mut claim.status.get_or_insert_default().allocation {
            let devices = allocation.devices.get_or_insert_default();
            for result in devices.results.iter_mut().flatten() {
                requests::default_tolerations(&mut result.tolerations);
            }
        }
    }

    fn prepare_create(claim: &mut ResourceClaim) {
        claim.status = Some(ResourceClaimStatus::default());
    }

    fn prepare_update(claim: &mut ResourceClaim, old: &ResourceClaim, part: Part) {
        if part != Part::Status {
            return claim.status.clone_from(&old.status);
        }
        claim.spec.clone_from(&old.spec);
        metadata::keep(&mut claim.metadata, &old.metadata);
        claim_status::drop_deallocated(claim, old);
    }

    fn validate_create(claim: &ResourceClaim, errors: &mut Errors) {
        requests::validate(&claim.spec, &Path::new("spec.devices"), errors);
    }

    fn validate_update(new: &ResourceClaim, old: &ResourceClaim, part: Part, errors: &mut Errors) {
        validation::immutable(errors, &Path::new("spec"), &new.spec, &old.spec);
        if part == Part::Status {
            claim_status::validate(new, old, errors);
        }
    }

    fn cells(claim: &ResourceClaim) -> Vec<Value> {
        let is_deleted = claim.metadata.deletion_timestamp.is_some();
        let states = [
            is_deleted.then_some("deleted"),
            allocation(claim)
                .map(|_| "allocated")
                .or((!is_deleted).then_some("pending")),
            consumers(claim).first().map(|_| "reserved"),
        ];
        let states: Vec<&str> = states.into_iter().flatten().collect();
        vec![states.join(",").into()]
    }
}

impl Definition for ClaimTemplates {
    type Object = ResourceClaimTemplate;

    const DESCRIPTOR: &'static Descriptor =
        &Descriptor::of::<ResourceClaimTemplate>("resourceclaimtemplate");
    const BEHAVIOUR: Behaviour = super::BEHAVIOUR;

    fn refused_zeros(body: &Value) -> Errors {
        let (given, path) = (&body["spec"]["metadata"], Path::new("spec.metadata"));
        ["ownerReferences", "finalizers", "managedFields"]
            .into_iter()
            .filter(|name| given[*name].as_array().is_some_and(Vec::is_empty))
            .map(|name| FieldError::forbidden(&path.child(name), "cannot be set"))
            .collect()
    }

    fn default(template: &mut Self::Object) {
        template.spec.metadata.get_or_insert_default();
        requests::default(&mut template.spec.spec);
    }

    fn validate(template: &Self::Object, errors: &mut Errors) {
        if let Some(given) = &template.spec.metadata {
            metadata::of_claim_template(given, &Path::new("spec.metadata"), errors);
        }
        requests::validate(&template.spec.spec, &Path::new("spec.spec.devices"), errors);
    }

    fn validate_update(new: &Self::Object, old: &Self::Object, _: Part, errors: &mut Errors) {
        validation::immutable(errors, &Path::new("spec"), &new.spec, &old.spec);
    }
}

//! PodDisruptionBudget: how many pods evictions must leave.

use super::typed::{Definition, spec_and_status};
use super::{conditions, label_selector, workload};
use crate::kind::{Behaviour, Column, Descriptor, Subresource};
use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path, format};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

pub(super) struct DisruptionBudgets;

static DESCRIPTOR: Descriptor = Descriptor {
    short_names: &["pdb"],
    subresources: &[Subresource::status("PodDisruptionBudget")],
    columns: &[
        Column::NAME,
        Column::text("Min Available", "Pods that must stay healthy."),
        Column::text("Max Unavailable", "Pods that may be missing."),
        Column::integer("Allowed Disruptions", "Pods that may be evicted now."),
        Column::AGE,
    ],
    ..Descriptor::of::<PodDisruptionBudget>("poddisruptionbudget")
};

impl Definition for DisruptionBudgets {
    type Object = PodDisruptionBudget;

    const DESCRIPTOR: &'static Descriptor = &DESCRIPTOR;
    const FINALIZER_DOMAINS: bool = false;
    const BEHAVIOUR: Behaviour = Behaviour {
        needs_version: true,
        ..Behaviour::USUAL
    };
    const GENERATION: bool = true;

    spec_and_status!();

    fn name(name: &str) -> Vec<String> {
        format::path_segment(name)
    }

    fn validate_status(object: &PodDisruptionBudget, errors: &mut Errors) {
        let Some(status) = &object.status else { return };
        conditions::validate(status.conditions.as_deref().unwrap_or_default(), errors);
        let counts = [
            ("disruptionsAllowed", status.disruptions_allowed),
            ("currentHealthy", status.current_healthy),
            ("desiredHealthy", status.desired_healthy),
            ("expectedPods", status.expected_pods),
        ];
        workload::non_negative(&Path::new("status"), &counts, errors);
    }

    fn complete(object: &mut PodDisruptionBudget, _old: Option<&PodDisruptionBudget>) -> Errors {
        // Clients require the counts, also before the controller has written them.
        let status = object.status.get_or_insert_default();
        for count in [
            &mut status.current_healthy,
            &mut status.desired_healthy,
            &mut status.disruptions_allowed,
            &mut status.expected_pods,
        ] {
            count.get_or_insert(0);
        }
        Errors::new()
    }

    fn validate(object: &PodDisruptionBudget, errors: &mut Errors) {
        let Some(spec) = &object.spec else { return };
        let path = Path::new("spec");
        if spec.min_available.is_some() && spec.max_unavailable.is_some() {
            errors.invalid(
                &path,
                spec,
                "minAvailable and maxUnavailable cannot be both set",
            );
        }
        for (name, value) in [
            ("minAvailable", &spec.min_available),
            ("maxUnavailable", &spec.max_unavailable),
        ] {
            if let Some(value) = value {
                workload::portion(value, &path.child(name), errors);
            }
        }
        if let Some(selector) = &spec.selector {
            label_selector::validate(selector, &path.child("selector"), errors);
        }
        if let Some(policy) = spec.unhealthy_pod_eviction_policy.as_deref() {
            workload::choice(
                Some(policy),
                &path.child("unhealthyPodEvictionPolicy"),
                &["AlwaysAllow", "IfHealthyBudget"],
                errors,
            );
        }
    }

    fn cells(object: &PodDisruptionBudget) -> Vec<Value> {
        let spec = object.spec.clone().unwrap_or_default();
        let shown = |value: Option<IntOrString>| match value {
            Some(IntOrString::Int(count)) => count.to_string().into(),
            Some(IntOrString::String(share)) => share.into(),
            None => Value::from("N/A"),
        };
        let allowed = object
            .status
            .as_ref()
            .and_then(|status| status.disruptions_allowed);
        vec![
            shown(spec.min_available),
            shown(spec.max_unavailable),
            allowed.unwrap_or(0).into(),
        ]
    }
}

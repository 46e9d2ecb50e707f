//! A container that has ended for good stays so in its pod's status.
//!
//! Source: `ValidateContainerStateTransition` in Kubernetes' `pkg/apis/core/validation`.

use crate::kinds::checks::Checks as _;
use crate::validation::{Errors, Path};
use k8s_openapi::api::core::v1::{Container, ContainerStatus, PodSpec, PodStatus};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn validate(spec: &PodSpec, new: &PodStatus, old: &PodStatus, errors: &mut Errors) {
    let all = || super::containers::all(spec);
    let mut rules = all().flat_map(|it| it.restart_policy_rules.iter().flatten());
    let may_restart_all = rules.any(|rule| rule.action == "RestartAllContainers");
    let containers: BTreeMap<_, _> = all().map(|it| (&it.name, it)).collect();
    let ephemeral = spec.ephemeral_containers.iter().flatten();
    let ephemeral: BTreeSet<_> = ephemeral.map(|it| &it.name).collect();
    let is_final = |name: &String, code: i32| match containers.get(name) {
        Some(container) => !may_restart_all && !restarts(container, spec, code),
        None => ephemeral.contains(name),
    };
    for ((field, new), (_, old)) in lists(new).into_iter().zip(lists(old)) {
        let living = new.iter().filter(|it| exit_code(it).is_none());
        let living: BTreeSet<_> = living.map(|it| &it.name).collect();
        for (index, old) in old.iter().enumerate() {
            if living.contains(&old.name)
                && exit_code(old).is_some_and(|code| is_final(&old.name, code))
            {
                let (field, detail) = (
                    Path::new(field),
                    "may not be transitioned to non-terminated state",
                );
                errors.forbidden(&field.index(index).child("state"), detail);
            }
        }
    }
}

pub(super) fn lists(status: &PodStatus) -> [(&'static str, &[ContainerStatus]); 3] {
    [
        ("status.containerStatuses", &status.container_statuses),
        (
            "status.initContainerStatuses",
            &status.init_container_statuses,
        ),
        (
            "status.ephemeralContainerStatuses",
            &status.ephemeral_container_statuses,
        ),
    ]
    .map(|(field, list)| (field, list.as_deref().unwrap_or_default()))
}

fn exit_code(status: &ContainerStatus) -> Option<i32> {
    Some(status.state.as_ref()?.terminated.as_ref()?.exit_code)
}

fn restarts(container: &Container, spec: &PodSpec, code: i32) -> bool {
    let rules = container.restart_policy_rules.iter().flatten();
    let by_rule = rules
        .filter_map(|rule| rule.exit_codes.as_ref())
        .any(|codes| {
            let is_listed = codes.values.iter().flatten().any(|it| *it == code);
            is_listed == (codes.operator == "In")
        });
    let policy = container
        .restart_policy
        .as_ref()
        .or(spec.restart_policy.as_ref());
    by_rule
        || match policy.map(String::as_str) {
            Some("Never") => false,
            Some("OnFailure") => code != 0,
            _ => true,
        }
}

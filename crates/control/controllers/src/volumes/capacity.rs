//! Where a CSI driver has room for a new volume, by its CSIStorageCapacity objects.

use super::Claim;
use crate::controller::PlanError;
use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm};
use k8s_openapi::api::storage::v1::{CSIDriver, CSIStorageCapacity};
use pontoon_api::quantity::Quantity;
use pontoon_api::{Resource as _, volume};
use pontoon_scheduler::volumes::{Reach, among};
use pontoon_state::{ObjectRef, View};

/// One that cannot be read promises no room.
struct Capacities(Vec<CSIStorageCapacity>);

/// The nodes with room for the claim. `None` if its driver does not say.
pub(super) fn reach(view: &View, claim: &Claim) -> Result<Option<Reach>, PlanError> {
    let Some(class) = claim.class(view)? else {
        return Ok(None);
    };
    let driver = view.read(&ObjectRef::<CSIDriver>::new("", &class.provisioner))?;
    let says = driver.is_some_and(|it| it.spec.storage_capacity == Some(true));
    Ok(says.then(|| with_room(view, claim)))
}

fn with_room(view: &View, claim: &Claim) -> Reach {
    let all = view.derived(
        &[CSIStorageCapacity::RESOURCE],
        |view, _: Option<&Capacities>| {
            Capacities(
                view.of::<CSIStorageCapacity>()
                    .list(None)
                    .filter_map(|it| it.decode().ok())
                    .collect(),
            )
        },
    );
    let wanted = volume::requested(&claim.object);
    let fitting = all.0.iter().filter(|it| {
        let largest = it.maximum_volume_size.as_ref().or(it.capacity.as_ref());
        it.storage_class_name == claim.class_name()
            && largest
                .is_some_and(|size| size.0.parse::<Quantity>().is_ok_and(|size| size >= wanted))
    });
    let mut terms = Vec::new();
    for selector in fitting.filter_map(|it| it.node_topology.clone()) {
        let labels = selector.match_labels.into_iter().flatten();
        let expressions = selector.match_expressions.into_iter().flatten();
        let requirements: Vec<_> = labels
            .map(|(key, value)| among(&key, vec![value]))
            .chain(expressions.map(|it| NodeSelectorRequirement {
                key: it.key,
                operator: it.operator,
                values: it.values,
            }))
            .collect();
        if requirements.is_empty() {
            return Reach::default();
        }
        terms.push(NodeSelectorTerm {
            match_expressions: Some(requirements),
            match_fields: None,
        });
    }
    Reach::of(&terms)
}

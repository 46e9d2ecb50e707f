//! The last step in the growth of a claim. The driver's resizer leaves it to the node.

use super::Used;
use crate::reports::Reporter;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use pontoon_api::Resource as _;
use pontoon_api::quantity::Quantity;
use pontoon_api::volume;
use pontoon_csi::notes::{Expansion, PodVolume};
use pontoon_objects::VerbError;
use pontoon_objects::internal::core_target;
use pontoon_objects::internal::members::put;
use pontoon_types::internal::conditions;
use serde_json::{Value, json};

const FAILED: &str = "NodeResizeError";
const STEPS: &str = "allocatedResourceStatuses";

impl Reporter {
    pub(super) async fn write_expansion(
        &self,
        node: &str,
        asked: &PodVolume,
        outcome: &Expansion,
    ) -> Result<(), VerbError> {
        let now = self.world.now();
        let written = self.write(|draft| {
            let Some((claim, volume)) = Used::find(draft.view, node, asked)?.bound else {
                return Ok(());
            };
            let name = claim.metadata.name.unwrap_or_default();
            let target = core_target(PersistentVolumeClaim::RESOURCE, &asked.namespace, &name)
                .part("status");
            let current = draft.current(&target)?;
            let mut claim = current.value.clone();
            let capacity = volume::capacity(&volume);
            conclude(&mut claim["status"], outcome, &capacity, now);
            draft.amend(&target, &current, claim)?;
            Ok(())
        });
        written.await.map(drop)
    }
}

fn conclude(status: &mut Value, outcome: &Expansion, capacity: &Quantity, now: Timestamp) {
    let mut conditions = status["conditions"].as_array().cloned().unwrap_or_default();
    match outcome {
        // The volume has grown again meanwhile. The node will follow.
        Expansion::Done(bytes) if *bytes != capacity.units() => return,
        Expansion::Done(_) => {
            status["capacity"]["storage"] = json!(capacity.to_string());
            put(status, STEPS, Value::Null);
            let over = [
                "Resizing",
                "FileSystemResizePending",
                "ControllerResizeError",
                FAILED,
            ];
            conditions.retain(|it| over.iter().all(|name| it["type"] != *name));
        }
        Expansion::Failed(why) | Expansion::Infeasible(why) => {
            conditions::set_message(&mut conditions, FAILED, why, now);
        }
    }
    if matches!(outcome, Expansion::Infeasible(_)) {
        status[STEPS]["storage"] = json!("NodeResizeInfeasible");
    }
    put(status, "conditions", json!(conditions));
}

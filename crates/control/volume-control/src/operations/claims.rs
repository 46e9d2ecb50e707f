//! The one write of a step to a PVC: the volume that it names, and the conditions that the scheduler,
//! the binder and nodes obey.

use pontoon_api::internal::conditions::{self, Condition as _, Conditions as _};
use pontoon_api::volume;
use pontoon_objects::internal::operation::{
    MOVING, Operation, Purpose, STOPPED, Stage, claim_key, volume_name,
};
use pontoon_objects::internal::{key_target, members};
use pontoon_objects::json::set_condition;
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Stop};
use serde_json::{Value, json};

/// The condition of a PVC whose move waits, or has failed.
const MOVE_ERROR: &str = "MoveError";

/// The annotation of a PVC that has had its volume.
const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";

/// `redirect` is the volume that the PVC is to name. A forgotten operation shows nothing.
pub(super) fn write(
    draft: &mut Draft<'_>,
    (path, operation): (&str, &Operation),
    is_forgotten: bool,
    redirect: Option<&str>,
) -> Result<(), Stop> {
    let key = claim_key(path);
    let Some(object) = draft
        .view
        .get(&key)
        .filter(|it| *it.meta.uid == *operation.claim_uid)
    else {
        return Ok(());
    };
    let current = Current::of(object)?;
    let mut claim = current.value.clone();
    if let Some(volume) = redirect {
        claim["spec"]["volumeName"] = volume.into();
        let is_selected = claim["metadata"]["annotations"][volume::SELECTED_NODE].is_string();
        if operation.purpose != Purpose::Move {
            members::remove_at(
                &mut claim,
                "/metadata/annotations",
                &[BIND_COMPLETED, volume::SELECTED_NODE],
            );
            claim["status"] = json!({"phase": "Pending"});
        } else if is_selected {
            members::annotate(
                &mut claim,
                volume::SELECTED_NODE,
                Some(operation.destination()),
            );
        }
    }
    let is_foreign = |it: &Value| !matches!(it.kind(), Some(MOVING | MOVE_ERROR));
    if !claim.conditions().iter().all(is_foreign) {
        members::retain(&mut claim["status"], "conditions", is_foreign);
    }
    for (kind, reason, message) in shown(operation).into_iter().filter(|_| !is_forgotten) {
        let mut condition: Value =
            conditions::new(kind, "True", reason, &message, draft.request.now);
        // The time tells since when it is at this stage, so it changes with the reason.
        if let Some(same) = current
            .value
            .condition(kind)
            .filter(|it| it["reason"] == reason)
        {
            condition.copy_transition_time(same);
        }
        set_condition(&mut claim, condition);
    }
    if claim == current.value && operation.is_restore() {
        return Ok(());
    }
    draft.amend(&key_target(&key), &current, claim)?;
    let leaves_former = volume_name(object).as_ref() == Some(&operation.former_volume)
        && redirect == Some(&operation.volume);
    if let Some(requester) = operation.requester.as_ref().filter(|_| leaves_former) {
        draft.attribute(&key, requester.author(draft.request.now));
    }
    Ok(())
}

/// Each condition as type, reason and message.
fn shown(operation: &Operation) -> Vec<(&'static str, &'static str, String)> {
    let Operation { waiting, error, .. } = operation;
    let way = format!(
        "from node {} to node {}",
        operation.former_node,
        operation.destination()
    );
    let reason = match (operation.purpose, &operation.stage) {
        (Purpose::Return, Stage::Switched { .. }) => {
            let message = format!("to volume {}: {waiting}", operation.volume);
            return vec![(
                MOVING,
                STOPPED,
                message.trim_end_matches([':', ' ']).to_owned(),
            )];
        }
        (Purpose::Move, Stage::GivenUp) => {
            return vec![(MOVE_ERROR, "Failed", format!("{way}: {error}"))];
        }
        (Purpose::Move, Stage::Open) => "Copying",
        (Purpose::Move, Stage::Stopped) => STOPPED,
        _ => return Vec::new(),
    };
    let problem =
        (!waiting.is_empty()).then(|| (MOVE_ERROR, "Waiting", format!("{way}: {waiting}")));
    [(MOVING, reason, way)].into_iter().chain(problem).collect()
}

//! The state in a Deployment's conditions. During a round, each asked node has a condition of its
//! own with the time of the round. It is true once the round does not wait for that node.

use super::{CONDITION, Stage, State, compat};
use k8s_openapi::api::apps::v1::DeploymentCondition;

/// The name of the node follows.
const NODE_IDLE: &str = "idle.pontoon/";

/// `None` if there is no state, or one with an unknown reason.
#[must_use]
pub fn read_state(conditions: &[DeploymentCondition]) -> Option<State> {
    let sleeping = conditions.iter().find(|it| it.type_ == CONDITION)?;
    let asked = Vec::from_iter(round(conditions, sleeping));
    if asked.is_empty() {
        return State::read(sleeping);
    }
    let pending = asked.into_iter().filter(|(_, is_idle)| !is_idle);
    let mut pending = pending.map(|(node, _)| node).collect();
    compat::remove_confirmed(&mut pending, sleeping);
    let since = sleeping.last_update_time.as_ref()?.0.as_second();
    Some(State::new(Stage::Asking(pending), since))
}

/// Replaces or removes the state.
pub fn write_state(conditions: &mut Vec<DeploymentCondition>, state: Option<&State>) {
    let mut written = Vec::from_iter(state.map(State::condition));
    if let Some(Stage::Asking(pending)) = state.map(|it| &it.stage) {
        let asked = round(conditions, &written[0]).map(|(node, _)| node);
        let done = Vec::from_iter(asked.filter(|node| !pending.contains(node)));
        let time = written[0].last_update_time.clone();
        for (nodes, status) in [(&done, "True"), (pending, "Unknown")] {
            written.extend(nodes.iter().map(|node| DeploymentCondition {
                type_: format!("{NODE_IDLE}{node}"),
                status: status.to_owned(),
                last_update_time: time.clone(),
                ..DeploymentCondition::default()
            }));
        }
    }
    conditions.retain(|it| it.type_ != CONDITION && !it.type_.starts_with(NODE_IDLE));
    conditions.append(&mut written);
}

/// The nodes of the round that `sleeping` is in, and whether each is idle.
fn round(
    conditions: &[DeploymentCondition],
    sleeping: &DeploymentCondition,
) -> impl Iterator<Item = (String, bool)> {
    conditions.iter().filter_map(|it| {
        let node = it.type_.strip_prefix(NODE_IDLE)?;
        (sleeping.reason.as_deref() == Some("Asking")
            && it.last_update_time == sleeping.last_update_time)
            .then(|| (node.to_owned(), it.status == "True"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asking(nodes: &[&str], round: i64) -> State {
        State::new(
            Stage::Asking(nodes.iter().map(|&it| it.into()).collect()),
            round,
        )
    }

    #[test]
    fn a_round_needs_no_message_and_leaves_no_condition_behind() {
        let mut conditions = Vec::new();
        let asleep = State::new(Stage::Asleep, 1);
        for state in [
            asking(&["a", "b"], 1),
            asking(&["b"], 1),
            asking(&[], 1),
            asleep,
        ] {
            write_state(&mut conditions, Some(&state));
            conditions[0].message = Some("reworded".into());
            assert_eq!(read_state(&conditions), Some(state));
        }
        assert_eq!(conditions.len(), 1);
    }

    #[test]
    fn older_servers_take_part_in_a_round() {
        let (mut conditions, first) = (Vec::new(), asking(&["a", "b", "c"], 1));
        write_state(&mut conditions, Some(&first));
        assert_eq!(State::read(&conditions[0]), Some(first));
        write_state(&mut conditions, Some(&asking(&["b", "c"], 1)));
        // They write only the one condition. What `a` confirmed must not count in the next round.
        for state in [
            asking(&["c"], 1),
            State::new(Stage::Awake, 1),
            asking(&["a"], 2),
        ] {
            conditions[0] = state.condition();
            assert_eq!(read_state(&conditions), Some(state));
        }
    }
}

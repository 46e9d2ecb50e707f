//! A session's own Node object: made or refreshed by Hello, its conditions by heartbeats.

use super::Reporter;
use super::claims::{Source, first_form};
use super::resources::with_extended;
use k8s_openapi::api::core::v1::{Node, NodeCondition};
use pontoon_api::Resource as _;
use pontoon_api::{Part, admission};
use pontoon_objects::Target;
use pontoon_objects::VerbError;
use pontoon_objects::internal::{core_target, members};
use pontoon_objects::json::items;
use pontoon_objects::summaries::NodeSummary;
use pontoon_objects::{Draft, Drafted, Stop};
use pontoon_replication::internal::{NO_REPLICAS, NODE_FEATURE, NODE_REPLICATES};
use pontoon_state::Key;
use pontoon_types::internal::conditions::{self, Conditions as _};
use pontoon_types::internal::reports::UNREACHABLE_NODES;
use pontoon_volume_control::internal::limits::REPLICA_ERROR_CHARS;
use serde_json::{Value, json};

/// What of `Node.status` is the agent's to say.
const STATUS: [&str; 8] = [
    "daemonEndpoints",
    "capacity",
    "allocatable",
    "addresses",
    "nodeInfo",
    "images",
    "runtimeHandlers",
    "declaredFeatures",
];

impl Reporter {
    /// Writes the node as its agent describes it; gives its pod range.
    ///
    /// # Errors
    /// 400 or 422 when the description is not a Node, 503 when nothing can be written.
    pub(crate) async fn register(
        &self,
        name: &str,
        source: Option<Source>,
        sent: &Value,
    ) -> Result<String, VerbError> {
        let target = core_target(Node::RESOURCE, "", name);
        let written = self.write(|draft| {
            if draft.view.get(&target.key()).is_none() {
                return self.new_node(draft, &target, source, sent);
            }
            let current = draft.current(&target)?;
            let mut node = current.value.clone();
            if range_of(&node).is_empty() {
                let range =
                    self.ranges
                        .claim(draft.view, name, range_of(sent), &mut draft.transaction)?;
                give_range(&mut node, &range);
            }
            let taken = self.permitted((draft.view, draft.request), (name, source), sent, &node);
            refresh(&mut node, &taken);
            show_replica_support(&mut node, sent);
            Ok(draft.amend(&target, &current, checked(&target, node, &current.value)?)?)
        });
        Ok(range_of(&written.await?.result.object).to_owned())
    }

    fn new_node(
        &self,
        draft: &mut Draft<'_>,
        target: &Target,
        source: Option<Source>,
        sent: &Value,
    ) -> Result<Drafted, Stop> {
        let range = self.ranges.claim(
            draft.view,
            &target.name,
            range_of(sent),
            &mut draft.transaction,
        )?;
        let context = (draft.view, draft.request);
        draft.create_amended(target, first_form(&target.name, sent), |mut node| {
            give_range(&mut node, &range);
            // Creation clears status, as for any object; what the agent measured comes right back.
            let taken = self.permitted(context, (&target.name, source), sent, &node);
            refresh(&mut node, &taken);
            show_replica_support(&mut node, sent);
            // A node that is ready from the start loses the taint that a new one gets.
            if node.is_true("Ready") {
                members::retain(&mut node["spec"], "taints", |it| {
                    !admission::is_not_ready(it)
                });
            }
            checked(target, node.clone(), &node)
        })
    }

    /// Writes conditions that changed.
    ///
    /// # Errors
    /// 400 when they are not conditions, 404 when the node is gone.
    pub(crate) async fn conditions(&self, name: &str, conditions: &[u8]) -> Result<(), VerbError> {
        let sent: Vec<Value> = serde_json::from_slice(conditions).map_err(|error| {
            VerbError::BadRequest(format!("conditions cannot be read: {error}"))
        })?;
        self.edit_status(name, |node| merge_node_conditions(node, &sent))
            .await
    }

    /// Writes a condition that a server has found of a node.
    pub(crate) async fn set_condition(
        &self,
        name: &str,
        condition: NodeCondition,
    ) -> Result<(), VerbError> {
        let sent = [json!(condition)];
        self.edit_status(name, |node| merge_node_conditions(node, &sent))
            .await
    }

    /// Changes the status of a node, within the rules of its kind.
    pub(crate) async fn edit_status(
        &self,
        name: &str,
        edit: impl Fn(&mut Value) + Send + Sync,
    ) -> Result<(), VerbError> {
        let target = core_target(Node::RESOURCE, "", name).part("status");
        let written = self.write(|draft| {
            let current = draft.current(&target)?;
            let mut node = current.value.clone();
            edit(&mut node);
            Ok(draft.amend(&target, &current, checked(&target, node, &current.value)?)?)
        });
        written.await.map(|_| ())
    }

    /// Whether the node is taken for silent although its session is here: its condition is Unknown,
    /// which no agent says.
    pub(crate) fn is_doubted(&self, name: &str) -> bool {
        let view = self.replica.view();
        let stored = view.get(&Key::of::<Node>("", name));
        let summary = stored.map(|node| view.summary::<NodeSummary>(node));
        summary.is_some_and(|summary| summary.is_ok_and(|it| it.is_unknown))
    }
}

/// The node after the kind's own look at its status.
pub(crate) fn checked(target: &Target, node: Value, stored: &Value) -> Result<Value, VerbError> {
    let spec = node["spec"].clone();
    let labels = node["metadata"]["labels"].clone();
    let annotations = node["metadata"]["annotations"].clone();
    let admitted = target
        .kind
        .update(node, stored, Part::Status)
        .map_err(|refusal| target.refused(refusal))?;
    let mut object = admitted.object;
    // A status update leaves the spec alone; the pod range and the agent's labels are the server's
    // to set.
    if !spec.is_null() {
        object["spec"] = spec;
    }
    if !labels.is_null() {
        object["metadata"]["labels"] = labels;
    }
    if annotations.is_object() {
        object["metadata"]["annotations"] = annotations;
    }
    Ok(object)
}

/// Takes over what the agent measured. Labels, taints and annotations of people stay.
fn refresh(node: &mut Value, sent: &Value) {
    for (label, value) in sent["metadata"]["labels"].as_object().into_iter().flatten() {
        if !node["metadata"]["labels"].is_object() {
            node["metadata"]["labels"] = json!({});
        }
        node["metadata"]["labels"][label] = value.clone();
    }
    // An agent that went back to an older version sends none.
    if let Some(status) = node.get_mut("status").and_then(Value::as_object_mut) {
        status.remove("declaredFeatures");
    }
    for member in STATUS {
        if let Some(value) = sent["status"].get(member) {
            node["status"][member] = with_extended(member, value, &node["status"][member]);
        }
    }
    if !sent.conditions().is_empty() {
        merge_node_conditions(node, sent.conditions());
    }
}

/// An agent that went back to an older version loses the label.
fn show_replica_support(node: &mut Value, sent: &Value) {
    let is_capable = items(&sent["status"]["declaredFeatures"]).any(|it| it == NODE_FEATURE);
    let reason = sent["metadata"]["annotations"][NO_REPLICAS].as_str();
    let reason = reason.filter(|it| it.len() <= REPLICA_ERROR_CHARS);
    for (part, key, value) in [
        ("labels", NODE_REPLICATES, is_capable.then_some("true")),
        ("annotations", NO_REPLICAS, reason),
    ] {
        if let Some(value) = value {
            node["metadata"][part][key] = value.into();
        } else if let Some(Value::Object(all)) = node["metadata"].get_mut(part) {
            all.remove(key);
        }
    }
}

/// Ready stays in the last place if the agent sends it there, because scripts look for it there.
fn merge_node_conditions(node: &mut Value, sent: &[Value]) {
    let mut sent = sent.to_vec();
    if let Some(Value::Object(it)) = sent.iter_mut().find(|it| it["type"] == "PodsUnreachable") {
        // A condition has no field for the nodes that an agent lists in it.
        let nodes = it.remove(UNREACHABLE_NODES).unwrap_or_default();
        members::annotate(node, UNREACHABLE_NODES, nodes.as_str());
    }
    let stored = members::conditions_mut(node);
    let ends_with_ready = sent.last().is_some_and(|last| last["type"] == "Ready");
    // An agent that connects does not know since when a condition holds.
    for condition in sent {
        conditions::set(stored, condition);
    }
    if ends_with_ready {
        stored.sort_by_key(|condition| condition["type"] == "Ready");
    }
}

fn range_of(node: &Value) -> &str {
    node["spec"]["podCIDR"].as_str().unwrap_or("")
}

fn give_range(node: &mut Value, range: &str) {
    node["spec"]["podCIDR"] = json!(range);
    node["spec"]["podCIDRs"] = json!([range]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_registration_says_whether_the_node_keeps_replicas() {
        let mut node = json!({"metadata": {}});
        let capable = json!({"status": {"declaredFeatures": [NODE_FEATURE]}});
        let unable = json!({"metadata": {"annotations": {NO_REPLICAS: "no nbd"}}});
        for (sent, label, reason) in [
            (unable, None, Some("no nbd")),
            (capable, Some("true"), None),
            (json!({}), None, None),
        ] {
            show_replica_support(&mut node, &sent);
            assert_eq!(node["metadata"]["labels"][NODE_REPLICATES].as_str(), label);
            assert_eq!(
                node["metadata"]["annotations"][NO_REPLICAS].as_str(),
                reason
            );
        }
    }

    #[test]
    fn a_node_lists_the_peers_that_it_does_not_reach_as_long_as_its_agent_does() {
        let target = core_target(Node::RESOURCE, "", "one").part("status");
        let mut stored = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "one", "resourceVersion": "1"}});
        for peers in [json!("two,three"), Value::Null] {
            let sent =
                json!({"type": "PodsUnreachable", "status": "True", UNREACHABLE_NODES: peers});
            let mut node = stored.clone();
            merge_node_conditions(&mut node, &[sent]);
            stored = checked(&target, node, &stored).expect("the node is valid");
            assert_eq!(stored["metadata"]["annotations"][UNREACHABLE_NODES], peers);
        }
    }

    #[test]
    fn a_node_has_the_features_of_its_last_hello() {
        let mut node = json!({});
        for sent in [
            json!({"status": {"declaredFeatures": ["AppArmor"]}}),
            json!({"status": {}}),
        ] {
            refresh(&mut node, &sent);
            assert_eq!(node, sent);
        }
    }
}

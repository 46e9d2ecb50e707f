//! What a server takes of the Node that an agent describes. A request at the API is refused whole.
//! A session goes on without what was refused, because the node's pods need it, and the condition
//! [`CONDITION`] says what that was.

use super::Reporter;
use k8s_openapi::api::core::v1::NodeCondition;
use pontoon_api::validation::format;
use pontoon_objects::Request;
use pontoon_objects::access::nodes::addresses::{Claimant, hosts};
use pontoon_objects::access::nodes::labels;
use pontoon_state::View;
use pontoon_state::records::{Member, Record as _};
use pontoon_types::internal::conditions::{self, Conditions as _};
use pontoon_types::internal::public_address::{
    GATEWAY_UNAVAILABLE, GatewayReason, HOOK_FAILED, HookReason,
};
use pontoon_types::internal::suggest;
use serde::Deserialize as _;
use serde_json::{Value, json};
use std::net::IpAddr;

/// True while the last Hello asked for something that the node may not give itself.
const CONDITION: &str = "RegistrationRestricted";

/// Refusals that the condition names.
const NAMED: usize = 8;

/// From where a client has connected, in the extensions of a request.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Source {
    /// The machine of this server, with the address that the client used.
    ThisMachine(IpAddr),
    /// Another machine, at this address.
    Address(IpAddr),
}

/// What a Node is created from. Labels and status follow by [`Reporter::permitted`].
pub(crate) fn first_form(name: &str, sent: &Value) -> Value {
    let mut node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}});
    for (part, member) in [
        ("metadata", "annotations"),
        ("spec", "taints"),
        ("spec", "unschedulable"),
        ("spec", "providerID"),
    ] {
        if let Some(value) = sent[part].get(member) {
            node[part][member] = value.clone();
        }
    }
    node
}

fn is_label(key: &str, value: &Value) -> bool {
    let is_value = |value: &str| format::label_value(value).is_empty();
    format::qualified_name(key).is_empty() && value.as_str().is_some_and(is_value)
}

/// A condition that is not sent stays, so the failure of a hook or a gateway would outlast it.
/// The list stays JSON, because another condition has a field that Kubernetes' type lacks.
fn end_unreported(taken: &mut Value, stored: &Value) {
    for (kind, reason, message) in [
        (
            HOOK_FAILED,
            HookReason::Absent.as_str(),
            "this agent has run no address hook",
        ),
        (
            GATEWAY_UNAVAILABLE,
            GatewayReason::NotChecked.as_str(),
            "this agent has checked no gateway",
        ),
    ] {
        let is_of_kind = |condition: &Value| {
            NodeCondition::deserialize(condition).is_ok_and(|it| it.type_ == kind)
        };
        if stored.conditions().iter().any(is_of_kind)
            && let Some(Value::Array(sent)) = taken.pointer_mut("/status/conditions")
            && !sent.iter().any(is_of_kind)
        {
            let ended = NodeCondition {
                type_: kind.to_owned(),
                status: "False".to_owned(),
                reason: Some(reason.to_owned()),
                message: Some(message.to_owned()),
                ..NodeCondition::default()
            };
            sent.insert(0, json!(ended));
        }
    }
}

impl Reporter {
    /// The labels and the status of `sent`, without what the node may not have. `stored` has the
    /// pod range.
    pub(crate) fn permitted(
        &self,
        (view, request): (&View, &Request),
        (name, source): (&str, Option<Source>),
        sent: &Value,
        stored: &Value,
    ) -> Value {
        let mut refusals = Vec::new();
        let mut labels = sent["metadata"]["labels"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        labels.retain(|key, value| {
            let may = stored["metadata"]["labels"][key] == *value
                || (is_label(key, value) && labels::may_set(view, name, key, value));
            if !may {
                refusals.push(format!("the label {key}"));
            }
            may
        });
        let status = sent["status"].as_object().cloned().unwrap_or_default();
        let mut taken = json!({"metadata": {"labels": labels}, "status": status});
        if let Some(claimed) = sent["status"].get("addresses") {
            let mut claimant = Claimant::of(view, request, name, stored);
            claimant.proven = self.proven(view, source);
            let (kept, refused) = claimant.sift(claimed);
            taken["status"]["addresses"] = kept.into();
            refusals.extend(refused);
        }
        if stored.condition(CONDITION).is_some() || !refusals.is_empty() {
            let others = sent
                .conditions()
                .iter()
                .filter(|it| it["type"] != CONDITION);
            // Ready stays in the last place.
            let all = [self.condition(name, &refusals)]
                .into_iter()
                .chain(others.cloned());
            taken["status"]["conditions"] = all.collect();
        }
        end_unreported(&mut taken, stored);
        taken
    }

    /// The addresses of the machine that a connection comes from.
    fn proven(&self, view: &View, source: Option<Source>) -> Vec<IpAddr> {
        match source {
            Some(Source::ThisMachine(own)) => {
                let me = Member::find(view, &self.others.me().to_string());
                let all = me.iter().flat_map(|(member, _)| hosts(member));
                all.chain([own]).collect()
            }
            Some(Source::Address(address)) => vec![address],
            None => Vec::new(),
        }
    }

    fn condition(&self, node: &str, refusals: &[String]) -> Value {
        let (holds, reason, message) = if refusals.is_empty() {
            let message = "the node has all that its agent reports";
            (false, "Accepted", message.to_owned())
        } else {
            let refused = refusals[..refusals.len().min(NAMED)].join("; ");
            tracing::warn!(node, refused, "a node does not get all that it reports");
            let message = format!(
                "a node may not give itself {refused}. Next: an administrator sets a label with `{label}`, \
                 and an address with `{edit}`; then restart the agent",
                label = suggest!("pontoon label node {}", node),
                edit = suggest!("kubectl edit node {} --subresource status", node)
            );
            (true, "NodeRestriction", message)
        };
        let now = self.world.now();
        json!(conditions::of_node(CONDITION, holds, reason, &message, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_of_a_hook_or_gateway_ends_when_the_agent_registers_without_it() {
        let node = |kind| json!({"status": {"conditions": [{"type": kind, "status": "True"}]}});
        for (sent, stored, first) in [
            ("Ready", HOOK_FAILED, (HOOK_FAILED, "False")),
            (HOOK_FAILED, HOOK_FAILED, (HOOK_FAILED, "True")),
            ("Ready", GATEWAY_UNAVAILABLE, (GATEWAY_UNAVAILABLE, "False")),
            ("Ready", "Ready", ("Ready", "True")),
        ] {
            let mut taken = node(sent);
            end_unreported(&mut taken, &node(stored));
            let condition = &taken["status"]["conditions"][0];
            assert!(
                condition["type"] == first.0 && condition["status"] == first.1,
                "{taken}"
            );
        }
    }
}

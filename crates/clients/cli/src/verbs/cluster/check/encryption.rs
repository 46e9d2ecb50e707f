//! Whether the packets of pods cross a public network in the clear.

use super::Findings;
use crate::fields;
use crate::session::{Found, Session};
use pontoon_client::Selection;
use pontoon_diagnosis::node::{Harm, faults};
use pontoon_policy::SYSTEM_NAMESPACE;
use pontoon_policy::encryption::{LABEL, ON, PORT};
use serde_json::Value;
use std::net::Ipv4Addr;

const SUBJECT: &str = "traffic";

pub(super) async fn check(session: &Session, nodes: &[Found], findings: &mut Findings) {
    let (namespaces, all) = (session.builtin("namespaces"), Selection::default());
    match session.list(&namespaces, "", &all).await {
        Ok((found, _)) => {
            let is_on = found.iter().map(|it| &it.value).any(|it| {
                fields::name(it) == SYSTEM_NAMESPACE && it["metadata"]["labels"][LABEL] == ON
            });
            let nodes: Vec<&Value> = nodes.iter().map(|it| &it.value).collect();
            judge(is_on, &nodes, findings);
        }
        Err(error) => findings.warning(SUBJECT, format!("Not checked: {error}")),
    }
}

fn judge(is_on: bool, nodes: &[&Value], findings: &mut Findings) {
    let public: Vec<_> = nodes.iter().filter_map(|it| public_address(it)).collect();
    if is_on {
        let mut unconfirmed = nodes.iter().filter(|it| !encrypts(it));
        match unconfirmed.next().map(|it| fields::name(it)) {
            None => findings.ok(
                SUBJECT,
                "Nodes encrypt the packets of pods, apart from those between pods with hostNetwork.",
            ),
            Some(first) => findings.warning(SUBJECT, format!(
                "Encryption between nodes is on. {} of {} nodes do not confirm it, and may send in the clear. The first is {first}.",
                1 + unconfirmed.count(),
                nodes.len()
            )),
        }
    } else if let (Some((name, address)), 2..) = (public.first(), nodes.len()) {
        let more = match public.len() - 1 {
            0 => String::new(),
            more => format!(", and so do {more} more"),
        };
        findings.warning(SUBJECT, format!(
            "Packets of pods cross between nodes without encryption. Node {name} has a public address ({address}){more}. \
             Open UDP port {PORT}, and turn WireGuard on with `pontoon label namespace {SYSTEM_NAMESPACE} {LABEL}={ON} --overwrite`."
        ));
    } else if nodes.len() > 1 {
        findings.ok(
            SUBJECT,
            "Nodes talk at private addresses, without encryption.",
        );
    }
}

/// Whether a node says so, and is still heard.
fn encrypts(node: &Value) -> bool {
    let network = fields::condition(node, "NetworkUnavailable");
    network.is_some_and(|it| it["reason"] == "Encrypted")
        && faults(node).iter().all(|it| it.harm != Harm::Down)
}

/// The node's name and the address at which other nodes reach it, if that is public.
fn public_address(node: &Value) -> Option<(&str, Ipv4Addr)> {
    let addresses = fields::list(node, "/status/addresses").iter();
    let mut own = addresses.filter(|it| it["type"] == "InternalIP");
    let ip: Ipv4Addr = own.find_map(|it| fields::text(it, "/address").parse().ok())?;
    // VPNs such as Tailscale use 100.64.0.0/10 (RFC 6598).
    let is_shared = matches!(ip.octets(), [100, 64..128, ..]);
    let is_private = ip.is_private() || ip.is_loopback() || ip.is_link_local() || is_shared;
    (!is_private).then(|| (fields::name(node), ip))
}

#[cfg(test)]
mod tests {
    use super::super::Verdict;
    use super::*;
    use serde_json::json;

    fn verdict(is_on: bool, addresses: &[&str], (reason, silent): (&str, &str)) -> Option<Verdict> {
        let node = |address| {
            json!({"status": {
                "addresses": [{"type": "InternalIP", "address": address}],
                "conditions": [
                    {"type": "Ready", "status": "True"},
                    {"type": "AgentSilent", "status": silent},
                    {"type": "NetworkUnavailable", "status": "False", "reason": reason},
                ],
            }})
        };
        let nodes: Vec<Value> = addresses.iter().map(node).collect();
        let mut findings = Findings::default();
        judge(is_on, &nodes.iter().collect::<Vec<_>>(), &mut findings);
        findings.0.first().map(|found| found.0)
    }

    #[test]
    fn only_nodes_that_talk_in_the_clear_at_a_public_address_are_warned_of() {
        let (public, private) = (["10.0.0.1", "203.0.113.7"], ["10.0.0.1", "100.64.0.1"]);
        let clear = ("NetworkReady", "False");
        assert_eq!(verdict(false, &public, clear), Some(Verdict::Warning));
        assert_eq!(verdict(false, &public[1..], clear), None);
        assert_eq!(verdict(false, &private, clear), Some(Verdict::Ok));
    }

    #[test]
    fn encryption_is_well_only_when_every_node_confirms_it_and_is_heard() {
        for (node, wanted) in [
            (("Encrypted", "False"), Verdict::Ok),
            (("Encrypted", "True"), Verdict::Warning),
            (("NetworkReady", "False"), Verdict::Warning),
        ] {
            assert_eq!(verdict(true, &["10.0.0.1"], node), Some(wanted));
        }
    }
}

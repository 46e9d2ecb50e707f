//! Whether the packets of pods cross a public network in the clear.

use super::{Check, Findings, admission};
use pontoon_diagnosis::internal::NodeHealth;
use pontoon_operations::internal::Session;
use pontoon_policy::SYSTEM_NAMESPACE;
use pontoon_policy::encryption::{LABEL, ON, PORT};
use pontoon_types::internal::suggest;
use std::net::IpAddr;

const SUBJECT: &str = "traffic";

pub(super) async fn check(session: &Session, nodes: &[NodeHealth<'_>], findings: &mut Findings) {
    match admission::namespaces(session).await {
        Ok(found) => {
            let is_on = found.iter().any(|it| {
                it.metadata.name.as_deref() == Some(SYSTEM_NAMESPACE)
                    && admission::label(it, LABEL) == Some(ON)
            });
            judge(is_on, nodes, findings);
        }
        Err(error) => findings.warning(SUBJECT, Check::not_checked(error.to_string())),
    }
}

fn judge(is_on: bool, nodes: &[NodeHealth<'_>], findings: &mut Findings) {
    let public: Vec<_> = nodes.iter().filter_map(public_address).collect();
    if is_on {
        let mut unconfirmed = nodes.iter().filter(|it| !it.encrypts());
        match unconfirmed.next().map(|it| it.name()) {
            None => findings.ok(SUBJECT, Check::Encrypted),
            Some(first) => findings.warning(
                SUBJECT,
                Check::encryption_unconfirmed(1 + unconfirmed.count(), nodes.len(), first),
            ),
        }
    } else if let (Some((name, address)), 2..) = (public.first(), nodes.len()) {
        let command = suggest!(
            "pontoon label namespace {} {}={} --overwrite",
            SYSTEM_NAMESPACE,
            LABEL,
            ON
        );
        let more = public.len() - 1;
        let check = Check::public_cleartext(*name, address.to_string(), more, PORT, command);
        findings.warning(SUBJECT, check);
    } else if nodes.len() > 1 {
        findings.ok(SUBJECT, Check::PrivateCleartext);
    }
}

/// The node's name and the address at which other nodes reach it, if that is public.
fn public_address<'a>(node: &NodeHealth<'a>) -> Option<(&'a str, IpAddr)> {
    if let Some(ip) = node.internal_ipv6().filter(|it| !it.is_unique_local()) {
        return Some((node.name(), ip.into()));
    }
    let ip = node.internal_ip()?;
    // VPNs such as Tailscale use 100.64.0.0/10 (RFC 6598).
    let is_shared = matches!(ip.octets(), [100, 64..128, ..]);
    let is_private = ip.is_private() || ip.is_loopback() || ip.is_link_local() || is_shared;
    (!is_private).then(|| (node.name(), ip.into()))
}

#[cfg(test)]
mod tests {
    use super::super::Verdict;
    use super::*;
    use pontoon_diagnosis::internal::Object;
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
        let objects = Vec::from_iter(
            addresses
                .iter()
                .map(|it| Object::decode_value(("v1", "Node"), &node(it))),
        );
        let nodes = Vec::from_iter(objects.iter().filter_map(NodeHealth::of));
        let mut findings = Findings::default();
        judge(is_on, &nodes, &mut findings);
        findings.0.first().map(|found| found.0)
    }

    #[test]
    fn only_nodes_that_talk_in_the_clear_at_a_public_address_are_warned_of() {
        let (public, private) = (["10.0.0.1", "203.0.113.7"], ["10.0.0.1", "100.64.0.1"]);
        let clear = ("NetworkReady", "False");
        assert_eq!(verdict(false, &public, clear), Some(Verdict::Warning));
        assert_eq!(verdict(false, &public[1..], clear), None);
        assert_eq!(verdict(false, &private, clear), Some(Verdict::Ok));
        for (other, wanted) in [("2001:db8::2", Verdict::Warning), ("fd00::2", Verdict::Ok)] {
            assert_eq!(verdict(false, &["fd00::1", other], clear), Some(wanted));
        }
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

//! Whether a rule of another program drops new connections between pods. Pure.
//!
//! It reads rules as libnftables-json(5) describes them, and understands addresses, protocols, ports
//! and the state of a connection. It finds nothing behind a rule that may accept those packets.

use crate::ranges::overlap;
use ipnet::Ipv4Net;
use serde_json::Value;
use std::net::Ipv4Addr;

/// Which of those packets an expression matches. A rule matches as few as its narrowest expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Share {
    None,
    Unknown,
    Some,
    All,
}

/// The first of these rules that drops them.
pub(super) fn first<'a>(
    rules: impl Iterator<Item = &'a Value>,
    pods: Ipv4Net,
) -> Option<&'a Value> {
    for rule in rules {
        let steps = rule["expr"].as_array().map_or(&[][..], Vec::as_slice);
        let shares = steps.iter().map(|step| share(step, pods));
        match shares.min().unwrap_or(Share::All) {
            Share::All | Share::Unknown if steps.iter().any(may_accept) => return None,
            Share::All | Share::Some if steps.iter().any(refuses) => {
                let matches = |field: &str| {
                    let mut fields = steps
                        .iter()
                        .map(|it| &it["match"]["left"]["payload"]["field"]);
                    fields.any(|it| it == field)
                };
                // A port that is closed for all destinations is a policy, and not aimed at pods.
                if matches("daddr") || !(matches("dport") || matches("sport")) {
                    return Some(rule);
                }
            }
            _ => {}
        }
    }
    None
}

pub(super) fn refuses(step: &Value) -> bool {
    step.get("drop").is_some() || step.get("reject").is_some() || step["xt"]["name"] == "REJECT"
}

fn may_accept(step: &Value) -> bool {
    let verdicts = ["accept", "return", "jump", "goto", "vmap"];
    verdicts.iter().any(|verdict| step.get(verdict).is_some())
}

fn share(step: &Value, pods: Ipv4Net) -> Share {
    let Some(test) = step.get("match") else {
        let observes = step.get("counter").is_some() || step.get("log").is_some();
        let is_plain = observes || step["xt"]["name"] == "comment" || refuses(step);
        return if is_plain { Share::All } else { Share::Unknown };
    };
    let (left, right) = (&test["left"], &test["right"]);
    let values = match right.get("set").unwrap_or(right) {
        Value::Array(values) => values.as_slice(),
        value => std::slice::from_ref(value),
    };
    let subject = (left["payload"]["field"].as_str())
        .or(left["meta"]["key"].as_str())
        .or(left["ct"]["key"].as_str());
    let one = |value: &Value| match (subject.unwrap_or_default(), value.as_str()) {
        _ if left["payload"]["protocol"] == "ip6" => Share::None,
        ("saddr" | "daddr", _) if left["payload"]["protocol"] == "ip" => match network(value) {
            Some(network) if network.contains(&pods) => Share::All,
            Some(network) if overlap(network, pods) => Share::Some,
            Some(_) => Share::None,
            None => Share::Unknown,
        },
        ("sport" | "dport", _) | ("protocol" | "l4proto", Some("tcp" | "udp")) => Share::Some,
        ("state", Some("new")) | ("nfproto", Some("ipv4")) => Share::All,
        ("state" | "l4proto" | "nfproto", Some(_)) | ("protocol", Some("icmp")) => Share::None,
        _ => Share::Unknown,
    };
    let matched = values.iter().map(one).max().unwrap_or(Share::Unknown);
    match (test["op"].as_str(), matched) {
        (Some("==" | "in"), _) => matched,
        (Some("!="), Share::All) => Share::None,
        _ => Share::Unknown,
    }
}

fn network(value: &Value) -> Option<Ipv4Net> {
    let Some(prefix) = value.get("prefix") else {
        return Some(value.as_str()?.parse::<Ipv4Addr>().ok()?.into());
    };
    let length = prefix["len"].as_u64()?.try_into().ok()?;
    Ipv4Net::new(prefix["addr"].as_str()?.parse().ok()?, length).ok()
}

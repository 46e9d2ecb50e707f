//! Whether the text of `pontoon why` names a fault: its node, and its kind.
//!
//! Only the headline and the conditions of that node count. Its events may be about an earlier
//! fault, and an effect names no cause.

use super::{Fault, Kind};

/// The conditions by which a node says that it cannot set up its machine.
const MACHINE: [&str; 2] = ["NetworkUnavailable", "MachineDrifted"];

pub(super) fn names(text: &str, fault: &Fault) -> bool {
    let node = fault.node.as_str();
    let says = |node: &str, conditions: &[&str], words: &[&str]| {
        let mut reasons = finding(text, node).filter_map(|line| line.split_once(": "));
        reasons.any(|(condition, message)| {
            let mut said = message.split(|it: char| !it.is_alphanumeric() && !"-_".contains(it));
            conditions.contains(&condition) && said.any(|word| words.contains(&word))
        })
    };
    let machine = |words: &[&str]| says(node, &MACHINE, words);
    let pods = |node: &str, words: &[&str]| says(node, &["PodsUnreachable"], words);
    match fault.kind {
        Kind::Power | Kind::Isolate => {
            let headline = finding(text, node).next();
            matches!(headline, Some("seems to be down." | "does not answer."))
        }
        Kind::Rules => {
            machine(&["table", "tables", "rules"])
                || says(node, &["ServicesUnreachable"], &["rules"])
        }
        Kind::Sysctls => machine(&["sysctl", "forwarding"]) || pods(node, &["forward"]),
        Kind::Links => machine(&["link", "links"]),
        Kind::Routes => machine(&["route", "routes"]) || pods(node, &["route"]),
        Kind::Cut => {
            (fault.peer.as_deref()).is_some_and(|peer| pods(node, &[peer]) || pods(peer, &[node]))
        }
        Kind::Clock => says(node, &["ClockSkew"], &["clock"]),
        Kind::Address => machine(&["address"]),
    }
}

/// The headline of a node's finding, and then its reasons.
fn finding<'a>(text: &'a str, node: &str) -> impl Iterator<Item = &'a str> {
    let (mut lines, subject) = (text.lines(), format!("Node {node} "));
    let headline = lines.find_map(|line| line.strip_prefix(&subject));
    let reasons = lines.map_while(|line| line.strip_prefix("  - "));
    headline.into_iter().chain(reasons)
}

//! The replicas of a volume, as tables, `describe` and the console show them.

use jiff::Timestamp;
use pontoon_diagnosis::internal::replication::{current, summary};
use pontoon_replication::internal::{ReplicaSummary, Summary};
use serde_json::Value;

pub(super) const HEADINGS: [&str; 2] = ["REPLICAS", "PRIMARY"];

/// Headings and their values. There are none unless the object is a replicated volume or its PVC.
#[must_use]
pub fn replica_facts(object: &Value) -> Vec<(&'static str, String)> {
    let Some(summary) = summary(object) else {
        return Vec::new();
    };
    let mut facts = vec![
        ("Replicas", count(&summary)),
        ("Primary", primary(&summary)),
    ];
    let replicas = summary.replicas.iter();
    facts.extend(replicas.map(|(node, it)| ("Replica", replica(node, it))));
    if let Some(scrub) = summary.scrub
        && let Ok(ended) = Timestamp::from_second(scrub.ended)
    {
        facts.push((
            "Last Scrub",
            format!("{ended}, {} bytes differ", scrub.mismatched_bytes),
        ));
    }
    facts.extend(summary.refusal.map(|it| ("Last Refusal", one_line(&it))));
    facts
}

/// The state of each replica in one line.
pub(crate) fn progress(summary: &Summary) -> String {
    Vec::from_iter(summary.replicas.iter().map(|(node, it)| replica(node, it))).join(", ")
}

pub(super) fn cells(object: &Value) -> [String; 2] {
    match summary(object) {
        Some(it) => [count(&it), primary(&it)],
        None => ["<none>"; 2].map(str::to_owned),
    }
}

/// Such as `2/3 (40%)`, with the slowest resync.
fn count(summary: &Summary) -> String {
    let count = format!("{}/{}", current(summary).count(), summary.copies);
    match summary.replicas.values().filter_map(|it| it.resync).min() {
        Some(percent) => format!("{count} ({percent}%)"),
        None => count,
    }
}

fn primary(summary: &Summary) -> String {
    one_line(summary.primary.as_deref().unwrap_or("<none>"))
}

fn replica(node: &str, replica: &ReplicaSummary) -> String {
    let state = match replica.resync {
        Some(percent) => format!("resync {percent}%"),
        None if replica.is_current => "current".to_owned(),
        None if replica.is_inconsistent => "inconsistent".to_owned(),
        None => "not current".to_owned(),
    };
    one_line(&match &replica.error {
        Some(error) => format!("{node} {state} ({error})"),
        None => format!("{node} {state}"),
    })
}

/// A tenant can write the summary of a PVC.
fn one_line(text: &str) -> String {
    super::printable(&text.replace(['\n', '\t', '\r'], " "))
}

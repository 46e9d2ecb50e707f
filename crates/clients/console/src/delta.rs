//! Sends only those parts of a page that its last version lacks.

use serde_json::Value;
use std::collections::HashMap;

/// Parts begin at these tags. Any choice is correct; these keep a changed row from taking others along.
const CUTS: [&str; 4] = ["<tr", "<section", "<article", "</table"];

/// The parts of `new`. One that `old` has too is given as its place among the parts of `old`.
pub fn between(old: &str, new: &str) -> Vec<Value> {
    let known: HashMap<&str, usize> = parts(old).zip(0..).collect();
    parts(new)
        .map(|part| known.get(part).map_or_else(|| part.into(), |&at| at.into()))
        .collect()
}

fn parts(html: &str) -> impl Iterator<Item = &str> {
    let tags = html.match_indices('<').map(|(at, _)| at);
    let cuts = tags.filter(|&at| CUTS.iter().any(|cut| html[at..].starts_with(cut)));
    cuts.chain([html.len()])
        .scan(0, |start, end| {
            Some(&html[std::mem::replace(start, end)..end])
        })
        .filter(|part| !part.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_new_rows_are_sent() {
        for (old, new, sent) in [
            ("", "", json!([])),
            ("", "<tr>ä<tr>ä", json!(["<tr>ä", "<tr>ä"])),
            (
                "<p><tr>a<tr>b",
                "<p><tr>b<tr>c<tr>a",
                json!([0, 2, "<tr>c", 1]),
            ),
            ("<tr>a<tr>a<tr>b", "<tr>b", json!([2])),
        ] {
            assert_eq!(Value::from(between(old, new)), sent);
        }
    }
}

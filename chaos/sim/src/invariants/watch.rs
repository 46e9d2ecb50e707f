//! Watches: every change once, in order, none left out, with a revision of its own, and the same from every member and from
//! every place that they begin at.

use super::{Invariant, Sight};
use crate::chronicle::{Chronicle, Delivered};

#[derive(Debug)]
pub(super) struct Watches;

impl Invariant for Watches {
    fn name(&self) -> &'static str {
        "watch = log"
    }

    fn turn(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let delivered = sight.chronicle.delivered.iter();
        delivered
            .filter_map(|delivered| {
                let wrong = if delivered.is_first {
                    misnumbered(sight.chronicle, delivered)
                } else {
                    differing(sight.chronicle, delivered)
                }?;
                Some(format!(
                    "a watch at member {} went from revision {} to {}: {wrong}",
                    delivered.member, delivered.after, delivered.revision
                ))
            })
            .collect()
    }

    fn end(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let seen = sight.chronicle.seen.iter();
        seen.filter(|seen| {
            let last = sight.chronicle.revisions.last_key_value();
            last.map_or(0, |(revision, _)| *revision) < seen.view.revision().0
        })
        .map(|seen| {
            format!(
                "member {} is at revision {}, which no watch has delivered",
                seen.id,
                seen.view.revision().0
            )
        })
        .collect()
    }
}

/// Each change takes the next revision, except that the last of several leaves one out. Any other gap is a loss.
fn misnumbered(chronicle: &Chronicle, delivered: &Delivered) -> Option<String> {
    let (after, revision) = (delivered.after, delivered.revision);
    let own = &chronicle.own[&revision];
    let count = own.len() as u64;
    let has_level = chronicle.first_record.is_some_and(|at| at <= after);
    let expected: Vec<u64> = if count > 1 && has_level {
        (after + 1..after + count)
            .chain([after + count + 1])
            .collect()
    } else {
        vec![after + 1; own.len()]
    };
    let is_right = *own == expected && own.last() == Some(&revision);
    (!is_right).then(|| format!("its changes have the revisions {own:?}, and not {expected:?}"))
}

/// A watch gets the rest of the next transaction, or all of it from the revision that is left out.
fn differing(chronicle: &Chronicle, delivered: &Delivered) -> Option<String> {
    let after = delivered.after;
    let next = chronicle.revisions.range(after + 1..).next();
    let Some((revision, changed)) = next.filter(|(at, _)| **at == delivered.revision) else {
        return Some(format!("the next is {:?}", next.map(|(at, _)| at)));
    };
    let own = &chronicle.own[revision];
    let seen = own.iter().position(|at| *at == after);
    let rest = &changed[seen.map_or(0, |index| index + 1)..];
    (delivered.changed != rest).then(|| {
        format!(
            "it delivered {:?}, elsewhere it was {rest:?}",
            delivered.changed
        )
    })
}

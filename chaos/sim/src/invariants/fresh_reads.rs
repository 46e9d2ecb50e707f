//! Reads of the verb layer are as new as they must be: everything acknowledged before the call, or what the client asks for by
//! revision, whichever member answers.

use super::{Invariant, Sight};
use crate::callers::{Deed, Fresh, NAMESPACE, RESOURCE, Told, What};
use pontoon_state::Key;

#[derive(Debug)]
pub(super) struct FreshReads;

impl Invariant for FreshReads {
    fn name(&self) -> &'static str {
        "fresh reads"
    }

    fn end(&mut self, sight: &Sight<'_>) -> Vec<String> {
        let mut found = Vec::new();
        let shown = shown(sight.deeds);
        for deed in sight.deeds {
            let newest = newest(&shown, deed.called);
            let (name, floor) = match &deed.what {
                What::Get(name, Fresh::Newest) => (name, newest),
                What::Get(name, Fresh::AtLeast(revision)) => (name, *revision),
                // These look at the newest before they do anything.
                What::Update(base, _) => (&base.name, newest),
                What::Patch(name) | What::Delete(name, _) => (name, newest),
                What::Page(ask) if ask.token.is_none() => {
                    if let Some((_, Told::Page { revision, .. })) = &deed.answer
                        && *revision < newest
                    {
                        found.push(format!(
                            "list {} at member {} is of revision {revision}, {newest} was known before it was asked for",
                            deed.id, deed.member
                        ));
                    }
                    continue;
                }
                _ => continue,
            };
            let key = Key::new(RESOURCE, NAMESPACE, name);
            let Some(versions) = sight.chronicle.versions.get(&key) else {
                continue;
            };
            let stale = match &deed.answer {
                Some((_, Told::Got(shown))) => {
                    let mut later = versions.range(shown.revision + 1..);
                    later.next().is_some_and(|(at, _)| *at <= floor)
                }
                // It was not there at the floor, or went later.
                Some((_, Told::NotThere)) => {
                    let then = versions.range(..=floor).next_back();
                    then.is_some_and(|(_, version)| version.is_some())
                        && versions
                            .range(floor + 1..)
                            .all(|(_, version)| version.is_some())
                }
                _ => false,
            };
            if stale {
                found.push(format!(
                    "deed {} at member {} was answered {:?}, which is older than revision {floor}",
                    deed.id, deed.member, deed.answer
                ));
            }
        }
        found
    }
}

/// The newest revision that anybody had been shown before a call.
pub(super) fn newest(shown: &[(u64, u64)], called: u64) -> u64 {
    let before = shown.partition_point(|(at, _)| *at < called);
    before.checked_sub(1).map_or(0, |last| shown[last].1)
}

/// The newest revision that anybody had been shown, at each answer.
pub(super) fn shown(deeds: &[Deed]) -> Vec<(u64, u64)> {
    let mut shown: Vec<(u64, u64)> = deeds
        .iter()
        .filter_map(|deed| {
            let (at, told) = deed.answer.as_ref()?;
            match told {
                Told::Wrote(shown) | Told::Got(shown) => Some((*at, shown.revision)),
                Told::Page { revision, .. } => Some((*at, *revision)),
                Told::Together(all) => Some((*at, all.iter().map(|it| it.revision).max()?)),
                _ => None,
            }
        })
        .collect();
    shown.sort_unstable();
    let mut newest = 0;
    for (_, revision) in &mut shown {
        newest = newest.max(*revision);
        *revision = newest;
    }
    shown
}

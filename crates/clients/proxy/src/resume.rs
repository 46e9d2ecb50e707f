//! Where a watch is to go on at another server, and what of it was told already. Pure.
//!
//! Events come in the order of revisions. In a cluster of 0.3.0, those of a transaction share one, and come in the order of its writes, the same from every
//! server. So a watch goes on from the last revision that is certainly told whole: the one before that of the last event, or a
//! bookmark's. What comes again of the last event's revision is counted, not compared.
//!
//! A watch that begins with the present objects has no place to go on from before its first bookmark: those objects come in no order
//! of revisions.

use serde::Deserialize;
use std::borrow::Cow;

/// What to do with one line of a watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Tell the client.
    Pass,
    /// The client knows it, or did not ask for it.
    Drop,
    /// Tell the client; it is the last.
    End,
}

/// How far a watch has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resume {
    /// Everything up to here was told; `None` while that cannot be known.
    whole: Option<u64>,
    /// The revision of the last event told.
    last: u64,
    /// How many events of it were told.
    told: u64,
    /// How many events of it are to come again.
    again: u64,
    /// Whether the client wants bookmarks.
    bookmarks: bool,
    /// Whether one object at most is watched: each of its revisions is one event.
    alone: bool,
    /// Whether the client may lack events of the revision that it has named. A cluster of 0.3.0 then repeats them.
    lacks_start: bool,
}

#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow, rename = "type")]
    kind: Cow<'a, str>,
    #[serde(borrow)]
    object: Option<Told<'a>>,
}

#[derive(Deserialize)]
struct Told<'a> {
    #[serde(borrow)]
    metadata: Option<Metadata<'a>>,
    #[serde(borrow)]
    rows: Option<Vec<Row<'a>>>,
}

#[derive(Deserialize)]
struct Row<'a> {
    #[serde(borrow)]
    object: Option<Of<'a>>,
}

#[derive(Deserialize)]
struct Of<'a> {
    #[serde(borrow)]
    metadata: Option<Metadata<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata<'a> {
    #[serde(borrow)]
    resource_version: Option<Cow<'a, str>>,
}

impl Metadata<'_> {
    fn revision(&self) -> Option<u64> {
        self.resource_version.as_deref()?.parse().ok()
    }
}

impl Told<'_> {
    /// An object's own; a table's, or its row's object's.
    fn revision(&self) -> Option<u64> {
        let own = self.metadata.as_ref().and_then(Metadata::revision);
        own.or_else(|| {
            let row = self.rows.as_ref()?.first()?;
            row.object.as_ref()?.metadata.as_ref()?.revision()
        })
    }
}

impl Resume {
    /// A watch that begins behind `start`, or with the present objects.
    #[must_use]
    pub const fn new(start: Option<u64>, bookmarks: bool) -> Self {
        Self {
            whole: start,
            last: match start {
                Some(start) => start,
                None => 0,
            },
            told: 0,
            again: 0,
            bookmarks,
            alone: false,
            lacks_start: bookmarks,
        }
    }

    /// A watch of one object: it may go on behind any event, though it began with the object as it was.
    #[must_use]
    pub const fn of_one(self) -> Self {
        Self {
            alone: true,
            ..self
        }
    }

    /// Where another server is to begin; `None` when nobody can tell. What follows is that server's.
    pub const fn again(&mut self) -> Option<u64> {
        self.again = self.told;
        self.whole
    }

    /// Judges the next line.
    pub fn line(&mut self, line: &[u8]) -> Verdict {
        let Ok(line) = serde_json::from_slice::<Line<'_>>(line) else {
            self.whole = None;
            return Verdict::Pass;
        };
        if line.kind == "ERROR" {
            return Verdict::End;
        }
        let revision = line.object.as_ref().and_then(Told::revision);
        match (revision, &*line.kind) {
            (None, _) => {
                self.whole = None;
                Verdict::Pass
            }
            (Some(revision), "BOOKMARK") => self.bookmark(revision),
            (Some(revision), _) => self.event(revision),
        }
    }

    const fn bookmark(&mut self, revision: u64) -> Verdict {
        if self.whole.is_some() && revision < self.last {
            return Verdict::Drop;
        }
        self.whole = Some(revision);
        self.lacks_start = false;
        if revision > self.last {
            self.last = revision;
            self.told = 0;
        }
        self.again = 0;
        if self.bookmarks {
            Verdict::Pass
        } else {
            Verdict::Drop
        }
    }

    const fn event(&mut self, revision: u64) -> Verdict {
        if self.alone {
            if matches!(self.whole, Some(whole) if revision <= whole) {
                return Verdict::Drop;
            }
            self.whole = Some(revision);
            self.last = revision;
            return Verdict::Pass;
        }
        let Some(whole) = self.whole else {
            return Verdict::Pass;
        };
        if (revision <= whole && !self.lacks_start) || revision < self.last {
            return Verdict::Drop;
        }
        if revision == self.last {
            if self.again > 0 {
                self.again -= 1;
                return Verdict::Drop;
            }
            self.told += 1;
            return Verdict::Pass;
        }
        self.whole = Some(self.last);
        self.last = revision;
        self.told = 1;
        self.again = 0;
        Verdict::Pass
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    /// What is told of a history (a revision and how many events it has) when the watch breaks after these many lines.
    fn told(
        history: &[(u64, u64)],
        start: u64,
        breaks: &[usize],
        bookmarks: bool,
    ) -> Vec<(u64, u64)> {
        let mut resume = Resume::new(Some(start), bookmarks);
        let mut seen = Vec::new();
        for lines in breaks.iter().copied().chain(std::iter::once(usize::MAX)) {
            let from = resume.again().unwrap();
            let events = history.iter().filter(|(revision, _)| *revision > from);
            let events = events.flat_map(|(revision, count)| (0..*count).map(|n| (*revision, n)));
            for (n, (revision, index)) in events.enumerate().take(lines) {
                let line = format!(
                    r#"{{"type":"ADDED","object":{{"metadata":{{"resourceVersion":"{revision}","name":"{index}"}}}}}}"#
                );
                if resume.line(line.as_bytes()) == Verdict::Pass {
                    seen.push((revision, index));
                }
                // A bookmark now and then, where a revision is whole.
                let whole = history
                    .iter()
                    .any(|(at, count)| *at == revision && index + 1 == *count);
                if whole && n % 3 == 2 {
                    let line = format!(
                        r#"{{"type":"BOOKMARK","object":{{"metadata":{{"resourceVersion":"{revision}"}}}}}}"#
                    );
                    resume.line(line.as_bytes());
                }
            }
        }
        seen
    }

    proptest! {
        #[test]
        fn every_event_is_told_once_in_order_wherever_it_breaks(
            steps in proptest::collection::vec((1..4_u64, 1..4_u64), 0..20),
            breaks in proptest::collection::vec(0..12_usize, 0..12),
            start in 0..5_u64,
        ) {
            let mut at = start;
            let history: Vec<(u64, u64)> = steps.iter().map(|(gap, count)| { at += gap; (at, *count) }).collect();
            let expected: Vec<(u64, u64)> =
                history.iter().flat_map(|(revision, count)| (0..*count).map(|n| (*revision, n))).collect();
            prop_assert_eq!(told(&history, start, &breaks, true), expected);
        }

        #[test]
        fn any_bytes_are_judged(bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
            Resume::new(Some(1), true).line(&bytes);
        }
    }

    #[test]
    fn present_objects_come_in_any_order_and_only_a_bookmark_says_that_they_are_whole() {
        let mut resume = Resume::new(None, false);
        let added = |revision: u64| {
            format!(
                r#"{{"type":"ADDED","object":{{"metadata":{{"resourceVersion":"{revision}"}}}}}}"#
            )
        };
        assert_eq!(resume.line(added(9).as_bytes()), Verdict::Pass);
        assert_eq!(resume.line(added(4).as_bytes()), Verdict::Pass);
        assert_eq!(resume.again(), None);
        let bookmark = br#"{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"12","annotations":{"a":"b"}}}}"#;
        assert_eq!(
            resume.line(bookmark),
            Verdict::Drop,
            "the client asked for none"
        );
        assert_eq!(resume.again(), Some(12));
        assert_eq!(resume.line(added(13).as_bytes()), Verdict::Pass);
        assert_eq!(resume.again(), Some(12));
    }

    #[test]
    fn a_transaction_that_servers_repeat_at_the_start_reaches_a_client_with_bookmarks_once() {
        let event = br#"{"type":"ADDED","object":{"metadata":{"resourceVersion":"7"}}}"#;
        assert_eq!(Resume::new(Some(7), false).line(event), Verdict::Drop);
        let mut resume = Resume::new(Some(7), true);
        assert_eq!(resume.line(event), Verdict::Pass);
        assert_eq!(resume.again(), Some(7));
        assert_eq!(resume.line(event), Verdict::Drop);
        assert_eq!(resume.line(event), Verdict::Pass);
    }

    #[test]
    fn tables_tell_their_revision_and_errors_end() {
        let mut resume = Resume::new(Some(3), false);
        let table = br#"{"type":"ADDED","object":{"kind":"Table","metadata":{"resourceVersion":"5"},"rows":[{"cells":["a"],"object":{"metadata":{"resourceVersion":"4"}}}]}}"#;
        assert_eq!(resume.line(table), Verdict::Pass);
        let rows = br#"{"type":"MODIFIED","object":{"kind":"Table","metadata":{},"rows":[{"cells":[1,"\u00e9"],"object":{"metadata":{"resourceVersion":"6"}}}]}}"#;
        assert_eq!(resume.line(rows), Verdict::Pass);
        assert_eq!(resume.again(), Some(5));
        assert_eq!(resume.line(rows), Verdict::Drop);
        let error = br#"{"type":"ERROR","object":{"kind":"Status","code":410}}"#;
        assert_eq!(resume.line(error), Verdict::End);
    }
}

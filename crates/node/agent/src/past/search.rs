//! One search through the logs of this node. It merges files by time, and reads a file only when
//! its lines are next. It ends with what was written when it began.

use super::cursor::{Cursor, Filter, Source};
use super::kept_logs::KeptLogs;
use crate::limits::{LOG_CHUNK_BYTES, SEARCH_STEP_BLOCKS};
use pontoon_types::selector::LabelSelector;
use pontoon_wire::internal::node::v1::LogQuestion;
use pontoon_wire::internal::pontoon::v1::{FoundLine, FoundLines};
use prost::Message as _;
use regex::bytes::RegexBuilder;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

pub(crate) struct Search {
    filter: Filter,
    /// In the order in which they are next. The number tells those with equal times apart.
    cursors: BTreeMap<(i64, usize), Box<Cursor>>,
    lines_left: u64,
}

impl Search {
    /// `running` has the log directories of the pods on the node, by uid. Blocks.
    pub(crate) fn begin(
        kept: &KeptLogs,
        mut running: BTreeMap<String, PathBuf>,
        question: LogQuestion,
    ) -> io::Result<Self> {
        let asked = question.search.unwrap_or_default();
        let selector = LabelSelector::parse(&asked.label_selector).map_err(io::Error::other)?;
        let mut text = RegexBuilder::new(&regex::escape(&asked.text));
        text.case_insensitive(asked.ignore_case);
        let before = match question.before_unix_nanos {
            0 => i64::MAX,
            before => before,
        };
        let mut search = Self {
            filter: Filter {
                text: text.build().map_err(io::Error::other)?,
                period: question.since_unix_nanos..before,
                newest_first: asked.tail_lines > 0,
            },
            cursors: BTreeMap::new(),
            lines_left: match asked.tail_lines {
                0 => u64::MAX,
                lines => lines.into(),
            },
        };
        for uid in kept.pods_with(&question.namespace_uid) {
            if let Some(origin) = kept.read_origin(&uid)?
                && origin.namespace_uid == question.namespace_uid
                && (asked.pod.is_empty() || asked.pod == origin.name)
                && (asked.owner.is_empty() || origin.owners.contains(&asked.owner))
                && selector.matches_map(&origin.labels)
            {
                let own = running.remove(&uid).into_iter();
                let source = Arc::new(Source {
                    pod: origin.name.clone(),
                    directories: own.chain([kept.directory_of(&uid)]).collect(),
                });
                for cursor in Cursor::all(&source, &asked.container, &search.filter)? {
                    search.queue(search.cursors.len(), Box::new(cursor));
                }
            }
        }
        Ok(search)
    }

    pub(crate) fn is_done(&self) -> bool {
        self.cursors.is_empty() || self.lines_left == 0
    }

    /// Does a bounded part of the work, which may find nothing. Blocks.
    pub(crate) fn step(&mut self) -> FoundLines {
        let (mut found, mut bytes, mut blocks) = (FoundLines::default(), 0, 0);
        while self.lines_left > 0
            && bytes < LOG_CHUNK_BYTES
            && blocks < SEARCH_STEP_BLOCKS
            && let Some(((_, number), mut cursor)) = self.cursors.pop_first()
        {
            if let Some((unix_nanos, text)) = cursor.lines.pop_front() {
                let line = FoundLine {
                    unix_nanos,
                    pod: cursor.source.pod.clone(),
                    container: cursor.container.clone(),
                    text: text.into(),
                };
                bytes += line.encoded_len();
                found.lines.push(line);
                self.lines_left -= 1;
            } else {
                blocks += 1;
                if let Err(error) = cursor.read_block(&self.filter) {
                    let pod = &cursor.source.pod;
                    found.gaps.push(format!(
                        "A part of the log of pod {pod} is missing: {error}."
                    ));
                    continue;
                }
            }
            self.queue(number, cursor);
        }
        found
    }

    fn queue(&mut self, number: usize, cursor: Box<Cursor>) {
        if let Some(at) = cursor.next_time() {
            let rank = if self.filter.newest_first {
                at.saturating_neg()
            } else {
                at
            };
            self.cursors.insert((rank, number), cursor);
        }
    }
}

#[cfg(test)]
mod tests;

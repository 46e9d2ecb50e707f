//! Merges the lines that nodes find. A node sends its next batch only when the server has taken the
//! one before, so a reader that stops holds two batches of each node, and no node works for it.

use super::Past;
use super::{Answer, Question, shortened};
use crate::limits::{FOUND_BATCH_BYTES, FOUND_TAIL_BYTES, PAST_FEW_NODES, SEARCH_TEXT_BYTES};
use bytes::Bytes;
use futures::stream::BoxStream;
use k8s_openapi::api::core::v1::Node;
use pontoon_api::Resource as _;
use pontoon_api::selector::LabelSelector;
use pontoon_api::usage::kept;
use pontoon_objects::VerbError;
use pontoon_state::Object;
use pontoon_wire::internal::node::v1::LogQuestion;
use pontoon_wire::internal::pontoon::v1::SearchLogRangeRequest;
use pontoon_wire::internal::pontoon::v1::{FoundLine, FoundLines, SearchLogsRequest};
use prost::Message as _;
use std::collections::VecDeque;

/// Which of the matching lines are wanted. Times are Unix nanoseconds, and 0 is no bound.
#[derive(Clone, Copy, Default)]
struct Window {
    since: i64,
    before: i64,
    tail: usize,
    /// The tail has all lines of its oldest time.
    is_page: bool,
}

struct Merge {
    window: Window,
    sources: Vec<Source>,
    gaps: Vec<String>,
}

struct Source {
    answer: Answer,
    lines: VecDeque<FoundLine>,
}

impl Past {
    /// The lines that match in this Namespace, the oldest first.
    pub(crate) fn search_logs(
        &self,
        namespace: &Object,
        search: SearchLogsRequest,
    ) -> Result<BoxStream<'static, FoundLines>, VerbError> {
        let window = Window {
            tail: search.tail_lines as usize,
            ..Window::default()
        };
        self.search_window(namespace, search, window)
    }

    /// As [`Self::search_logs`], within a time range.
    pub(crate) fn search_log_range(
        &self,
        namespace: &Object,
        range: SearchLogRangeRequest,
    ) -> Result<BoxStream<'static, FoundLines>, VerbError> {
        let mut search = range.search.unwrap_or_default();
        let window = Window {
            since: range.since_unix_nanos,
            before: range.before_unix_nanos,
            tail: search.tail_lines as usize,
            is_page: true,
        };
        if window.tail > 0 {
            // Only the server knows where the page ends. Nodes stop when it stops reading.
            search.tail_lines = u32::MAX;
        }
        self.search_window(namespace, search, window)
    }

    fn search_window(
        &self,
        namespace: &Object,
        search: SearchLogsRequest,
        window: Window,
    ) -> Result<BoxStream<'static, FoundLines>, VerbError> {
        let keys = keys(&namespace.meta.uid, &search)?;
        let place = self.place_for_question()?;
        let (view, now) = (self.replica.view(), self.world.clock().monotonic());
        let are_few = view.count(Node::RESOURCE, None) <= PAST_FEW_NODES;
        let nodes = self.nodes_with(&view, |node, index| {
            (are_few && self.usage.of(node, now).is_some())
                || keys.iter().all(|key| index.may_have(key))
        });
        let since = match i128::from(search.since_seconds) {
            0 => 0,
            seconds => self.world.now().as_nanosecond() - seconds * 1_000_000_000,
        };
        let past = self.clone();
        let question = Question::Logs(LogQuestion {
            search: Some(search),
            namespace_uid: namespace.meta.uid.to_string(),
            since_unix_nanos: i64::try_from(since).unwrap_or(0).max(window.since),
            before_unix_nanos: window.before,
        });
        Ok(Box::pin(async_stream::stream! {
            let _place = place;
            let (answers, gaps) = past.ask_nodes(nodes, question).await;
            let mut merge = Merge::new(answers, gaps, window);
            if window.tail > 0 {
                for found in merge.tail().await {
                    yield found;
                }
            } else {
                while let Some(found) = merge.oldest().await {
                    yield found;
                }
            }
        }))
    }
}

/// What the index of a node has if the node has a pod of the search.
fn keys(namespace_uid: &str, search: &SearchLogsRequest) -> Result<Vec<String>, VerbError> {
    let texts = [
        &search.text,
        &search.label_selector,
        &search.pod,
        &search.container,
        &search.owner,
    ];
    if texts.iter().any(|text| text.len() > SEARCH_TEXT_BYTES) {
        return Err(VerbError::BadRequest(format!(
            "the text, the selector and the names of a search may have {SEARCH_TEXT_BYTES} bytes each"
        )));
    }
    let selector = LabelSelector::parse(&search.label_selector);
    let selector = selector.map_err(|error| VerbError::BadRequest(error.0))?;
    let subjects = [
        selector
            .equality()
            .map(|(name, value)| format!("{name}={value}")),
        (!search.pod.is_empty()).then(|| format!("Pod/{}", search.pod)),
        (!search.owner.is_empty()).then(|| search.owner.clone()),
    ];
    let keys = subjects
        .iter()
        .flatten()
        .map(|it| kept::key(namespace_uid, it));
    Ok(keys.chain([namespace_uid.to_owned()]).collect())
}

impl Merge {
    fn new(answers: Vec<Answer>, gaps: Vec<String>, window: Window) -> Self {
        let sources = answers.into_iter().map(|answer| Source {
            answer,
            lines: VecDeque::new(),
        });
        Self {
            window,
            sources: sources.collect(),
            gaps,
        }
    }

    /// The next batch of nodes that send their oldest lines first.
    async fn oldest(&mut self) -> Option<FoundLines> {
        self.fill().await;
        let lines = self.batch(|at| at);
        let gaps = shortened(std::mem::take(&mut self.gaps));
        (!lines.is_empty() || !gaps.is_empty()).then_some(FoundLines { lines, gaps })
    }

    /// The whole answer of nodes that send their newest lines first.
    async fn tail(mut self) -> Vec<FoundLines> {
        let (lines, mut bytes) = (self.newest().await, 0);
        let mut batches = Vec::new();
        let mut batch = FoundLines {
            lines: Vec::new(),
            gaps: shortened(self.gaps),
        };
        for line in lines.into_iter().rev() {
            if bytes >= FOUND_BATCH_BYTES {
                batches.push(std::mem::take(&mut batch));
                bytes = 0;
            }
            bytes += memory(&line);
            batch.lines.push(line);
        }
        batches.push(batch);
        batches
    }

    /// The lines of a tail, the newest first.
    async fn newest(&mut self) -> Vec<FoundLine> {
        let Window { tail, is_page, .. } = self.window;
        let (mut lines, mut bytes) = (Vec::<FoundLine>::new(), 0);
        while is_page || lines.len() < tail {
            self.fill().await;
            let batch = self.batch(i64::saturating_neg);
            if batch.is_empty() {
                break;
            }
            for line in batch {
                let is_tied = |it: &FoundLine| is_page && it.unix_nanos == line.unix_nanos;
                if lines.len() >= tail && !lines.last().is_some_and(is_tied) {
                    return lines;
                }
                bytes += memory(&line);
                if bytes > FOUND_TAIL_BYTES {
                    if let Some(last) = lines.iter().rposition(|it| !is_tied(it)) {
                        lines.truncate(last + 1);
                    }
                    let gap = format!("Only the last {} lines fit into a tail.", lines.len());
                    self.gaps.insert(0, gap);
                    return lines;
                }
                lines.push(line);
            }
        }
        lines
    }

    /// Afterwards each source has a line.
    async fn fill(&mut self) {
        let mut filling = Vec::new();
        for source in &mut self.sources {
            if source.lines.is_empty() {
                filling.push(source.fill(self.window));
            }
        }
        let gaps = futures::future::join_all(filling).await;
        self.gaps.extend(gaps.concat());
        self.sources.retain(|source| !source.lines.is_empty());
    }

    /// Takes lines in the order of `rank`, until a source has none: its next may be the first.
    fn batch(&mut self, rank: fn(i64) -> i64) -> Vec<FoundLine> {
        let (mut lines, mut bytes) = (Vec::new(), 0);
        while bytes < FOUND_BATCH_BYTES {
            let sources = self.sources.iter_mut();
            let next = sources.min_by_key(|it| it.lines.front().map(|line| rank(line.unix_nanos)));
            let Some(line) = next.and_then(|it| it.lines.pop_front()) else {
                break;
            };
            bytes += memory(&line);
            lines.push(line);
        }
        lines
    }
}

fn memory(line: &FoundLine) -> usize {
    size_of::<FoundLine>() + line.encoded_len()
}

impl Source {
    /// Reads until it has lines or the answer ends. Gives the gaps.
    async fn fill(&mut self, window: Window) -> Vec<String> {
        let mut gaps = Vec::new();
        while self.lines.is_empty() {
            match self.answer.read::<FoundLines>().await {
                Ok(Some(found)) => {
                    gaps.extend(found.gaps);
                    gaps.truncate(crate::limits::PAST_GAPS);
                    if found.lines.is_empty() {
                        continue;
                    }
                    self.lines = found.lines.into();
                    // An older agent ignores the end of the window.
                    self.lines
                        .retain(|it| window.before == 0 || it.unix_nanos < window.before);
                    if self.lines.is_empty() && window.tail == 0 {
                        return gaps;
                    }
                    self.answer.send(Bytes::new());
                }
                ended => {
                    gaps.extend(ended.err());
                    return gaps;
                }
            }
        }
        gaps
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_identity::places::{Holder, Places};
    use pontoon_wire::internal::node::v1::{TunnelFrame, tunnel_frame::Frame};
    use tokio::sync::mpsc;

    /// A node that sends a batch for each time.
    fn answer(node: &str, times: &[i64], last: Frame) -> Answer {
        let (up, receive) = mpsc::channel(8);
        let batches = times.iter().map(|&unix_nanos| FoundLines {
            lines: vec![FoundLine {
                unix_nanos,
                ..FoundLine::default()
            }],
            gaps: Vec::new(),
        });
        let frames = batches.map(|it| Frame::Stdout(it.encode_to_vec().into()));
        for frame in frames.chain([last]) {
            up.try_send(TunnelFrame { frame: Some(frame) }).unwrap();
        }
        let place = Places::new("streams", 8).try_take(Holder::system(""));
        Answer {
            node: node.to_owned(),
            tunnel: crate::tunnels::Tunnel::new(mpsc::channel(1).0, receive, place.unwrap()),
        }
    }

    fn times(all: &[FoundLines]) -> Vec<i64> {
        let lines = all.iter().flat_map(|it| &it.lines);
        lines.map(|it| it.unix_nanos).collect()
    }

    #[tokio::test]
    async fn lines_come_in_order_and_old_and_lost_nodes_are_named() {
        let old = Frame::Error("pod /past is not on this node".into());
        let answers = vec![
            answer("a", &[1, 2, 5], Frame::ExitCode(0)),
            answer("b", &[3, 4], Frame::Lost("reset".into())),
            answer("c", &[], old),
        ];
        let (mut merge, mut all) = (
            Merge::new(answers, Vec::new(), Window::default()),
            Vec::new(),
        );
        while let Some(found) = merge.oldest().await {
            all.push(found);
        }
        assert_eq!(times(&all), [1, 2, 3, 4, 5]);
        let gaps: Vec<_> = all.into_iter().flat_map(|it| it.gaps).collect();
        let older = "Data of node c is missing: its agent is of an older release.";
        assert_eq!(gaps, [older, "Data of node b is missing: reset."]);
    }

    #[tokio::test]
    async fn a_tail_has_the_newest_lines_of_all_nodes() {
        let answers = vec![
            answer("a", &[5, 2, 1], Frame::ExitCode(0)),
            answer("b", &[4, 3], Frame::ExitCode(0)),
        ];
        let window = Window {
            tail: 4,
            ..Window::default()
        };
        let all = Merge::new(answers, Vec::new(), window).tail().await;
        assert_eq!(times(&all), [2, 3, 4, 5]);
    }

    #[tokio::test]
    async fn pages_keep_equal_times_together_even_if_nodes_ignore_the_end() {
        for (before, expected) in [(0, vec![3, 3, 3, 5]), (3, vec![2, 2]), (2, vec![1])] {
            let answers = vec![
                answer("a", &[5, 3, 3, 2, 1], Frame::ExitCode(0)),
                answer("b", &[3, 2], Frame::ExitCode(0)),
            ];
            let window = Window {
                since: 0,
                before,
                tail: 2,
                is_page: true,
            };
            let all = Merge::new(answers, Vec::new(), window).tail().await;
            assert_eq!(times(&all), expected);
        }
    }
}

//! The log of a pod or a workload: a search of the past, then the new lines of each container.

pub mod colour;
pub mod download;
pub mod query;

use crate::cache::{Task, task};
use crate::index::{Needle, by_labels};
use crate::tab::{Tab, Visit};
use crate::{limits, problem::Problem, references, route::Address};
use futures::StreamExt as _;
use jiff::Timestamp;
use pontoon_cli::embed::Resource;
use pontoon_client::internal::{messages::SearchLogRangeRequest, search_log_range};
use pontoon_client::messages::{FoundLine, LogsRequest};
use query::Position;
use serde_json::{Value, json};
use std::{collections::BTreeMap, rc::Rc, time::Duration};
use tokio::{sync::mpsc, time::sleep};

#[derive(serde::Serialize)]
#[serde(untagged)]
enum Entry {
    /// Unix nanoseconds, the source (empty for a note), and the text. The time is a string, because
    /// JavaScript would round the number.
    Line(String, String, Vec<colour::Span>),
    /// On which sides of the page there may be more lines.
    PageEnd { earlier: bool, later: bool },
}

/// What a search has shown, so that following repeats nothing.
#[derive(Default)]
struct Progress {
    /// Lines up to this time belong to earlier pages, or are outside the range.
    floor: Option<Timestamp>,
    /// The time of the last line, by pod and container.
    latest: BTreeMap<(String, String), Timestamp>,
}

struct Reader {
    tab: Rc<Tab>,
    visit: Rc<Visit>,
    address: Address,
    needle: Needle,
    lines: mpsc::Sender<Entry>,
}

/// Joins chunks to lines of a bounded length.
#[derive(Default)]
struct Splitter {
    line: Vec<u8>,
    dropped: usize,
}

/// The containers of a pod or a workload, the default one first.
pub fn containers(object: &Value) -> Vec<String> {
    let pod = references::template(object);
    let spec = pod.spec.unwrap_or_default();
    let all = spec
        .containers
        .into_iter()
        .chain(spec.init_containers.unwrap_or_default());
    let mut names: Vec<String> = all.map(|it| it.name).collect();
    let annotations = pod
        .metadata
        .and_then(|it| it.annotations)
        .unwrap_or_default();
    let default = annotations.get("kubectl.kubernetes.io/default-container");
    names.sort_by_key(|name| Some(name) != default);
    names
}

pub async fn show(tab: Rc<Tab>, visit: Rc<Visit>, address: Address) {
    let (lines, mut queued) = mpsc::channel(limits::LOG_BATCH_LINES);
    let (number, needle) = (visit.number, Needle::new(visit.route.query.get("q")));
    let reader = Rc::new(Reader {
        tab: tab.clone(),
        visit,
        address,
        needle,
        lines,
    });
    let _reading = task(async move {
        if let Err(problem) = Box::pin(reader.read()).await {
            reader.note(&problem.text).await;
        }
    });
    let mut batch: Vec<Entry> = Vec::new();
    while queued.recv_many(&mut batch, limits::LOG_BATCH_LINES).await > 0 {
        tab.send(json!({"type": "lines", "visit": number, "lines": batch}))
            .await;
        batch.clear();
        sleep(limits::LOG_PAUSE).await;
    }
}

fn time_of(unix_nanos: i64) -> Timestamp {
    Timestamp::from_nanosecond(unix_nanos.into()).unwrap_or_default()
}

impl Reader {
    fn asked(&self, field: &str) -> &str {
        self.visit.route.query.get(field)
    }

    async fn read(self: &Rc<Self>) -> Result<(), Problem> {
        let (_, object) = self.tab.user().read(&self.address).await?;
        let range = query::range(&self.address, &object, &self.visit.route.query)?;
        let search = range.search.clone().unwrap_or_default();
        let position = Position::of(&self.visit.route.query);
        let mut progress = Progress::default();
        // A CronJob has no selector to follow.
        if position != Position::End || range.before_unix_nanos > 0 || !search.owner.is_empty() {
            return Box::pin(self.page(range, position, &mut progress)).await;
        }
        if self.asked("previous").is_empty() {
            let age = Some(Duration::from_secs(search.since_seconds)).filter(|it| !it.is_zero());
            let since = (range.since_unix_nanos > 0).then(|| time_of(range.since_unix_nanos - 1));
            progress.floor = since.max(age.and_then(|it| Timestamp::now().checked_sub(it).ok()));
            if let Err(problem) = Box::pin(self.page(range, position, &mut progress)).await {
                self.note(&format!("Only the newest lines are read: {}", problem.text))
                    .await;
            }
        }
        let names = containers(&object);
        self.follow_all(
            names.iter().map(String::as_str).collect(),
            &search.label_selector,
            &progress,
        )
        .await
    }

    async fn follow_all(
        self: &Rc<Self>,
        mut names: Vec<&str>,
        labels: &str,
        progress: &Progress,
    ) -> Result<(), Problem> {
        names.retain(|name| ["", *name].contains(&self.asked("container")));
        if names.len() > limits::LOG_STREAMS {
            names.truncate(limits::LOG_STREAMS);
            self.note(&format!("Only {} containers are followed.", names.len()))
                .await;
        }
        let mut followed: BTreeMap<String, Vec<Task>> = BTreeMap::new();
        let (most, mut is_told) = ((limits::LOG_STREAMS / names.len().max(1)).max(1), false);
        loop {
            if let Some(mut pods) = self.pods(labels, most + 1)? {
                if pods.len() > most && !std::mem::replace(&mut is_told, true) {
                    self.note(&format!(
                        "Only {most} pods are followed. A search covers all."
                    ))
                    .await;
                }
                pods.truncate(most);
                followed.retain(|pod, _| pods.contains(pod));
                for pod in pods {
                    let follow = |name: &&str| {
                        let source = (pod.clone(), (*name).to_owned());
                        let after = progress.latest.get(&source).copied().max(progress.floor);
                        task(self.clone().follow(source.0, source.1, after))
                    };
                    followed
                        .entry(pod.clone())
                        .or_insert_with(|| names.iter().map(follow).collect());
                }
            }
            sleep(limits::UPDATE_PAUSE).await;
        }
    }

    /// None while they are being listed.
    fn pods(&self, labels: &str, count: usize) -> Result<Option<Vec<String>>, Problem> {
        if labels.is_empty() {
            return Ok(Some(vec![self.address.name.clone()]));
        }
        let pods =
            Resource::from(pontoon_api::kinds::by_kind("v1", "Pod").expect("pods are built in"));
        let index = self.tab.user().index(
            &pods,
            &self.address.namespace,
            &by_labels(labels.to_owned()),
        );
        let index = index.borrow();
        if let Some(problem) = &index.problem {
            return Err(problem.as_str().into());
        }
        let names = index
            .rows()
            .filter(|it| ["", it.name()].contains(&self.asked("pod")))
            .take(count)
            .map(|it| it.name().to_owned())
            .collect();
        Ok(index.is_complete.then_some(names))
    }

    /// Shows one page of the past, and tells on which sides there may be more.
    async fn page(
        &self,
        range: SearchLogRangeRequest,
        position: Position,
        progress: &mut Progress,
    ) -> Result<(), Problem> {
        let (page, context) = (limits::LOG_TAIL_LINES, limits::LOG_CONTEXT_LINES);
        let before = |time: i64| SearchLogRangeRequest {
            before_unix_nanos: time,
            ..range.clone()
        };
        let since = |time: i64| SearchLogRangeRequest {
            since_unix_nanos: time,
            ..range.clone()
        };
        let (earlier, later) = match position {
            Position::End => (self.tail(range.clone(), page, progress).await?, false),
            Position::Before(time) => (self.tail(before(time), page, progress).await?, true),
            Position::After(time) => (true, self.head(since(time.saturating_add(1)), page).await?),
            Position::Around(time) => (
                self.tail(before(time), context, progress).await?,
                self.head(since(time), context).await?,
            ),
        };
        let _ = self.lines.send(Entry::PageEnd { earlier, later }).await;
        Ok(())
    }

    /// Shows the last lines of a range. True if there may be earlier ones.
    async fn tail(
        &self,
        mut range: SearchLogRangeRequest,
        count: u32,
        progress: &mut Progress,
    ) -> Result<bool, Problem> {
        range.search.get_or_insert_default().tail_lines = count;
        let client = self.tab.user().cluster.client().clone();
        let mut batches = Box::pin(search_log_range(&client, range)).await?;
        let (mut shown, mut first, mut gaps) = (0, None, Vec::<String>::new());
        while let Some(found) = batches.next().await.transpose()? {
            gaps.extend(found.gaps);
            for line in found.lines {
                self.emit_found(&line).await;
                let time = time_of(line.unix_nanos);
                (shown, first) = (shown + 1, first.or(Some(time)));
                progress.latest.insert((line.pod, line.container), time);
            }
        }
        for gap in &gaps {
            self.note(gap).await;
        }
        // A tail of long lines is cut short, with a gap.
        let has_more = shown >= count || (shown > 0 && !gaps.is_empty());
        if has_more {
            progress.floor = first;
        }
        Ok(has_more)
    }

    /// Shows the lines at the start of a range, and `count` more. True if there are later ones.
    async fn head(&self, range: SearchLogRangeRequest, count: u32) -> Result<bool, Problem> {
        let (client, start) = (
            self.tab.user().cluster.client().clone(),
            range.since_unix_nanos,
        );
        let mut batches = Box::pin(search_log_range(&client, range)).await?;
        let (mut shown, mut last) = (0, start);
        while let Some(found) = batches.next().await.transpose()? {
            for gap in &found.gaps {
                self.note(gap).await;
            }
            for line in &found.lines {
                if shown >= count && line.unix_nanos > last {
                    return Ok(true);
                }
                last = last.max(line.unix_nanos);
                shown += u32::from(last > start);
                self.emit_found(line).await;
            }
        }
        Ok(false)
    }

    async fn emit_found(&self, line: &FoundLine) {
        let mut splitter = Splitter::default();
        splitter.push(&line.text);
        self.emit(
            time_of(line.unix_nanos),
            &line.pod,
            &line.container,
            &splitter.finish(),
        )
        .await;
    }

    /// Goes on after the container's next start, and after a lost connection.
    async fn follow(self: Rc<Self>, pod: String, container: String, mut after: Option<Timestamp>) {
        let (previous, mut told) = (!self.asked("previous").is_empty(), String::new());
        loop {
            let request = LogsRequest {
                namespace: self.address.namespace.clone(),
                pod: pod.clone(),
                container: container.clone(),
                follow: !previous,
                previous,
                tail_lines: Some(limits::LOG_TAIL_LINES.into()),
                since_time: after.map(|it| it.to_string()).unwrap_or_default(),
                timestamps: true,
                ..LogsRequest::default()
            };
            if let Err(problem) = Box::pin(self.copy(&request, &mut after)).await
                && problem.text != told
            {
                told = problem.text;
                self.note(&format!("{pod}/{container}: {told}")).await;
            }
            if previous {
                return;
            }
            sleep(limits::QUICK_AGE).await;
        }
    }

    async fn copy(
        &self,
        request: &LogsRequest,
        after: &mut Option<Timestamp>,
    ) -> Result<(), Problem> {
        let client = self.tab.user().cluster.client().clone();
        let chunks = Box::pin(client.logs(request.clone())).await?;
        // The last line may have no end.
        let mut chunks = chunks.chain(futures::stream::iter([Ok(bytes::Bytes::from_static(
            b"\n",
        ))]));
        let (mut splitter, shown) = (Splitter::default(), *after);
        while let Some(chunk) = chunks.next().await.transpose()? {
            for line in splitter.split(&chunk).iter().filter(|it| !it.is_empty()) {
                let stamped = line
                    .split_once(' ')
                    .and_then(|(time, text)| Some((time.parse::<Timestamp>().ok()?, text)));
                let (time, text) = stamped.unwrap_or((after.unwrap_or_default(), line.as_str()));
                *after = Some(time).max(*after);
                if Some(time) > shown && self.needle.is_in(&colour::plain(text)) {
                    self.emit(time, &request.pod, &request.container, text)
                        .await;
                }
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn emit(&self, time: Timestamp, pod: &str, container: &str, text: &str) {
        let source = if self.address.resource == "pods" {
            container.to_owned()
        } else {
            format!("{pod}/{container}")
        };
        self.send(time, source, text).await;
    }

    async fn note(&self, text: &str) {
        self.send(Timestamp::now(), String::new(), text).await;
    }

    async fn send(&self, time: Timestamp, source: String, text: &str) {
        let line = Entry::Line(
            time.as_nanosecond().to_string(),
            source,
            colour::spans(text),
        );
        let _ = self.lines.send(line).await;
    }
}

impl Splitter {
    fn split(&mut self, chunk: &[u8]) -> Vec<String> {
        let mut lines = Vec::new();
        for (at, part) in chunk.split(|byte| *byte == b'\n').enumerate() {
            if at > 0 {
                lines.push(self.finish());
            }
            self.push(part);
        }
        lines
    }

    fn push(&mut self, part: &[u8]) {
        let kept = part.len().min(limits::LOG_LINE_BYTES - self.line.len());
        self.line.extend_from_slice(&part[..kept]);
        self.dropped = self.dropped.saturating_add(part.len() - kept);
    }

    fn finish(&mut self) -> String {
        let Self { line, dropped } = std::mem::take(self);
        let text = String::from_utf8_lossy(&line);
        match dropped {
            0 => text.trim_end_matches('\r').to_owned(),
            _ => format!("{text}… ({dropped} more bytes)"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_line_is_cut_and_a_character_may_span_chunks() {
        let mut splitter = Splitter::default();
        assert!(
            splitter
                .split(&vec![b'a'; limits::LOG_LINE_BYTES + 1_000_000])
                .is_empty()
        );
        assert_eq!(splitter.line.len(), limits::LOG_LINE_BYTES);
        assert!(splitter.split(b"\n\xc3")[0].ends_with("a… (1000000 more bytes)"));
        assert_eq!(splitter.split(b"\xbc\r\nb\n"), ["ü", "b"]);
    }
}

//! The log of a pod or a workload: a search of the past, then the new lines of each container.

use crate::cache::{Task, task};
use crate::index::{Needle, by_labels};
use crate::tab::{Tab, Visit};
use crate::{limits, problem::Problem, route::Address, row::links, widgets::visible};
use futures::StreamExt as _;
use jiff::Timestamp;
use pontoon_cli::embed::Resource;
use pontoon_client::messages::{LogsRequest, SearchLogsRequest};
use pontoon_diagnosis::fields;
use serde_json::{Value, json};
use std::{collections::BTreeMap, rc::Rc};
use tokio::{sync::mpsc, time::sleep};

/// Milliseconds since 1970, the source (empty for a note), and the text.
type Line = (i64, String, String);

struct Reader {
    tab: Rc<Tab>,
    visit: Rc<Visit>,
    address: Address,
    needle: Needle,
    lines: mpsc::Sender<Line>,
}

/// Joins chunks to lines of a bounded length.
#[derive(Default)]
struct Splitter {
    line: Vec<u8>,
    dropped: usize,
}

/// The containers of a pod or a workload, the default one first.
pub fn containers(object: &Value) -> Vec<&str> {
    let pod = links::template(object);
    let all = fields::list(pod, "/spec/containers")
        .iter()
        .chain(fields::list(pod, "/spec/initContainers"));
    let mut names: Vec<&str> = all.map(|it| fields::text(it, "/name")).collect();
    let default = fields::text(
        pod,
        "/metadata/annotations/kubectl.kubernetes.io~1default-container",
    );
    names.sort_by_key(|name| *name != default);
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
    let mut batch: Vec<Line> = Vec::new();
    while queued.recv_many(&mut batch, limits::LOG_BATCH_LINES).await > 0 {
        tab.send(json!({"type": "lines", "visit": number, "lines": batch}))
            .await;
        batch.clear();
        sleep(limits::LOG_PAUSE).await;
    }
}

impl Reader {
    fn asked(&self, field: &str) -> &str {
        self.visit.route.query.get(field)
    }

    async fn read(self: &Rc<Self>) -> Result<(), Problem> {
        let (_, object) = self.tab.user().read(&self.address).await?;
        if self.address.resource == "cronjobs.batch" {
            // It has no selector to follow.
            let owner = format!("CronJob/{}", self.address.name);
            return Box::pin(self.search("", owner)).await.map(drop);
        }
        let labels = match self.address.resource.as_str() {
            "pods" => String::new(),
            _ => links::selector(&object)
                .ok_or("It selects no pods.")?
                .to_string(),
        };
        let mut names = containers(&object);
        names.retain(|name| ["", *name].contains(&self.asked("container")));
        if names.len() > limits::LOG_STREAMS {
            names.truncate(limits::LOG_STREAMS);
            self.note(&format!("Only {} containers are followed.", names.len()))
                .await;
        }
        let mut after = None;
        if self.asked("previous").is_empty() && [self.asked("q"), self.asked("hours")] != ["", ""] {
            match Box::pin(self.search(&labels, String::new())).await {
                Ok(end) => after = Some(end),
                Err(problem) => {
                    self.note(&format!(
                        "Only the newest lines are searched: {}",
                        problem.text
                    ))
                    .await
                }
            }
        }
        let mut followed: BTreeMap<String, Vec<Task>> = BTreeMap::new();
        let (most, mut is_told) = ((limits::LOG_STREAMS / names.len().max(1)).max(1), false);
        loop {
            if let Some(mut pods) = self.pods(&labels, most + 1)? {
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
                        task(self.clone().follow(pod.clone(), (*name).to_owned(), after))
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
            .take(count)
            .map(|it| it.name().to_owned())
            .collect();
        Ok(index.is_complete.then_some(names))
    }

    /// Gives the time up to which it has searched.
    async fn search(&self, labels: &str, owner: String) -> Result<Timestamp, Problem> {
        let request = SearchLogsRequest {
            namespace: self.address.namespace.clone(),
            label_selector: labels.to_owned(),
            pod: if self.address.resource == "pods" {
                self.address.name.clone()
            } else {
                String::new()
            },
            container: self.asked("container").to_owned(),
            since_seconds: self
                .asked("hours")
                .parse::<u64>()
                .unwrap_or(0)
                .saturating_mul(3600),
            text: self.asked("q").to_owned(),
            ignore_case: true,
            tail_lines: limits::LOG_TAIL_LINES,
            owner,
        };
        let (client, mut end, mut count) = (
            self.tab.user().cluster.client().clone(),
            Timestamp::now(),
            0,
        );
        let mut answers = Box::pin(client.search_logs(request)).await?;
        while let Some(found) = answers.next().await.transpose()? {
            for gap in &found.gaps {
                self.note(gap).await;
            }
            for line in &found.lines {
                let time = Timestamp::from_nanosecond(line.unix_nanos.into()).unwrap_or_default();
                (end, count) = (end.max(time), count + 1);
                let mut splitter = Splitter::default();
                splitter.push(&line.text);
                self.emit(time, &line.pod, &line.container, &splitter.finish())
                    .await;
            }
        }
        if count >= limits::LOG_TAIL_LINES {
            self.note(&format!("These are the newest {count} lines that match."))
                .await;
        }
        Ok(end)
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
                if Some(time) > shown && self.needle.is_in(text) {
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
        let line = (time.as_millisecond(), source, visible(text));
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

//! `logs --grep`: a search on all nodes, also in the logs of pods that are gone.

use super::LogsArgs;
use crate::{arguments, verbs::history::printable};
use crate::{console::Console, error::CliError, exit};
use futures::StreamExt as _;
use jiff::Timestamp;
use pontoon_client::internal::{messages::SearchLogRangeRequest, search_log_range};
use pontoon_client::messages::{FoundLine, SearchLogsRequest};
use pontoon_operations::internal::{Session, pods};

/// Servers take an age. For `--since-time` it is longer by this, in case the clocks differ.
const CLOCK_SLACK_SECONDS: i64 = 300;

#[derive(Debug, clap::Args)]
pub(crate) struct LogsOptions {
    #[command(flatten)]
    pub(crate) args: LogsArgs,
    /// Search all pods, also those that are gone, for lines with this text ('' for all).
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    #[arg(conflicts_with_all = ["follow", "previous", "limit_bytes"])]
    pub(crate) grep: Option<String>,
    /// Let --grep match upper and lower case.
    #[arg(id = "ignore-case", short, long, requires = "grep")]
    pub(crate) ignore_case: bool,
    /// Let --grep find only lines from before this time (RFC 3339).
    #[arg(long, value_name = "TIME", requires = "grep")]
    pub(crate) until: Option<Timestamp>,
}

impl LogsOptions {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        // A CronJob selects no pods, but nodes know which were its.
        let is_cron_job = match self.args.target.first() {
            Some(target) => arguments::object(session, target).await?.0.kind == "CronJob",
            None => false,
        };
        if self.grep.is_none() && !is_cron_job {
            return Box::pin(self.args.run(session, console)).await;
        }
        if self.args.follow || self.args.previous || self.args.limit_bytes.is_some() {
            return Err(CliError::usage(
                "the log of a CronJob takes no --follow, --previous or --limit-bytes: name one of its Jobs",
            ));
        }
        let since = self.since_time()?;
        let mut request = self.request(session, since);
        Box::pin(self.choose_pods(session, &mut request)).await?;
        if self.args.tail == Some(0) {
            return Ok(exit::OK);
        }
        let mut batches = match self.until {
            None => Box::pin(session.client.search_logs(request)).await?,
            Some(until) => {
                let range = SearchLogRangeRequest {
                    search: Some(request),
                    since_unix_nanos: 0,
                    before_unix_nanos: until.as_nanosecond().clamp(1, i64::MAX.into()) as i64,
                };
                Box::pin(search_log_range(&session.client, range)).await?
            }
        };
        let (mut has_lines, mut has_gaps) = (false, false);
        while let Some(found) = batches.next().await.transpose()? {
            let mut text = Vec::new();
            for line in &found.lines {
                let at = Timestamp::from_nanosecond(line.unix_nanos.into()).unwrap_or_default();
                if since.is_none_or(|since| at >= since) {
                    text.extend(self.format(line, at, console));
                    has_lines = true;
                }
            }
            console.bytes(&text)?;
            for gap in &found.gaps {
                console.note(&format!("Warning: {}", printable(gap)));
                has_gaps = true;
            }
        }
        if !has_lines {
            Box::pin(self.note_absence(session, console)).await?;
            console.note(&format!(
                "No lines found in {} namespace.",
                session.namespace
            ));
        }
        let failed = has_gaps && !self.args.ignore_errors;
        Ok(if failed { exit::ERROR } else { exit::OK })
    }

    /// A misspelt name must not look like a clean log.
    async fn note_absence(&self, session: &Session, console: &mut Console) -> Result<(), CliError> {
        if let Some(target) = self.args.target.first() {
            let (resource, name) = arguments::object(session, target).await?;
            if session
                .get(&resource, &name)
                .await
                .is_err_and(|error| error.is_not_found())
            {
                console.note(&format!(
                    "Warning: there is no {} {name:?} now.",
                    resource.singular
                ));
            }
        }
        Ok(())
    }

    fn since_time(&self) -> Result<Option<Timestamp>, CliError> {
        let time = self.args.since_time.as_deref().map(str::parse::<Timestamp>);
        time.transpose()
            .map_err(|_| CliError::usage("--since-time needs a time such as 2026-01-31T22:00:00Z"))
    }

    fn request(&self, session: &Session, since: Option<Timestamp>) -> SearchLogsRequest {
        let args = &self.args;
        let age = since.map(|it| session.now().as_second() - it.as_second());
        let age = age.map(|seconds| (seconds.max(0) + CLOCK_SLACK_SECONDS).unsigned_abs());
        let container = args.container.as_ref().or(args.target.get(1));
        SearchLogsRequest {
            namespace: session.namespace.clone(),
            container: container.cloned().unwrap_or_default(),
            since_seconds: age
                .or(args.since_seconds().map(i64::unsigned_abs))
                .unwrap_or(0),
            text: self.grep.clone().unwrap_or_default(),
            ignore_case: self.ignore_case,
            tail_lines: args.tail.and_then(|it| u32::try_from(it).ok()).unwrap_or(0),
            label_selector: args.labels.clone().unwrap_or_default(),
            ..SearchLogsRequest::default()
        }
    }

    /// Only a Service has to exist: nodes know the owners of the pods that they had.
    async fn choose_pods(
        &self,
        session: &Session,
        request: &mut SearchLogsRequest,
    ) -> Result<(), CliError> {
        let Some(target) = self.args.target.first() else {
            return Ok(());
        };
        if self.args.labels.is_some() {
            return Err(CliError::usage(
                "only a selector (-l) or a POD name is allowed",
            ));
        }
        let (resource, name) = arguments::object(session, target).await?;
        match (resource.group.as_str(), resource.kind.as_str()) {
            ("", "Pod") => request.pod = name,
            ("", kind) if kind != "ReplicationController" => {
                let object = session.get(&resource, &name).await?;
                request.label_selector = pods::selector(&resource, &object.value)?.to_string();
            }
            (_, kind) => request.owner = format!("{kind}/{name}"),
        }
        Ok(())
    }

    /// A terminal gets no control characters but tabs, and a pipe gets the bytes as they are.
    fn format(&self, line: &FoundLine, at: Timestamp, console: &Console) -> Vec<u8> {
        let mut text = format!("[pod/{}/{}] ", line.pod, line.container).into_bytes();
        if self.args.timestamps {
            text.extend_from_slice(format!("{at:.9} ").as_bytes());
        }
        text.extend_from_slice(&line.text);
        if console.terminal().output {
            let whole = String::from_utf8_lossy(&text).into_owned();
            let parts: Vec<_> = whole
                .trim_end_matches('\r')
                .split('\t')
                .map(printable)
                .collect();
            text = parts.join("\t").into_bytes();
        }
        text.push(b'\n');
        text
    }
}

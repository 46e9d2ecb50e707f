//! `compose logs`, and the output of an attached `up`.

use super::cutoff::Cutoff;
use super::scope::{Scope, Services, belongs, container_status, is_deleted, uid};
use crate::{
    console::Console, error::CliError, exit, globals::duration, limits, verbs::logs::Lines,
};
use bytes::Bytes;
use futures::stream::{self, LocalBoxStream, SelectAll};
use futures::{StreamExt as _, TryStreamExt as _};
use jiff::{Timestamp, civil::DateTime, tz::TimeZone};
use pontoon_client::ClientError;
use pontoon_client::messages::{LogsRequest, SearchLogsRequest};
use pontoon_compose::internal::{ServiceState, service_of, service_selector, stop_patch};
use pontoon_compose_client::internal::Sources;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session, pods};
use serde_json::Value;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// One start of a container: its pod's uid, and the number of restarts.
type RunId = (String, i32);

/// A piece of a run's log. `None` ends it.
type Piece = (RunId, Option<Result<Bytes, ClientError>>);

// Docker's `-n` means `--tail` here, so this `--namespace` hides the global one.
#[derive(Debug, clap::Args)]
#[command(arg(clap::Arg::new("namespace").long("namespace").global(true).value_name("NAME").help_heading("Cluster").help("The namespace")))]
pub(super) struct LogsArgs {
    /// The services; all by default.
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// Keep running and print what comes, also from new pods.
    #[arg(short, long)]
    follow: bool,
    /// Print only this many of the last lines of each pod.
    #[arg(short = 'n', long, value_name = "LINES", default_value = "all", value_parser = tail, allow_negative_numbers = true)]
    tail: i64,
    /// Print only lines that are newer than this, such as 5m or 2026-01-31T22:00:00Z.
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Print only lines that are older than this.
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// Print the time before each line.
    #[arg(short, long)]
    timestamps: bool,
    #[command(flatten)]
    lines: LineFlags,
}

#[derive(Debug, clap::Args)]
pub(super) struct LineFlags {
    /// Do not print the service before each line.
    #[arg(long)]
    no_log_prefix: bool,
    /// Has no effect: logs get no colours.
    #[arg(long = "no-color", hide = true)]
    _no_color: bool,
}

/// Prints the log of each run of some services once.
pub(super) struct Follower<'a> {
    scope: &'a Scope<'a>,
    services: Services,
    /// Services whose exits count, but whose logs are not read.
    hidden: Services,
    /// The services whose exits together end the output.
    awaited: Services,
    until: Option<Timestamp>,
    request: LogsRequest,
    flags: &'a LineFlags,
    /// Runs of which only new lines are printed.
    earlier: BTreeSet<RunId>,
    seen: BTreeSet<RunId>,
    open: BTreeMap<RunId, OpenLog>,
    /// For logs that are not open, the time up to which they are printed.
    printed: BTreeMap<RunId, Timestamp>,
    /// The requests that continue the logs that broke off.
    retries: BTreeMap<RunId, LogsRequest>,
    pieces: SelectAll<LocalBoxStream<'a, Piece>>,
    has_failed: bool,
}

struct OpenLog {
    lines: Lines,
    cutoff: Cutoff,
    /// What to ask if it breaks off. `None` unless it follows a running container.
    retry: Option<LogsRequest>,
    is_retry: bool,
}

impl LogsArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        let now = session.now();
        let read = |text: Option<&str>| text.map(|it| time(it, now)).transpose();
        let (since, until) = (read(self.since.as_deref())?, read(self.until.as_deref())?);
        let follow = self.follow && until.is_none_or(|it| it > now);
        let scope = Scope::open(session, console, sources).await?;
        let request = LogsRequest {
            follow,
            tail_lines: Some(self.tail).filter(|it| *it >= 0),
            since_time: since.map(|it| it.to_string()).unwrap_or_default(),
            timestamps: self.timestamps,
            ..LogsRequest::default()
        };
        let mut follower =
            Follower::new(&scope, scope.choose(&self.services)?, request, &self.lines);
        follower.until = until;
        let pods = scope.list(&["pods"]).await?;
        let with_pods = pods
            .iter()
            .filter(|it| belongs(&it.value, &follower.services));
        let with_pods = BTreeSet::from_iter(with_pods.map(|it| service_of(&it.value)));
        for workload in scope.workloads(&follower.services).await? {
            if self.tail != 0 && !with_pods.contains(&service_of(&workload.value)) {
                let key = scope.key(&workload.value);
                Box::pin(follower.print_kept(console, (key, 1), "", since, Timestamp::MAX)).await?;
            }
        }
        if self.tail != 0 {
            Box::pin(follower.print_earlier_runs(console, &pods, since)).await;
        }
        follower.open_new(pods.iter());
        if follow {
            // A later run is printed from its start.
            follower.request.tail_lines = None;
            let left = until.map_or(Duration::MAX, |it| it.duration_since(now).unsigned_abs());
            let console = RefCell::new(console);
            let all = Box::pin(follower.follow(&console, |_, _, is_all| is_all.then_some(())));
            tokio::time::timeout(left, all).await.unwrap_or(Ok(()))?;
        } else {
            while let Some(piece) = follower.pieces.next().await {
                follower.print(console, piece)?;
            }
        }
        Ok(if follower.has_failed {
            exit::ERROR
        } else {
            exit::OK
        })
    }
}

impl<'a> Follower<'a> {
    pub fn new(
        scope: &'a Scope<'a>,
        services: Services,
        request: LogsRequest,
        flags: &'a LineFlags,
    ) -> Self {
        Self {
            scope,
            awaited: services.clone(),
            services,
            hidden: Services::new(),
            until: None,
            request,
            flags,
            earlier: BTreeSet::new(),
            seen: BTreeSet::new(),
            open: BTreeMap::new(),
            printed: BTreeMap::new(),
            retries: BTreeMap::new(),
            pieces: SelectAll::new(),
            has_failed: false,
        }
    }

    pub fn show_only(&mut self, services: &Services) {
        self.hidden = &self.services - services;
    }

    pub fn end_with(&mut self, services: Services) {
        self.awaited = services;
    }

    pub fn skip_past(&mut self, pods: &[Found]) {
        self.earlier
            .extend(pods.iter().filter_map(|it| run_id(&it.value)));
    }

    /// Prints until `end` gives a result. It gets all pods, those whose logs have ended, and whether
    /// all services have exited or are stopped. Dropping the future loses no line.
    pub async fn follow<T>(
        &mut self,
        console: &RefCell<&mut Console>,
        mut end: impl FnMut(&[&Value], &[&Value], bool) -> Option<T>,
    ) -> Result<T, CliError> {
        let mut watch = self.scope.watch_pods("").await?;
        loop {
            self.open_new(watch.pods.values());
            let all = Vec::from_iter(watch.pods.values().map(|it| &it.value));
            let mut own = all.clone();
            own.retain(|it| belongs(it, &self.services) && !is_deleted(it));
            let (awaited, others): (Vec<&Value>, Vec<&Value>) =
                own.iter().partition(|it| belongs(it, &self.awaited));
            // The log of another service ends only with that service.
            let running = others.iter().filter(|it| !super::hold::has_exited(it));
            let endless = BTreeSet::from_iter(running.filter_map(|it| run_id(it)));
            let is_printed = self.open.keys().all(|it| endless.contains(it));
            let is_all = is_printed && self.have_exited(&awaited).await?;
            own.retain(|it| {
                run_id(it)
                    .is_some_and(|id| !self.open.contains_key(&id) && !self.is_past_task(it, &id))
            });
            if let Some(result) = end(&all, &own, is_all) {
                return Ok(result);
            }
            let open = self.open.len();
            while self.open.len() == open {
                tokio::select! {
                    changed = watch.changed() => {
                        changed?;
                        break;
                    }
                    Some(piece) = self.pieces.next() => self.print(&mut console.borrow_mut(), piece)?,
                }
            }
        }
    }

    /// The pod of a replaced Job stays until the garbage collector comes.
    fn is_past_task(&self, pod: &Value, id: &RunId) -> bool {
        super::scope::has_ended(pod) && self.earlier.contains(id)
    }

    /// A service that has no pod and is not stopped is about to get one.
    async fn have_exited(&self, pods: &[&Value]) -> Result<bool, CliError> {
        if !pods
            .iter()
            .all(|it| matches!(ServiceState::of(it), ServiceState::Exited(_)))
        {
            return Ok(false);
        }
        let exited = BTreeSet::from_iter(pods.iter().map(|it| service_of(it)));
        let workloads = self.scope.workloads(&self.awaited).await?;
        Ok(workloads
            .iter()
            .all(|it| exited.contains(&service_of(&it.value)) || stop_patch(&it.value).is_none()))
    }

    /// The pods whose logs are read, each with its number within its service.
    fn numbered<'p>(&self, all: impl Iterator<Item = &'p Found>) -> Vec<(&'p Value, usize)> {
        let mut own = Vec::from_iter(
            all.map(|it| &it.value)
                .filter(|it| belongs(it, &self.services) && !belongs(it, &self.hidden)),
        );
        own.sort_by_key(|it| {
            (
                is_deleted(it),
                fields::time(it, "/metadata/creationTimestamp"),
            )
        });
        let mut counts = BTreeMap::<_, usize>::new();
        Vec::from_iter(own.into_iter().map(|pod| {
            let number = counts.entry(service_of(pod)).or_default();
            *number += 1;
            (pod, *number)
        }))
    }

    fn open_new<'p>(&mut self, all: impl Iterator<Item = &'p Found>) {
        let own = self.numbered(all);
        let seen = std::mem::replace(
            &mut self.seen,
            own.iter().filter_map(|it| run_id(it.0)).collect(),
        );
        self.retries.retain(|id, _| self.seen.contains(id));
        for (pod, number) in own {
            if let Some(id) = run_id(pod)
                && !self.open.contains_key(&id)
                && (!seen.contains(&id) || self.retries.contains_key(&id))
            {
                self.open_log(id, pod, number);
            }
        }
    }

    fn open_log(&mut self, id: RunId, pod: &Value, number: usize) {
        let (scope, is_retry) = (self.scope, self.retries.contains_key(&id));
        let mut request = self.retries.remove(&id).unwrap_or_else(|| LogsRequest {
            namespace: scope.namespace.clone(),
            pod: fields::name(pod).to_owned(),
            container: pods::default_container(pod).to_owned(),
            tail_lines: if self.earlier.contains(&id) {
                Some(0)
            } else {
                self.request.tail_lines
            },
            timestamps: true,
            ..self.request.clone()
        });
        if let Some(time) = self.printed.remove(&id) {
            continue_after(&mut request, time);
        }
        let mut retry = request.clone();
        if retry.tail_lines == Some(0) {
            continue_after(&mut retry, scope.session.now());
        }
        let is_running = matches!(ServiceState::of(pod), ServiceState::Running(_));
        let log = OpenLog {
            lines: Lines::new(self.prefix(scope.key(pod), number)),
            cutoff: Cutoff::new(
                self.until.unwrap_or(Timestamp::MAX),
                self.request.timestamps,
            ),
            retry: (request.follow && is_running).then_some(retry),
            is_retry,
        };
        self.open.insert(id.clone(), log);
        let opened = stream::once(async move {
            if is_retry {
                tokio::time::sleep(limits::FOLLOW_PAUSE).await;
            }
            Box::pin(scope.session.client.logs(request)).await
        });
        let pieces = opened.try_flatten().map(Some).chain(stream::iter([None]));
        self.pieces
            .push(pieces.map(move |it| (id.clone(), it)).boxed_local());
    }

    fn prefix(&self, key: &str, number: usize) -> String {
        if self.flags.no_log_prefix {
            return String::new();
        }
        let width = self.services.iter().map(String::len).max().unwrap_or(0) + "-10".len();
        let name = format!("{key}-{number}");
        format!("{name:width$} | ")
    }

    fn print(&mut self, console: &mut Console, (id, piece): Piece) -> Result<(), CliError> {
        match (piece, self.open.get_mut(&id)) {
            (Some(Ok(chunk)), Some(log)) => {
                console.bytes(&log.lines.push(&log.cutoff.push(&chunk)))?
            }
            (None, Some(log)) => {
                console.bytes(&log.lines.rest())?;
                self.open.remove(&id);
            }
            (Some(Err(error)), Some(log)) => {
                let (reason, is_gone) = (error.to_string(), error.is_not_found());
                let is_forbidden = CliError::from(error).is_forbidden();
                if let Some(mut retry) = log.retry.take().filter(|_| !is_forbidden) {
                    if let Some(time) = log.cutoff.newest {
                        continue_after(&mut retry, time);
                    }
                    if !is_gone && (!log.is_retry || log.cutoff.newest.is_some()) {
                        console.note(&format!("Warning: reconnecting to {}: {reason}", retry.pod));
                    }
                    self.retries.insert(id, retry);
                } else if !is_gone {
                    console.note(&format!("Warning: a log is not complete: {reason}"));
                    self.has_failed = true;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// A pod's log has only the last run. A search finds all, but it cuts long lines.
    async fn print_earlier_runs(
        &mut self,
        console: &mut Console,
        all: &[Found],
        since: Option<Timestamp>,
    ) {
        let scope = self.scope;
        for (pod, number) in self.numbered(all.iter()) {
            let Some(id) = run_id(pod).filter(|it| it.1 > 0) else {
                continue;
            };
            let (name, end) = (fields::name(pod), end_of_earlier_runs(pod));
            let newest =
                Box::pin(self.print_kept(console, (scope.key(pod), number), name, since, end))
                    .await;
            match newest {
                Ok(newest) => self.printed.extend(newest.map(|it| (id, it))),
                Err(error) => console.note(&format!(
                    "Warning: earlier runs of {name} are missing: {error}"
                )),
            }
        }
    }

    /// Prints what nodes keep of a service, or of `pod` if that is not empty. Gives the newest time.
    async fn print_kept(
        &self,
        console: &mut Console,
        (key, number): (&str, usize),
        pod: &str,
        since: Option<Timestamp>,
        end: Timestamp,
    ) -> Result<Option<Timestamp>, CliError> {
        let (scope, prefix, mut newest) = (self.scope, self.prefix(key, number), None::<Timestamp>);
        let age = since.map(|it| (scope.session.now().as_second() - it.as_second()).max(0) + 1);
        let request = SearchLogsRequest {
            namespace: scope.namespace.clone(),
            label_selector: format!("{},{}", scope.selector(), service_selector(key)),
            pod: pod.to_owned(),
            since_seconds: age.map_or(0, i64::unsigned_abs),
            tail_lines: self
                .request
                .tail_lines
                .and_then(|it| u32::try_from(it).ok())
                .unwrap_or(0),
            ..SearchLogsRequest::default()
        };
        let mut batches = Box::pin(scope.session.client.search_logs(request)).await?;
        while let Some(batch) = batches.next().await.transpose()? {
            for gap in &batch.gaps {
                console.note(&format!(
                    "Warning: {}",
                    crate::verbs::history::printable(gap)
                ));
            }
            for line in &batch.lines {
                let at = Timestamp::from_nanosecond(line.unix_nanos.into()).unwrap_or_default();
                if at > end || self.until.is_some_and(|it| at > it) {
                    return Ok(newest);
                }
                if since.is_some_and(|it| at < it) {
                    continue;
                }
                newest = newest.max(Some(at));
                let mut text = prefix.clone().into_bytes();
                if self.request.timestamps {
                    text.extend_from_slice(format!("{at:.9} ").as_bytes());
                }
                text.extend_from_slice(&line.text);
                text.push(b'\n');
                console.bytes(&text)?;
            }
        }
        Ok(newest)
    }
}

pub(super) fn continue_after(request: &mut LogsRequest, time: Timestamp) {
    let next = time.checked_add(Duration::from_nanos(1)).unwrap_or(time);
    request.since_time = next.to_string();
    request.tail_lines = None;
}

/// The start of the last run, rounded up, because a status has whole seconds.
pub(super) fn end_of_earlier_runs(pod: &Value) -> Timestamp {
    ["running", "terminated"]
        .into_iter()
        .find_map(|it| {
            fields::time(
                pod,
                &format!("/status/containerStatuses/0/state/{it}/startedAt"),
            )
        })
        .and_then(|it| it.checked_add(Duration::from_secs(1)).ok())
        .unwrap_or(Timestamp::MAX)
}

/// `None` before the first start.
fn run_id(pod: &Value) -> Option<RunId> {
    let status = container_status(pod)?;
    let mut states = status.state.iter().chain(&status.last_state);
    let has_log = states.any(|it| it.running.is_some() || it.terminated.is_some());
    has_log.then(|| (uid(pod).to_owned(), status.restart_count))
}

fn tail(text: &str) -> Result<i64, &'static str> {
    match text {
        "all" => Ok(-1),
        _ => text
            .parse()
            .map_err(|_| "use a number or all; a namespace is named with --namespace here"),
    }
}

/// Docker's forms: Unix seconds, an age, a time with its zone, or a local time or date.
fn time(text: &str, now: Timestamp) -> Result<Timestamp, CliError> {
    let unix = text
        .parse()
        .ok()
        .and_then(|it| Timestamp::from_second(it).ok());
    let age = || now.checked_sub(duration(text).ok()?).ok();
    let local = || {
        TimeZone::system()
            .to_timestamp(text.parse::<DateTime>().ok()?)
            .ok()
    };
    let time = unix
        .or_else(age)
        .or_else(|| text.parse().ok())
        .or_else(local);
    time.ok_or_else(|| {
        CliError::usage(format!(
            "{text:?} is not an age such as 5m, or a time such as 2026-01-31T22:00:00Z"
        ))
    })
}

//! The workloads of a run.

use crate::limits::{
    AFTERMATH, OPERATIONS_PER_SECOND, OPERATIONS_PER_WORKLOAD, STEADY_ONCE_SLOWER,
};
use anyhow::{Context as _, Result};
use pontoon_history::Moment;
use pontoon_history::watch::Scope;
use pontoon_report::{End, Workload};
use pontoon_workloads::append::Append;
use pontoon_workloads::churn::Churn;
use pontoon_workloads::controllers::Controllers;
use pontoon_workloads::kubernetes::{DEPLOYMENTS, Kubernetes};
use pontoon_workloads::lock::Lock;
use pontoon_workloads::once::Once;
use pontoon_workloads::register::Register;
use pontoon_workloads::set::Set;
use pontoon_workloads::{DotEnd, Servers, Stop};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Clients of each workload. With more than five of one register its history is slow to judge.
const CLIENTS: u32 = 4;

/// Watchers of gRPC, and as many of REST; their scopes are in `spawn`.
const WATCHERS: u32 = 3;

/// Everything that clients do.
pub(crate) struct Load {
    runtime: tokio::runtime::Runtime,
    servers: Servers,
    register: Arc<Register>,
    set: Arc<Set>,
    append: Arc<Append>,
    lock: Arc<Lock>,
    once: Arc<Once>,
    churn: Arc<Churn>,
    kubernetes: Arc<Kubernetes>,
    controllers: Arc<Controllers>,
    clients: JoinSet<Result<()>>,
    watchers: JoinSet<Result<()>>,
    stop: Stop,
    stop_watching: Stop,
    start: Instant,
    period: Duration,
}

impl Load {
    /// Starts them. The calling thread's network is theirs. Each client begins at most one
    /// operation in each `period`, which may be zero.
    pub(crate) fn start(
        servers: Servers,
        seed: u64,
        start: Instant,
        period: Duration,
    ) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()?;
        runtime
            .block_on(async {
                Lock::prepare(&servers).await?;
                Churn::prepare(&servers).await?;
                Controllers::prepare(&servers).await?;
                Kubernetes::prepare(&servers).await
            })
            .context("prepare the workloads")?;
        let mut load = Self {
            runtime,
            servers,
            register: Arc::new(Register::new(start)),
            set: Arc::new(Set::new(start)),
            append: Arc::new(Append::new(start)),
            lock: Arc::new(Lock::new(start)),
            once: Arc::new(Once::new(start)),
            churn: Arc::new(Churn::new(start)),
            kubernetes: Arc::new(Kubernetes::new(start)),
            controllers: Arc::new(Controllers::new(start)),
            clients: JoinSet::new(),
            watchers: JoinSet::new(),
            stop: Stop::default().paced(period),
            stop_watching: Stop::default(),
            start,
            period,
        };
        load.spawn(seed);
        Ok(load)
    }

    fn spawn(&mut self, seed: u64) {
        let runtime = self.runtime.handle().clone();
        let _inside = runtime.enter();
        for process in 0..CLIENTS {
            let seed = seed
                .wrapping_mul(1_000)
                .wrapping_add(u64::from(process) * 10);
            self.spawn_process(process, seed);
        }
        for number in 0..WATCHERS {
            let scope = match number {
                0 => Scope::All,
                1 => Scope::Residue {
                    divisor: 3,
                    remainder: 1,
                },
                _ => Scope::Key(4),
            };
            let (churn, servers) = (Arc::clone(&self.churn), self.servers.clone());
            let seed = seed.wrapping_add(u64::from(number)).wrapping_mul(7_919);
            let (rest, at, own) = (Arc::clone(&churn), servers.clone(), scope.clone());
            self.watchers
                .spawn(async move { rest.rest_watcher(&at, number, own, !seed).await });
            self.watchers
                .spawn(async move { churn.watcher(&servers, number, scope, seed).await });
        }
        for number in 0..DEPLOYMENTS {
            let (kubernetes, servers, stop) = (
                Arc::clone(&self.kubernetes),
                self.servers.clone(),
                self.stop.clone(),
            );
            let seed = seed.wrapping_add(u64::from(number)).wrapping_mul(104_729);
            self.clients
                .spawn(async move { kubernetes.operator(&servers, number, seed, &stop).await });
        }
        let (kubernetes, servers, stop) = (
            Arc::clone(&self.kubernetes),
            self.servers.clone(),
            self.stop_watching.clone(),
        );
        self.watchers
            .spawn(async move { kubernetes.witness(&servers, seed, &stop).await });
        let own = |stop: &Stop| {
            (
                Arc::clone(&self.controllers),
                self.servers.clone(),
                stop.clone(),
            )
        };
        let (controllers, servers, stop) = own(&self.stop);
        self.clients
            .spawn(async move { controllers.operator(&servers, seed, &stop).await });
        let (controllers, servers, stop) = own(&self.stop_watching);
        self.watchers
            .spawn(async move { Box::pin(controllers.witness(&servers, seed, &stop)).await });
    }

    /// One client of each workload that has its clients' histories judged. Each begins with another
    /// server.
    fn spawn_process(&mut self, process: u32, seed: u64) {
        let (servers, stop) = (&self.servers, &self.stop);
        let own = || (servers.clone(), stop.clone());
        let (register, (servers, stop)) = (Arc::clone(&self.register), own());
        self.clients
            .spawn(async move { register.client(&servers, process, seed, &stop).await });
        let (set, (servers, stop)) = (Arc::clone(&self.set), own());
        self.clients
            .spawn(async move { set.client(&servers, process, seed + 1, &stop).await });
        let (append, (servers, stop)) = (Arc::clone(&self.append), own());
        self.clients
            .spawn(async move { append.client(&servers, process, seed + 2, &stop).await });
        let (lock, (servers, stop)) = (Arc::clone(&self.lock), own());
        self.clients
            .spawn(async move { lock.client(&servers, process, seed + 3, &stop).await });
        let (once, (servers, stop)) = (Arc::clone(&self.once), own());
        let stop = stop.paced(self.period * STEADY_ONCE_SLOWER);
        self.clients
            .spawn(async move { once.client(&servers, process, seed + 6, &stop).await });
        let (churn, (servers, stop)) = (Arc::clone(&self.churn), own());
        self.clients
            .spawn(async move { churn.writer(&servers, process, seed + 4, &stop).await });
        let (churn, (servers, stop)) = (Arc::clone(&self.churn), own());
        self.clients
            .spawn(async move { churn.lister(&servers, process, seed + 5, &stop).await });
        let (kubernetes, (servers, stop)) = (Arc::clone(&self.kubernetes), own());
        self.clients.spawn(async move {
            kubernetes
                .onlooker(&servers, process, seed + 7, &stop)
                .await
        });
    }

    /// Lets clients go on a little, stops them, and judges. Nodes were taken away at the times
    /// `excused`. Gives what went wrong with the clients themselves, and the length of time in
    /// which they were busy, too.
    pub(crate) fn finish(
        mut self,
        excused: &[(f64, f64)],
    ) -> Result<(Vec<pontoon_workloads::Result>, Vec<String>, Duration)> {
        let mut failures = Vec::new();
        let mut busy = Duration::ZERO;
        self.runtime.block_on(async {
            let mut note = |ended: Result<()>| {
                failures.extend(ended.err().map(|error| format!("{error:#}")));
            };
            tokio::time::sleep(AFTERMATH).await;
            self.stop.now();
            while let Some(ended) = self.clients.join_next().await {
                note(ended.context("a client panicked").flatten());
            }
            busy = self.start.elapsed();
            note(self.kubernetes.await_rollouts(&self.servers).await);
            note(self.controllers.await_completion(&self.servers).await);
            note(self.set.read_all(&self.servers).await);
            note(self.append.read_all(&self.servers).await);
            note(self.once.read_all(&self.servers).await);
            note(self.churn.close(&self.servers).await);
            self.stop_watching.now();
            while let Some(ended) = self.watchers.join_next().await {
                note(ended.context("a watcher panicked").flatten());
            }
        });
        const HELD: &str = "its clients have ended";
        let mut results = vec![
            Arc::into_inner(self.register).context(HELD)?.judge(),
            Arc::into_inner(self.set).context(HELD)?.judge(),
            Arc::into_inner(self.append).context(HELD)?.judge(),
            Arc::into_inner(self.lock).context(HELD)?.judge(),
            Arc::into_inner(self.once).context(HELD)?.judge(),
        ];
        results.extend(Arc::into_inner(self.churn).context(HELD)?.judge());
        let moment = |seconds: f64| Moment((seconds * 1e9) as u64);
        let excused: Vec<(Moment, Moment)> = excused
            .iter()
            .map(|(from, to)| (moment(*from), moment(*to)))
            .collect();
        let kubernetes = Arc::into_inner(self.kubernetes).context(HELD)?;
        results.push(kubernetes.judge(&excused));
        results.push(Arc::into_inner(self.controllers).context(HELD)?.judge());
        Ok((results, failures, busy))
    }
}

/// What makes a run fail that is not a fault's doing: a verdict, or too little done.
pub(crate) fn complaints(results: &[pontoon_workloads::Result], length: Duration) -> Vec<String> {
    let mut complaints = Vec::new();
    let mut total = 0;
    for result in results {
        if !result.verdict.is_valid() {
            complaints.push(format!("{}: {}", result.name, result.verdict));
        }
        let done = result
            .dots
            .iter()
            .filter(|dot| dot.end == DotEnd::Done)
            .count();
        total += done;
        if done < OPERATIONS_PER_WORKLOAD {
            complaints.push(format!(
                "{}: {done} operations done; {OPERATIONS_PER_WORKLOAD} are needed to show anything",
                result.name
            ));
        }
    }
    let rate = total as f64 / length.as_secs_f64();
    if rate < OPERATIONS_PER_SECOND {
        complaints.push(format!(
            "{rate:.0} operations a second; {OPERATIONS_PER_SECOND} are needed to show anything"
        ));
    }
    complaints
}

/// A result as the report takes it.
pub(crate) fn shown(result: &pontoon_workloads::Result) -> Workload {
    let seconds = |moment: Moment| moment.0 as f64 / 1e9;
    let operations = result
        .dots
        .iter()
        .filter(|dot| dot.to != Moment::NEVER)
        .map(|dot| {
            let end = match dot.end {
                DotEnd::Done => End::Done,
                DotEnd::Failed => End::Failed,
                DotEnd::Indeterminate => End::Indeterminate,
            };
            (seconds(dot.from), seconds(dot.to), end)
        });
    Workload {
        name: result.name.to_owned(),
        valid: result.verdict.is_valid(),
        verdict: result.verdict.to_string(),
        figures: result.figures.clone(),
        operations: operations.collect(),
    }
}

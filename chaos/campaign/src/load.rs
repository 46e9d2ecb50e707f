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
use pontoon_workloads::{Servers, Stop, Worker};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Clients of each workload. With more than five of one register its history is slow to judge.
const CLIENTS: u32 = 4;

/// Watchers; their scopes are in `spawn`.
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
            let seed = seed.wrapping_add(u64::from(number)).wrapping_mul(7_919);
            let worker = self.worker(number, seed);
            self.watchers
                .spawn(self.churn.clone().watcher(worker, scope));
        }
        for number in 0..DEPLOYMENTS {
            let seed = seed.wrapping_add(u64::from(number)).wrapping_mul(104_729);
            let worker = self.worker(number, seed);
            self.clients.spawn(self.kubernetes.clone().operator(worker));
        }
        let mut worker = self.worker(0, seed);
        let controllers = Arc::clone(&self.controllers);
        self.clients
            .spawn(controllers.clone().operator(worker.clone()));
        worker.stop = self.stop_watching.clone();
        self.watchers
            .spawn(self.kubernetes.clone().witness(worker.clone()));
        self.watchers.spawn(Box::pin(controllers.witness(worker)));
    }

    fn worker(&self, number: u32, seed: u64) -> Worker {
        Worker {
            servers: self.servers.clone(),
            number,
            seed,
            stop: self.stop.clone(),
        }
    }

    /// One client of each workload that has its clients' histories judged. Each begins with another
    /// server.
    fn spawn_process(&mut self, process: u32, seed: u64) {
        let first = self.worker(process, seed);
        let worker = |nth: u64| Worker {
            seed: seed + nth,
            ..first.clone()
        };
        let clients = &mut self.clients;
        clients.spawn(self.register.clone().client(worker(0)));
        clients.spawn(self.set.clone().client(worker(1)));
        clients.spawn(self.append.clone().client(worker(2)));
        clients.spawn(self.lock.clone().client(worker(3)));
        let stop = self.stop.paced(self.period * STEADY_ONCE_SLOWER);
        clients.spawn(self.once.clone().client(Worker { stop, ..worker(6) }));
        clients.spawn(self.churn.clone().writer(worker(4)));
        clients.spawn(self.churn.clone().lister(worker(5)));
        clients.spawn(self.kubernetes.clone().onlooker(worker(7)));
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
            .filter(|dot| dot.end == End::Done)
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
        .map(|dot| (seconds(dot.from), seconds(dot.to), dot.end));
    Workload {
        name: result.name.to_owned(),
        valid: result.verdict.is_valid(),
        verdict: result.verdict.to_string(),
        figures: result.figures.clone(),
        operations: operations.collect(),
    }
}

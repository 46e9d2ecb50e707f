//! Keeps the node's gateway in step with the table of routes and with endpoints.
//!
//! The gateway is a process of its own. It runs only while the table has entries.

mod external;
mod inside;
mod told;

use crate::context::Context;
use crate::limits::{
    GATEWAY_CHECK_PERIOD, GATEWAY_PROBLEMS_COUNT, GATEWAY_REMINDER_PERIOD, GATEWAY_SYNC_MAX,
};
use crate::topics::Known;
use parking_lot::Mutex;
use pontoon_gateway::Supervisor;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use told::Told;

struct Feeder {
    context: Arc<Context>,
    supervisor: Arc<Mutex<Supervisor>>,
    table: watch::Receiver<Known>,
    /// The problems that last, and when each was reported.
    reported: BTreeMap<String, Instant>,
}

/// Call it before the session starts.
pub(crate) fn start(
    context: &Arc<Context>,
    synced: watch::Receiver<bool>,
    tasks: &mut JoinSet<()>,
) {
    if let Some(supervisor) = context.options.gateway.clone() {
        context
            .topics
            .follow(pontoon_routes::tenancy::EXTERNAL_NAMES_TOPIC);
        let feeder = Feeder {
            context: Arc::clone(context),
            supervisor,
            table: context.topics.follow(pontoon_routes::TOPIC),
            reported: BTreeMap::new(),
        };
        tasks.spawn(feeder.run(synced));
    }
}

/// Ends the gateway. Call it after the agent's tasks have ended.
pub(crate) async fn stop(context: &Context) {
    if let Some(supervisor) = &context.options.gateway
        && let Err(error) = call(supervisor, Supervisor::stop).await
    {
        tracing::warn!(%error, "the gateway cannot be ended");
    }
}

async fn call<T: Send + 'static>(
    supervisor: &Arc<Mutex<Supervisor>>,
    work: impl FnOnce(&mut Supervisor) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let supervisor = Arc::clone(supervisor);
    tokio::task::spawn_blocking(move || work(&mut supervisor.lock())).await?
}

impl Feeder {
    async fn run(mut self, mut synced: watch::Receiver<bool>) {
        loop {
            let began = Instant::now();
            if let Err(error) = self.feed(&mut synced).await {
                self.report(vec![format!(
                    "the gateway has ended or does not answer ({error}); see gateway/error.log in the data directory"
                )]);
                sleep(GATEWAY_CHECK_PERIOD.saturating_sub(began.elapsed())).await;
            } else if self
                .table
                .wait_for(|table| !table.entries.is_empty())
                .await
                .is_err()
            {
                return;
            }
        }
    }

    /// Returns when the table is empty.
    async fn feed(&mut self, synced: &mut watch::Receiver<bool>) -> io::Result<()> {
        let context = Arc::clone(&self.context);
        let mut services = context.services.follow();
        // A gateway that runs may know more than the ledger, and a table can come before its services.
        let from_server = self.table.borrow().revision.is_some();
        if from_server || call(&self.supervisor, |it| Ok(it.finds_gateway())).await? {
            let fresh = async {
                let _ = self.table.wait_for(|table| table.revision.is_some()).await;
                let _ = synced.wait_for(|synced| *synced).await;
            };
            let _ = timeout(GATEWAY_SYNC_MAX, fresh).await;
        }
        let mut told = Told::new(Arc::clone(&context));
        let mut checks = interval(GATEWAY_CHECK_PERIOD);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The first check also has the requests of the time without an agent.
        let mut is_first_check = true;
        loop {
            let table = self.table.borrow_and_update().entries.clone();
            if table.is_empty() {
                self.reported.clear();
                return call(&self.supervisor, Supervisor::retire).await;
            }
            let (dirty, progress) = services.take();
            if let Some(change) = told.change(table, dirty).await {
                call(&self.supervisor, |it| it.apply(change)).await?;
            }
            services.reached(progress);
            tokio::select! {
                Ok(()) = self.table.changed() => {}
                () = services.changed() => {}
                _ = checks.tick() => {
                    let mut problems = call(&self.supervisor, Supervisor::check).await?;
                    problems.extend(told.problems());
                    self.report(problems);
                    let requests = call(&self.supervisor, |it| Ok(it.take_requests())).await?;
                    if !std::mem::take(&mut is_first_check) {
                        context.past.count_requests(requests);
                    }
                }
            }
        }
    }

    fn report(&mut self, mut problems: Vec<String>) {
        problems.truncate(GATEWAY_PROBLEMS_COUNT);
        self.reported.retain(|problem, at| {
            problems.contains(problem) && at.elapsed() < GATEWAY_REMINDER_PERIOD
        });
        for problem in problems {
            self.reported.entry(problem).or_insert_with_key(|problem| {
                tracing::warn!(problem, "the gateway has a problem");
                self.context
                    .reporter
                    .node_warning("GatewayProblem", problem.clone());
                Instant::now()
            });
        }
    }
}

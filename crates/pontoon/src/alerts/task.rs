//! Alerts as a task of the leader. A step is one survey, after which the receivers are woken.

use super::outbox::{Outbox, Stage};
use super::receiver::{Round, Shared};
use super::{Alerts, record, settings::Settings, surveyor::Surveyor};
use crate::limits::ALERT_PERIOD;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Secret;
use pontoon_diagnosis::alerts::{NAME, NAMESPACE};
use pontoon_diagnosis::internal::AlertTracker;
use pontoon_leader::internal::{Next, StepError, Task, async_trait};
use pontoon_objects::internal::trial::is_trial;
use pontoon_state::Replica as _;
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::{Mutex, Notify, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Alerts under one version of their Secret.
pub(crate) struct AlertTask {
    server: Alerts,
    settings: Option<Secret>,
    workers: Option<Workers>,
}

struct Workers {
    /// The thread of a survey holds it.
    surveyor: Arc<Mutex<Surveyor>>,
    rounds: watch::Sender<Option<Arc<Round>>>,
    /// The receivers and the record. They end with the task, and so with the leader's term.
    tasks: JoinSet<()>,
}

impl AlertTask {
    pub(crate) fn new(server: Alerts) -> Self {
        Self {
            settings: server.secret(),
            server,
            workers: None,
        }
    }
}

impl Workers {
    fn start(server: &Alerts, secret: &Secret) -> Self {
        let settings = Settings::read(secret);
        let names = Vec::from_iter(settings.receivers.keys().cloned());
        let shared = Arc::new(Shared {
            outbox: Outbox::decode(&server.config_map(NAMESPACE, NAME), &names).into(),
            changed: Notify::new(),
            version: secret.metadata.resource_version.clone().unwrap_or_default(),
            world: server.world.clone(),
        });
        shared.edit(|it| it.report(Stage::Settings, settings.errors.first()));
        let (rounds, mut tasks) = (watch::Sender::new(None), JoinSet::new());
        for (name, target) in settings.receivers {
            match target {
                Ok(target) => _ = tasks.spawn(target.run(name, shared.clone(), rounds.subscribe())),
                Err(error) => shared.edit(|it| it.report(Stage::Receiver(name), Some(error))),
            }
        }
        tasks.spawn(record::keep(server.clone(), shared.clone()));
        let surveyor = Surveyor {
            server: server.clone(),
            shared,
            after: settings.after,
            console: settings
                .console
                .or_else(|| server.console.as_ref()?.parse().ok()),
            tracker: AlertTracker::default(),
            checked: None,
            calm_since: BTreeMap::new(),
            remnant_seen: BTreeMap::new(),
        };
        Self {
            surveyor: Arc::new(Mutex::new(surveyor)),
            rounds,
            tasks,
        }
    }
}

#[async_trait]
impl Task for AlertTask {
    async fn step(&mut self) -> Result<Next, StepError> {
        // The receivers and the heartbeat are the original's.
        if is_trial(&self.server.replica.view()) {
            return Ok(Next::ON_CHANGE);
        }
        let Some(secret) = &self.settings else {
            record::remove(&self.server).await;
            return Ok(Next::ON_CHANGE);
        };
        // Only a panic ends a worker. Then all start again from the record.
        self.workers
            .take_if(|it| it.tasks.try_join_next().is_some());
        let workers = self
            .workers
            .get_or_insert_with(|| Workers::start(&self.server, secret));
        let mut surveyor = workers.surveyor.clone().lock_owned().await;
        let period = (surveyor.after / 4).clamp(*ALERT_PERIOD.start(), *ALERT_PERIOD.end());
        let (cancelled, runtime) = (CancellationToken::new(), tokio::runtime::Handle::current());
        let _ends_the_survey = cancelled.clone().drop_guard();
        // A survey of a large cluster computes for seconds.
        let surveyed = tokio::task::spawn_blocking(move || {
            runtime.block_on(cancelled.run_until_cancelled(Box::pin(surveyor.round())))
        });
        let (round, rest) = surveyed.await?.unzip();
        workers.rounds.send_replace(round.map(Arc::new));
        Ok(Next::within(period.max(rest.unwrap_or_default())))
    }

    fn outdated(&self) -> BoxFuture<'static, ()> {
        let (server, settings) = (self.server.clone(), self.settings.clone());
        Box::pin(async move {
            // One lookup in memory costs less than reading every change.
            while server.secret() == settings {
                tokio::time::sleep(*ALERT_PERIOD.start()).await;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::alerts::tests::secret;
    use pontoon_fixtures::Store as _;
    use pontoon_leader::internal::Runner;
    use pontoon_objects::internal::trial::Trial;
    use pontoon_state::Solo;

    #[tokio::test]
    async fn a_trial_sends_neither_alerts_nor_heartbeats() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let (store, address) = (Solo::new(), listener.local_addr().unwrap());
        store.put_record(Trial::NAME, &Trial::default());
        let mut task = AlertTask::new(Alerts {
            replica: Runner::new(store).current_term().unwrap(),
            world: pontoon_world::World::real(),
            api: address,
            kubeconfig: Default::default(),
            console: None,
        });
        let url = format!("http://{address}");
        task.settings = Some(secret(&[("url", &url), ("heartbeat.url", &url)]));
        assert_eq!(task.step().await.unwrap(), Next::ON_CHANGE);
        assert!(task.workers.is_none() && listener.accept().is_err());
    }
}

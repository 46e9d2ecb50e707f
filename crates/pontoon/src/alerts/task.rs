//! Alerts as a task of the leader. A step is one survey and its messages.

use super::{Alerts, Record, Timers, Webhook};
use crate::limits::ALERT_PERIOD;
use futures::future::BoxFuture;
use pontoon_leader::internal::{Next, StepError, Task, async_trait};
use pontoon_objects::internal::trial::is_trial;
use pontoon_state::Replica as _;
use serde_json::Value;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

/// Alerts under one version of their Secret.
pub(crate) struct AlertTask {
    server: Alerts,
    settings: Option<Value>,
    webhook: Option<anyhow::Result<Arc<Webhook>>>,
    /// The thread of a survey holds it.
    memory: Arc<Mutex<(Timers, Record)>>,
}

impl AlertTask {
    pub(crate) fn new(server: Alerts) -> Self {
        let settings = server.stored("secrets");
        let memory = (Timers::default(), Record::read(server.clone()));
        Self {
            webhook: settings.clone().map(|it| Webhook::read(it).map(Arc::new)),
            memory: Arc::new(Mutex::new(memory)),
            server,
            settings,
        }
    }
}

#[async_trait]
impl Task for AlertTask {
    async fn step(&mut self) -> Result<Next, StepError> {
        // The webhook is the original's.
        if is_trial(&self.server.replica.view()) {
            return Ok(Next::ON_CHANGE);
        }
        let mut memory = self.memory.clone().lock_owned().await;
        let (server, webhook) = match &self.webhook {
            Some(Ok(webhook)) => (self.server.clone(), webhook.clone()),
            Some(Err(error)) => {
                memory.1.fail(error).await;
                return Ok(Next::ON_CHANGE);
            }
            None => {
                memory.1.remove().await;
                return Ok(Next::ON_CHANGE);
            }
        };
        let period = (webhook.after / 4).clamp(*ALERT_PERIOD.start(), *ALERT_PERIOD.end());
        let (cancelled, runtime) = (CancellationToken::new(), tokio::runtime::Handle::current());
        let _ends_the_survey = cancelled.clone().drop_guard();
        // A survey of a large cluster computes for seconds.
        let rest = tokio::task::spawn_blocking(move || {
            let (timers, record) = &mut *memory;
            runtime.block_on(cancelled.run_until_cancelled(Box::pin(async {
                let rest = Box::pin(server.round(&webhook, timers, record)).await;
                match &rest {
                    Ok(_) => record.recover().await,
                    Err(error) => record.fail(error).await,
                }
                rest.unwrap_or_default()
            })))
        });
        Ok(Next::within(period.max(rest.await?.unwrap_or_default())))
    }

    fn outdated(&self) -> BoxFuture<'static, ()> {
        let (server, settings) = (self.server.clone(), self.settings.clone());
        Box::pin(async move {
            // One lookup in memory costs less than reading every change.
            while server.stored("secrets") == settings {
                tokio::time::sleep(*ALERT_PERIOD.start()).await;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use k8s_openapi::ByteString;
    use pontoon_leader::internal::Runner;
    use pontoon_objects::internal::trial::Trial;
    use pontoon_state::records::Record as _;
    use pontoon_state::{Solo, Transaction};

    #[tokio::test]
    async fn a_trial_does_not_call_the_webhook() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let (store, address) = (Solo::new(), listener.local_addr().unwrap());
        let put = Transaction::default().put(
            Trial::key(Trial::NAME),
            Trial::default().encoded(Trial::NAME),
        );
        store.propose(put).await.unwrap();
        let mut task = AlertTask::new(Alerts {
            replica: Runner::new(store).current_term().unwrap(),
            world: pontoon_world::World::real(),
            api: address,
            kubeconfig: Default::default(),
        });
        let url = ByteString(format!("http://{address}").into_bytes());
        let webhook = Webhook::read(serde_json::json!({"data": {"url": url}})).unwrap();
        task.webhook = Some(Ok(Arc::new(webhook)));
        assert_eq!(task.step().await.unwrap(), Next::ON_CHANGE);
        assert!(listener.accept().is_err());
    }
}

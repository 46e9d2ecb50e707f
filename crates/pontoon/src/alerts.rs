//! Tells a webhook of lasting faults, while this server leads and a Secret asks for it.
//!
//! A message is recorded after it was delivered. So none is lost, and one comes twice only if the
//! leader fails in between.

mod record;
mod task;
mod webhook;

pub(crate) use task::AlertTask;

use crate::limits::{ALERT_MESSAGES, ALERT_TIMEOUT};
use pontoon_cli::embed::Cluster;
use pontoon_cli::internal::{diagnose_again, rest_after, survey};
use pontoon_client::{Client, Transport, transport};
use pontoon_diagnosis::alerts::{self, NAME, NAMESPACE, Timers};
use pontoon_diagnosis::{
    Health,
    internal::{Finding, summarize_alerts},
};
use pontoon_identity::{Kubeconfig, tls};
use pontoon_leader::internal::Fenced;
use pontoon_state::{Key, Replica as _};
use pontoon_world::World;
use record::Record;
use serde_json::Value;
use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::Instant;
use webhook::{Message, Webhook};

/// What alerts need of their server.
#[derive(Clone)]
pub(crate) struct Alerts {
    pub(crate) replica: Fenced,
    pub(crate) world: World,
    /// Where this process reaches its API. A survey asks it as the command does.
    pub(crate) api: SocketAddr,
    /// The administrator's.
    pub(crate) kubeconfig: PathBuf,
}

impl Alerts {
    fn stored(&self, resource: &str) -> Option<Value> {
        let key = Key::new(resource, NAMESPACE, NAME);
        self.replica.view().get(&key)?.value().ok()
    }

    /// Gives how long to rest for what it has cost.
    async fn round(
        &self,
        webhook: &Webhook,
        timers: &mut Timers,
        record: &mut Record,
    ) -> anyhow::Result<Duration> {
        if !record.has_reached(&webhook.version) {
            let text = "Alerts of this Pontoon cluster come here.".to_owned();
            webhook
                .send(Message {
                    status: "test",
                    about: None,
                    finding: None,
                    text,
                })
                .await?;
            record.reached(&webhook.version).await;
        }
        let cluster = connect(self.api, &self.kubeconfig, "alerts")?;
        let began = Instant::now();
        let mut survey = survey(&cluster, "").await?;
        summarize_alerts(&mut survey, &record.open);
        let rest = rest_after(survey.objects, began.elapsed());
        let due = timers.changes(
            &survey,
            &record.open,
            webhook.after.try_into()?,
            self.world.now(),
        );
        let (mut tried, mut result, began) = (0, Ok(rest), Instant::now());
        for (key, fault) in &due {
            // Confirming an end may wait for nodes, and need not lead to a message.
            if tried == ALERT_MESSAGES || (fault.is_none() && began.elapsed() > ALERT_TIMEOUT) {
                continue;
            }
            let sent = match message(&cluster, key, *fault).await {
                Ok(None) => continue,
                Ok(Some(message)) => webhook.send(message).await,
                Err(error) => Err(error),
            };
            tried += 1;
            // A message that always fails must not hold up those of other namespaces.
            match sent {
                Ok(()) => record.told(key, fault.is_some()).await,
                Err(error) => result = Err(error),
            }
        }
        result
    }
}

/// A client for a task of the leader. The file is read each time, because its certificate is renewed.
pub(crate) fn connect(api: SocketAddr, kubeconfig: &Path, task: &str) -> anyhow::Result<Cluster> {
    let kubeconfig = Kubeconfig::read(kubeconfig, None)?;
    let transport = Transport::new(&transport::Config {
        servers: vec![format!("https://{api}"), kubeconfig.server.clone()],
        server_name: Some("localhost".to_owned()),
        tls: kubeconfig.client_config(tls::GRPC_PROTOCOLS)?,
        user_agent: format!("pontoon-{task}/{}", env!("CARGO_PKG_VERSION")),
    })?;
    Ok(Cluster::new(Client::new(&transport)))
}

/// None if a fault seems to have ended only because something could not be looked at.
async fn message<'a>(
    cluster: &Cluster,
    key: &'a alerts::Key,
    finding: Option<&'a Finding>,
) -> anyhow::Result<Option<Message<'a>>> {
    let subject = key.subject();
    let (status, text) = match finding {
        Some(cause) => ("firing", cause.to_string()),
        None => match diagnose_again(cluster, &subject).await? {
            Some(now) if now.health == Health::Ill || !now.unchecked.is_empty() => return Ok(None),
            Some(now) => ("resolved", format!("{subject} {}", now.summary())),
            None => (
                "resolved",
                format!("{subject} has no fault any more, or is gone."),
            ),
        },
    };
    Ok(Some(Message {
        status,
        about: Some(key),
        finding,
        text,
    }))
}

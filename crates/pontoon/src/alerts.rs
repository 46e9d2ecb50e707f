//! Sends alerts and heartbeats, while this server leads and a Secret asks for it.
//!
//! A survey updates the outbox, and each receiver empties its part at its own pace. A delivery is
//! recorded afterwards. So a message comes twice only if the task ends in between.

mod alertmanager;
mod ending;
mod formats;
mod mail;
mod message;
mod outbox;
mod receiver;
mod record;
mod settings;
mod surveyor;
mod task;
#[cfg(test)]
mod tests;
mod traffic;
mod webhook;

pub(crate) use mail::MACHINE_NETWORK;
pub(crate) use task::AlertTask;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use pontoon_client::{Client, Transport, transport};
use pontoon_diagnosis::alerts::{NAME, NAMESPACE};
use pontoon_identity::{Kubeconfig, tls};
use pontoon_leader::internal::Fenced;
use pontoon_state::{Key, Replica as _};
use pontoon_world::World;
use serde::de::DeserializeOwned;
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    path::{Path, PathBuf},
};

/// What alerts need of their server.
#[derive(Clone)]
pub(crate) struct Alerts {
    pub(crate) replica: Fenced,
    pub(crate) world: World,
    /// Where this process reaches its API. A survey asks it as the command does.
    pub(crate) api: SocketAddr,
    /// The administrator's.
    pub(crate) kubeconfig: PathBuf,
    /// Where browsers reach this server's console.
    pub(crate) console: Option<String>,
}

impl Alerts {
    fn secret(&self) -> Option<Secret> {
        self.stored(&Key::new("secrets", NAMESPACE, NAME))
    }

    fn config_map(&self, namespace: &str, name: &str) -> BTreeMap<String, String> {
        let stored = self.stored::<ConfigMap>(&Key::new("configmaps", namespace, name));
        stored.and_then(|it| it.data).unwrap_or_default()
    }

    fn stored<T: DeserializeOwned>(&self, key: &Key) -> Option<T> {
        serde_json::from_value(self.replica.view().get(key)?.value().ok()?).ok()
    }
}

/// A client for a task of the leader. The file is read each time, because its certificate is renewed.
pub(crate) fn connect(api: SocketAddr, kubeconfig: &Path, task: &str) -> anyhow::Result<Client> {
    let kubeconfig = Kubeconfig::read(kubeconfig, None)?;
    let transport = Transport::new(&transport::Config {
        servers: vec![format!("https://{api}"), kubeconfig.server.clone()],
        server_name: Some("localhost".to_owned()),
        tls: kubeconfig.client_config(tls::GRPC_PROTOCOLS)?,
        user_agent: format!("pontoon-{task}/{}", env!("CARGO_PKG_VERSION")),
    })?;
    Ok(Client::new(&transport))
}

//! The addresses behind an ExternalName service, or behind the URL of an authentication server.

use super::inside::{is_gateway, is_inside};
use crate::cluster::topics::Known;
use crate::limits::{EXTERNAL_NAME_FIRST_MAX, EXTERNAL_NAME_PERIOD};
use crate::network::Network;
use pontoon_network::dataplane::ServiceKey;
use pontoon_routes::Target;
use pontoon_routes::tenancy::{
    EXTERNAL_NAMES_ENFORCED, EXTERNAL_NAMES_LABEL, EXTERNAL_NAMES_TOPIC, Permit,
};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

type Found = Result<Vec<SocketAddr>, Failure>;

#[derive(Clone)]
enum Failure {
    /// The addresses from before may still be right.
    Unresolved(String),
    Forbidden(String),
}

/// Where the servers let a name lead.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reach {
    Nowhere,
    Outside,
    Anywhere,
}

/// Resolves a name again and again, until it is dropped.
pub(super) struct Lookup {
    pub(super) name: String,
    found: watch::Receiver<Found>,
    _task: AbortOnDropHandle<()>,
    waited: bool,
    resolved: bool,
}

impl Lookup {
    pub(super) fn start(network: Arc<Network>, target: &Target, name: String, port: u16) -> Self {
        let (sender, found) = watch::channel(Ok(Vec::new()));
        let (key, own) = (Permit::key(target), name.clone());
        let is_url = target.host().is_some();
        let task = tokio::spawn(async move {
            let mut permits = network.cluster.topics.follow(EXTERNAL_NAMES_TOPIC);
            let reach_in = |known: &Known| Reach::of(known, &key, &own, is_url);
            // A changed service can arrive a moment before its permit.
            let permitted = permits.wait_for(|it| reach_in(it) != Reach::Nowhere);
            let _ = timeout(EXTERNAL_NAME_FIRST_MAX / 2, permitted)
                .await
                .map(drop);
            loop {
                let reach = reach_in(&permits.borrow());
                let _ = sender.send(resolve(&network, &own, port, reach, is_url).await);
                let changed = permits.wait_for(|it| reach_in(it) != reach);
                let _ = timeout(EXTERNAL_NAME_PERIOD, changed).await.map(drop);
            }
        });
        Self {
            name,
            found,
            _task: AbortOnDropHandle::new(task),
            waited: false,
            resolved: false,
        }
    }

    /// The addresses, if there is a new answer. Only the first call waits for one, until `due`. A
    /// name that has resolved keeps its addresses while the resolver fails.
    pub(super) async fn news(&mut self, due: Instant) -> Option<Vec<SocketAddr>> {
        if std::mem::replace(&mut self.waited, true) && !self.found.has_changed().ok()? {
            return None;
        }
        timeout_at(due, self.found.changed()).await.ok()?.ok()?;
        let found = self.found.borrow().clone();
        if self.resolved && matches!(found, Err(Failure::Unresolved(_))) {
            return None;
        }
        self.resolved = found.is_ok();
        Some(found.unwrap_or_default())
    }

    pub(super) fn problem(&self) -> Option<String> {
        let found = self.found.borrow();
        let (Failure::Unresolved(why) | Failure::Forbidden(why)) = found.as_ref().err()?;
        Some(format!("{} {why}", self.name))
    }
}

impl Reach {
    fn of(permits: &Known, key: &str, name: &str, is_url: bool) -> Self {
        if !is_url && !permits.entries.contains_key(EXTERNAL_NAMES_ENFORCED) {
            return Self::Anywhere;
        }
        let json = permits.entries.get(key);
        match json.and_then(|json| serde_json::from_str::<Permit>(json).ok()) {
            Some(permit) if permit.name == name && permit.inside => Self::Anywhere,
            Some(permit) if permit.name == name => Self::Outside,
            _ => Self::Nowhere,
        }
    }
}

async fn resolve(network: &Network, name: &str, port: u16, reach: Reach, is_url: bool) -> Found {
    if reach == Reach::Nowhere {
        return Err(Failure::Forbidden("is not allowed by a server".into()));
    }
    // The servers have judged the name of a service.
    if let Some(key) = service_named(network, name) {
        let address = network.services.cluster_ip(&key);
        let missing = || Failure::Forbidden("is not a service with a cluster IP".into());
        return Ok(vec![(address.ok_or_else(missing)?, port).into()]);
    }
    let found = tokio::net::lookup_host((name, port)).await;
    let found =
        found.map_err(|error| Failure::Unresolved(format!("cannot be resolved: {error}")))?;
    let mut found: Vec<SocketAddr> = found.filter(|it| !is_private_to_node(it.ip())).collect();
    if found.is_empty() {
        return Err(Failure::Forbidden(
            "has only loopback or link-local addresses, which routes may not lead to".into(),
        ));
    }
    if is_url && found.iter().all(|address| is_gateway(network, *address)) {
        return Ok(vec![(Target::OWN_ADDRESS, port).into()]);
    }
    found.retain(|address| reach == Reach::Anywhere || !is_inside(network, *address));
    if found.is_empty() {
        return Err(Failure::Forbidden(format!(
            "has only addresses of pods, services or nodes: name a service as NAME.NAMESPACE.svc.DOMAIN, or have an administrator label the namespace {EXTERNAL_NAMES_LABEL}=anywhere"
        )));
    }
    Ok(found)
}

/// The node's own resolver does not know the cluster's names.
fn service_named(network: &Network, name: &str) -> Option<ServiceKey> {
    let settings = network.cluster.settings.read();
    let name = name
        .trim_end_matches('.')
        .strip_suffix(&settings.as_ref()?.cluster_domain)?;
    let (name, namespace) = name.strip_suffix(".svc.")?.split_once('.')?;
    Some(ServiceKey {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    })
}

/// Kubernetes forbids the same addresses in endpoints.
fn is_private_to_node(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(it) => it.is_loopback() || it.is_unspecified() || it.is_link_local(),
        IpAddr::V6(it) => it.is_loopback() || it.is_unspecified() || it.is_unicast_link_local(),
    }
}

#[cfg(test)]
mod tests;

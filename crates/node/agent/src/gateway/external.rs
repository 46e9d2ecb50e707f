//! The addresses behind an ExternalName service.

use crate::context::Context;
use crate::limits::EXTERNAL_NAME_PERIOD;
use pontoon_network::dataplane::ServiceKey;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::task::AbortOnDropHandle;

type Found = Result<Vec<SocketAddr>, String>;

/// Resolves a name again and again, until it is dropped.
pub(super) struct Lookup {
    found: watch::Receiver<Found>,
    _task: AbortOnDropHandle<()>,
    waited: bool,
    resolved: bool,
}

impl Lookup {
    pub(super) fn start(context: Arc<Context>, name: String, port: u16) -> Self {
        let (sender, found) = watch::channel(Ok(Vec::new()));
        let task = tokio::spawn(async move {
            loop {
                let found = resolve(&context, &name, port).await;
                let _ = sender.send(found.map_err(|why| format!("externalName {name} {why}")));
                sleep(EXTERNAL_NAME_PERIOD).await;
            }
        });
        Self {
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
        let found = self.found.borrow().clone().ok();
        self.resolved |= found.is_some();
        found.or((!self.resolved).then(Vec::new))
    }

    pub(super) fn problem(&self) -> Option<String> {
        self.found.borrow().as_ref().err().cloned()
    }
}

async fn resolve(context: &Context, name: &str, port: u16) -> Found {
    if let Some(key) = service_named(context, name) {
        let address = context
            .services
            .cluster_ip(&key)
            .ok_or("is not a service with a cluster IP")?;
        return Ok(vec![(address, port).into()]);
    }
    let found = tokio::net::lookup_host((name, port)).await;
    let found = found.map_err(|error| format!("cannot be resolved: {error}"))?;
    let found: Vec<SocketAddr> = found
        .filter(|found| !is_private_to_node(found.ip()))
        .collect();
    if found.is_empty() {
        return Err(
            "has only loopback or link-local addresses, which routes may not lead to".into(),
        );
    }
    Ok(found)
}

/// The node's own resolver does not know the cluster's names.
fn service_named(context: &Context, name: &str) -> Option<ServiceKey> {
    let settings = context.settings.read();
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

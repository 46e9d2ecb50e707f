//! Where the node's name server listens.
//!
//! Pods ask port 53 of its address. A name server of the machine may want that port on all addresses,
//! before or after us, and the kernel gives it to only one. So ours listens at another port where
//! the data plane can lead queries there.

use crate::limits::DNS_RETRY_PERIOD;
use pontoon_dns::handler::Dns;
use pontoon_dns::server::DnsServer;
use pontoon_network::dataplane::Dataplane;
use std::sync::Arc;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

/// Above the ranges of node ports and of the kernel's own choices. It is the same for every agent, so
/// the rules of the last one stay right.
const SIDE_PORT: u16 = 61_053;

/// A name server that does not listen yet.
pub(super) struct Listener {
    dns: Arc<Dns>,
    plane: Arc<dyn Dataplane>,
    /// Whether queries are led to a port other than 53.
    is_led: bool,
    outcome: watch::Sender<Option<Result<(), String>>>,
}

/// A name server that listens, or tries to.
pub(super) struct NameServer {
    end: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Listener {
    /// To be called before the agent writes its first rules, so that they all lead to the port.
    pub(super) async fn prepare(dns: Arc<Dns>, plane: Arc<dyn Dataplane>) -> Self {
        let led = plane.lead_dns_to(SIDE_PORT).await;
        if let Err(error) = &led {
            tracing::debug!(%error, "the name server needs port 53 itself");
        }
        Self {
            dns,
            plane,
            is_led: led.is_ok(),
            outcome: watch::Sender::new(None),
        }
    }

    pub(super) fn outcome(&self) -> pontoon_agent::services::Listening {
        self.outcome.subscribe()
    }

    /// Returns after the first try, with the reason if that failed. It is tried until it works.
    pub(super) async fn start(self) -> (NameServer, Option<String>) {
        let mut server = self.listen().await;
        let failure = server.as_ref().err().cloned();
        // A node without a network cannot change the rules that an earlier agent left for its pods.
        let faults = self.plane.faults().unwrap_or_default();
        let spare = match faults.unavailable {
            Some(_) if !self.is_led => self.bind(SIDE_PORT).await.ok(),
            _ => None,
        };
        let (end, mut ended) = oneshot::channel();
        let task = tokio::spawn(async move {
            loop {
                tokio::select! {
                    _ = &mut ended => break,
                    () = tokio::time::sleep(DNS_RETRY_PERIOD), if server.is_err() => {}
                }
                server = self.listen().await;
            }
            for server in server.into_iter().chain(spare) {
                server.shutdown().await;
            }
        });
        (NameServer { end, task }, failure)
    }

    async fn listen(&self) -> Result<DnsServer, String> {
        let server = match self.bind_aside().await {
            Some(server) => Ok(server),
            None if self.is_led => Err("Names of services are not answered: the node's name server gets no port, or no rule that leads there.".to_owned()),
            None => self.bind(53).await,
        };
        let outcome = Some(server.as_ref().map(drop).map_err(String::clone));
        self.outcome
            .send_if_modified(|known| std::mem::replace(known, outcome.clone()) != outcome);
        server
    }

    async fn bind_aside(&self) -> Option<DnsServer> {
        if !self.is_led {
            return None;
        }
        if let Ok(server) = self.bind(SIDE_PORT).await {
            return Some(server);
        }
        let server = self.bind(0).await.ok()?;
        let led = self.plane.lead_dns_to(server.local_addr().port()).await;
        led.ok().map(|()| server)
    }

    async fn bind(&self, port: u16) -> Result<DnsServer, String> {
        let address = (self.plane.dns_address(), port).into();
        let started = DnsServer::start(Arc::clone(&self.dns), address).await;
        started.map_err(|error| {
            let error = anyhow::Error::from(error);
            let cause = error.root_cause().downcast_ref::<std::io::Error>();
            let next = match cause.map(std::io::Error::kind) {
                Some(std::io::ErrorKind::AddrInUse) => format!(
                    " Next: have the program that `ss -lntup sport = :{port}` shows on the node listen on single addresses."
                ),
                _ => String::new(),
            };
            format!("Names of services are not answered: {error:#}.{next}")
        })
    }
}

impl NameServer {
    /// Stops taking queries and waits until the sockets are closed.
    pub(super) async fn shutdown(self) {
        drop(self.end);
        let _ = self.task.await;
    }
}

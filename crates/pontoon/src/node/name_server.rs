//! Where the node's name server listens, and the task that keeps it running.
//!
//! Pods ask port 53 of its address. A name server of the machine may want that port on all addresses,
//! before or after us, and the kernel gives it to only one. So ours listens at another port where
//! the data plane can lead queries there.

use crate::DNS;
use crate::limits::DNS_CHECK_PERIOD;
use parking_lot::Mutex;
use pontoon_detached::Home;
use pontoon_dns::process::{Feed, Supervisor};
use pontoon_dns::zone::Origin;
use pontoon_network::dataplane::Dataplane;
use pontoon_types::internal::suggest;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;

/// Above the ranges of node ports and of the kernel's own choices. It is the same for every agent, so
/// the rules of the last one stay right.
const SIDE_PORT: u16 = 61_053;

/// Repairs that the agent has not reported yet.
pub(super) type Repairs = Arc<Mutex<BTreeSet<String>>>;

/// The name server before this agent has taken charge of it.
pub(super) struct Listener {
    pub(super) feed: Arc<Feed>,
    pub(super) repairs: Repairs,
    supervisor: Arc<Mutex<Supervisor>>,
    plane: Arc<dyn Dataplane>,
    /// The port other than 53 to which queries are led.
    led_to: Option<u16>,
    outcome: watch::Sender<Option<Result<(), String>>>,
}

/// A name server that listens, or tries to.
pub(super) struct NameServer {
    end: oneshot::Sender<()>,
    task: JoinHandle<()>,
    supervisor: Arc<Mutex<Supervisor>>,
}

pub(super) fn home(data_dir: &Path) -> Home {
    Home::new(data_dir.join("dns"), DNS)
}

impl Listener {
    /// To be called before the agent writes its first rules, so that they all lead to the port.
    pub(super) async fn prepare(
        data_dir: &Path,
        origin: Origin,
        upstreams: Option<Vec<SocketAddr>>,
        plane: Arc<dyn Dataplane>,
    ) -> anyhow::Result<Self> {
        let (home, feed) = (home(data_dir), Arc::<Feed>::default());
        let source = Arc::clone(&feed);
        let find = move || Supervisor::new(home, origin, upstreams, source);
        let supervisor = tokio::task::spawn_blocking(find).await??;
        let mut inherited = supervisor.inherited_ports().into_iter();
        let port = inherited.find(|port| *port != 53).unwrap_or(SIDE_PORT);
        let led = plane.lead_dns_to(port).await;
        if let Err(error) = &led {
            tracing::debug!(%error, "the DNS server needs port 53 itself");
        }
        Ok(Self {
            feed,
            repairs: Repairs::default(),
            supervisor: Arc::new(Mutex::new(supervisor)),
            plane,
            led_to: led.ok().map(|()| port),
            outcome: watch::Sender::new(None),
        })
    }

    pub(super) fn outcome(&self) -> pontoon_agent::services::Listening {
        self.outcome.subscribe()
    }

    /// Returns after the first try, with the reason if that failed. It is tried until it works.
    pub(super) async fn start(mut self) -> (NameServer, Option<String>) {
        let mut port = self.listen().await;
        // A node without a network cannot change the rules that an earlier agent left for its pods.
        let faults = self.plane.faults().unwrap_or_default();
        if faults.unavailable.is_some() && self.led_to.is_none() {
            let inherited = self.supervisor.lock().inherited_ports();
            for spare in inherited.into_iter().chain([SIDE_PORT]) {
                let _ = self.bind(spare);
            }
        }
        let failure = self.keep(&port, Supervisor::update).await.err();
        let supervisor = Arc::clone(&self.supervisor);
        let (end, mut ended) = oneshot::channel();
        let task = tokio::spawn(async move {
            let mut checks = tokio::time::interval(DNS_CHECK_PERIOD);
            checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                let step: Step = tokio::select! {
                    biased;
                    _ = &mut ended => return,
                    _ = checks.tick() => {
                        if port.is_err() {
                            port = self.listen().await;
                        }
                        Supervisor::check
                    }
                    () = self.feed.changed() => Supervisor::update,
                };
                let _ = self.keep(&port, step).await;
            }
        });
        let server = NameServer {
            end,
            task,
            supervisor,
        };
        (server, failure)
    }

    /// Takes one step, and tells the agent what has come of it.
    async fn keep(&self, port: &Result<(), String>, step: Step) -> Result<(), String> {
        let position = self.feed.position();
        let kept = call(&self.supervisor, step).await;
        if kept.is_ok() && port.is_ok() {
            self.feed.confirm(position);
        }
        let kept = kept.map_err(|error| format!("Names of services are not answered: {error}."));
        if let Ok(Some(repair)) = &kept {
            tracing::warn!("{repair}");
            self.repairs.lock().insert(repair.clone());
        }
        let is_news = matches!(kept, Ok(Some(_)));
        let outcome = port.clone().and(kept.map(drop));
        self.outcome.send_if_modified(|known| {
            known.replace(outcome.clone()).as_ref() != Some(&outcome) || is_news
        });
        outcome
    }

    async fn listen(&mut self) -> Result<(), String> {
        let Some(port) = self.led_to else {
            return self.bind(53).map(drop);
        };
        let bound = self.bind(port).or_else(|_| self.bind(0));
        if let Ok(bound) = bound {
            // Another try takes this port again, and no further one.
            self.led_to = Some(bound);
            if (bound == port && self.outcome.borrow().is_none())
                || self.plane.lead_dns_to(bound).await.is_ok()
            {
                return Ok(());
            }
        }
        Err("Names of services are not answered: the node's DNS server gets no port, or no rule that leads there.".to_owned())
    }

    fn bind(&self, port: u16) -> Result<u16, String> {
        self.supervisor.lock().listen(port).map_err(|error| {
            let error = anyhow::Error::from(error);
            let cause = error.root_cause().downcast_ref::<std::io::Error>();
            let next = match cause.map(std::io::Error::kind) {
                Some(std::io::ErrorKind::AddrInUse) => format!(
                    " Next: have the program that `{command}` shows on the node listen on single addresses.",
                    command = suggest!("ss -lntup sport = :{}", port)
                ),
                _ => String::new(),
            };
            format!("Names of services are not answered: {error:#}.{next}")
        })
    }
}

/// What is done with the supervisor. It may give a repair.
type Step = fn(&mut Supervisor) -> std::io::Result<Option<String>>;

async fn call(supervisor: &Arc<Mutex<Supervisor>>, step: Step) -> std::io::Result<Option<String>> {
    let supervisor = Arc::clone(supervisor);
    tokio::task::spawn_blocking(move || step(&mut supervisor.lock())).await?
}

impl NameServer {
    /// Lets it go on without an agent, with all that this one knew.
    pub(super) async fn leave(self) {
        self.end_with(Supervisor::update).await;
    }

    /// Ends it, and waits until its sockets are closed.
    pub(super) async fn stop(self) {
        self.end_with(|it| it.stop().map(|()| None)).await;
    }

    async fn end_with(self, last: Step) {
        drop(self.end);
        let _ = self.task.await;
        if let Err(error) = call(&self.supervisor, last).await {
            tracing::warn!(%error, "the DNS server does not follow the end of its agent");
        }
    }
}

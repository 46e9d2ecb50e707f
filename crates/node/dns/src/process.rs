//! The name server as a process that outlives its agent.
//!
//! The agent binds the sockets and keeps copies of them. So queries wait in them while one process
//! takes the place of another, and the process needs no capability.

mod feed;
mod supervisor;

pub use feed::Feed;
pub use supervisor::Supervisor;

use crate::forward::Forwarder;
use crate::handler::Dns;
use crate::limits::{DRAIN_PERIOD, DRAIN_TIMEOUT};
use crate::metrics::Tally;
use crate::node::NodeResolver;
use crate::server;
use crate::zone::{Origin, Zone};
use feed::Change;
use pontoon_detached::{Channel, Lifetime, Sockets};
use rustix::thread::CapabilitySet;
use serde::{Deserialize, Serialize};
use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use tokio::sync::oneshot;

/// What a running server cannot change.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Settings {
    origin: Origin,
    /// `None` stands for those of the machine's resolver configuration.
    upstreams: Option<Vec<SocketAddr>>,
}

/// The first message to a process. It carries the sockets, and has no answer.
#[derive(Serialize, Deserialize)]
struct Start {
    identity: String,
    settings: Settings,
    names: Change,
}

/// `Identify` must stay as it is, because an agent uses it with the process of another release.
#[derive(Serialize, Deserialize)]
enum Order {
    /// The answer is the identity from [`Start`], with all sockets.
    Identify,
    /// The answer is a [`Tally`], and the failed lookups if they are due.
    Apply(Change),
}

/// Answers at sockets, in a thread of its own, until it is dropped.
#[derive(Debug)]
struct Answerer {
    dns: Arc<Dns>,
    _end: oneshot::Sender<()>,
}

impl Answerer {
    fn start(settings: &Settings, names: Change, sockets: &Sockets) -> io::Result<Self> {
        let zone = Zone::new(&settings.origin).map_err(io::Error::other)?;
        let machine = || Arc::new(NodeResolver::of_machine(settings.origin.server));
        let forwarder = match &settings.upstreams {
            Some(upstreams) => Forwarder::new(upstreams.clone()),
            None => Forwarder::following(machine()),
        };
        let dns = Arc::new(Dns::new(zone, forwarder));
        // An empty zone would deny the names of services.
        names.apply(&dns);
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().build()?;
        for socket in sockets.values() {
            runtime.spawn(server::serve(Arc::clone(&dns), socket.try_clone()?));
        }
        let (end, ended) = oneshot::channel();
        std::thread::Builder::new().spawn(move || runtime.block_on(ended))?;
        Ok(Self { dns, _end: end })
    }
}

/// The `main` of the process that a [`Supervisor`] starts. Call it before any thread exists.
pub fn process_main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("the DNS server ends: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> io::Result<()> {
    let mut lifetime = Lifetime::begin(c"pontoon-dns", CapabilitySet::empty())?;
    let (start, sockets): (Start, _) = lifetime.agent().receive()?;
    Tally::take();
    let answerer = Answerer::start(&start.settings, start.names, &sockets)?;
    lifetime.serve(|agent: &mut Channel| match agent.receive()?.0 {
        Order::Identify => agent.send(&start.identity, &sockets),
        Order::Apply(change) => {
            change.apply(&answerer.dns);
            let report = (Tally::take(), answerer.dns.due_lookups());
            agent.send(&report, &Sockets::new())
        }
    });
    lifetime.drain((DRAIN_PERIOD, DRAIN_TIMEOUT), || {
        answerer.dns.forwarder().is_idle()
    });
    Ok(())
}

#[cfg(test)]
mod heap_tests;

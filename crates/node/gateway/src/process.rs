//! The gateway as a process that outlives its agent.

mod control;
pub(crate) mod supervisor;

pub use supervisor::Supervisor;

use crate::access_log::AccessLog;
use crate::gateway::{Change, Gateway, Shared};
use crate::limits::{DRAIN_PERIOD, DRAIN_TIMEOUT, WORKERS_COUNT};
use crate::ports::{Placement, Ports, Sockets};
use control::{Order, Report, Start};
use pontoon_detached::{Channel, Lifetime};
use pontoon_routes::sleep;
use pontoon_telemetry::{internal::TraceSettings, log, trace};
use rustix::thread::CapabilitySet;
use rustls::ClientConfig;
use socket2::Socket;
use std::fs::{File, TryLockError};
use std::os::fd::OwnedFd;
use std::process::ExitCode;
use std::{io, thread};
use tokio::runtime::{Builder, Handle};

/// A gateway that drains holds a shared lock on this file.
const DRAINING: &str = "draining";

/// The `main` of the process that a [`Supervisor`] starts. Call it before any thread exists.
/// `to_pods` is for pods that speak TLS.
pub fn process_main(to_pods: &ClientConfig) -> ExitCode {
    match run(to_pods) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}: the gateway ends: {error}", jiff::Timestamp::now());
            ExitCode::FAILURE
        }
    }
}

fn run(to_pods: &ClientConfig) -> io::Result<()> {
    // For ports and marks.
    let kept = CapabilitySet::NET_BIND_SERVICE | CapabilitySet::NET_ADMIN;
    let mut lifetime = Lifetime::begin(c"pontoon-gateway", kept)?;
    let (start, sockets): (Start, _) = lifetime.agent().receive()?;
    let log = AccessLog::start("access.log".into())?;
    let mut shared = Shared::new(&start.settings, workers()?, to_pods, Some(log))?;
    let traces = start
        .traces
        .and_then(|it| export_spans(it, &shared.workers[0]));
    shared.makes_spans = traces.is_some();
    let gateway = Gateway::new(
        shared,
        Ports::new(Placement::Node(start.settings.ports), sockets),
    );
    gateway.order_sleep(start.sleepers);
    lifetime.serve(|agent| obey(agent, &gateway, &start.identity));
    // Its directory may be gone, and then it has no successor.
    let _draining = File::create(DRAINING).and_then(|file| file.lock_shared().map(|()| file));
    gateway.with_ports(Ports::leave);
    // The second look is for a connection that was just accepted, and for the last lines of the log.
    let mut empty_looks = 0;
    lifetime.drain((DRAIN_PERIOD, DRAIN_TIMEOUT), || {
        empty_looks += u8::from(gateway.connections() == 0);
        empty_looks == 2
    });
    Ok(())
}

/// A gateway that cannot export spans still serves.
fn export_spans(settings: TraceSettings, worker: &Handle) -> Option<trace::Guard> {
    let _entered = worker.enter();
    // Nothing rotates this process's standard error. The agent logs when the collector fails.
    let logs = log::Config {
        format: log::Format::Human,
        filter: Some("off".to_owned()),
    };
    pontoon_telemetry::internal::start(&logs, Some(settings))
        .inspect_err(|error| eprintln!("{}: tracing is off: {error}", jiff::Timestamp::now()))
        .ok()
}

fn obey(agent: &mut Channel, gateway: &Gateway, identity: &str) -> io::Result<()> {
    let (change, counts) = match agent.receive()?.0 {
        Order::Identify => {
            return gateway.with_ports(|ports| agent.send(&identity, &ports.for_successor()?));
        }
        Order::Sleep(orders) => {
            let mut reports = gateway.order_sleep(orders);
            if has_predecessor() {
                reports.retain(|(_, report)| !matches!(report, sleep::Report::Idle(_)));
            }
            return agent.send(&reports, &Sockets::new());
        }
        Order::Bell => {
            let bell = OwnedFd::from(gateway.shared.bell.heard.try_clone()?);
            return agent.send(&(), &Sockets::from([(0, Socket::from(bell))]));
        }
        Order::Apply(change) => (change, false),
        Order::Check => (Change::default(), true),
    };
    let report = Report {
        problems: gateway.update(change),
        tally: counts.then(|| gateway.take_tally()),
        ports: gateway.unopened_ports(),
    };
    agent.send(&report, &Sockets::new())
}

/// Whether a replaced gateway still has connections. Nobody knows to which services.
fn has_predecessor() -> bool {
    File::open(DRAINING).is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
}

/// One runtime for each core, so that no request wakes another thread.
fn workers() -> io::Result<Vec<Handle>> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let start = |_| {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        thread::Builder::new().spawn(move || runtime.block_on(std::future::pending::<()>()))?;
        Ok(handle)
    };
    (0..cores.min(WORKERS_COUNT)).map(start).collect()
}

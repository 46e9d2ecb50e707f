//! The gateway as a process that outlives its agent.
//!
//! The agent makes a control socket at [`NEXT`], and starts the process with it. When the process
//! serves, the agent renames the socket to [`CONTROL`]. Whenever no agent is connected, a process
//! looks at these files. If its socket is not at `CONTROL`, it drains. If their directory is gone,
//! it ends at once. So exactly one gateway stays, wherever an agent is killed.

mod control;
mod supervisor;

pub use supervisor::Supervisor;

use crate::access_log::AccessLog;
use crate::gateway::{Gateway, Shared};
use crate::limits::{DRAIN_TIMEOUT, ORPHAN_PERIOD_MILLIS, WORKERS_COUNT};
use crate::ports::{Placement, Ports, Sockets};
use control::{Channel, Order, Report, Start};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use rustix::thread::{CapabilitySet, capabilities, set_capabilities, set_no_new_privs};
use rustls::ClientConfig;
use std::os::fd::AsFd as _;
use std::os::unix::{fs::MetadataExt as _, net::UnixListener};
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use std::{fs, io, thread};
use tokio::runtime::{Builder, Handle};

const RUN: &str = "run";
const CONTROL: &str = "run/control";
const NEXT: &str = "run/next";

/// The `main` of the process that a [`Supervisor`] starts. Call it before any thread exists.
/// `to_pods` is for pods that speak TLS.
#[must_use]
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
    detach()?;
    let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    let own = fs::metadata(NEXT)?.ino();
    let mut agent = Channel(listener.accept()?.0);
    let (start, sockets): (Start, _) = agent.receive()?;
    let log = AccessLog::start("access.log".into())?;
    let shared = Shared::new(&start.settings, workers()?, to_pods, Some(log))?;
    let gateway = Gateway::new(
        shared,
        Ports::new(Placement::Node(start.settings.ports), sockets),
    );
    while obey(&mut agent, &gateway, &start.identity).is_ok() {}
    // Other errors, such as a lack of memory, are no reason to stop serving.
    while fs::metadata(CONTROL).map_or_else(
        |error| error.kind() != io::ErrorKind::NotFound,
        |file| file.ino() == own,
    ) {
        let mut waiting = [PollFd::new(listener.as_fd(), PollFlags::POLLIN)];
        if poll(&mut waiting, ORPHAN_PERIOD_MILLIS) != Ok(1) {
            continue;
        }
        match listener.accept() {
            Ok((stream, _)) => {
                agent = Channel(stream);
                while obey(&mut agent, &gateway, &start.identity).is_ok() {}
            }
            Err(_) => pause(),
        }
    }
    gateway.with_ports(Ports::leave);
    let end = Instant::now() + DRAIN_TIMEOUT;
    // The second look is for a connection that was just accepted, and for the last lines of the log.
    let mut empty_looks = 0;
    while Path::new(RUN).exists() && Instant::now() < end && empty_looks < 2 {
        pause();
        empty_looks += u8::from(gateway.connections() == 0);
    }
    // The agent takes the end of this connection for the end of the process.
    std::mem::forget(agent);
    Ok(())
}

fn pause() {
    thread::sleep(Duration::from_millis(ORPHAN_PERIOD_MILLIS.into()));
}

fn obey(agent: &mut Channel, gateway: &Gateway, identity: &str) -> io::Result<()> {
    let (change, counts) = match agent.receive()?.0 {
        Order::Identify => {
            return gateway.with_ports(|ports| agent.send(&identity, &ports.sockets));
        }
        Order::Apply(change) => (change, false),
        Order::Check => (crate::Change::default(), true),
    };
    let report = Report {
        problems: gateway.apply(change),
        tally: counts.then(|| gateway.take_tally()),
    };
    agent.send(&report, &Sockets::new())
}

/// Leaves the agent's terminal, and gives up all capabilities but those for ports and marks.
fn detach() -> io::Result<()> {
    nix::unistd::setsid()?;
    rustix::thread::set_name(c"pontoon-gateway")?;
    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    // With a lower limit, the gateway takes fewer connections.
    let _ = setrlimit(Resource::RLIMIT_NOFILE, most, most);
    let mut sets = capabilities(None)?;
    sets.permitted &= CapabilitySet::NET_BIND_SERVICE | CapabilitySet::NET_ADMIN;
    sets.effective = sets.permitted;
    sets.inheritable = CapabilitySet::empty();
    set_capabilities(None, sets)?;
    Ok(set_no_new_privs(true)?)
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

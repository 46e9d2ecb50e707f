//! The start and the end of a mirror process, and its thread that answers the agent.

use crate::control::{Command, Orders, Status, Timing};
use crate::disk::Disk;
use crate::kernel::Owner;
use crate::limits::{CONNECTIONS_COUNT, EXIT_WAIT};
use crate::node::{self, Context};
use crate::secondary;
use nix::sys::mman::{MlockAllFlags, mlockall};
use pontoon_detached::{Channel, Lifetime, Sockets};
use pontoon_replication::internal::Incarnation;
use pontoon_world::World;
use rustix::thread::CapabilitySet;
use std::cell::Cell;
use std::io;
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Instant;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot, watch};

/// To drive block devices and size their sockets, to find and kill the volume's users, and to stay in memory.
const CAPABILITIES: CapabilitySet = CapabilitySet::SYS_ADMIN
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::SYS_PTRACE)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::NET_ADMIN)
    .union(CapabilitySet::SYS_RESOURCE)
    .union(CapabilitySet::IPC_LOCK);

/// Is the process that [`crate::internal::Mirror`] has started. The program must exit next.
///
/// # Errors
/// No agent has started it, or its array could not be removed at the end.
pub fn run(timing: Timing) -> io::Result<()> {
    let mut lifetime = Lifetime::begin(c"pontoon-mirror", CAPABILITIES)?;
    let (Command::Order(orders), _) = lifetime.agent().receive()? else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    let context = match open(timing, *orders) {
        Ok(context) => context,
        Err(error) => return answer(lifetime.agent(), Err(error.to_string())),
    };
    let (shared, orders) = (context.disk.shared.clone(), context.orders.clone());
    let status = move || {
        let mut shared = shared.lock();
        shared.polled = Instant::now();
        Ok(shared.status(&timing))
    };
    answer(lifetime.agent(), status())?;
    let (connections, incoming) = mpsc::channel(CONNECTIONS_COUNT);
    let (dismiss, dismissed) = oneshot::channel();
    std::thread::Builder::new()
        .name("control".to_owned())
        .spawn(move || {
            lifetime.serve(|agent| {
                let (command, sockets) = agent.receive()?;
                if let Command::Order(next) = command {
                    orders.send_replace(next.into());
                }
                for socket in sockets.into_values() {
                    // A primary that finds no place connects again.
                    drop(connections.try_send(TcpStream::from(socket)));
                }
                answer(agent, status())
            });
            // The agent takes the end of its connection for the end of the process.
            std::mem::forget(lifetime);
            dismiss.send(())
        })?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let ended = runtime.block_on(async {
        let serving = async {
            secondary::serve(&context, incoming).await;
            std::future::pending().await
        };
        tokio::select! {
            () = node::run(&context) => Ok(()),
            ended = dismissal(&context, dismissed) => ended,
            never = serving => never,
        }
    });
    runtime.shutdown_background();
    ended
}

fn answer(agent: &mut Channel, status: Result<Status, String>) -> io::Result<()> {
    agent.send(&status, &Sockets::new())
}

fn open(timing: Timing, orders: Orders) -> io::Result<Context> {
    stay_out_of_reclaim().map_err(|error| {
        io::Error::other(format!(
            "a replica needs CAP_SYS_RESOURCE and CAP_IPC_LOCK: {error}"
        ))
    })?;
    let directory = std::env::current_dir()?;
    let incarnation = Incarnation(World::real().entropy().u64());
    Ok(Context {
        timing,
        disk: Disk::open(&directory, &orders.node, incarnation)?,
        owner: Owner::of(&directory),
        orders: watch::Sender::new(Arc::new(orders)),
        dismissed: Cell::new(None),
    })
}

/// The kernel frees memory by writing through this process, which so must not wait for that.
fn stay_out_of_reclaim() -> io::Result<()> {
    rustix::process::configure_io_flusher_behavior(true)?;
    let only_when_used = MlockAllFlags::from_bits_retain(nix::libc::MCL_ONFAULT);
    mlockall(MlockAllFlags::MCL_CURRENT | MlockAllFlags::MCL_FUTURE | only_when_used)?;
    std::fs::write("/proc/self/oom_score_adj", "-1000")
}

/// Passes a request to end on, and fails when that has taken too long.
async fn dismissal(context: &Context, by_agent: oneshot::Receiver<()>) -> io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        _ = terminate.recv() => {}
        _ = by_agent => {}
    }
    context.dismissed.set(Some(Instant::now()));
    context.orders.send_modify(|_| {});
    tokio::time::sleep(EXIT_WAIT).await;
    Err(io::Error::other(
        "the process ends while its image is in use",
    ))
}

//! A pod's namespace and its link to the node: made, found again, taken away.
//!
//! Everything here blocks and must not run on a thread of the async runtime: [`build`] moves its
//! own thread into the new namespace for good, so it takes a thread made for it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd as _};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Instant;

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::statfs::statfs;
use parking_lot::Mutex;

use super::names::{HOST_MAC, LINK_GATEWAY, pod_mac};
use super::netlink::{
    Netlink, Refused, Request, VethEnd, add_address, add_neighbour, add_route, add_veth,
    delete_link, limit_rate, set_up,
};
use crate::dataplane::{Bandwidth, DataplaneError};
use crate::id_map::{self, Extent};
use crate::limits::{LINK_READY_PAUSE, LINK_READY_PAUSE_MAX, LINK_READY_TIMEOUT};
use ipnet::Ipv4Net;

/// The kernel's magic number of the file system of namespaces (`linux/magic.h`).
const NSFS_MAGIC: i64 = 0x6e73_6673;

/// The loopback interface is the first of every namespace (`LOOPBACK_IFINDEX`).
pub(crate) const LOOPBACK: u32 = 1;

/// The pod's end of its link.
pub(super) const POD_LINK: &str = "eth0";

/// The highest group that all kernels take in `ping_group_range` (ip-sysctl.rst).
const PING_GROUP_MAX: u32 = 2_147_483_647;

/// What a pod's link is made of.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) netns: std::path::PathBuf,
    /// A namespace that is used instead of a new one.
    pub(crate) given: Option<std::path::PathBuf>,
    pub(crate) link: String,
    pub(crate) group: u32,
    pub(crate) ip: Ipv4Addr,
    /// The node's address on every pod's link: what pods see the node's own connections come from.
    pub(crate) node_end: Ipv4Addr,
    pub(crate) mtu: u32,
}

/// Whether the namespace and the link are there already, and complete: the namespace is named last.
pub(crate) fn is_built(plan: &Plan) -> bool {
    let inode = |path: &Path| fs::metadata(path).map(|file| file.ino()).ok();
    let is_given = |given: &Path| inode(given) == inode(&plan.netns);
    is_namespace(&plan.netns)
        && plan.given.as_deref().is_none_or(is_given)
        && nix::net::if_::if_nametoindex(plan.link.as_str()).is_ok()
}

/// Whether a namespace is mounted on a file.
pub(crate) fn is_namespace(path: &Path) -> bool {
    statfs(path).is_ok_and(|stat| stat.filesystem_type().0 == NSFS_MAGIC)
}

/// Makes the namespace and the link. The calling thread ends up in the new namespace and should
/// end.
///
/// # Errors
/// What failed; whatever was made is taken away again.
pub(crate) fn build(plan: &Plan, node: &Mutex<Netlink>) -> Result<(), DataplaneError> {
    let result = build_steps(plan, node);
    if result.is_err() {
        // The first error is the one to tell; what cannot be undone is swept at the next start.
        let _ = demolish(&plan.netns, &plan.link, node);
    }
    result
}

fn build_steps(plan: &Plan, node: &Mutex<Netlink>) -> Result<(), DataplaneError> {
    demolish(&plan.netns, &plan.link, node)?;
    enter(plan.given.as_deref()).map_err(|error| failed("make a network namespace", error))?;
    let netns = File::open("/proc/thread-self/ns/net")
        .map_err(|error| failed("open the new namespace", error))?;
    // Any container may serve on port 80, as with other runtimes: the namespace is the pod's own.
    if let Err(error) = write_sysctl("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0") {
        tracing::warn!(%error, "only root may serve on ports below 1024 in this pod");
    }
    // Any user may ping, as with containerd 2.
    if let Some(groups) = ping_groups(&id_map::read("/proc/self/gid_map"))
        && let Err(error) = write_sysctl("/proc/sys/net/ipv4/ping_group_range", &groups)
    {
        tracing::warn!(%error, "only root may ping in this pod");
    }
    link(plan, &netns, node)?;
    // The name comes last: a namespace that has one is complete. One without ends with this thread,
    // and its link with it.
    name(&netns, &plan.netns)
}

/// Gives a namespace that has lost its link a new one. The calling thread ends up in the namespace
/// and should end.
///
/// # Errors
/// What failed; the pod then has no link.
pub(crate) fn relink(plan: &Plan, node: &Mutex<Netlink>) -> Result<(), DataplaneError> {
    let netns = File::open(&plan.netns).map_err(|error| failed("open a pod's namespace", error))?;
    setns(&netns, CloneFlags::CLONE_NEWNET)
        .map_err(|errno| failed("enter the pod's namespace", errno.into()))?;
    // The pod still has its end if the node's was renamed or moved.
    let mut inside = Netlink::open().map_err(|error| failed("open the routing socket", error))?;
    inside
        .change(vec![delete_link(POD_LINK)])
        .map_err(refused)?;
    link(plan, &netns, node).inspect_err(|_| drop(inside.change(vec![delete_link(POD_LINK)])))
}

/// What leads from the node to a pod whose link has this index.
pub(crate) fn way_to_pod(plan: &Plan, index: u32) -> [Request; 2] {
    // The route names the pod as its own gateway: a packet that goes back out where it came from (a
    // pod reaching itself through a service) would otherwise be answered with an ICMP redirect,
    // which uses up the rate limit that refusals need.
    let route = add_route(plan.ip.into(), plan.ip, index, Some(plan.node_end));
    [route, add_neighbour(index, plan.ip, pod_mac(plan.ip))]
}

/// Links the node with `netns`, in which the calling thread is.
fn link(plan: &Plan, netns: &File, node: &Mutex<Netlink>) -> Result<(), DataplaneError> {
    let mut inside = Netlink::open().map_err(|error| failed("open the routing socket", error))?;

    let here = VethEnd {
        name: &plan.link,
        mac: HOST_MAC,
        group: plan.group,
    };
    let there = VethEnd {
        name: POD_LINK,
        mac: pod_mac(plan.ip),
        group: 0,
    };
    let node_index = {
        let mut node = node.lock();
        node.change(vec![add_veth(&here, &there, netns.as_fd(), plan.mtu)])
            .map_err(refused)?;
        let index = node
            .link_index(&plan.link)
            .map_err(|error| failed("find the new interface", error))?;
        node.change(way_to_pod(plan, index).into())
            .map_err(refused)?;
        index
    };
    tracing::trace!(index = node_index, link = %plan.link, "pod link made");

    let eth0 = inside
        .link_index(POD_LINK)
        .map_err(|error| failed("find the pod's interface", error))?;
    let everywhere = Ipv4Net::default();
    let steps = vec![
        set_up(LOOPBACK),
        set_up(eth0),
        add_address(eth0, plan.ip),
        add_neighbour(eth0, LINK_GATEWAY, HOST_MAC),
        add_route(everywhere, LINK_GATEWAY, eth0, None),
    ];
    inside.change(steps).map_err(refused)?;
    await_link(|| inside.takes_packets(eth0))?;
    await_link(|| node.lock().takes_packets(node_index))
}

/// Mounts a namespace on a file.
///
/// # Errors
/// What the kernel said.
pub(crate) fn name(namespace: &File, path: &Path) -> Result<(), DataplaneError> {
    let made = path.parent().map_or(Ok(()), fs::create_dir_all);
    made.and_then(|()| File::create(path))
        .map_err(|error| failed("name a namespace", error))?;
    bind(&format!("/proc/self/fd/{}", namespace.as_raw_fd()), path)
}

/// Finds the namespaces with these numbers by the processes that are in them.
///
/// # Errors
/// When the processes cannot be listed.
pub(crate) fn find_namespaces(
    ids: &BTreeSet<i32>,
    node: &Mutex<Netlink>,
) -> Result<BTreeMap<i32, File>, DataplaneError> {
    if ids.is_empty() {
        return Ok(BTreeMap::new());
    }
    let processes = fs::read_dir("/proc").map_err(|error| failed("list processes", error))?;
    let found = processes.filter_map(|process| {
        let namespace = File::open(process.ok()?.path().join("ns/net")).ok()?;
        let id = node.lock().namespace_id(namespace.as_fd()).ok()??;
        ids.contains(&id).then_some((id, namespace))
    });
    // One by one, so that only one file of each namespace stays open.
    let mut namespaces = BTreeMap::new();
    namespaces.extend(found);
    Ok(namespaces)
}

/// The widest `ping_group_range` for a user namespace with these groups.
///
/// The kernel refuses ends that are not mapped. It keeps them as ids of the machine, and allows
/// nobody unless they rise both there and inside.
fn ping_groups(map: &[Extent]) -> Option<String> {
    let rising = map.chunk_by(|a, b| a.outside < b.outside);
    let widest = rising.max_by_key(|run| id_map::count(run))?;
    let (first, last) = (widest.first()?, widest.last()?);
    let highest = last.inside.saturating_add(last.count - 1);
    Some(format!("{} {}", first.inside, highest.min(PING_GROUP_MAX)))
}

/// Moves this thread into a namespace, or into a new one.
fn enter(given: Option<&Path>) -> io::Result<()> {
    match given {
        Some(path) => Ok(setns(File::open(path)?, CloneFlags::CLONE_NEWNET)?),
        None => Ok(unshare(CloneFlags::CLONE_NEWNET)?),
    }
}

/// Limits what each end of a pod's link sends.
///
/// # Errors
/// What the kernel said.
pub(crate) fn limit(
    netns: &Path,
    link: &str,
    mtu: u32,
    bandwidth: Bandwidth,
) -> Result<(), DataplaneError> {
    let limit_end = |name: &str, bits: Option<u64>| {
        let Some(bits) = bits else { return Ok(()) };
        let mut netlink =
            Netlink::open().map_err(|error| failed("open the routing socket", error))?;
        let index = netlink.link_index(name);
        let index = index.map_err(|error| failed("find the pod's interface", error))?;
        netlink
            .change(vec![limit_rate(index, bits, mtu)])
            .map_err(refused)
    };
    limit_end(link, bandwidth.ingress)?;
    let inside = || {
        enter(Some(netns)).map_err(|error| failed("enter the pod's namespace", error))?;
        limit_end(POD_LINK, bandwidth.egress)
    };
    // The thread stays in the pod's namespace until it ends.
    std::thread::scope(|scope| scope.spawn(inside).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Waits until one end of a link takes packets: what is sent before is lost without a trace. This
/// is a thread of its own, so it may sleep.
fn await_link(mut ready: impl FnMut() -> io::Result<bool>) -> Result<(), DataplaneError> {
    let begun = Instant::now();
    let mut pause = LINK_READY_PAUSE;
    while !ready().map_err(|error| failed("ask for the state of an interface", error))? {
        if begun.elapsed() > LINK_READY_TIMEOUT {
            tracing::warn!("a pod's link is not ready; its first packets may be lost");
            return Ok(());
        }
        std::thread::sleep(pause);
        pause = (pause * 2).min(LINK_READY_PAUSE_MAX);
    }
    Ok(())
}

/// Takes the link and the namespace's name away; the namespace itself ends with its last process.
/// What is not there is passed over.
///
/// # Errors
/// What could not be removed.
pub(crate) fn demolish(
    netns: &Path,
    link: &str,
    node: &Mutex<Netlink>,
) -> Result<(), DataplaneError> {
    node.lock()
        .change(vec![delete_link(link)])
        .map_err(refused)?;
    unname(netns)
}

/// Unmounts and removes the file that names a namespace.
///
/// # Errors
/// What could not be removed.
pub(crate) fn unname(netns: &Path) -> Result<(), DataplaneError> {
    loop {
        match umount2(netns, MntFlags::MNT_DETACH) {
            Ok(()) => {}
            // EINVAL: nothing is mounted there.
            Err(Errno::EINVAL | Errno::ENOENT) => break,
            Err(errno) => return Err(failed("unmount a namespace", errno.into())),
        }
    }
    match fs::remove_file(netns) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(failed("remove a namespace's name", error))
        }
        _ => Ok(()),
    }
}

fn bind(source: &str, target: &Path) -> Result<(), DataplaneError> {
    mount(
        Some(source),
        target,
        None::<&str>,
        MsFlags::MS_BIND,
        None::<&str>,
    )
    .map_err(|errno| failed("mount the new namespace", errno.into()))
}

/// Writes a kernel setting of the calling thread's namespace.
///
/// # Errors
/// What the kernel said.
pub(crate) fn write_sysctl(path: &str, value: &str) -> Result<(), DataplaneError> {
    fs::write(path, value).map_err(|error| failed(&format!("write {path}"), error))
}

/// An error of the kernel as the port tells it.
pub(crate) fn failed(operation: &str, source: io::Error) -> DataplaneError {
    match source.kind() {
        io::ErrorKind::PermissionDenied => DataplaneError::NotPermitted {
            operation: operation.to_owned(),
            source,
        },
        _ => DataplaneError::Kernel {
            operation: operation.to_owned(),
            detail: source.to_string(),
        },
    }
}

/// A refused batch as the port tells it.
pub(crate) fn refused(refused: Refused) -> DataplaneError {
    failed(refused.what, refused.source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_groups_that_may_ping_are_mapped_and_rise_on_the_machine() {
        for (map, range) in [
            ("0 0 4294967295", "0 2147483647"),
            ("0 1000 1", "0 0"),
            ("0 1000 1\n1 100000 65536\n65537 300000 10", "0 65546"),
            ("0 900000 1\n1 100000 65536", "1 65536"),
        ] {
            assert_eq!(ping_groups(&id_map::parse(map)).as_deref(), Some(range));
        }
        assert_eq!(ping_groups(&[]), None);
    }
}

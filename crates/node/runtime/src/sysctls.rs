//! Kernel parameters of a pod. Only those of its own namespaces are ever written.

use nix::sched::{CloneFlags, setns};
use std::fs::{self, File};
use std::io;
use std::path::Path;

use crate::RuntimeError;
use crate::ipc::in_own_thread;

/// How the parameters of an ipc namespace begin (ipc_namespaces(7)).
const OF_IPC: [&str; 4] = ["kernel.shm", "kernel.msg", "kernel.sem", "fs.mqueue."];

/// A name with dots between its parts. sysctl.d(5) also permits slashes.
#[must_use]
pub fn dotted(name: &str) -> String {
    match name.chars().find(|c| matches!(c, '.' | '/')) {
        Some('/') => swapped(name),
        _ => name.to_owned(),
    }
}

/// Whether each pod can have its own value of the parameters whose dotted names begin like this.
#[must_use]
pub fn is_namespaced(name: &str) -> bool {
    name.starts_with("net.") || is_of_ipc(name)
}

/// Whether a parameter belongs to the ipc namespace.
fn is_of_ipc(name: &str) -> bool {
    let name = dotted(name);
    OF_IPC.iter().any(|start| name.starts_with(start))
}

/// Whether a parameter must be set from within the pod's user namespace, if it has one. Only its root
/// may set those of the ipc namespace, and the kernel reads group ids as those of the writer.
#[must_use]
pub fn is_of_own_users(name: &str) -> bool {
    is_of_ipc(name) || dotted(name) == "net.ipv4.ping_group_range"
}

/// Sets parameters in these namespaces. `None` stands for that of the node. Blocks.
///
/// # Errors
/// [`RuntimeError::NotPermitted`] with the first parameter that cannot be set.
pub fn apply(
    sysctls: &[(String, String)],
    network: Option<&Path>,
    ipc: Option<&Path>,
) -> Result<(), RuntimeError> {
    for (name, value) in sysctls {
        let name = dotted(name);
        let file = swapped(&name);
        let namespace = if name.starts_with("net.") {
            network
        } else {
            ipc
        };
        let written = match namespace.filter(|_| is_namespaced(&name) && !file.contains("..")) {
            Some(namespace) => in_own_thread(|| {
                setns(File::open(namespace)?, CloneFlags::empty())?;
                fs::write(Path::new("/proc/sys").join(file), value)
            }),
            None => Err(io::Error::other("the container shares it with the node")),
        };
        written.map_err(|error| RuntimeError::NotPermitted {
            message: format!("sysctl {name}={value:?}: {error}"),
        })?;
    }
    Ok(())
}

fn swapped(name: &str) -> String {
    let swap = |c| match c {
        '.' => '/',
        '/' => '.',
        other => other,
    };
    name.chars().map(swap).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_of_the_node_are_refused() {
        let own = Some(Path::new("/nowhere"));
        for (name, network) in [("vm.none", own), ("net/../none", own), ("net.none", None)] {
            let refusal = apply(&[(name.to_owned(), "1".to_owned())], network, own);
            assert!(format!("{refusal:?}").contains("shares it"), "{refusal:?}");
        }
    }

    #[test]
    fn the_first_separator_says_how_a_name_is_read() {
        assert_eq!(dotted("net/conf/eth0.7/x"), "net.conf.eth0/7.x");
        assert_eq!(dotted("net.conf.eth0/7.x"), "net.conf.eth0/7.x");
    }
}

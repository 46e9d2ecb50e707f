//! Notices that the data directory takes no writes, as after the kernel has found a disk error.

use crate::cluster::Cluster;
use crate::cluster::observed::Observation;
use crate::limits::DISK_PROBE_WAIT;
use pontoon_files::{Durability, PRIVATE};
use rustix::io::Errno;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const CONDITION: &str = "DiskUnwritable";

/// A full disk is not among them: the node fixes that itself, under `DiskPressure`.
const FAILURES: [Errno; 6] = [
    Errno::ROFS,
    Errno::IO,
    Errno::UCLEAN,
    Errno::BADMSG,
    Errno::PERM,
    Errno::ACCESS,
];

pub(super) async fn watch(cluster: Arc<Cluster>, directory: PathBuf, period: Duration) {
    let report = |result| cluster.observe(CONDITION, observation(&directory, result));
    loop {
        // Mount flags do not tell: ext4 can refuse writes and still show `rw`. The file is empty and
        // not synced, to spare flash memory.
        let file = directory.join("write-probe");
        let mut probe = tokio::task::spawn_blocking(move || {
            pontoon_files::replace(&file, b"", PRIVATE, Durability::UntilReboot)
        });
        let ended = match tokio::time::timeout(DISK_PROBE_WAIT, &mut probe).await {
            Ok(ended) => ended,
            Err(_) => {
                report(Err(io::Error::new(io::ErrorKind::TimedOut, "writes hang")));
                probe.await
            }
        };
        if let Ok(result) = ended {
            report(result);
        }
        tokio::time::sleep(period).await;
    }
}

fn observation(directory: &Path, result: io::Result<()>) -> Observation {
    match result {
        Err(error) if Errno::from_io_error(&error).is_none_or(|it| FAILURES.contains(&it)) => {
            let message = format!(
                "The agent cannot write to {}: {error}. Next: look for disk errors with `dmesg` on the node, then repair the file system or replace the disk",
                directory.display()
            );
            Observation {
                unready: true,
                ..Observation::new(true, "WriteFailed", message)
            }
        }
        _ => Observation::new(false, "NoDiskError", String::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_disk_makes_the_node_unready_and_a_full_one_does_not() {
        let after = |errno: Errno| observation(Path::new("/data"), Err(errno.into()));
        let errors = [Errno::ROFS, Errno::IO, Errno::NOSPC, Errno::MFILE];
        assert_eq!(
            errors.map(|it| after(it).unready),
            [true, true, false, false]
        );
        assert!(after(Errno::ROFS).message.contains("/data: Read-only"));
    }
}

//! How full the claims of pods are. They are measured when somebody asks, and seldom for the history.
//!
//! A look at a volume can hang with its server, and a count of files can take minutes. So each has
//! a thread, which no end of the agent waits for, and a volume has one at a time.

use crate::driver::{Current, Driver, written};
use crate::limits::{CENSUS_WAIT, CLAIM_COUNT_PERIOD, CLAIM_LOOK_PERIOD, FILES_FRESH_PERIODS};
use crate::machine;
use crate::volumes::claims::bound;
use k8s_openapi::api::core::v1::PersistentVolume;
use parking_lot::Mutex;
use pontoon_types::volume::{self, local};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Bytes or inodes of a volume. A file system may keep some back that are neither used nor
/// available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Amount {
    pub(super) capacity: u64,
    pub(super) used: u64,
    pub(super) available: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fill {
    pub(super) bytes: Amount,
    pub(super) inodes: Amount,
}

/// A claim of one pod.
pub(super) struct ClaimUse {
    /// Its name among the pod's volumes.
    pub(super) volume: String,
    pub(super) namespace: String,
    pub(super) claim: String,
    pub(super) fill: Fill,
}

/// The claims of each pod, by its uid.
pub(super) type Claims = BTreeMap<String, Vec<ClaimUse>>;

/// What is remembered of one claim of a pod.
#[derive(Default)]
pub(crate) struct Measured {
    is_busy: bool,
    /// Whether `last` was measured for a request.
    was_asked: bool,
    /// With the monotonic time of the measurement.
    last: Option<(Duration, Fill)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Method {
    /// The volume is a file system, or is told as the one that it lies in.
    FileSystem,
    /// The volume is a directory on the node's disk, and may take so many bytes of it.
    Files(u64),
}

/// Measures the claims of these pods. One that takes long has its earlier figures, or none yet.
pub(super) async fn measure(drivers: &[Arc<Driver>]) -> Claims {
    let (working, mut all_done) = mpsc::channel::<()>(1);
    for driver in drivers.iter().filter(|it| it.view.runtime.uses_files()) {
        begin(driver, Some(&working));
    }
    drop(working);
    let _ = tokio::time::timeout(CENSUS_WAIT, all_done.recv()).await;
    let of_pod = |driver: &Arc<Driver>| {
        let pod = driver.snapshot().pod;
        let kept = driver.view.kept.lock();
        let claims = volume::claims_of(&pod).filter_map(|(source, claim)| {
            Some(ClaimUse {
                fill: kept.claims.get(&source.name)?.last?.1,
                volume: source.name.clone(),
                namespace: driver.view.pod.namespace.clone(),
                claim,
            })
        });
        (driver.view.pod.uid.clone(), claims.collect::<Vec<_>>())
    };
    drivers.iter().map(of_pod).collect()
}

/// The last figures of a pod's claims, by name. It starts the measurements that are due.
pub(crate) fn used_bytes(driver: &Driver) -> Vec<(String, u64)> {
    if *driver.view.stage.borrow() == crate::view::Stage::Live {
        begin(driver, None);
    }
    let pod = driver.snapshot().pod;
    let kept = driver.view.kept.lock();
    let claims = volume::claims_of(&pod).filter_map(|(source, claim)| {
        Some((claim, kept.claims.get(&source.name)?.last?.1.bytes.used))
    });
    claims.collect()
}

/// Starts the threads for a pod. Each keeps a clone of `working` until it is done. Without it, nobody
/// waits, and older figures are good enough.
fn begin(driver: &Driver, working: Option<&mpsc::Sender<()>>) {
    let (Current { pod, references }, context) = (driver.snapshot(), &driver.context);
    let now = context.world.clock().monotonic();
    let fresh = context.options.housekeeping.period * FILES_FRESH_PERIODS;
    for (source, claim) in volume::claims_of(&pod) {
        let found = bound(&pod, &references, source, &claim).ok();
        let has_image = |name: &str| context.provisioner.volumes.has_image(name);
        let Some(method) = found.and_then(|(_, volume)| method(volume, has_image)) else {
            continue;
        };
        let mut kept = driver.view.kept.lock();
        let measured = kept.claims.entry(source.name.clone()).or_default();
        let fresh = match (working, method) {
            (None, Method::FileSystem) => CLAIM_LOOK_PERIOD,
            (None, Method::Files(_)) => CLAIM_COUNT_PERIOD,
            (Some(_), Method::Files(_)) if measured.was_asked => fresh,
            (Some(_), _) => Duration::ZERO,
        };
        if measured.is_busy || measured.last.is_some_and(|(at, _)| now < at + fresh) {
            continue;
        }
        let (view, world) = (Arc::clone(&driver.view), context.world.clone());
        let (name, working) = (source.name.clone(), working.cloned());
        let link = driver.volumes_directory().join(&name);
        let thread = std::thread::Builder::new().spawn(move || {
            let last = fill(&link, method).map(|fill| (world.clock().monotonic(), fill));
            let measured = Measured {
                is_busy: false,
                was_asked: working.is_some(),
                last,
            };
            view.kept.lock().claims.insert(name, measured);
            drop(working);
        });
        measured.is_busy = thread.is_ok();
    }
}

/// `None` for what kubelet has no figures of either: a `hostPath`, and a device.
fn method(volume: &PersistentVolume, has_image: impl Fn(&str) -> bool) -> Option<Method> {
    let spec = volume.spec.as_ref()?;
    if spec.host_path.is_some() || spec.volume_mode.as_deref() == Some("Block") {
        return None;
    }
    if local::is_local(volume) && !has_image(volume.metadata.name.as_ref()?) {
        let bytes = u64::try_from(volume::capacity(volume).units()).ok()?;
        return Some(Method::Files(bytes));
    }
    Some(Method::FileSystem)
}

/// `None` while the volume is not mounted. Blocks.
fn fill(link: &Path, method: Method) -> Option<Fill> {
    let path = std::fs::read_link(link).ok()?;
    let Method::Files(capacity) = method else {
        let stat = rustix::fs::statvfs(&path).ok()?;
        let amount = |all: u64, free: u64, available: u64, unit: u64| Amount {
            capacity: all.saturating_mul(unit),
            used: all.saturating_sub(free).saturating_mul(unit),
            available: available.saturating_mul(unit),
        };
        return Some(Fill {
            bytes: amount(stat.f_blocks, stat.f_bfree, stat.f_bavail, stat.f_frsize),
            inodes: amount(stat.f_files, stat.f_ffree, stat.f_favail, 1),
        });
    };
    // They all read the same disk.
    static COUNTING: Mutex<()> = Mutex::new(());
    let _turn = COUNTING.lock();
    let (files, disk) = (written::below(&path), machine::file_system(&path));
    let left = capacity.saturating_sub(files.bytes);
    // The file system may have no fixed number of inodes, as btrfs.
    let has_inodes = disk.inodes.capacity > 0;
    let inodes = if has_inodes { files.inodes } else { 0 };
    (disk.bytes.capacity > 0).then_some(Fill {
        bytes: Amount {
            capacity,
            used: files.bytes,
            available: left.min(disk.bytes.available),
        },
        inodes: Amount {
            capacity: inodes.saturating_add(disk.inodes.available),
            used: inodes,
            available: disk.inodes.available,
        },
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use rustix::mount::{MountFlags, mount};
    use serde_json::{Value, json};
    use std::fs;

    #[test]
    fn only_a_local_volume_without_an_image_has_its_files_counted() {
        let of = |mut spec: Value, has_image: bool| {
            spec["capacity"] = json!({"storage": "1Ki"});
            let volume = json!({"metadata": {"name": "a"}, "spec": spec});
            method(&serde_json::from_value(volume).unwrap(), |_| has_image)
        };
        let csi = |driver: &str| json!({"csi": {"driver": driver, "volumeHandle": "a"}});
        assert_eq!(of(csi(local::DRIVER), false), Some(Method::Files(1024)));
        assert_eq!(of(csi(local::DRIVER), true), Some(Method::FileSystem));
        assert_eq!(of(csi("other"), false), Some(Method::FileSystem));
        assert_eq!(of(json!({"hostPath": {"path": "/"}}), false), None);
        assert_eq!(of(json!({"volumeMode": "Block"}), false), None);
    }

    #[test]
    fn a_volume_has_what_its_file_system_and_its_size_leave_it() {
        const MIB: u64 = 1 << 20;
        let home = tempfile::tempdir().unwrap();
        let (disk, link) = (home.path().join("disk"), home.path().join("link"));
        fs::create_dir(&disk).unwrap();
        assert_eq!(fill(&link, Method::FileSystem), None);
        let flags = MountFlags::empty();
        mount("tmpfs", &disk, "tmpfs", flags, c"size=8m,nr_inodes=100").unwrap();
        fs::create_dir(disk.join("data")).unwrap();
        fs::write(disk.join("data/own"), vec![1; 1 << 20]).unwrap();
        fs::write(disk.join("other"), vec![1; 2 << 20]).unwrap();
        std::os::unix::fs::symlink(disk.join("data"), &link).unwrap();
        let methods = [
            Method::FileSystem,
            Method::Files(4 * MIB),
            Method::Files(100 * MIB),
            Method::Files(MIB / 2),
        ];
        let fills = methods.map(|method| fill(&link, method));
        crate::volumes::remove(home.path()).unwrap();
        let fills = fills.map(Option::unwrap);
        let bytes = fills.map(|it| [it.bytes.capacity, it.bytes.used, it.bytes.available]);
        let bytes = bytes.map(|all| all.map(|bytes| bytes / MIB));
        assert_eq!(bytes, [[8, 3, 5], [4, 1, 3], [100, 1, 5], [0, 1, 0]]);
        let inodes = fills.map(|it| [it.inodes.capacity, it.inodes.used, it.inodes.available]);
        assert_eq!(inodes[..2], [[100, 4, 96], [97, 1, 96]]);
    }
}

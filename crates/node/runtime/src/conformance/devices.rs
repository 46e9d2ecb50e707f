//! A container opens only the devices that it was given, and changes no device file of the node.

use nix::sys::stat::{Mode, SFlag, makedev, mknod};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;

use super::attempts::{Attempts, beside, open_directory, volume};
use super::case::{Case, Subject};
use super::images::has_images;
use crate::{Capability, Mount};

/// Makes device files and says what opening them does. No driver has the major number 60 (the
/// kernel's `devices.txt`), so an attempt that passes all guards finds no device.
const MAKE_AND_OPEN: &str = "for place in / /dev /dev/shm /tmp /shared /inner; do for kind in b c; do \
    file=$place/made-$kind; \
    mknod $file $kind 60 0 2>/dev/null || { echo $file: not made; continue; }; \
    head -c 0 $file 2>&1; \
    test $place != /inner || head -c 0 /outer/link/made-$kind 2>&1; \
    rm $file; \
    done; done; true";

/// Whether the runtime has the node's root, and control groups.
async fn controls_devices<S: Subject>(case: &Case<S>) -> bool {
    let claimed = case.runtime().capabilities().clone();
    let needed = [Capability::RunAsUser, Capability::MemoryLimit];
    has_images(case).await && needed.into_iter().all(|one| claimed.has(one))
}

/// Whether a container can have all devices of the node. A daemon that cannot give them refuses it.
async fn runs_privileged<S: Subject>(case: &Case<S>) -> bool {
    if !case.subject.runs_privileged() {
        let mut refused = Attempts::of(case, "refused");
        refused.spec.privileges.privileged = true;
        assert!(refused.run(case, "true").await.is_err());
        return false;
    }
    controls_devices(case).await
}

/// A device file that a container or its exec makes does not open, wherever it lies.
pub async fn a_device_that_a_container_makes_does_not_open<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let mut main = Attempts::of(&case, "main");
        // One directory is a volume twice, once behind a link in another volume.
        let [outer, inner] = ["outer", "inner"].map(|name| open_directory(&main.shared.join(name)));
        symlink("/srv", outer.join("link")).expect("a link is made");
        let behind_link = Mount {
            read_only: true,
            ..volume(&inner, "/outer/link")
        };
        let volumes = [
            volume(outer, "/outer"),
            behind_link,
            volume(inner, "/inner"),
        ];
        main.spec.mounts.extend(volumes);
        let (id, of_program) = main.stay(&case, MAKE_AND_OPEN).await;
        let both = of_program + &beside(&case, &id, MAKE_AND_OPEN).await;
        let refusals = ["not made", "Operation not permitted", "Permission denied"];
        let is_refusal = |line: &&str| refusals.iter().any(|end| line.ends_with(end));
        let count = both.lines().filter(is_refusal).count();
        assert!(count >= 24 && count == both.lines().count(), "{both}");
        if controls_devices(&case).await {
            assert!(!both.contains("not made"), "{both}");
        }
        if runs_privileged(&case).await {
            main.spec.privileges.privileged = true;
            let unguarded = main.output(&case, MAKE_AND_OPEN).await;
            let expected = "/dev/made-c: No such device or address";
            assert!(unguarded.contains(expected), "{unguarded}");
        }
    }
    case.finish().await;
}

/// A device that is mounted read-only opens only for reading.
pub async fn a_read_only_device_refuses_writes<S: Subject>(case: Case<S>) {
    if controls_devices(&case).await {
        let mut main = Attempts::of(&case, "main");
        // No runtime permits this device by itself, and opening it has no effect.
        main.spec.mounts.push(Mount {
            read_only: true,
            ..volume("/dev/fuse", "/dev/given")
        });
        let script = "mknod /dev/copy c 10 229; for file in /dev/given /dev/copy; do \
                      (: < $file) && echo read; (: >> $file) 2>/dev/null && echo write; done; true";
        assert_eq!(main.output(&case, script).await, "read\nread\n");
    }
    case.finish().await;
}

/// `chmod` of a usual device, of standard input or of a masked file does not reach the node's file.
pub async fn the_nodes_device_files_cannot_be_changed<S: Subject>(case: Case<S>) {
    if has_images(&case).await {
        let script = changeable_devices();
        let (id, of_program) = Attempts::of(&case, "main").stay(&case, &script).await;
        assert_eq!(of_program, "", "the program can change these");
        let of_exec = beside(&case, &id, &script).await;
        assert_eq!(of_exec, "", "an exec can change these");
    }
    case.finish().await;
}

/// A script that lists the files which lie in the node's /dev and accept `chmod`. It gives each the
/// mode that it has, so nothing changes where a guard is missing.
pub(super) fn changeable_devices() -> String {
    let of_node = fs::metadata("/dev/null").expect("the node has it").dev();
    format!(
        "for file in /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /dev/ptmx \
         /proc/keys /proc/timer_list /proc/$$/fd/0; do \
         test \"$(stat -Lc %d $file 2>/dev/null)\" = {of_node} && \
         chmod $(stat -Lc %a $file) $file 2>/dev/null && echo $file; done; true"
    )
}

/// A privileged container with a terminal can have the node's /dev, and no runtime makes its own
/// links and devices there.
pub async fn a_volume_at_dev_is_left_as_it_is<S: Subject>(case: Case<S>) {
    if runs_privileged(&case).await {
        let stand_in = case.subject.directory().join("dev");
        imitate_dev(&stand_in).expect("root can make device files");
        let mut main = Attempts::of(&case, "main");
        main.spec.privileges.privileged = true;
        main.spec.tty = true;
        // The node's own is used only after the stand-in has come to no harm.
        for dev in [&stand_in, Path::new("/dev")] {
            main.spec.mounts = vec![volume(dev, "/dev"), volume("/dev/pts", "/dev/pts")];
            let before = entries(dev);
            let output = main.output(&case, "test -t 0 && stat -c %d /dev").await;
            let device = fs::metadata(dev).expect("it is there").dev();
            assert_eq!(output.trim(), device.to_string());
            assert_eq!(entries(dev), before, "{}", dev.display());
        }
    }
    case.finish().await;
}

fn imitate_dev(dev: &Path) -> std::io::Result<()> {
    for name in ["pts", "shm"] {
        fs::create_dir_all(dev.join(name))?;
    }
    for (name, major, minor) in [("null", 1, 3), ("console", 1, 3), ("ptmx", 5, 2)] {
        let mode = Mode::from_bits_truncate(0o600);
        mknod(&dev.join(name), SFlag::S_IFCHR, mode, makedev(major, minor))?;
    }
    symlink("marker", dev.join("kcore"))
}

/// The inode, mode and owners of each entry. Loop devices come and go with other tests.
fn entries(dev: &Path) -> BTreeMap<OsString, (u64, u32, u32, u32)> {
    let describe = |entry: fs::DirEntry| {
        let (name, it) = (entry.file_name(), entry.metadata().ok()?);
        let stays = !name.to_string_lossy().starts_with("loop");
        stays.then(|| (name, (it.ino(), it.mode(), it.uid(), it.gid())))
    };
    let all = fs::read_dir(dev).expect("it is a directory");
    all.flatten().filter_map(describe).collect()
}

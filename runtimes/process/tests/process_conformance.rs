//! The process runtime passes the suite that every runtime passes, as root and as an ordinary user.

#![allow(clippy::unwrap_used, unsafe_code)]

#[path = "subject_support/subject.rs"]
mod subject_under_test;

use std::io::Write as _;
use subject_under_test::{run_as_ordinary_user, subject};

pontoon_runtime::conformance_suite!(subject);

/// The same suite again without privileges: what can be done is done, and what cannot is said.
#[test]
fn the_suite_passes_for_an_ordinary_user() {
    run_as_ordinary_user(&[]);
}

/// And in namespaces that an ordinary user makes, where only control groups and other users are missing.
#[test]
fn the_suite_passes_in_namespaces_of_an_ordinary_user() {
    run_as_ordinary_user(&[
        "unshare",
        "--user",
        "--map-root-user",
        "--mount",
        "--net",
        "--",
    ]);
}

/// What the first program of the other kernel does: it mounts what the suite needs, runs a part of it, and says what is left.
fn first_program() -> String {
    let suite = std::env::current_exe().unwrap();
    format!(
        r#"#!/bin/sh
export PATH=/usr/sbin:/usr/bin:/sbin:/bin TMPDIR=/mnt
echo begun
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t tmpfs -o mode=1777 tmpfs /mnt
cd /mnt
mount -t devtmpfs devtmpfs /dev
GUEST_DISK=/dev/ubdb "{}" --color never --skip a_cpu_limit limits:: descendants version_2 2>&1
echo "left: $(find /sys/fs/cgroup -mindepth 1 -type d)."
echo o > /proc/sysrq-trigger
sleep 60
"#,
        suite.display()
    )
}

fn has_amx() -> bool {
    let processors = std::fs::read_to_string("/proc/cpuinfo").unwrap();
    processors.contains(" amx_tile ")
}

/// Limits and ends again on a kernel whose control groups are all of version 2, whatever this machine has: user-mode Linux, on the machine's
/// own files, which it only reads. Its time is what this machine has left over for it, so throttling is not judged there.
#[test]
fn limits_hold_where_control_groups_are_of_version_2() {
    if let Ok(disk) = std::env::var("GUEST_DISK") {
        return reads_are_limited_and_counted(&disk);
    }
    let directory = tempfile::tempdir().unwrap();
    let disk = directory.path().join("disk");
    std::fs::write(&disk, vec![0; 2 << 20]).unwrap();
    let init = directory.path().join("init");
    std::fs::write(&init, first_program()).unwrap();
    std::fs::set_permissions(&init, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let output = std::process::Command::new("linux.uml")
        .args([
            "mem=512M",
            "root=/dev/root",
            "rootfstype=hostfs",
            "rootflags=/",
            "ro",
        ])
        .args(["con=null", "con0=null,fd:1", "loglevel=1"])
        .arg(format!("ubdb={}", disk.display()))
        .arg(format!("init={}", init.display()))
        .env("HOME", directory.path())
        .env("TMPDIR", directory.path())
        .stdin(std::process::Stdio::null())
        .output()
        .expect("the kernel linux.uml of the package user-mode-linux is needed");
    let told = String::from_utf8_lossy(&output.stdout);
    if !told.contains("begun") && has_amx() {
        // Not even a shell starts: the state of such a processor is larger than what this kernel has room for.
        // Past the harness, which keeps what a test that passes prints to itself.
        let told = "NOT JUDGED: user-mode Linux runs no program on a processor with AMX";
        writeln!(std::io::stderr(), "{told}").unwrap();
        return;
    }
    assert!(
        told.contains("too_much_memory_is_oom_killed ... ok"),
        "{told}"
    );
    assert!(told.contains("version_2 ... ok"), "{told}");
    assert!(told.contains("test result: ok."), "{told}");
    assert!(told.contains("left: ."), "control groups are left: {told}");
}

/// The part of the test above that runs on the other kernel.
fn reads_are_limited_and_counted(disk: &str) {
    use pontoon_runtime::cgroup::{Cgroups, DiskIo};
    let cgroups = Cgroups::detect("".as_ref()).unwrap();
    let (group, _) = cgroups.create("reader", None, &pontoon_runtime::ResourceLimits::UNLIMITED);
    group
        .limit_disk_io(DiskIo {
            read_bytes: 1 << 20,
            ..DiskIo::default()
        })
        .unwrap();
    let script = format!(
        "echo 0 >$0; exec dd if={disk} of=/dev/null bs=64k count=20 iflag=direct status=none"
    );
    let began = std::time::Instant::now();
    let read = std::process::Command::new("sh")
        .args(["-ec", &script])
        .args(group.plan().procs)
        .status();
    assert!(read.unwrap().success() && began.elapsed().as_secs() >= 1);
    let counted = group.disk_io();
    assert!(
        counted.values().any(|io| io.read_bytes >= 20 << 16),
        "{counted:?}"
    );
    assert!(group.remove());
}

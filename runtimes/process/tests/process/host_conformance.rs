//! The process runtime passes the suite that every runtime passes, as root and as an ordinary user.

use crate::subject_under_test::{UNSHARE, run_as_ordinary_user, subject};
use pontoon_runtime::conformance::Case;
use pontoon_runtime::conformance::limits::every_limit_is_enforced;

pontoon_runtime::conformance_suite!(subject);

/// The same suite again without privileges: what can be done is done, and what cannot is said.
#[test]
fn the_suite_passes_for_an_ordinary_user() {
    run_as_ordinary_user(module_path!(), &[]);
}

/// And in namespaces that an ordinary user makes, where only control groups and other users are missing.
#[test]
fn the_suite_passes_in_namespaces_of_an_ordinary_user() {
    run_as_ordinary_user(module_path!(), &Vec::from_iter(UNSHARE.split(' ')));
}

/// And on a kernel that has only control groups v2, whatever this machine has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_suite_passes_with_control_groups_of_version_2() {
    if pontoon_test_guest::is_inside() {
        every_limit_is_enforced(Case::new(subject().await).await).await;
        return reads_are_limited_and_counted("/dev/vda");
    }
    pontoon_test_guest::run_module(
        module_path!(),
        &[
            "start::", "logs::", "attach::", "paths::", "users::", "mounts::", "edits::",
        ],
    );
}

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

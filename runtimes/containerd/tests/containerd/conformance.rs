//! The runtime for containerd passes the suite that every runtime passes.

use crate::daemon;
use crate::subject_under_test::ContainerdSubject;
use pontoon_runtime::conformance::Case;
use pontoon_runtime::conformance::limits::every_limit_is_enforced;

async fn subject() -> ContainerdSubject {
    let daemon = daemon::Daemon::shared();
    if pontoon_test_guest::is_inside() {
        // A guest runs one case at a time, and each would start a daemon. This one ends with the guest.
        std::mem::forget(daemon.clone());
    }
    ContainerdSubject::new(daemon).await
}

pontoon_runtime::conformance_suite!(subject);

/// The same suite on a kernel that has only control groups v2, whatever this machine has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_suite_passes_with_control_groups_of_version_2() {
    if pontoon_test_guest::is_inside() {
        return every_limit_is_enforced(Case::new(subject().await).await).await;
    }
    // A case takes several seconds there. These modules depend least on the kernel, so they are left
    // to `make test-guest`.
    pontoon_test_guest::run_module(
        module_path!(),
        &[
            "start::",
            "logs::",
            "exec::",
            "attach::",
            "recovery::",
            "edits::",
        ],
    );
}

//! The process runtime passes the suite with containers of images, as it does with programs of the
//! node.

use crate::subject_under_test::{ProcessSubject, UNSHARE, run_as_ordinary_user};
use pontoon_runtime::conformance::Case;
use pontoon_runtime::conformance::limits::every_limit_is_enforced;

pontoon_runtime::conformance_suite!(ProcessSubject::with_images);

/// The same suite in namespaces that an ordinary user makes, as `pontoon dev` does.
#[test]
fn the_suite_passes_in_namespaces_of_an_ordinary_user() {
    let loopback = ["sh", "-c", r#"busybox ip link set lo up && exec "$0" "$@""#];
    let wrapper: Vec<_> = UNSHARE.split(' ').chain(loopback).collect();
    run_as_ordinary_user(module_path!(), &wrapper);
}

/// The same suite on a kernel that has only control groups v2, whatever this machine has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_suite_passes_with_control_groups_of_version_2() {
    if pontoon_test_guest::is_inside() {
        return every_limit_is_enforced(Case::new(ProcessSubject::with_images().await).await).await;
    }
    pontoon_test_guest::run_module(
        module_path!(),
        &[
            "start::", "logs::", "attach::", "paths::", "users::", "mounts::", "edits::",
        ],
    );
}

//! containerd as a library of images: what arrives in pieces, what is damaged, what is collected.

use crate::daemon;
use crate::subject_under_test::ContainerdSubject;
use bytes::Bytes;
use pontoon_images::{Digest, Library, LibraryError};
use pontoon_runtime::conformance::case::in_time;
use pontoon_runtime::conformance::program::Program;
use pontoon_runtime::conformance::{Case, Subject};
use pontoon_runtime::{ExitReason, PullPolicy, RuntimeError};

async fn case() -> Case<ContainerdSubject> {
    Case::new(ContainerdSubject::new(daemon::Daemon::shared()).await).await
}

/// Lets containerd collect what nothing refers to, and waits until it has.
fn collect(case: &Case<ContainerdSubject>) {
    case.subject.ctr(&["leases", "create", "--id", "collect"]);
    case.subject.ctr(&["leases", "delete", "--sync", "collect"]);
}

/// A download that broke off goes on where it stopped. What is damaged begins anew.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blob_goes_on_where_it_stopped() {
    let case = case().await;
    let library = case.subject.containerd().library();
    let _hold = library.hold().await.unwrap();
    let whole = Bytes::from(vec![7_u8; 3_000_000]);
    let digest = Digest::of(&whole);
    assert_eq!(library.size(&digest).await.unwrap(), None);

    let mut first = library.ingest(&digest, 3_000_000).await.unwrap();
    assert_eq!(first.offset(), 0);
    first.write(whole.slice(..2_000_000)).await.unwrap();
    drop(first);
    // The daemon lets go of the blob when it has seen that the writer has gone.
    let resumed = async {
        loop {
            match library.ingest(&digest, 3_000_000).await {
                Err(LibraryError::Node { .. }) => tokio::task::yield_now().await,
                resumed => return resumed.unwrap(),
            }
        }
    };
    let mut second = in_time("a second attempt", resumed).await;
    assert_eq!(second.offset(), 2_000_000);
    second.write(whole.slice(2_000_000..)).await.unwrap();
    second.commit().await.unwrap();
    assert_eq!(library.size(&digest).await.unwrap(), Some(3_000_000));
    assert_eq!(library.read(&digest).await.unwrap(), whole);

    let other = Digest::of(b"right");
    let mut wrong = library.ingest(&other, 5).await.unwrap();
    wrong.write(Bytes::from_static(b"wrong")).await.unwrap();
    let damaged = wrong.commit().await;
    assert!(
        matches!(damaged, Err(LibraryError::Damaged { .. })),
        "{damaged:?}"
    );
    let again = library.ingest(&other, 5).await.unwrap();
    assert_eq!(again.offset(), 0);
    case.finish().await;
}

/// A named image outlives a collection with all its parts. One without a name goes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_what_has_a_name_is_kept() {
    let case = case().await;
    let runtime = case.runtime();
    let image = case.subject.image();
    let contents = || case.subject.ctr(&["content", "ls", "-q"]);
    let status = runtime.ensure_image(&image, PullPolicy::IfNotPresent).await;
    assert!(status.unwrap().contains("@sha256:"));
    let before = contents();
    collect(&case);
    assert_eq!(contents(), before);
    let exit = case
        .run_to_end(&case.container(&Program::Exit { code: 0 }))
        .await;
    assert_eq!(exit.reason, ExitReason::Completed);

    for stored in runtime.images().await.unwrap() {
        for name in stored.names {
            runtime.remove_image(&name).await.unwrap();
        }
    }
    let again = runtime.remove_image(&image).await;
    assert!(
        matches!(again, Err(RuntimeError::NotFound { .. })),
        "{again:?}"
    );
    collect(&case);
    assert_eq!(contents(), "");
    case.finish().await;
}

#![allow(clippy::unwrap_used)]
use super::*;
use crate::transport::Resumption;
use pontoon_replication::internal::{Hello, Phase};

const BYTES: u64 = 8192;

fn config(epoch: u64, phase: Phase) -> Config {
    Config {
        term: Epoch(1),
        phase,
        ..Config::first("a", 2, Epoch(epoch))
    }
}

async fn secondary() -> (tempfile::TempDir, Disk) {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(
        directory.path().join(crate::image::NAME),
        [0; BYTES as usize],
    )
    .unwrap();
    crate::state_file::create(directory.path(), &ReplicaState::EMPTY).unwrap();
    let disk = Disk::open(directory.path(), "b", Incarnation(1)).unwrap();
    disk.shared.lock().term = None;
    disk.run(|it| it.accept(config(1, Phase::Serving)))
        .await
        .unwrap();
    (directory, disk)
}

async fn greet(disk: &Disk, caller: &'static str, bytes: u64) -> Result<Session, Rejection> {
    greet_in(disk, caller, bytes, Some(Epoch(1))).await
}

async fn greet_in(
    disk: &Disk,
    caller: &'static str,
    bytes: u64,
    confirmed: Option<Epoch>,
) -> Result<Session, Rejection> {
    let position = Position {
        term: Epoch(1),
        sequence: 0,
    };
    let hello = Hello {
        position,
        baseline: None,
        is_pristine: false,
        former: None,
        is_required: false,
    };
    let greeting = Greeting {
        volume: "v".to_owned(),
        bytes,
        hello,
        takes_tickets: true,
        bitmap: None,
        resumes: None,
    };
    Ok(disk
        .run(move |it| it.admit(caller, &greeting, confirmed))
        .await
        .unwrap()?
        .0)
}

async fn writes(disk: &Disk, session: Session, offset: u64) -> bool {
    let write = Request::Write {
        offset,
        data: "x".into(),
        is_fua: true,
    };
    disk.run(move |it| it.obey(session, write))
        .await
        .unwrap()
        .is_some()
}

#[tokio::test]
async fn only_the_newest_connection_of_an_open_terms_primary_writes() {
    let (directory, disk) = secondary().await;
    assert_eq!(
        greet(&disk, "c", BYTES).await.unwrap_err(),
        Refusal::WrongTerm.into()
    );
    let old = greet(&disk, "a", BYTES).await.unwrap();
    let new = greet(&disk, "a", BYTES).await.unwrap();
    assert!(!writes(&disk, old, 0).await);
    assert!(writes(&disk, new, 1).await);
    disk.run(|it| it.accept(config(2, Phase::Sealed)))
        .await
        .unwrap();
    assert!(!writes(&disk, new, 2).await);
    let image = std::fs::read(directory.path().join(crate::image::NAME)).unwrap();
    assert_eq!(image[..3], *b"\0x\0");
}

#[tokio::test]
async fn a_replica_whose_image_is_deleted_or_replaced_acknowledges_nothing_more() {
    for is_replaced in [false, true] {
        let (directory, disk) = secondary().await;
        let session = greet(&disk, "a", BYTES).await.unwrap();
        disk.run(|it| it.require_image()).await.unwrap();
        let image = directory.path().join(crate::image::NAME);
        std::fs::remove_file(&image).unwrap();
        if is_replaced {
            std::fs::write(image, [0; BYTES as usize]).unwrap();
        }
        disk.run(|it| it.require_image()).await.unwrap_err();
        assert!(!writes(&disk, session, 0).await);
    }
}

#[tokio::test]
async fn a_session_does_not_outlast_a_failed_request() {
    let (_directory, disk) = secondary().await;
    let session = greet(&disk, "a", BYTES).await.unwrap();
    disk.run(|_| Err::<(), _>(io::Error::other("EIO")))
        .await
        .unwrap_err();
    assert!(matches!(
        greet(&disk, "a", BYTES).await,
        Err(Rejection::Fault(_))
    ));
    disk.run(Files::probe).await.unwrap();
    assert!(!writes(&disk, session, 0).await);
    assert!(writes(&disk, greet(&disk, "a", BYTES).await.unwrap(), 0).await);
}

#[tokio::test]
async fn a_primary_cannot_write_beyond_the_reserved_space() {
    let (_directory, disk) = secondary().await;
    assert_eq!(
        greet(&disk, "a", 2 * BYTES).await.unwrap_err(),
        Rejection::TooSmall
    );
    let session = greet(&disk, "a", BYTES).await.unwrap();
    assert!(!writes(&disk, session, BYTES).await);
    assert!(!writes(&disk, session, 0).await);
}

#[tokio::test]
async fn the_config_on_the_disk_alone_admits_nobody() {
    let (_directory, disk) = secondary().await;
    for confirmed in [None, Some(Epoch(2))] {
        let rejection = greet_in(&disk, "a", BYTES, confirmed).await.unwrap_err();
        assert_eq!(rejection, Refusal::WrongTerm.into());
    }
}

#[tokio::test]
async fn only_a_newer_attempt_resumes_and_only_a_session_without_a_fault() {
    let (_directory, disk) = secondary().await;
    let old = greet(&disk, "a", BYTES).await.unwrap();
    let ticket = disk.shared.lock().ticket;
    let resume = |caller, attempt| {
        let asked = Resumption { ticket, attempt };
        disk.shared.lock().resume(caller, Epoch(1), asked)
    };
    let new = resume("a", 2).unwrap();
    assert!(resume("a", 1).is_none() && resume("c", 3).is_none());
    assert!(!writes(&disk, old, 0).await && writes(&disk, new, 0).await);
    assert!(!writes(&disk, new, BYTES).await);
    assert!(resume("a", 3).is_none());
}

#[tokio::test]
async fn the_padding_is_no_part_of_the_volume_and_is_zeros_when_it_becomes_one() {
    let (directory, disk) = secondary().await;
    let padding = disk.run(Files::pad).await.unwrap().unwrap();
    disk.image
        .write_direct(padding.bitmap(), &[1; BLOCK_BYTES])
        .unwrap();
    disk.run(Files::measure).await.unwrap();
    assert_eq!(disk.shared.lock().bytes, BYTES);
    disk.image.cached.set_len(1 << 20).unwrap();
    disk.run(Files::measure).await.unwrap();
    greet(&disk, "a", 1 << 20).await.unwrap();
    let image = std::fs::read(directory.path().join(crate::image::NAME)).unwrap();
    assert!(image.iter().all(|it| *it == 0));
}

#[tokio::test]
async fn a_volume_that_has_grown_by_the_padding_of_another_replica_fits() {
    let (_directory, disk) = secondary().await;
    let bytes = disk.run(Files::pad).await.unwrap().unwrap().end();
    let grown = Config {
        bytes,
        ..config(2, Phase::Serving)
    };
    disk.run(|it| it.accept(grown)).await.unwrap();
    disk.run(Files::measure).await.unwrap();
    greet(&disk, "a", bytes).await.unwrap();
}

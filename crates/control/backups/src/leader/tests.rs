#![allow(clippy::unwrap_used)]

use super::*;
use crate::records::{Backup, ONLY, Series};
use crate::repositories::Restic;
use crate::tests::mishaps::backed_up;
use crate::tests::stage::Stage;
use pontoon_leader::internal::Runner;
use std::collections::BTreeSet;

fn leader(stage: &Stage) -> Leader<'_> {
    let context = &stage.backups.0;
    Leader {
        store: Runner::new(stage.store.clone()).current_term().unwrap(),
        server: &*context.server,
        repositories: &Restic,
        world: &context.world,
        cluster: &context.cluster,
        changed: &context.changed,
        since: Duration::ZERO,
        setting: records::get(&stage.store.view(), ONLY).unwrap(),
    }
}

#[tokio::test]
async fn a_deposed_leader_removes_no_snapshot_that_it_does_not_know_and_makes_no_repository() {
    let directory = tempfile::tempdir().unwrap();
    let stage = backed_up(directory.path()).await;
    let view = stage.store.view();
    let (deposed, mut leadership) = (leader(&stage), stage.store.leadership());
    leadership.term.0 += 1;
    stage.store.set_leadership(leadership);

    let key = records::get::<Series>(&view, "shop/a").unwrap().master_key;
    let repository = deposed.open("volumes/shop/a", &key).await.unwrap();
    let known = BTreeSet::new();
    assert!(deposed.remove_strays(&*repository, &known).await.is_err());
    let id = repository.list().await.unwrap().remove(0).id;
    assert!(repository.remove(vec![id]).await.is_err());
    assert!(
        Restic
            .empty(&deposed.target(), "volumes/shop/a")
            .await
            .is_err()
    );
    assert_eq!(stage.snapshots("a"), 1);
    assert!(deposed.ensure_repository("shop/b").await.is_err());

    let repository = leader(&stage).open("volumes/shop/a", &key).await.unwrap();
    leader(&stage)
        .remove_strays(&*repository, &known)
        .await
        .unwrap();
    assert_eq!(stage.snapshots("a"), 0);
}

#[tokio::test]
async fn the_archives_of_a_forgotten_target_are_not_taken_for_abandoned() {
    let directory = tempfile::tempdir().unwrap();
    let stage = backed_up(directory.path()).await;
    let leader = leader(&stage);
    let archive = leader.own_objects().await.unwrap().1.remove(0);
    let record = Backup::key(catalog::tag(&archive, "backup"));
    let forget = pontoon_state::Transaction::default()
        .delete(record)
        .delete(Setting::key(ONLY));
    stage.store.propose(forget).await.unwrap();
    assert!(!leader.is_abandoned(&stage.store.view(), &archive));
}

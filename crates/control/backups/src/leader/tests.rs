#![allow(clippy::unwrap_used)]

use super::*;
use crate::records::{Backup, Method, ONLY, Purpose, Restore, Run, Series, State};
use crate::repositories::Restic;
use crate::restore::Step;
use crate::tests::mishaps::backed_up;
use crate::tests::stage::Stage;
use pontoon_fixtures::Store as _;
use pontoon_leader::internal::{Runner, async_trait};
use pontoon_volume_control::internal::operations::Step as Shared;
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
    let stage = backed_up().await;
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
    let stage = backed_up().await;
    let leader = leader(&stage);
    let archive = leader.own_objects().await.unwrap().1.remove(0);
    let record = Backup::key(catalog::tag(&archive, "backup"));
    let forget = pontoon_state::Transaction::default()
        .delete(record)
        .delete(Setting::key(ONLY));
    stage.store.commit(forget);
    assert!(!leader.is_abandoned(&stage.store.view(), &archive));
}

async fn change_state(leader: &Leader<'_>, change: fn(&mut State)) {
    let written = leader.write(|draft| {
        records::change(draft, ONLY, change);
        Ok(())
    });
    written.await.unwrap();
}

#[tokio::test]
async fn a_check_skips_no_repository_when_an_older_server_drops_its_new_fields() {
    let stage = backed_up().await;
    stage.stop();
    let leader = leader(&stage);
    leader.begin_check().await.unwrap();
    for path in ["", "shop/a"] {
        leader.advance_check().await.unwrap();
        change_state(&leader, |it| {
            it.check.running.as_mut().unwrap().current = None
        })
        .await;
        leader.advance_check().await.unwrap();
        assert_eq!(records::state(&leader.view()).checked(), Some(path));
        leader.check(path).await.unwrap();
    }
}

/// A target in which no file can be changed.
struct Locked;

fn locked(target: &Target) -> Target {
    let refusal = || Err(StoreError::Locked("until May".into()));
    pontoon_repository::internal::fenced(target, Arc::new(refusal))
}

#[async_trait]
impl Repositories for Locked {
    async fn open(&self, at: &Target, name: &str, key: &str) -> Result<Box<dyn Repository>, Error> {
        Restic.open(&locked(at), name, key).await
    }

    async fn create(&self, at: &Target, name: &str, passphrase: &str) -> Result<String, Error> {
        Restic.create(at, name, passphrase).await
    }

    async fn empty(&self, at: &Target, name: &str) -> Result<(), Error> {
        Restic.empty(&locked(at), name).await
    }
}

#[tokio::test]
async fn a_locked_backup_stays_whole_without_a_problem_and_goes_when_its_lock_ends() {
    let stage = backed_up().await;
    stage.stop();
    let mut leader = leader(&stage);
    let (id, _) = records::backups(&leader.view()).remove(0);
    let removed = leader.write(|draft| {
        records::change(draft, &id, |it: &mut Backup| it.is_removed = true);
        Ok(())
    });
    removed.await.unwrap();
    stage.store.remove(claims::key("shop/a"));
    let targets: [(&dyn Repositories, usize); 2] = [(&Locked, 1), (&Restic, 0)];
    for (repositories, left) in targets {
        leader.repositories = repositories;
        leader.thin().await.unwrap();
        let view = leader.view();
        let state = records::state(&view);
        assert_eq!((state.must_thin, &*state.thinning_error), (false, ""));
        let entries = Series::all(&view).flat_map(|(_, it)| it.entries).count();
        assert_eq!(
            [Backup::all(&view).count(), entries, stage.snapshots("a")],
            [left; 3]
        );
    }
}

#[tokio::test]
async fn a_prune_that_a_lock_prevents_tells_only_whoever_asked_for_it() {
    let stage = backed_up().await;
    stage.stop();
    let mut leader = leader(&stage);
    leader.repositories = &Locked;
    change_state(&leader, |it| it.must_free = true).await;
    leader.begin_check().await.unwrap();
    for path in ["", "shop/a"] {
        leader.advance_check().await.unwrap();
        leader.check(path).await.unwrap();
    }
    leader.advance_check().await.unwrap();
    let last = records::state(&leader.view()).check.last.unwrap();
    assert_eq!(last.error, "");
    assert!(last.locked.unwrap().contains("until May"));
}

#[tokio::test]
async fn a_node_that_took_no_job_gets_the_next_one_of_the_same_backup() {
    let stage = backed_up().await;
    stage.stop();
    let (leader, mut memory) = (leader(&stage), volumes::Memory::default());
    change_state(&leader, |it| it.backup.requested += 1).await;
    leader.begin_round().await.unwrap();
    for _ in 0..2 {
        Box::pin(leader.take_turn(&mut memory)).await.unwrap();
        assert_eq!(leader.backup_jobs().len(), 1);
        leader.end_backup_jobs().await.unwrap();
        memory.mute.insert("n1".into(), "it takes no jobs".into());
    }
}

#[tokio::test]
async fn a_restore_meets_no_prune_and_discards_only_for_a_copy_that_is_kept() {
    let stage = backed_up().await;
    stage.stop();
    let leader = leader(&stage);
    let series: Series = records::get(&leader.view(), "shop/a").unwrap();
    let volume = claims::volume_named(&leader.view(), "pv-a").unwrap();
    let source = crate::tests::source_of(&leader.view(), "shop/a", &volume);
    let mut restore = crate::restore::new_restore(Purpose::Replace, source, "n1", "new".into());
    restore.method = Method::Discard;
    let hold = |it: &Restore| {
        restores::guarded(
            &leader.view(),
            &[("shop/a".into(), it.clone())],
            Step::Shared(Shared::Hold),
        )
    };
    change_state(&leader, |it| {
        it.check.running = Some(Run {
            current: Some("shop/a".into()),
            is_pruning: true,
            ..Run::default()
        });
    })
    .await;
    assert!(matches!(
        hold(&restore),
        Some(Step::Shared(Shared::Wait(_)))
    ));

    let written = leader.write(|draft| {
        records::put(draft, "shop/a", &restore);
        Ok(())
    });
    written.await.unwrap();
    let run = records::state(&leader.view()).check.running.unwrap();
    let repository = leader
        .open("volumes/shop/a", &series.master_key)
        .await
        .unwrap();
    leader
        .prune(&*repository, &BTreeSet::new(), &run)
        .await
        .unwrap();
    assert_eq!(stage.snapshots("a"), 1);
    assert_eq!(hold(&restore), Some(Step::Shared(Shared::Hold)));

    restore.source.copy.snapshot = "forgotten".into();
    assert!(matches!(
        hold(&restore),
        Some(Step::Shared(Shared::GiveUp(_)))
    ));
}

//! A writer stalls just after its fence has let it pass, and another takes its turn.

use super::*;
use crate::prune::rename_index;
use crate::target::{empty_repository, fenced};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

const NAME: &str = "volumes/shop/db";

/// `successor` runs before change number `stall`, which is the last one to pass.
fn stalling(of: &Target, stall: usize, successor: impl Fn() + Send + Sync + 'static) -> Target {
    let changes = AtomicUsize::new(0);
    let fence = move || {
        let change = changes.fetch_add(1, Ordering::Relaxed);
        if change == stall {
            successor();
        }
        let deposed = StoreError::Unavailable("deposed".into());
        (change <= stall).then_some(()).ok_or(deposed)
    };
    fenced(of, Arc::new(fence))
}

/// Stalls `work` at each of its changes, in a repository whose packs are all marked.
fn spares_the_next_backup(work: fn(&Rig, &Target) -> Result<(), Error>) {
    for stall in 0.. {
        let (rig, next) = (Arc::new(Rig::new()), Arc::new(OnceLock::new()));
        rig.write("file", noise(1, 4096));
        let first = rig.back_up().unwrap();
        rig.repository.remove_snapshots(&[first.id]).unwrap();
        rig.repository.prune(&Progress::default()).unwrap();
        let target = stalling(&rig.target, stall, {
            let (rig, next) = (Arc::clone(&rig), Arc::clone(&next));
            move || next.set(rig.back_up().unwrap()).unwrap()
        });
        let outcome = work(&rig, &target);
        let Some(next) = next.get() else {
            outcome.unwrap();
            assert!(stall >= 3, "an index and two packs pass the fence");
            return;
        };
        assert_eq!(rig.restore(next).unwrap(), describe(&rig.data), "{stall}");
    }
}

#[test]
fn a_stalled_removal_spares_the_next_backup() {
    spares_the_next_backup(|_, target| Ok(empty_repository(target, NAME)?));
}

#[test]
fn a_stalled_deletion_of_marked_packs_spares_the_next_backup() {
    spares_the_next_backup(|rig, target| {
        Repository::open_with_master_key(target.store(NAME)?, &rig.repository.master_key())?
            .delete_marked(&Progress::default())
    });
}

#[test]
fn a_stalled_creation_does_not_replace_the_next_repository() {
    let rig = Rig::new();
    let (store, key) = (rig.target.store("new").unwrap(), MasterKey::new());
    let json = serde_json::to_vec(&key).unwrap();
    let target = stalling(&rig.target, 0, move || {
        Repository::create(Arc::clone(&store), &Credentials::Masterkey(key.clone())).unwrap();
    });
    let store = target.store("new").unwrap();
    Repository::create(
        Arc::clone(&store),
        &Credentials::Masterkey(MasterKey::new()),
    )
    .unwrap_err();
    Repository::open_with_master_key(store, &json).unwrap();
}

#[test]
fn a_late_removal_of_an_index_file_spares_a_backup_that_has_used_it() {
    let rig = Rig::new();
    rig.write("file", noise(1, 4096));
    let first = rig.back_up().unwrap();
    rig.repository.remove_snapshots(&[first.id]).unwrap();
    let in_flight = rig.names(FileKind::Index);
    rig.rule(|call, kind, _| match (call, kind) {
        (Call::Remove, FileKind::Index) => Err(StoreError::Unavailable("stalled".into())),
        _ => Ok(()),
    });
    rig.prune().unwrap_err();
    rig.heal();

    rename_index(&rig.repository, &Progress::default()).unwrap();
    let next = rig.back_up().unwrap();
    for name in in_flight {
        rig.store.remove(FileKind::Index, &name).unwrap();
    }
    rig.check().unwrap();
    assert_eq!(rig.restore(&next).unwrap(), describe(&rig.data));
}

//! Targets that fail for a while, and targets that forbid deletion.

use super::*;
use crate::target::{Patience, fenced, patient, target_error};

fn waiting(target: &Target, progress: &Progress) -> Arc<dyn Store> {
    let patience = Patience {
        progress: progress.clone(),
        on_wait: |_| (),
    };
    patient(target, patience).store("volumes/shop/db").unwrap()
}

fn all_names(rig: &Rig) -> Vec<String> {
    let kinds = [FileKind::Snapshot, FileKind::Index, FileKind::Pack];
    let mut names = kinds.map(|kind| rig.names(kind)).concat();
    names.sort();
    names
}

/// Only these files can be removed, and each only once: a new file of that name is locked again.
fn lock_all_but(rig: &Rig, mut old: Vec<String>) {
    rig.rule(move |call, _, name| {
        if call == Call::Remove {
            let place = old.iter().position(|it| it == name);
            old.remove(place.ok_or_else(|| StoreError::Locked("locked".into()))?);
        }
        Ok(())
    });
}

fn is_locked(outcome: Result<(), Error>) -> bool {
    matches!(outcome, Err(Error::Store(StoreError::Locked(_))))
}

#[test]
fn a_call_waits_for_a_share_until_that_is_back_or_the_work_is_cancelled() {
    let rig = Rig::new();
    for comes_back in [true, false] {
        let (progress, away) = (Progress::default(), rig.home.path().join("away"));
        fs::rename(rig.target.location(), &away).unwrap();
        let store = waiting(&rig.target, &progress);
        let call = std::thread::spawn(move || store.read(FileKind::Config, "", None));
        while !target_error(&rig.target).contains("mounted") {
            assert!(!call.is_finished());
            std::thread::yield_now();
        }
        match comes_back {
            true => fs::rename(&away, rig.target.location()).unwrap(),
            false => progress.cancel(),
        }
        assert_eq!(call.join().unwrap().is_ok(), comes_back);
        assert_eq!(target_error(&rig.target), "");
    }
}

#[test]
fn a_call_waits_for_a_quorum_but_not_after_a_final_error() {
    let rig = Rig::new();
    let deposed = Err(StoreError::Denied("deposed".into()));
    let no_quorum = Err(StoreError::Unavailable("no quorum".into()));
    let answers = Mutex::new([no_quorum, Ok(()), deposed.clone()].into_iter());
    let target = fenced(
        &rig.target,
        Arc::new(move || answers.lock().next().unwrap()),
    );
    let (store, name) = (waiting(&target, &Progress::default()), hex(&hash(b"1")));
    store.write(FileKind::Pack, &name, "1".into()).unwrap();
    assert_eq!(store.remove(FileKind::Pack, &name), deposed);
    let beyond_its_end = store.read(FileKind::Pack, &name, Some(0..2));
    assert!(matches!(beyond_its_end, Err(StoreError::NotFound(_))));
}

#[test]
fn prunes_add_nothing_to_a_locked_repository_and_free_space_as_its_locks_expire() {
    let rig = Rig::new();
    rig.write("gone", noise(1, 256 << 10));
    let old = rig.back_up().unwrap().id;
    fs::remove_file(rig.data.join("gone")).unwrap();
    rig.write("row", "1");
    let new = rig.back_up().unwrap().id;
    lock_all_but(&rig, vec![old.clone()]);
    assert!(is_locked(rig.repository.remove_snapshots(&[new, old])));
    for round in 0..3 {
        let count = all_names(&rig).len();
        assert!(is_locked(rig.prune()) && is_locked(rig.prune()));
        assert_eq!(all_names(&rig).len(), count + 1, "only the canary");

        lock_all_but(&rig, all_names(&rig));
        rig.write("row", noise(round, 64));
        let young = rig.back_up().unwrap();
        rig.prune().unwrap();
        rig.check().unwrap();
        assert_eq!(rig.restore(&young).unwrap(), describe(&rig.data));
    }
    assert!(rig.stored_bytes() < 64 << 10, "{}", rig.stored_bytes());
}

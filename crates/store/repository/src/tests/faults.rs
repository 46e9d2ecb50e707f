//! Stores that fail, damage, and hostile files and snapshots.

use super::*;
use crate::backup::archiver::{Archiver, Data, Item, Items};
use rustic_core::repofile::{Metadata, Node, NodeType};
use std::io::Read;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Cuts the store off at its first call, then at its second, and so on, until `work` succeeds.
fn cut_everywhere(
    rig: &Rig,
    counts: fn(Call) -> bool,
    mut work: impl FnMut() -> Result<(), Error>,
    mut after: impl FnMut(),
) {
    for calls in 0..100 {
        let (cut, mut seen) = (StoreError::Unavailable("cut".to_owned()), 0);
        let error = cut.clone();
        rig.rule(move |call, _, _| {
            seen += u32::from(counts(call));
            if seen > calls {
                Err(error.clone())
            } else {
                Ok(())
            }
        });
        let outcome = work();
        rig.heal();
        after();
        match outcome {
            Ok(()) => return assert!(calls > 2),
            Err(error) => assert_eq!(error, cut.into(), "after {calls} calls"),
        }
    }
    panic!("it never succeeds");
}

fn flip_a_bit(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    bytes[40] ^= 1;
    fs::write(path, bytes).unwrap();
}

fn data_pack(rig: &Rig) -> (String, PathBuf) {
    let trees = rig.repository.tree_packs().unwrap();
    let mut names = rig.names(FileKind::Pack).into_iter();
    let name = names.find(|name| !trees.contains(name)).unwrap();
    let path = rig.path(&format!("data/{}/{name}", &name[..2]));
    (name, path)
}

#[test]
fn a_backup_or_a_restore_that_is_cut_anywhere_fails_and_leaves_every_snapshot_whole() {
    let rig = Rig::new();
    rig.write("a/row", "1");
    let (first, expected) = (rig.back_up().unwrap(), describe(&rig.data));
    let mut round = 0;
    let back_up = || {
        round += 1;
        rig.write("a/row", noise(round, 64));
        rig.back_up().map(drop)
    };
    // Without this, each attempt would have one more file to read than the last.
    let index = rig.names(FileKind::Index);
    let check_and_reset = || {
        rig.check().unwrap();
        for kind in [FileKind::Snapshot, FileKind::Index] {
            let mut added = rig.names(kind);
            added.retain(|name| *name != first.id && !index.contains(name));
            added
                .iter()
                .for_each(|name| rig.store.remove(kind, name).unwrap());
        }
    };
    cut_everywhere(&rig, |_| true, back_up, check_and_reset);
    let restore = || rig.restore(&first).map(|it| assert_eq!(it, expected));
    cut_everywhere(&rig, |call| call == Call::Read, restore, || ());
}

#[test]
fn a_prune_that_is_cut_anywhere_loses_nothing_and_later_ones_free_the_room() {
    let rig = Rig::new();
    rig.write("kept", noise(1, 16 << 10));
    rig.write("gone", noise(2, 256 << 10));
    let old = rig.back_up().unwrap();
    fs::remove_file(rig.data.join("gone")).unwrap();
    let kept = rig.back_up().unwrap();
    rig.repository.remove_snapshots(&[old.id]).unwrap();
    let changes = |call| matches!(call, Call::Write | Call::Remove);
    let whole = || assert_eq!(rig.restore(&kept).unwrap(), describe(&rig.data));
    cut_everywhere(
        &rig,
        changes,
        || rig.prune().and_then(|()| rig.prune()),
        whole,
    );
    // A cut can leave a pack that no index lists. Only a prune that rewrites an index marks it.
    rig.write("new", "1");
    rig.back_up().unwrap();
    rig.prune().unwrap();
    rig.prune().unwrap();
    rig.check().unwrap();
    assert!(rig.stored_bytes() < 40 << 10, "{}", rig.stored_bytes());
}

#[test]
fn a_prune_in_the_middle_of_a_backup_costs_it_nothing() {
    let rig = Rig::new();
    rig.write("table", noise(1, 64 << 10));
    let old = rig.back_up().unwrap();
    let backup = rig.begin();
    rig.repository.remove_snapshots(&[old.id]).unwrap();
    rig.repository.prune(&Progress::default()).unwrap();
    assert!(rig.stored_bytes() > 64 << 10, "packs are only marked");
    let snapshot = backup.finish_live(settle(), &now()).unwrap();
    assert_eq!(rig.restore(&snapshot).unwrap(), describe(&rig.data));
}

#[test]
fn a_full_target_a_broken_stream_an_unreadable_file_and_a_cancel_leave_no_snapshot() {
    let rig = Rig::new();
    rig.write("table", noise(1, 64 << 10));
    rig.rule(|call, kind, _| match (call, kind) {
        (Call::Write, FileKind::Pack) => Err(StoreError::Full("full".to_owned())),
        _ => Ok(()),
    });
    assert_eq!(rig.back_up().unwrap_err().to_string(), "full");

    let progress = Progress::default();
    let handle = progress.clone();
    rig.rule(move |call, _, _| {
        if call == Call::Write {
            handle.cancel();
        }
        Ok(())
    });
    let cancelled = (rig.repository).back_up_directory(&rig.data, &now(), &progress);
    assert_eq!(cancelled, Err(Error::Cancelled));
    rig.heal();

    // Reading a directory fails.
    let stream = std::io::Cursor::new(noise(2, 1 << 20)).chain(fs::File::open("/").unwrap());
    let broken = (rig.repository).back_up_stream("objects", stream, &now(), &Progress::default());
    assert!(matches!(broken, Err(Error::Files(_))), "{broken:?}");

    rig.write(
        &format!("{}file", "d/".repeat(crate::limits::DEPTH_COUNT)),
        "",
    );
    let deep = rig.begin().finish_live(settle(), &now()).unwrap_err();
    assert!(deep.to_string().ends_with("directories deep"), "{deep}");
    assert_eq!(rig.names(FileKind::Snapshot), [""; 0]);
}

#[test]
fn a_target_that_vanished_is_an_error_and_is_not_made_again() {
    let rig = Rig::new();
    let root = PathBuf::from(rig.target.location());
    fs::remove_dir_all(&root).unwrap();
    fs::create_dir(&root).unwrap();
    let errors = [
        rig.back_up().unwrap_err(),
        Repository::open_or_create(Arc::clone(&rig.store.inner), "secret").unwrap_err(),
        rig.target.probe().unwrap_err().into(),
        rig.target.repositories().unwrap_err().into(),
    ];
    for error in errors {
        assert!(
            error.to_string().ends_with("mounted on this machine?"),
            "{error}"
        );
    }
    fs::remove_dir(&root).expect("it is still empty");
}

#[test]
fn a_damaged_or_missing_pack_is_named_and_never_counts_as_good() {
    let rig = Rig::new();
    rig.write("table", noise(1, 64 << 10));
    let snapshot = rig.back_up().unwrap();
    let (name, path) = data_pack(&rig);
    let names_it = |error: Error| matches!(error, Error::Damaged(text) if text.contains(&name));
    flip_a_bit(&path);
    rig.repository.check(0, &Progress::default()).unwrap();
    assert!(names_it(rig.check().unwrap_err()));
    assert!(names_it(rig.restore(&snapshot).unwrap_err()));
    fs::remove_file(&path).unwrap();
    assert!(names_it(
        rig.repository.check(0, &Progress::default()).unwrap_err()
    ));
    assert!(names_it(rig.back_up().unwrap_err()));
    assert!(rig.prune().is_err());
}

#[test]
fn a_damaged_index_and_snapshot_cost_no_other_backup() {
    let rig = Rig::new();
    rig.write("row", "1");
    let (first, expected) = (rig.back_up().unwrap(), describe(&rig.data));
    let earlier = rig.names(FileKind::Index);
    rig.write("row", "2");
    let second = rig.back_up().unwrap();
    let mut indexes = rig.names(FileKind::Index).into_iter();
    let index = indexes.find(|name| !earlier.contains(name)).unwrap();
    flip_a_bit(&rig.path(&format!("index/{index}")));
    assert!(matches!(rig.restore(&second), Err(Error::Damaged(_))));
    flip_a_bit(&rig.path(&format!("snapshots/{}", second.id)));

    assert_eq!(rig.restore(&first).unwrap(), expected);
    assert_eq!(rig.repository.snapshots().unwrap(), [first]);
    assert!(rig.check().unwrap_err().to_string().contains(&second.id));
    assert!(rig.prune().is_err());
    let third = rig.back_up().unwrap();
    assert_eq!(rig.restore(&third).unwrap(), describe(&rig.data));
}

#[test]
fn a_snapshot_cannot_write_outside_the_destination() {
    let rig = Rig::new();
    let outside = rig.data.join("escaped");
    let entry = |path: &str, name: &Path, kind| Item {
        path: path.into(),
        node: Node::new_node(name.as_os_str(), kind, Metadata::default()),
        contents: Some(Data::Stream(Box::new(&b"x"[..]))),
    };
    let link = |to: &Path| entry("/data/a", Path::new("a"), NodeType::from_link(to));
    let file = |path, name: &Path| entry(path, name, NodeType::File);
    for entries in [
        vec![file("/data/a", &outside)],
        vec![file("/data/a", Path::new("../data/escaped"))],
        vec![link(&outside), file("/data/a", Path::new("a"))],
        vec![
            link(&rig.data),
            file("/data/a/escaped", Path::new("escaped")),
        ],
    ] {
        let mut archiver =
            Archiver::new(rig.repository.session(&Progress::default()), None).unwrap();
        let items: Items = Box::new(entries.into_iter().map(Ok));
        let snapshot = archiver.pass(Path::new("/data"), &now(), items).unwrap();
        let snapshot = archiver.publish(&snapshot).unwrap();
        assert!(rig.restore(&snapshot).is_err());
        assert!(!outside.exists());
    }
}

#[test]
fn names_that_are_swapped_for_links_lead_no_backup_outside() {
    let rig = Rig::new();
    let outside = rig.home.path().join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("file"), "secret").unwrap();
    rig.write("directory/file", "plain");
    rig.write("file", "plain");
    std::os::unix::fs::symlink(&outside, rig.data.join("directory-link")).unwrap();
    std::os::unix::fs::symlink(outside.join("file"), rig.data.join("file-link")).unwrap();
    let (directory, done) = (fs::File::open(&rig.data).unwrap(), AtomicBool::new(false));
    let snapshots: Vec<_> = std::thread::scope(|scope| {
        scope.spawn(|| {
            for name in ["directory", "file"]
                .iter()
                .cycle()
                .take_while(|_| !done.load(Relaxed))
            {
                let (link, swap) = (format!("{name}-link"), rustix::fs::RenameFlags::EXCHANGE);
                rustix::fs::renameat_with(&directory, *name, &directory, link, swap).unwrap();
            }
        });
        let snapshots = (0..10).map(|_| rig.back_up()).collect();
        done.store(true, Relaxed);
        snapshots
    });
    for snapshot in snapshots {
        snapshot.unwrap();
    }
    let indexed = rig
        .repository
        .session(&Progress::default())
        .indexed()
        .unwrap();
    let has = |text: &[u8]| {
        indexed
            .get_index_entry(&rustic_core::DataId::from(hash(text)))
            .is_ok()
    };
    assert!(has(b"plain") && !has(b"secret") && !has(b"secre"));
}

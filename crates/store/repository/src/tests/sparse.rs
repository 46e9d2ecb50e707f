//! Sparse files. A backup that read their holes would take hours.

use super::format::{PASSPHRASE, restic};
use super::*;
use std::os::unix::fs::FileExt;

const MIB: u64 = 1 << 20;
const TIB: u64 = 1 << 40;

/// At each of the offsets, the file has that offset as eight bytes.
fn write_sparse(rig: &Rig, name: &str, size: u64, offsets: &[u64]) -> fs::File {
    rig.write(name, "");
    let file = fs::File::create(rig.data.join(name)).unwrap();
    file.set_len(size).unwrap();
    for at in offsets {
        file.write_all_at(&at.to_le_bytes(), *at).unwrap();
    }
    file
}

#[test]
fn a_terabyte_of_holes_is_neither_read_nor_counted_nor_written() {
    let (rig, offsets) = (Rig::new(), [1, TIB / 3, TIB + 1]);
    write_sparse(&rig, "maps/map", TIB + 9, &offsets);
    settle();
    let back_up = || {
        let progress = Progress::default();
        let snapshot = (rig.repository).back_up_directory(&rig.data, &now(), &progress);
        assert!(progress.total_bytes() < 16 * MIB, "{progress:?}");
        snapshot.unwrap()
    };
    let (first, second) = (back_up(), back_up());
    assert!((1..16 * MIB).contains(&first.bytes), "{first:?}");
    assert_eq!((second.bytes, second.added_bytes), (first.bytes, 0));
    rig.repository.remove_snapshots(&[first.id]).unwrap();
    rig.prune().unwrap();
    rig.check().unwrap();

    let (copy, progress) = (tempfile::tempdir().unwrap(), Progress::default());
    (rig.repository
        .restore_directory(&second.id, copy.path(), &progress))
    .unwrap();
    assert_eq!(progress.done_bytes(), second.bytes);
    let file = fs::File::open(copy.path().join("maps/map")).unwrap();
    let stat = file.metadata().unwrap();
    assert!(stat.len() == TIB + 9 && stat.blocks() * 512 < MIB);
    for at in offsets {
        let mut bytes = [0; 8];
        file.read_exact_at(&mut bytes, at).unwrap();
        assert_eq!(bytes, at.to_le_bytes());
    }
}

#[test]
fn restic_restores_holes_of_any_shape_also_after_a_change_and_a_prune() {
    let rig = Rig::with(|store| Repository::open_or_create(store, PASSPHRASE));
    let image = write_sparse(&rig, "a/b/image", 80 * MIB + 1, &[]);
    image.write_all_at(&noise(1, 10 << 20), 70_001).unwrap();
    let comb: Vec<u64> = (0..40).map(|it| it * it * 4099).collect();
    write_sparse(&rig, "a/\"comb\"\n", 7 * MIB, &comb);
    write_sparse(&rig, "a.hole", MIB / 2, &[]);
    fs::hard_link(rig.data.join("a.hole"), rig.data.join("linked")).unwrap();
    let log = write_sparse(&rig, "z/log", 0, &[5]);
    rustix::fs::fallocate(&log, rustix::fs::FallocateFlags::empty(), 0, 16 * MIB).unwrap();
    rig.write("a/dense", noise(2, 100_000));
    let first = rig.back_up().unwrap();
    assert!((10 * MIB..20 * MIB).contains(&first.bytes), "{first:?}");
    restic(&rig, &["check", "--read-data"]);

    image.write_all_at(b"changed", 3 * MIB).unwrap();
    let trees = rig.repository.tree_packs().unwrap();
    rig.rule(move |call, kind, name| match (call, kind) {
        (Call::Read, FileKind::Pack) if !trees.contains(name) => {
            Err(StoreError::Denied("a node reads only trees".to_owned()))
        }
        _ => Ok(()),
    });
    let second = rig.back_up().unwrap();
    rig.heal();
    assert!((MIB..2 * MIB).contains(&second.added_bytes), "{second:?}");
    rig.repository.remove_snapshots(&[first.id]).unwrap();
    rig.prune().unwrap();

    let expected = describe(&rig.data);
    assert_eq!(rig.restore(&second).unwrap(), expected);
    restic(&rig, &["restore", &second.id, "--target", "by-restic"]);
    assert_eq!(describe(&rig.home.path().join("by-restic/data")), expected);
}

#[test]
fn too_many_holes_fail_with_the_name_of_a_file() {
    let rig = Rig::new();
    for number in 0..70 {
        write_sparse(&rig, &format!("map-{number}"), TIB, &[]);
    }
    let error = rig.back_up().unwrap_err().to_string();
    assert!(
        error.contains("/data/map-") && error.contains("64 TiB"),
        "{error}"
    );
    assert_eq!(rig.names(FileKind::Snapshot), [""; 0]);
}

#[test]
fn a_sparse_file_that_shrinks_while_it_is_read_ends_there() {
    let rig = Rig::new();
    let file = write_sparse(&rig, "image", 64 * MIB, &[60 * MIB]);
    file.write_all_at(&noise(1, 20 << 20), 0).unwrap();
    // The reader is at most two packs and a chunk ahead of the first upload.
    rig.rule(move |call, _, _| {
        if call == Call::Write {
            file.set_len(19 * MIB + 8).unwrap();
        }
        Ok(())
    });
    let (snapshot, copy) = (rig.back_up().unwrap(), tempfile::tempdir().unwrap());
    (rig.repository
        .restore_directory(&snapshot.id, copy.path(), &Progress::default()))
    .unwrap();
    let [restored, source] = [copy.path(), rig.data.as_path()].map(|it| fs::read(it.join("image")));
    assert!(restored.unwrap() == source.unwrap());
}

#[test]
fn a_failed_write_never_leaves_a_snapshot_with_an_empty_file() {
    for failing in 1.. {
        let (rig, mut writes) = (Rig::new(), 0);
        write_sparse(&rig, "map", MIB, &[7]);
        rig.rule(move |call, _, _| {
            writes += u32::from(call == Call::Write);
            if call == Call::Write && writes == failing {
                return Err(StoreError::Unavailable("cut".to_owned()));
            }
            Ok(())
        });
        let is_whole = rig.back_up().is_ok();
        assert_eq!(rig.names(FileKind::Snapshot).len(), usize::from(is_whole));
        rig.heal();
        let next = rig.back_up().unwrap();
        assert_eq!(rig.restore(&next).unwrap(), describe(&rig.data));
        if is_whole {
            break;
        }
    }
}

#[test]
fn a_hard_link_needs_no_disk_space_of_its_own() {
    let rig = Rig::new();
    rig.write("a", noise(1, 4096));
    fs::hard_link(rig.data.join("a"), rig.data.join("b")).unwrap();
    let id = rig.back_up().unwrap().id;
    let bytes = crate::verify::verify_snapshot(&rig.repository, &id, 0, &Progress::default());
    assert_eq!(bytes.unwrap(), 4096);
}

#[test]
fn a_change_in_place_adds_only_its_own_chunks() {
    let rig = Rig::with(|store| Repository::open_or_create(store, PASSPHRASE));
    let mut pages = noise(1, 12 << 20);
    pages.chunks_mut(8192).for_each(|it| it[4096..].fill(0));
    rig.write("base/table", pages);
    let first = rig.back_up().unwrap();
    let table = rig.open("base/table");
    table
        .write_all_at(&noise(2, 100_000), MIB - 30_000)
        .unwrap();
    let second = rig.back_up().unwrap();
    assert!((100_000..MIB).contains(&second.added_bytes), "{second:?}");
    assert_eq!(second.bytes, first.bytes);
    rig.repository.remove_snapshots(&[first.id]).unwrap();
    rig.prune().unwrap();
    assert_eq!(rig.restore(&second).unwrap(), describe(&rig.data));
    restic(&rig, &["check", "--read-data"]);
}

#[test]
fn a_new_hole_in_a_dense_file_needs_no_disk_space() {
    let rig = Rig::new();
    let mut pages = noise(1, 20 << 20);
    // These zeros keep the chunks short, and off the lengths of hole blobs.
    pages.chunks_mut(600_001).for_each(|it| it[..128].fill(0));
    rig.write("image", pages);
    rig.back_up().unwrap();
    let image = rig.open("image");
    image.set_len(16 * MIB).unwrap();
    image.set_len(20 * MIB).unwrap();
    let id = rig.back_up().unwrap().id;
    let bytes = crate::verify::verify_snapshot(&rig.repository, &id, 0, &Progress::default());
    assert!(bytes.unwrap() < 18 * MIB);
}

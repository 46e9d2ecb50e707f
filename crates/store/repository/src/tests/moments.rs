//! Backups in steps, while files change.

mod staged;

use super::*;
use std::time::{Duration, Instant};

fn aside() -> fs::File {
    tempfile::tempfile().unwrap()
}

fn later() -> Instant {
    Instant::now() + Duration::from_secs(600)
}

#[test]
fn a_snapshot_has_the_files_of_its_capture_and_only_changes_are_copied_aside() {
    let rig = Rig::new();
    rig.write("cold", noise(1, 256 << 10));
    rig.write("hot", "1");
    rig.write("old/moved", "2");
    rig.write("removed", "3");
    let mut backup = rig.begin();
    assert_eq!(backup.changes().unwrap().files, 4);
    backup.copy_settled(settle()).unwrap();
    assert_eq!(rig.names(FileKind::Snapshot), [""; 0]);
    rig.write("hot", "4");
    fs::rename(rig.data.join("old"), rig.data.join("new")).unwrap();
    fs::remove_file(rig.data.join("removed")).unwrap();
    let sparse = fs::File::create(rig.data.join("sparse")).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&sparse, b"5", 100_000).unwrap();
    sparse.set_len(200_000).unwrap();
    assert_eq!(backup.changes().unwrap().files, 3);

    let (settled, expected, file) = (settle(), describe(&rig.data), aside());
    assert!(backup.capture(aside(), settled, Instant::now()).is_err());
    rig.rule(|_, _, _| panic!("a capture must not wait for the target"));
    let moment = backup.capture(file.try_clone().unwrap(), settled, later());
    let moment = moment.unwrap();
    rig.heal();
    assert!(file.metadata().unwrap().blocks() * 512 < 32 << 10);
    assert!(backup.stood_still(&moment).unwrap());
    rig.write("cold", "6");
    rig.write("hot", "7");
    assert!(!backup.stood_still(&moment).unwrap());

    let snapshot = backup.finish(&moment, &now()).unwrap();
    assert_eq!(rig.restore(&snapshot).unwrap(), expected);
    assert!(snapshot.added_bytes > 256 << 10);
    assert_eq!(rig.names(FileKind::Snapshot), [snapshot.id]);
    rig.check().unwrap();
}

#[test]
fn a_file_that_was_not_settled_is_never_taken_for_known() {
    let rig = Rig::new();
    let before = settle();
    rig.write("hot", "1");
    let mut backup = rig.begin();
    backup.copy_settled(before).unwrap();
    assert_eq!(backup.changes().unwrap().files, 1);
    let moment = backup.capture(aside(), before, later()).unwrap();
    assert!(!backup.stood_still(&moment).unwrap());
    backup.finish_live(before, &now()).unwrap();

    let unread = |settled| {
        let snapshot = rig.begin().finish_live(settled, &now()).unwrap();
        let file = (rig.repository.session(&Progress::default())).named_snapshot(&snapshot.id);
        file.unwrap().summary.unwrap().files_unmodified
    };
    assert_eq!([before, settle(), settle()].map(unread), [0, 0, 1]);
}

#[test]
fn a_file_with_the_size_and_times_of_another_is_told_apart_by_its_inode() {
    let rig = Rig::new();
    let mut archiver =
        crate::backup::archiver::Archiver::new(rig.repository.session(&Progress::default()), None)
            .unwrap();
    rig.write("file", "1");
    let mut entry = crate::node::Entry {
        path: "/data/file".into(),
        stat: crate::node::Stat::of(&rig.data.join("file").metadata().unwrap()),
        link: None,
        attributes: Vec::new(),
    };
    for _ in 0..2 {
        entry.stat.inode += 1;
        let item = crate::backup::archiver::Item {
            path: entry.path.clone(),
            node: entry.node(),
            contents: Some(crate::backup::archiver::Data::Stream(Box::new(&b"1"[..]))),
        };
        let snapshot = archiver.pass(Path::new("/data"), &now(), Box::new([Ok(item)].into_iter()));
        assert_eq!(snapshot.unwrap().summary.unwrap().files_unmodified, 0);
    }
}

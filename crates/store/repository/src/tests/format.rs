//! What is stored, and that `restic` reads it.

use super::*;
use std::ffi::OsStr;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, PermissionsExt, symlink};
use std::process::Command;

pub(super) const PASSPHRASE: &str = "correct horse";

pub(super) fn restic(rig: &Rig, arguments: &[&str]) {
    let output = Command::new("restic")
        .args(["--no-cache", "--repo"])
        .arg(rig.target.restic_location("volumes/shop/db"))
        .args(arguments)
        .env("RESTIC_PASSWORD", PASSPHRASE)
        .current_dir(rig.home.path())
        .output()
        .expect("Debian's package `restic` is installed");
    assert!(output.status.success(), "{arguments:?}: {output:?}");
}

fn write_odd_files(rig: &Rig) {
    let at = |name: &str| rig.data.join(name);
    rig.write("base/table", noise(1, 3 << 20));
    rig.write("empty", "");
    for name in [&b"a \"b\"\\c\n"[..], b"\xff\xfe", "größe".as_bytes(), b"-"] {
        fs::write(rig.data.join(OsStr::from_bytes(name)), name).unwrap();
    }
    fs::create_dir(at("nothing")).unwrap();
    fs::hard_link(at("base/table"), at("linked")).unwrap();
    symlink("/etc/passwd", at("out")).unwrap();
    rustix::fs::mkfifoat(rustix::fs::CWD, at("pipe"), rustix::fs::Mode::RWXU).unwrap();
    let sparse = fs::File::create(at("sparse")).unwrap();
    sparse.write_all_at(b"middle", 1 << 20).unwrap();
    sparse.set_len(4 << 20).unwrap();
    if rustix::process::geteuid().is_root() {
        std::os::unix::fs::chown(at("empty"), Some(999), Some(70_000)).unwrap();
    }
    for (name, mode) in [("empty", 0o6750), ("nothing", 0o1777), ("", 0o2700)] {
        let flags = rustix::fs::XattrFlags::empty();
        rustix::fs::setxattr(at(name), "user.colour", b"\0blue", flags).unwrap();
        fs::set_permissions(at(name), fs::Permissions::from_mode(mode)).unwrap();
    }
}

#[test]
fn restic_and_pontoon_restore_the_same_files_also_after_a_prune() {
    let rig = Rig::with(|store| Repository::open_or_create(store, PASSPHRASE));
    write_odd_files(&rig);
    rig.write("gone", noise(2, 1 << 20));
    let old = rig.back_up().unwrap();
    fs::remove_file(rig.data.join("gone")).unwrap();
    let (snapshot, expected) = (rig.back_up().unwrap(), describe(&rig.data));
    let (stream, progress) = (std::io::Cursor::new(noise(3, 1 << 20)), Progress::default());
    let objects = (rig.repository).back_up_stream("objects", stream, &now(), &progress);
    let objects = objects.unwrap();
    rig.repository.remove_snapshots(&[old.id]).unwrap();
    rig.repository.prune(&progress).unwrap();

    assert_eq!(rig.restore(&snapshot).unwrap(), expected);
    let listed = rig.repository.snapshots().unwrap();
    assert_eq!(listed, [snapshot.clone(), objects.clone()]);
    assert_eq!((objects.bytes, &objects.tags), (1 << 20, &now().tags));
    let mut bytes = Vec::new();
    let mut reader = rig.repository.read_file(&objects.id, "objects").unwrap();
    reader.read_to_end(&mut bytes).unwrap();
    assert!(bytes == noise(3, 1 << 20) && reader.size() == 1 << 20);

    restic(&rig, &["check", "--read-data"]);
    restic(&rig, &["restore", &snapshot.id, "--target", "by-restic"]);
    restic(&rig, &["restore", &objects.id, "--target", "by-restic"]);
    let by_restic = rig.home.path().join("by-restic");
    assert_eq!(describe(&by_restic.join("data")), expected);
    assert!(fs::read(by_restic.join("objects")).unwrap() == bytes);
}

#[test]
fn a_creation_that_was_cut_off_goes_on_with_its_key_and_only_the_right_secrets_open() {
    let rig = Rig::with(|store| Repository::open_or_create(store, PASSPHRASE));
    let store = || Arc::clone(&rig.store.inner);
    fs::remove_file(rig.path("config")).unwrap();
    let absent = Repository::open(store(), PASSPHRASE);
    assert!(matches!(absent, Err(Error::NoRepository(_))));
    let again = Repository::open_or_create(store(), PASSPHRASE).unwrap();
    assert_eq!(rig.names(FileKind::Key).len(), 1);

    let error = Repository::open_or_create(store(), "wrong").unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("the passphrase does not open /")
    );
    Repository::open_with_master_key(store(), &again.master_key()).unwrap();
    let other = Repository::open_with_master_key(store(), &Rig::new().repository.master_key());
    assert!(matches!(other, Err(Error::WrongPassphrase(_))));
    let short = br#"{"mac":{"k":"AA==","r":"AA=="},"encrypt":"AA=="}"#;
    let short = Repository::open_with_master_key(store(), short);
    assert!(matches!(short, Err(Error::Invalid(_))));

    rig.back_up().unwrap();
    fs::remove_file(rig.path("config")).unwrap();
    let lost = Repository::open_or_create(store(), PASSPHRASE);
    assert!(matches!(lost, Err(Error::Damaged(_))));
}

#[test]
fn holes_stay_holes_and_many_small_files_take_few_requests() {
    let rig = Rig::new();
    let sparse = fs::File::create(rig.data.join("sparse")).unwrap();
    sparse.write_all_at(b"middle", 700_001).unwrap();
    sparse.set_len(3 << 20).unwrap();
    symlink(OsStr::from_bytes(b"\xff"), rig.data.join("link")).unwrap();
    for number in 0..200 {
        rig.write(&format!("{}/{number}", number % 20), number.to_string());
    }
    let snapshot = rig.back_up().unwrap();
    let reads = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&reads);
    rig.rule(move |call, kind, _| {
        *counted.lock() += u32::from((call, kind) == (Call::Read, FileKind::Pack));
        Ok(())
    });
    let (copy, progress) = (tempfile::tempdir().unwrap(), Progress::default());
    let restore = || (rig.repository).restore_directory(&snapshot.id, copy.path(), &progress);
    restore().unwrap();
    assert_eq!(describe(copy.path()), describe(&rig.data));
    assert!(copy.path().join("sparse").metadata().unwrap().blocks() <= 16);
    assert!(*reads.lock() <= 8, "{reads:?}");
    assert_eq!(progress.done_bytes(), snapshot.bytes);
    assert!(restore().unwrap_err().to_string().contains("not empty"));
}

#[test]
fn a_second_backup_adds_only_changes_and_reads_only_packs_of_trees() {
    let rig = Rig::new();
    rig.write("a/same", noise(1, 1 << 20));
    rig.write("b/changed", "1");
    settle();
    assert!(rig.back_up().unwrap().added_bytes > 1 << 20);
    rig.write("b/changed", "2");
    let trees = rig.repository.tree_packs().unwrap();
    assert_eq!((trees.len(), rig.names(FileKind::Pack).len()), (1, 2));
    rig.rule(move |call, kind, name| match (call, kind) {
        (Call::Read, FileKind::Pack) if trees.contains(name) => Ok(()),
        (Call::Read, FileKind::Pack) | (Call::Remove, _) | (_, FileKind::Key) => {
            Err(StoreError::Denied(format!("{call:?} {kind:?}")))
        }
        _ => Ok(()),
    });
    let second = rig.back_up().unwrap();
    rig.heal();
    assert!(second.added_bytes < 4096, "{second:?}");
    let file = rig.repository.session(&Progress::default());
    let summary = file.named_snapshot(&second.id).unwrap().summary.unwrap();
    assert_eq!((summary.files_unmodified, summary.files_changed), (1, 1));
    assert_eq!(rig.restore(&second).unwrap(), describe(&rig.data));
}

#[test]
fn a_file_with_the_bytes_of_an_empty_directory_survives_prunes() {
    let rig = Rig::new();
    fs::create_dir(rig.data.join("empty")).unwrap();
    rig.write("graph.json", "{\"nodes\":[]}\n");
    rig.write("other", "1");
    for round in 0..4 {
        rig.write("changing", noise(round, 1 << 10));
        let earlier = rig.names(FileKind::Snapshot);
        let snapshot = rig.back_up().unwrap();
        rig.repository.remove_snapshots(&earlier).unwrap();
        rig.prune().unwrap();
        assert_eq!(rig.restore(&snapshot).unwrap(), describe(&rig.data));
    }
}

#[test]
fn a_target_lists_and_removes_repositories_and_refuses_other_names() {
    let rig = Rig::new();
    rig.back_up().unwrap();
    let cluster = rig.target.store("cluster").unwrap();
    cluster.write(FileKind::Config, "", "1".into()).unwrap();
    rig.target.probe().unwrap();
    let names = || rig.target.repositories().unwrap();
    assert_eq!(names(), ["cluster", "volumes/shop/db"]);
    rig.target.remove_repository("volumes/shop/db").unwrap();
    assert!(names() == ["cluster"] && !rig.path("").exists());

    assert!(cluster.write(FileKind::Config, "", "2".into()).is_err());
    let name = hex(&hash(b"1"));
    assert!(cluster.write(FileKind::Pack, &name, "2".into()).is_err());
    assert!(cluster.read(FileKind::Key, "../config", None).is_err());
    for name in ["", "..", "a/../..", "/a", "a/b/c/d"] {
        assert!(rig.target.store(name).is_err(), "{name:?}");
    }
    for location in [
        "",
        "relative",
        "https://host/bucket",
        "s3://",
        "s3://bucket",
    ] {
        assert!(Target::parse(location, S3Access::default()).is_err());
    }
}

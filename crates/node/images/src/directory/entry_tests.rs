//! Entries that few programs write, and archives that are made to do harm.

use std::io::Read;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::process::Command;
use tar::EntryType;

use super::layer::Bounds;
use super::tests::{WIDE, unpack, unpack_within};
use super::*;
use crate::sample::Tar;

fn refusal(archive: impl Read, bounds: Bounds) -> String {
    let error = unpack_within(archive, bounds).1.expect_err("refused");
    assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{error}");
    error.to_string()
}

fn status_of_f(archive: &[u8]) -> fs::Metadata {
    let (place, result) = unpack_within(archive, WIDE);
    result.expect("unpacked");
    fs::symlink_metadata(place.path().join("root/f")).expect("it is there")
}

#[test]
fn sparse_files_of_gnu_tar_keep_their_holes_in_every_format() {
    const LENGTH: u64 = 20 << 30;
    let source = tempfile::tempdir().expect("a directory");
    let name = "long-".repeat(30);
    let file = File::create(source.path().join(&name)).expect("made");
    // More parts than a header, or one block of a map, has room for.
    let offsets = (1..60_u64).map(|number| number * (300 << 20) + 5);
    for offset in offsets.clone() {
        file.write_all_at(&offset.to_le_bytes(), offset)
            .expect("written");
    }
    file.set_len(LENGTH).expect("grown");
    let empty = File::create(source.path().join("empty")).expect("made");
    empty.set_len(LENGTH).expect("grown");
    fs::write(source.path().join("next"), "whole").expect("written");
    for format in [
        "--format=gnu",
        "--format=oldgnu",
        "--format=pax --sparse-version=0.0",
        "--format=pax --sparse-version=0.1",
        "--format=pax --sparse-version=1.0",
    ] {
        let mut tar = Command::new("tar");
        tar.args(format.split(' '))
            .args(["-cSf-", &name, "empty", "next"]);
        let packed = tar.current_dir(&source).output().expect("GNU tar");
        let (place, result) = unpack_within(&*packed.stdout, WIDE);
        assert_eq!(result.expect(format), Digest::of(&packed.stdout).as_str());
        let root = place.path().join("root");
        let file = File::open(root.join(&name)).expect(format);
        for offset in offsets.clone() {
            let mut bytes = [0; 8];
            file.read_exact_at(&mut bytes, offset).expect(format);
            assert_eq!(bytes, offset.to_le_bytes(), "{format}");
        }
        for name in [&name, "empty"] {
            let status = fs::metadata(root.join(name)).expect(format);
            assert!(status.len() == LENGTH && status.blocks() < 1000, "{format}");
        }
        assert_eq!(fs::read(root.join("next")).expect(format), b"whole");
    }
}

#[test]
fn a_map_that_does_not_fit_its_file_is_refused() {
    for map in [
        "0,2",
        "0,4",
        "8,3",
        "4,2,0,1",
        "0",
        "18446744073709551615,3",
    ] {
        let records = [
            ("GNU.sparse.size", &b"10"[..]),
            ("GNU.sparse.map", map.as_bytes()),
        ];
        let mut builder = tar::Builder::new(Vec::new());
        builder.append_pax_extensions(records).expect("written");
        let file = Tar::new().file("f", b"abc").bytes();
        let message = refusal(builder.get_ref().chain(&*file), WIDE);
        assert!(message.contains("map of a sparse file"), "{map}: {message}");
    }
}

#[test]
fn odd_entries_that_containerd_accepts_are_accepted() {
    let f = || Tar::new().file("f", b"");
    assert!(status_of_f(&Tar::new().file("a/../f", b"").bytes()).is_file());
    assert!(status_of_f(&Tar::new().file(".", b"").file(".//f", b"").bytes()).is_file());
    let linked = Tar::new()
        .file("g", b"")
        .entry(EntryType::Link, "f", "/x/../g", 0, b"");
    assert_eq!(status_of_f(&linked.bytes()).nlink(), 2);
    for flag in [0, b'0'] {
        let old = Tar::new().file("f/", b"").file("f/inside", b"");
        assert!(status_of_f(&old.patched(|it| it.linkflag = [flag])).is_dir());
    }
    assert_eq!(
        status_of_f(&f().patched(|it| it.mtime = [0xff; 12])).mtime(),
        -1
    );
    let padded = f().patched(|it| it.mode = *b"\0 100640");
    assert_eq!(status_of_f(&padded).mode() & 0o7777, 0o640);
    for (key, value) in [("path", ""), ("uid", ""), ("uid", "4294967295")] {
        let tar = Tar::new().record(key, value.as_bytes()).file("f", b"");
        assert!(status_of_f(&tar.bytes()).is_file());
    }
    let mut signed = Tar::new().file("é", b"").file("f", b"").bytes();
    let sum = tar::Header::from_byte_slice(&signed[..512]).cksum();
    let sum = format!("{:07o}", sum.expect("a sum") - 2 * 256);
    signed[148..155].copy_from_slice(sum.as_bytes());
    assert!(status_of_f(&signed).is_file());
}

#[test]
fn file_capabilities_survive_owner_and_holes() {
    // Revision 2 with CAP_NET_RAW permitted and effective, as ping has it.
    let mut raw = [0; 20];
    (raw[0], raw[3], raw[5]) = (1, 2, 0x20);
    let program = [vec![1; 10], vec![0; 10_000]].concat();
    let tar = Tar::new().record("SCHILY.xattr.security.capability", &raw);
    let (_place, root) = unpack(tar.owned(EntryType::Regular, "ping", "", 0o755, (1, 2), &program));
    let mut kept = [0; 20];
    let read = rustix::fs::getxattr(root.join("ping"), "security.capability", &mut kept);
    assert_eq!((read, kept), (Ok(20), raw), "the test needs root");
    assert!(fs::read(root.join("ping")).expect("a file") == program);
}

#[test]
fn a_directory_keeps_its_time_whatever_is_added_to_it_later() {
    let tar = Tar::new().directory("f", 0o755).file("other", b"");
    let tar = tar
        .file("f/implied/a", b"")
        .file("f/b", b"")
        .file("f/b", b"");
    assert_eq!(status_of_f(&tar.bytes()).mtime(), 1_600_000_000);
}

#[test]
fn deep_directories_are_refused_however_they_are_reached() {
    let many = Bounds {
        entries: 100_000,
        ..WIDE
    };
    let deep = |depth: usize| "d/".repeat(depth).into_bytes();
    let named = |depth| {
        Tar::new()
            .record("path", &deep(depth))
            .directory("x", 0o755)
    };
    assert!(refusal(&*named(30_000).bytes(), many).contains("too long"));
    assert!(refusal(&*named(200).bytes(), WIDE).contains("more than 100 files"));
    let through_links = Tar::new()
        .record("linkpath", &deep(1500))
        .symlink("a", "")
        .record("linkpath", &deep(1500))
        .symlink("a/b", "")
        .file("a/b/f", b"");
    assert!(refusal(&*through_links.bytes(), many).contains("where its links lead"));
}

#[test]
fn a_layer_that_never_ends_is_refused() {
    let whole = Tar::new().file("f", b"").bytes();
    assert!(refusal(whole.chain(io::repeat(0)), WIDE).contains("goes on after its end"));
    for (size, byte) in [(1_u64 << 50, 0), (1 << 29, 1)] {
        let size = size.to_string();
        let begun = Tar::new()
            .record("size", size.as_bytes())
            .file("f", b"")
            .bytes();
        let message = refusal(begun[..3 * 512].chain(io::repeat(byte)), WIDE);
        assert!(message.contains("far larger"), "{message}");
    }
}

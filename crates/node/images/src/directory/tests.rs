use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use tar::EntryType;

use super::layer::{Bounds, fill};
use super::*;
use crate::sample::{self, Sample, Tar};

pub(super) const WIDE: Bounds = Bounds {
    bytes: 1 << 20,
    read_bytes: 1 << 30,
    entries: 100,
};

/// Unpacks an archive into a directory beside which lies a file that nothing may touch.
pub(super) fn unpack_within(
    archive: impl io::Read,
    bounds: Bounds,
) -> (tempfile::TempDir, io::Result<String>) {
    let place = tempfile::tempdir().expect("a directory");
    let root = place.path().join("root");
    fs::create_dir(&root).expect("made");
    fs::write(place.path().join("outside"), "untouched").expect("written");
    let rights = Rights::probe(place.path()).expect("rights");
    let result = fill(&root, archive, bounds, rights);
    let outside = fs::read_to_string(place.path().join("outside")).expect("it is there");
    assert_eq!(outside, "untouched");
    assert_eq!(fs::read_dir(place.path()).expect("readable").count(), 2);
    (place, result)
}

pub(super) fn unpack(tar: Tar) -> (tempfile::TempDir, PathBuf) {
    let (place, result) = unpack_within(&*tar.bytes(), WIDE);
    result.expect("unpacked");
    let root = place.path().join("root");
    (place, root)
}

#[test]
fn files_keep_owner_mode_time_links_and_attributes() {
    let (_place, root) = unpack(
        Tar::new()
            .directory("usr/bin/", 0o750)
            .owned(
                EntryType::Regular,
                "usr/bin/su",
                "",
                0o4755,
                (1, 2),
                b"program",
            )
            .entry(EntryType::Link, "usr/bin/sudo", "usr/bin/su", 0o4755, b"")
            .symlink("bin", "usr/bin")
            .attributed("SCHILY.xattr.user.note", b"a\nb", "noted")
            .file("bin/through-the-link", b"x"),
    );
    let su = fs::metadata(root.join("usr/bin/su")).expect("a file");
    let is_root = Rights::probe(&root).expect("rights").root;
    assert!(!is_root || (su.uid(), su.gid()) == (1, 2));
    assert_eq!(su.mode() & 0o7777, 0o4755);
    assert_eq!((su.mtime(), su.nlink()), (1_600_000_000, 2));
    let bin = fs::metadata(root.join("usr/bin")).expect("a directory");
    assert_eq!((bin.mode() & 0o7777, bin.mtime()), (0o750, 1_600_000_000));
    assert!(root.join("usr/bin/through-the-link").is_file());
    let mut value = [0; 8];
    let size = rustix::fs::getxattr(root.join("noted"), "user.note", value.as_mut_slice());
    assert_eq!(&value[..size.expect("an attribute")], b"a\nb");
}

#[test]
fn what_a_layer_hides_is_written_for_overlayfs() {
    let (_place, root) = unpack(
        Tar::new()
            .file("etc/.wh.motd", b"")
            .file("srv/.wh..wh..opq", b"")
            .file(".wh.var", b"")
            .directory("var", 0o755)
            .file("kept", b"")
            .file(".wh.kept", b""),
    );
    let motd = fs::symlink_metadata(root.join("etc/motd")).expect("a whiteout");
    assert!(motd.file_type().is_char_device() && motd.rdev() == 0);
    let opaque = |path: &str| {
        let name = match Rights::probe(&root).expect("rights").user_xattrs {
            true => "user.overlay.opaque",
            false => "trusted.overlay.opaque",
        };
        let mut value = [0; 1];
        rustix::fs::getxattr(root.join(path), name, value.as_mut_slice()).is_ok() && value == *b"y"
    };
    assert!(opaque("srv") && opaque("var") && !opaque("etc"));
    assert!(root.join("kept").is_file());
}

#[test]
fn nothing_leaves_the_directory() {
    let (_place, root) = unpack(
        Tar::new()
            .file("/absolute", b"1")
            .symlink("up", "../../..")
            .file("up/outside", b"2")
            .symlink("etc", "/")
            .file("etc/outside2", b"3")
            .symlink("outside3", "../outside")
            .file("outside3", b"4"),
    );
    for name in ["absolute", "outside", "outside2", "outside3"] {
        let found = fs::symlink_metadata(root.join(name)).expect(name);
        assert!(found.is_file(), "{name}");
    }
    for (tar, part) in [
        (Tar::new().file("../outside", b"!"), "leads upwards"),
        (Tar::new().file("a/../../outside", b"!"), "leads upwards"),
        (
            Tar::new().entry(EntryType::Link, "hard", "../outside", 0o644, b""),
            "leads upwards",
        ),
        (
            Tar::new().entry(EntryType::Link, "hard", "missing", 0o644, b""),
            "does not have",
        ),
        (
            Tar::new()
                .symlink("a", "b")
                .symlink("b", "a")
                .file("a/c", b"!"),
            "a/c",
        ),
        (Tar::new().file("a", b"").file("a/b", b"!"), "a/b"),
    ] {
        let (_place, result) = unpack_within(&*tar.bytes(), WIDE);
        let message = result.expect_err(part).to_string();
        assert!(message.contains(part), "{message}");
    }
}

#[test]
fn too_much_is_refused() {
    let large = Tar::new().file("ones", &[1; 9000]).bytes();
    let small = Bounds {
        bytes: 4000,
        ..WIDE
    };
    let refusal = |archive: &[u8], bounds| {
        let (_place, result) = unpack_within(archive, bounds);
        result.expect_err("too much").to_string()
    };
    assert!(refusal(&large, small).contains("far larger"));
    let many = (0..5).fold(Tar::new(), |tar, number| tar.file(&number.to_string(), b""));
    let few = Bounds { entries: 4, ..WIDE };
    assert!(refusal(&many.bytes(), few).contains("more than 4"));
}

pub(super) async fn load(
    library: &DirectoryLibrary,
    sample: &Sample,
    name: &str,
    scratch: &Path,
) -> Image {
    let node = crate::platform::Platform::of_this_node();
    let archive = sample::stream(sample.layout(name));
    let loaded = crate::archive::load(library, archive, scratch, &node).await;
    let target = loaded.expect("loaded").remove(0).target;
    let image = crate::stored::image(library, &target, &node).await;
    image.expect("an image")
}

#[tokio::test]
async fn a_broken_blob_continues_where_it_stopped_even_after_a_restart() {
    let (place, library) = sample::library();
    let digest = Digest::of(b"half and half");
    let mut half = library.ingest(&digest, 13).await.expect("begun");
    half.write(Bytes::from_static(b"half and "))
        .await
        .expect("written");
    drop(half);
    drop(library);
    let library = DirectoryLibrary::open(place.path().join("library")).expect("a library");
    assert_eq!(library.size(&digest).await.expect("answered"), None);
    let mut rest = library.ingest(&digest, 13).await.expect("continued");
    assert_eq!(rest.offset(), 9);
    rest.write(Bytes::from_static(b"half"))
        .await
        .expect("written");
    rest.commit().await.expect("whole");
    assert_eq!(
        library.read(&digest).await.expect("readable"),
        "half and half"
    );
    let again = library.ingest(&digest, 13).await.expect("there");
    assert_eq!(again.offset(), 13);
    again.commit().await.expect("still there");
}

#[tokio::test]
async fn damaged_blobs_are_thrown_away() {
    let (_place, library) = sample::library();
    let digest = Digest::of(b"right");
    for wrong in ["wrong", "far too long", "no"] {
        let mut ingest = library.ingest(&digest, 5).await.expect("begun");
        assert_eq!(ingest.offset(), 0);
        ingest.write(wrong.into()).await.expect("written");
        let refused = ingest.commit().await.expect_err("damaged");
        assert!(matches!(refused, LibraryError::Damaged { .. }), "{refused}");
    }
}

#[tokio::test]
async fn only_what_nobody_needs_is_collected() {
    let (place, library) = sample::library();
    let load = async |text: &str| {
        let layer = Tar::new().file("f", text.as_bytes()).bytes();
        let sample = Sample::new(&[layer], sample::gzip, "+gzip");
        load(&library, &sample, text, place.path()).await
    };
    let (named, running, gone) = (
        load("named").await,
        load("running").await,
        load("gone").await,
    );
    for image in [&running, &gone] {
        let names = library.names().await.expect("listed");
        let (name, _) = names
            .iter()
            .find(|(_, target)| *target == image.target)
            .expect("named");
        library.forget(name).await.expect("forgotten");
    }
    let hold = library.hold().await.expect("held");
    assert!(
        library
            .size(&gone.config_digest)
            .await
            .expect("answered")
            .is_some()
    );
    let collect = || library.collect(std::slice::from_ref(&running));
    let collected = collect().await.expect("collected");
    assert_eq!((collected.blobs, collected.layers), (2, 1));
    drop(hold);
    let collected = collect().await.expect("collected");
    assert_eq!((collected.blobs, collected.layers), (1, 0));
    for image in [&named, &running] {
        library.unpack(image).await.expect("still there");
        let text = fs::read_to_string(library.roots(image)[0].join("f")).expect("a file");
        assert!(["named", "running"].contains(&text.as_str()));
    }
    assert!(!library.roots(&gone)[0].exists());
}

#[tokio::test]
async fn the_root_of_a_layer_can_be_entered_by_all() {
    let (_place, library) = sample::library();
    let sample = Sample::new(&[Tar::new().file("f", b"").bytes()], sample::plain, "");
    let image = load(&library, &sample, "x", &library.shelf.scratch()).await;
    let layer = library.roots(&image).remove(0);
    let mode = fs::metadata(layer)
        .expect("a directory")
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o755);
}

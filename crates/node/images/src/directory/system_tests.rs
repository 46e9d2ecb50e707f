//! What only a real kernel shows: overlayfs over unpacked layers, and a disk that is full.
//!
//! Both need mounts, so they run in a mount namespace that `unshare` makes.

use std::env;
use std::process::Command;

use super::*;
use crate::platform::Platform;
use crate::sample::{self, Sample, Tar, stream};

/// `unshare`, as root of this machine or of a user namespace.
fn unshare(library: &DirectoryLibrary, script: &str) -> Command {
    let mut command = Command::new("unshare");
    let namespaces = match library.rights().root {
        true => "-m",
        false => "-Urm",
    };
    command.args([namespaces, "sh", "-ec", script]);
    command
}

async fn load(library: &DirectoryLibrary, sample: &Sample, scratch: &Path) -> Image {
    let node = Platform::of_this_node();
    let archive = stream(sample.layout("app"));
    let loaded = crate::archive::load(library, archive, scratch, &node).await;
    let target = loaded.expect("loaded").remove(0).target;
    let image = crate::stored::image(library, &target, &node).await;
    image.expect("an image")
}

#[tokio::test]
async fn overlayfs_hides_what_higher_layers_removed() {
    let place = tempfile::tempdir().expect("a directory");
    let library = DirectoryLibrary::open(place.path().join("library")).expect("a library");
    let lower = Tar::new()
        .file("etc/removed", b"1")
        .file("etc/kept", b"2")
        .file("srv/old", b"3")
        .file("var/old", b"4");
    let upper = Tar::new()
        .file("etc/.wh.removed", b"")
        .file("srv/new", b"5")
        .file("srv/.wh..wh..opq", b"")
        .file(".wh.var", b"")
        .directory("var", 0o755)
        .file("var/new", b"6");
    let sample = Sample::new(&[lower.bytes(), upper.bytes()], sample::zstd, "+zstd");
    let image = load(&library, &sample, place.path()).await;
    let roots = library.roots(&image);
    let highest_first = roots.iter().rev().map(|root| root.display().to_string());
    let directories: Vec<String> = highest_first.collect();
    let merged = place.path().join("merged");
    fs::create_dir(&merged).expect("made");
    let options = match library.rights().user_xattrs {
        true => ",userxattr",
        false => "",
    };
    let script = format!(
        "mount -t overlay overlay -o lowerdir={}{options} {merged}; cd {merged}; find . -type f | sort",
        directories.join(":"),
        merged = merged.display(),
    );
    let output = unshare(&library, &script).output().expect("unshare");
    let errors = String::from_utf8_lossy(&output.stderr);
    let files = String::from_utf8_lossy(&output.stdout);
    assert_eq!(files, "./etc/kept\n./srv/new\n./var/new\n", "{errors}");
}

const SMALL_DISK: &str = "PONTOON_TEST_SMALL_DISK";

/// Runs itself again with a small disk.
#[test]
fn a_full_disk_leaves_nothing_half() {
    if let Some(disk) = env::var_os(SMALL_DISK) {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        return runtime.block_on(fill_disk(Path::new(&disk)));
    }
    let place = tempfile::tempdir().expect("a directory");
    let library = DirectoryLibrary::open(place.path().join("library")).expect("a library");
    let script = format!(
        "mount -t tmpfs -o size=2m tmpfs {disk}; {SMALL_DISK}={disk} exec {program} --exact {test}",
        disk = place.path().display(),
        program = env::current_exe().expect("this program").display(),
        test = "directory::system_tests::a_full_disk_leaves_nothing_half",
    );
    let output = unshare(&library, &script).output().expect("unshare");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && text.contains("1 passed"),
        "{text}"
    );
}

async fn fill_disk(disk: &Path) {
    let library = DirectoryLibrary::open(disk.join("library")).expect("a library");
    let is_empty = |part: &str| {
        let mut entries = fs::read_dir(disk.join("library").join(part)).expect("a directory");
        entries.next().is_none()
    };
    let blob = vec![1; 3 << 20];
    let mut ingest = library
        .ingest(&Digest::of(&blob), 3 << 20)
        .await
        .expect("begun");
    let refused = ingest.write(blob.into()).await.expect_err("no space");
    assert!(refused.to_string().contains("No space left"), "{refused}");
    drop(ingest);
    assert!(is_empty("partial") && is_empty("blobs"));

    let layer = Tar::new().file("zeros", &vec![0; 3 << 20]).bytes();
    let sample = Sample::new(&[layer], sample::gzip, "+gzip");
    let node = Platform::of_this_node();
    let archive = stream(sample.layout("app"));
    let refused = crate::archive::load(&library, archive, disk, &node).await;
    let refused = refused.expect_err("no space").to_string();
    assert!(refused.contains("No space left"), "{refused}");
    assert!(is_empty("scratch") && is_empty("layers") && is_empty("names"));
}

//! What only a real kernel shows: overlayfs over unpacked layers, and a disk that is full.
//!
//! Both need mounts, so they run in a mount namespace that `unshare` makes.

use std::env;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::Command;
use tar::EntryType;

use super::tests::load;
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

#[tokio::test]
async fn overlayfs_hides_what_higher_layers_removed() {
    let store = Store::new();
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
    let image = load(&store.library, &sample, "app", store.place.path()).await;
    let files = store.seen(&image, "find . -type f | sort");
    assert_eq!(files, "./etc/kept\n./srv/new\n./var/new\n");
}

struct Store {
    place: tempfile::TempDir,
    library: DirectoryLibrary,
}

impl Store {
    fn new() -> Self {
        let (place, library) = sample::library();
        Self { place, library }
    }

    /// Each image takes the name of the one before.
    async fn load(&self, layers: impl IntoIterator<Item = Tar>) -> Image {
        let layers: Vec<Vec<u8>> = layers.into_iter().map(Tar::bytes).collect();
        let sample = Sample::new(&layers, sample::plain, "");
        load(&self.library, &sample, "app", self.place.path()).await
    }

    /// What a script prints in the root of an image.
    fn seen(&self, image: &Image, script: &str) -> String {
        let library = &self.library;
        let place = tempfile::tempdir().expect("a directory");
        let mut names = String::new();
        for (number, root) in library.roots(image).iter().enumerate().rev() {
            std::os::unix::fs::symlink(root, place.path().join(number.to_string()))
                .expect("linked");
            names += &format!("{number}:");
        }
        let options = match library.rights().user_xattrs {
            true => ",userxattr",
            false => "",
        };
        let script = format!(
            "mkdir empty root; mount -t overlay overlay -o lowerdir={names}empty{options} root; cd root; {script}"
        );
        let output = unshare(library, &script).current_dir(&place).output();
        let output = output.expect("unshare");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

#[tokio::test]
async fn a_layer_counts_where_it_comes_last_also_among_127() {
    let store = Store::new();
    let a = || Tar::new().file("f", b"a").file(".wh.g", b"");
    let b = Tar::new().file("f", b"b").file("g", b"b").file("h", b"b");
    let image = store.load([Tar::new(), a(), b, Tar::new(), a()]).await;
    assert_eq!(store.seen(&image, "grep . *"), "f:a\nh:b\n");

    let numbered = |number: u32| Tar::new().file(&format!("tmp/{}", number % 125), b"");
    let base = Tar::new().directory("tmp", 0o1777);
    let image = store
        .load([base].into_iter().chain((0..126).map(numbered)))
        .await;
    let seen = store.seen(&image, "stat -c %a tmp; ls tmp | wc -l");
    assert_eq!(seen, "1777\n125\n");
}

fn home(mode: u32) -> Tar {
    Tar::new()
        .directory("home", 0o751)
        .record("SCHILY.xattr.user.note", b"kept")
        .owned(EntryType::Directory, "home/app", "", mode, (1000, 2), b"")
}

fn seed() -> Tar {
    Tar::new().file("home/app/new/seed", b"")
}

const MODES: &str = "stat -c %a:%u:%g home home/app home/app/new | xargs";

#[tokio::test]
async fn implied_directories_keep_what_each_image_has_below_them() {
    let store = Store::new();
    let closed = store.load([home(0o700), seed()]).await;
    let open = store.load([home(0o1777), seed()]).await;
    assert_eq!(store.seen(&closed, MODES), "751:0:0 700:1000:2 755:0:0\n");
    assert_eq!(store.seen(&open, MODES), "751:0:0 1777:1000:2 755:0:0\n");
    let top = store.library.roots(&open).pop().expect("a layer");
    let mut note = [0; 4];
    rustix::fs::getxattr(top.join("home/app"), "user.note", &mut note).expect("an attribute");
    assert_eq!(&note, b"kept");

    let between = |layer: Tar| [home(0o700), layer, seed()];
    let file = |path: &str| Tar::new().file(path, b"");
    let (both, outer) = ("751:0:0 700:1000:2", "751:0:0 755:0:0");
    let neither = "755:0:0 755:0:0";
    for (layer, kept) in [
        (file("home/app/other"), both),
        (file("home/app/.wh..wh..opq"), both),
        (file("home/.wh..wh..opq"), outer),
        (file("home/.wh.app"), outer),
        (file(".wh.home").file("home/f", b""), neither),
        (Tar::new().symlink("home", "/usr"), neither),
        (seed().directory("home/app", 0o711), "751:0:0 711:0:0"),
    ] {
        let image = store.load(between(layer)).await;
        assert_eq!(store.seen(&image, MODES), format!("{kept} 755:0:0\n"));
    }
}

#[tokio::test]
async fn the_layer_for_implied_directories_stays_as_long_as_its_image_is_needed() {
    let store = Store::new();
    let running = store.load([home(0o700), seed()]).await;
    let named = store.load([home(0o750), seed()]).await;
    let roots = [&running, &named].map(|image| store.library.roots(image));
    let are_there = || roots.each_ref().map(|roots| roots[2].exists());
    // A runtime knows an image in use only by the names of its directories.
    let by_name = |root: &PathBuf| {
        let hex = root.file_name().expect("a name").display();
        Layer {
            diff_id: format!("sha256:{hex}").parse().expect("a digest"),
            ..running.layers[0].clone()
        }
    };
    let in_use = Image {
        target: Digest::of(b"absent"),
        layers: roots[0].iter().map(by_name).collect(),
        ..running.clone()
    };
    store.library.collect(&[in_use]).await.expect("collected");
    assert_eq!(are_there(), [true, true]);
    store.library.collect(&[]).await.expect("collected");
    assert_eq!(are_there(), [false, true]);
}

#[tokio::test]
async fn layers_that_were_unpacked_without_marks_get_their_implied_directories_too() {
    let store = Store::new();
    let upper = seed().directory("home", 0o755);
    let image = store.load([home(0o700), upper]).await;
    let roots = store.library.roots(&image);
    for root in &roots[1..] {
        fs::remove_dir_all(root).expect("removed");
    }
    // Such a layer has the archive's time on each directory with an entry, and nothing else.
    fs::create_dir_all(roots[1].join("home/app/new")).expect("made");
    let explicit = File::open(roots[1].join("home")).expect("a directory");
    explicit
        .set_permissions(PermissionsExt::from_mode(0o755))
        .expect("set");
    explicit.set_modified(std::time::UNIX_EPOCH).expect("set");
    store.library.unpack(&image).await.expect("completed");
    assert_eq!(store.seen(&image, MODES), "755:0:0 700:1000:2 755:0:0\n");
}

#[tokio::test]
async fn a_layer_of_300_megabytes_of_zeros_takes_no_room() {
    let store = Store::new();
    let layer = Tar::new().file("lastlog", &vec![0; 300 << 20]).bytes();
    let sample = Sample::new(&[layer], sample::zstd, "+zstd");
    let image = load(&store.library, &sample, "app", store.place.path()).await;
    assert_eq!(
        store.seen(&image, "stat -c '%s %b' lastlog"),
        "314572800 0\n"
    );
    let plain = store
        .load([Tar::new().file("zeros", &vec![0; 4 << 20])])
        .await;
    let blob = fs::metadata(store.library.shelf.blob(&plain.layers[0].blob));
    assert!(blob.expect("a blob").blocks() < 100);
}

const SMALL_DISK: &str = "PONTOON_TEST_SMALL_DISK";

/// Runs itself again with a small disk.
#[test]
fn a_full_disk_leaves_nothing_half() {
    if let Some(disk) = env::var_os(SMALL_DISK) {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        return runtime.block_on(fill_disk(Path::new(&disk)));
    }
    let (place, library) = sample::library();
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

    let layer = Tar::new().file("ones", &vec![1; 3 << 20]).bytes();
    let sample = Sample::new(&[layer], sample::gzip, "+gzip");
    let node = Platform::of_this_node();
    let archive = stream(sample.layout("app"));
    let refused = crate::archive::load(&library, archive, disk, &node).await;
    let refused = refused.expect_err("no space").to_string();
    assert!(refused.contains("No space left"), "{refused}");
    assert!(is_empty("scratch") && is_empty("layers") && is_empty("names"));
}

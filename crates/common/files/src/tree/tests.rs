#![allow(clippy::unwrap_used)]
use rustix::mount::{UnmountFlags, mount_bind, unmount};
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown, symlink};

use super::*;

/// Makes directories in each other, with a file beside each.
fn nest(root: &Path, depth: usize) {
    fs::create_dir_all(root).unwrap();
    let mut at: OwnedFd = fs::File::open(root).unwrap().into();
    for _ in 0..depth {
        sys::mkdirat(&at, "d", Mode::RWXU).unwrap();
        sys::mknodat(&at, "f", FileType::RegularFile, Mode::RUSR, 0).unwrap();
        at = open(&at, c"d", OFlags::DIRECTORY).unwrap();
    }
}

fn count(root: &Path) -> usize {
    let mut entries = 0;
    let visit = |_: &Entry<'_>| {
        entries += 1;
        Ok(true)
    };
    walk(root, visit).unwrap();
    entries
}

/// Runs itself again with few descriptors.
#[test]
fn a_tree_30000_deep_is_walked_and_removed_with_few_descriptors() {
    const LIMITED: &str = "PONTOON_TEST_FEW_DESCRIPTORS";
    if std::env::var_os(LIMITED).is_none() {
        let test = "tree::tests::a_tree_30000_deep_is_walked_and_removed_with_few_descriptors";
        let output = std::process::Command::new("sh")
            .args(["-c", "ulimit -n 64 && exec \"$0\" --exact \"$1\""])
            .arg(std::env::current_exe().unwrap())
            .arg(test)
            .env(LIMITED, "1")
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("1 passed"), "{output:?}");
        return;
    }
    // In memory, because some disks take a minute for so many directories.
    let place = tempfile::tempdir_in("/dev/shm").unwrap();
    let root = place.path().join("root");
    nest(&root, 30_000);
    // Branches, near the root and far below it.
    nest(&root.join("other"), 100);
    nest(&root.join("d/".repeat(70)).join("other"), 100);
    assert_eq!(count(&root), 60_000 + 2 * 201);
    remove(&root).unwrap();
    assert!(!root.exists());
}

#[test]
fn links_are_not_followed_and_absence_is_success() {
    let place = tempfile::tempdir().unwrap();
    let at = |path: &str| place.path().join(path);
    nest(&at("outside"), 1);
    nest(&at("root"), 1);
    for link in ["link", "root/d/link"] {
        symlink(at("outside"), at(link)).unwrap();
    }
    assert_eq!(count(&at("root")), 3);
    for path in ["link/", "root/f", "root", "root", "root/below/absent"] {
        remove(&at(path)).unwrap();
    }
    assert_eq!(count(place.path()), 3);
    assert!(at("outside/f").exists());
    assert!(remove(&at("outside/d/..")).is_err());
}

#[test]
fn a_mount_of_the_same_file_system_is_not_entered() {
    let place = tempfile::tempdir().unwrap();
    let at = |path: &str| place.path().join(path);
    nest(&at("outside"), 1);
    fs::create_dir_all(at("root/mounted")).unwrap();
    mount_bind(at("outside"), at("root/mounted")).expect("the test needs root");
    let seen = count(&at("root"));
    let refusals = ["root", "root/mounted"].map(|path| remove(&at(path)).map_err(|it| it.kind()));
    unmount(at("root/mounted"), UnmountFlags::DETACH).unwrap();
    assert_eq!(refusals, [Err(io::ErrorKind::ResourceBusy); 2]);
    assert_eq!((seen, count(&at("outside"))), (0, 2));
}

#[test]
fn a_walk_does_not_follow_a_directory_that_is_moved_out() {
    let place = tempfile::tempdir().unwrap();
    let at = |path: &str| place.path().join(path);
    let depth = 2 * TREE_OPEN_LEVELS;
    nest(&at("root"), depth);
    fs::create_dir(at("outside")).unwrap();
    for number in 0..100 {
        fs::write(at(&format!("outside/{number}")), "").unwrap();
    }
    let visit = |entry: &Entry<'_>| {
        assert!([c"d", c"f"].contains(&entry.name), "{entry:?}");
        if entry.depth == depth - 1 && entry.is_directory() {
            fs::rename(at("root").join("d/".repeat(depth - 2)), at("outside/d"))?;
        }
        Ok(true)
    };
    walk(&at("root"), visit).unwrap();
    assert!(at("outside/d").exists());
}

#[test]
fn an_owner_without_root_removes_directories_that_it_has_closed() {
    let place = tempfile::tempdir().unwrap();
    let at = |path: &str| place.path().join(path);
    nest(&at("root"), 3);
    for (path, mode) in [("root/d/d", 0), ("root/d", 0o500), ("root", 0), ("", 0o700)] {
        chown(at(path), Some(1000), None).expect("the test needs root");
        fs::set_permissions(at(path), fs::Permissions::from_mode(mode)).unwrap();
    }
    let as_owner = || {
        rustix::thread::set_thread_uid(sys::Uid::from_raw(1000))?;
        remove(&at("root"))
    };
    std::thread::scope(|scope| scope.spawn(as_owner).join().unwrap()).unwrap();
    assert!(!at("root").exists());
}

//! Images on small disks of their own. These tests need root, loop devices and e2fsprogs.

#![allow(clippy::unwrap_used)]

use super::look::Listed;
use super::room::allocated;
use super::*;
use pontoon_csi::local::{DAMAGED, Entry, Note, UNRESERVED};
use std::io::Write as _;

const MIB: u64 = 1 << 20;

/// An agent's directory on a disk of its own.
struct Node {
    volumes: LocalVolumes,
    directory: tempfile::TempDir,
}

impl Node {
    fn on(file_system: &str, mebibytes: u64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let agent = directory.path().join("agent");
        fs::create_dir(&agent).unwrap();
        let volumes = LocalVolumes::new(&agent);
        let node = Self { volumes, directory };
        node.sh(&format!(
            "cd ..; truncate -s {mebibytes}M disk; mkfs.{file_system} -q disk; mount -o loop disk agent"
        ));
        node
    }

    fn sh(&self, script: &str) -> String {
        let mut shell = Command::new("sh");
        let shell = shell.current_dir(self.directory.path().join("agent"));
        let output = shell.args(["-ec", script]).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        one_line(&output.stdout)
    }

    fn fill(&self) {
        self.sh("for round in 1 2; do cat /dev/zero >>junk || sync -f .; done 2>/dev/null");
    }

    fn make(&self, name: &str, mebibytes: u64) -> PathBuf {
        let refusal = self.volumes.make(name, Some(mebibytes * MIB)).unwrap();
        assert_eq!(refusal, None);
        self.volumes.open(name).unwrap().attach().unwrap()
    }

    fn holes(&self, name: &str) -> u64 {
        let image = self.volumes.volumes.join(name).join("image");
        let image = fs::metadata(image).unwrap();
        image.len().saturating_sub(allocated(&image))
    }

    /// A look at the volume `a`. The child of another test may hold its lock for a moment.
    fn look(&self) -> look::Seen {
        let listed = Listed::from([("a".to_owned(), Entry::default())]);
        let mut looks = std::iter::repeat_with(|| self.volumes.look(&listed).unwrap());
        looks.find(|seen| seen.faults.contains_key("a")).unwrap()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        crate::ephemeral::memory::release(self.directory.path()).unwrap();
    }
}

#[test]
fn a_volume_keeps_its_writes_on_a_full_disk_also_after_a_trim_and_growth() {
    for file_system in ["ext4", "btrfs"] {
        let node = Node::on(file_system, 256);
        node.make("a", 32);
        node.volumes.grow("a", 64 * MIB).unwrap();
        let data = node.volumes.open("a").unwrap().attach().unwrap();
        node.sh("fstrim volumes/a/mount 2>/dev/null || true");
        assert_eq!(node.holes("a"), 0, "{file_system}");
        node.fill();
        let rows = vec![7; 40 << 20];
        let mut file = File::create(data.join("rows")).unwrap();
        file.write_all(&rows).unwrap();
        file.sync_all().expect(file_system);
        drop(file);
        Image(&node.volumes.open("a").unwrap()).unmount().unwrap();
        node.volumes.mount("a").unwrap();
        assert!(
            fs::read(data.join("rows")).unwrap() == rows,
            "{file_system}"
        );
    }
}

#[test]
fn an_unmount_outlasts_a_file_that_is_open_for_a_moment_but_not_one_that_stays() {
    let node = Node::on("ext4", 64);
    let file = File::create(node.make("a", 16).join("rows")).unwrap();
    let home = node.volumes.open("a").unwrap();
    let refusal = Image(&home).unmount().unwrap_err();
    assert_eq!(refusal.kind(), io::ErrorKind::ResourceBusy);
    let holder = Command::new("sleep").arg("0.2").stdin(file).spawn();
    Image(&home).unmount().unwrap();
    assert!(!Image(&home).is_mounted());
    holder.unwrap().wait().unwrap();
}

#[test]
fn what_does_not_fit_is_refused_with_figures_and_takes_nothing() {
    let node = Node::on("ext4", 64);
    let refusal = node.volumes.make("a", Some(1 << 30)).unwrap_err();
    let refusal = refusal.to_string();
    assert!(refusal.contains("Mi is free"), "{refusal}");
    assert!(refusal.contains("pontoon-directory"), "{refusal}");
    assert!(!node.volumes.has("a"));
    node.make("a", 16);
    assert!(node.volumes.grow("a", 1 << 30).is_err());
    assert_eq!(
        node.sh("stat -c %s volumes/a/image"),
        (16 * MIB).to_string()
    );
}

#[test]
fn the_files_of_a_grown_and_full_volume_fit_into_a_new_one_which_still_has_a_limit_and_grows() {
    let node = Node::on("ext4", 512);
    node.make("a", 16);
    node.volumes.grow("a", 128 * MIB).unwrap();
    let free = |name: &str| {
        let data = node.volumes.open(name).unwrap().attach().unwrap();
        let disk = rustix::fs::statvfs(data).unwrap();
        disk.f_bavail * disk.f_frsize
    };
    let bytes = free("a");
    let fill = |data: &Path| {
        let file = File::create_new(data.join("rows"))?;
        let inherited = rustix::fs::getxattr(data, fit::DEFAULT_ACL, &mut [0_u8; 64][..]);
        assert_eq!(inherited, Err(rustix::io::Errno::NODATA));
        // Version 2, and `rwx` for the owner, the group and others.
        let acl = [2, 0x7_0001, 0, 0x7_0004, 0, 0x7_0020, 0].map(u32::to_le_bytes);
        let flags = rustix::fs::XattrFlags::empty();
        rustix::fs::setxattr(data, fit::DEFAULT_ACL, acl.as_flattened(), flags).unwrap();
        // A restore gives only the text of the error.
        room::allocate(&file, bytes).map_err(|error| io::Error::other(error.to_string()))
    };
    node.volumes.make_from("b", Some(128 * MIB), fill).unwrap();
    assert_eq!(node.holes("b"), 0);
    assert!(bytes + free("b") <= 128 * MIB);
    node.volumes.grow("b", 200 * MIB).unwrap();
    assert!(free("b") > 40 * MIB);
}

#[test]
fn a_new_volume_has_as_many_inodes_as_a_grown_one() {
    let node = Node::on("ext4", 512);
    let grown = node.make("a", 128);
    node.volumes.grow("a", 140 * MIB).unwrap();
    node.volumes.mount("a").unwrap();
    let inodes = |data: PathBuf| rustix::fs::statvfs(data).unwrap().f_files;
    assert_eq!(inodes(node.make("b", 140)), inodes(grown));
}

#[test]
fn a_replaced_volume_gives_up_its_unused_space_and_takes_it_again_before_its_next_use() {
    let node = Node::on("ext4", 128);
    let data = node.make("a", 64);
    node.sh(
        "mkdir -p pods/uid/volumes; ln -s \"$(pwd -P)/volumes/a/mount/data\" pods/uid/volumes
        cd volumes/a/mount/data; echo 1 >row; head -c 20M /dev/zero >gone; sync -f .; rm gone",
    );
    let refusal = node.volumes.release_when_free("a", || false).unwrap_err();
    assert_eq!(refusal.kind(), io::ErrorKind::ResourceBusy);
    node.volumes.release_unused("absent").unwrap();
    let end_pod = || node.sh("rm -rf pods/uid").is_empty();
    node.volumes.release_when_free("a", end_pod).unwrap();
    assert!(node.look().faults["a"].is_empty());
    assert!(node.holes("a") > 56 * MIB);
    node.sh("fallocate -l 64M junk");

    let restarted = LocalVolumes::new(&node.directory.path().join("agent"));
    let (helper, mut wants) = tokio::sync::mpsc::channel(1);
    restarted.room.helper.set(helper).unwrap();
    let asked_for_kept_volumes = std::thread::spawn(move || wants.blocking_recv().is_some());
    let reserve = || restarted.reserve_again(&restarted.open("a").unwrap());
    let refusal = reserve().unwrap_err().to_string();
    assert!(refusal.contains("released for a restore"), "{refusal}");
    node.sh("rm junk; sync -f .");
    reserve().unwrap();
    assert_eq!(node.holes("a"), 0);
    restarted.mount("a").unwrap();
    drop(restarted);
    assert!(!asked_for_kept_volumes.join().unwrap());
    assert_eq!(fs::read_to_string(data.join("row")).unwrap(), "1\n");
}

#[test]
fn a_damaged_volume_gives_up_only_space_that_was_never_written() {
    let node = Node::on("ext4", 128);
    fs::write(node.make("a", 32).join("row"), "precious\n").unwrap();
    Image(&node.volumes.open("a").unwrap()).unmount().unwrap();
    assert!(
        Image(&node.volumes.open("a").unwrap())
            .wait_for_detach()
            .unwrap()
    );
    node.sh("debugfs -w -R 'clri <2>' volumes/a/image");
    node.volumes.release_unused("a").unwrap();
    assert!(node.holes("a") > 16 * MIB);
    node.sh("grep -q precious volumes/a/image");
}

#[test]
fn a_sparse_image_gets_its_space_and_says_so_until_then() {
    let node = Node::on("ext4", 128);
    node.sh(
        "mkdir -p volumes/a/mount; cd volumes/a; truncate -s 64M image; mkfs.ext4 -q image
        mount -o loop,discard image mount",
    );
    node.sh("fallocate -l 70M junk");
    assert!(
        node.look().faults["a"][UNRESERVED]
            .to_string()
            .contains("must be reserved")
    );
    node.sh("rm junk; sync -f .");
    while node.holes("a") > 0 {
        assert!(node.look().faults["a"].is_empty());
    }
    assert!(
        !node
            .sh("findmnt -no OPTIONS volumes/a/mount")
            .contains("discard")
    );
}

#[test]
fn a_file_system_with_errors_is_checked_and_takes_writes_again() {
    let node = Node::on("ext4", 64);
    let data = node.make("a", 16);
    node.sh("echo 1 >volumes/a/mount/data/row; sync -f volumes/a/mount
        device=$(findmnt -no SOURCE volumes/a/mount); echo test >/sys/fs/ext4/${device#/dev/}/trigger_fs_error");
    assert!(fs::write(data.join("more"), "").is_err());
    assert_eq!(node.look().damaged, ["a"]);
    node.volumes.mount("a").unwrap();
    fs::write(data.join("more"), "").unwrap();
    assert_eq!(fs::read_to_string(data.join("row")).unwrap(), "1\n");
    let seen = node.look();
    let is_told =
        matches!(&seen.repaired[..], [(name, said)] if name == "a" && said.contains(" files "));
    assert!(seen.damaged.is_empty() && is_told, "{seen:?}");
}

#[test]
fn errors_without_a_safe_repair_keep_a_volume_unmounted_until_a_person_has_mended_them() {
    let node = Node::on("ext4", 64);
    node.volumes.make("a", Some(16 * MIB)).unwrap();
    node.sh(
        "for step in 'clri <2>' 'ssv state 2'; do debugfs -w -R \"$step\" volumes/a/image; done",
    );
    let refusal = node.volumes.mount("a").unwrap_err().to_string();
    assert!(refusal.contains("e2fsck -f /"), "{refusal}");
    assert_eq!(node.look().faults["a"][DAMAGED].to_string(), refusal);
    node.sh("e2fsck -fy volumes/a/image || [ $? = 1 ]");
    node.volumes.mount("a").unwrap();
    assert!(node.look().faults["a"].is_empty());
}

#[test]
fn an_image_that_is_too_new_for_e2fsck_is_mounted_unless_it_has_errors() {
    let node = Node::on("ext4", 64);
    for name in ["clean", "a"] {
        node.volumes.make(name, Some(16 * MIB)).unwrap();
    }
    // Kernels ignore a compatible feature that they do not know, as Linux 5.14 does `orphan_file`.
    node.sh("debugfs -w -R 'ssv state 2' volumes/a/image
        for name in clean a; do debugfs -w -R 'feature FEATURE_C30' volumes/$name/image; done
        if e2fsck -n volumes/clean/image; then exit 1; fi");
    node.volumes.mount("clean").unwrap();
    let refusal = node.volumes.mount("a").unwrap_err().to_string();
    assert!(refusal.contains("upgrade e2fsprogs"), "{refusal}");
    assert_eq!(node.look().faults["a"][DAMAGED].to_string(), refusal);
}

#[test]
fn only_a_whole_volume_that_nobody_dismissed_is_forgotten_and_it_has_its_names() {
    let directory = tempfile::tempdir().unwrap();
    let volumes = LocalVolumes::new(directory.path());
    let mut entry = Entry::default();
    (entry.names.namespace, entry.names.claim) = ("shop".into(), "orders".into());
    for name in ["a", "b"] {
        volumes.make(name, None).unwrap();
        volumes.open(name).unwrap().set_names(&entry.names).unwrap();
    }
    volumes.dismiss("b").unwrap();
    let while_filled = |_: &Path| {
        let seen = volumes.look(&Listed::new())?;
        assert!(seen.drafts == ["c"] && !seen.unlisted.contains(&"c".to_owned()));
        assert!(volumes.remove_draft("c").is_err());
        Ok(())
    };
    volumes.make_from("c", None, while_filled).unwrap();
    assert!(volumes.forgotten("b").is_none() && volumes.forgotten(".c").is_none());
    let mut tries = std::iter::repeat_with(|| volumes.forgotten("a")).take(100_000);
    let found = tries.find_map(|found| found).unwrap();
    assert!(matches!(&found.note, Note::Found { names, .. } if names.claim == "orders"));
    volumes.rename(found).unwrap();
    assert!(volumes.has("found-a") && !volumes.has("a"));
}

#[test]
fn a_directory_gets_a_size_with_its_data_or_stays_as_it_is() {
    let node = Node::on("ext4", 256);
    node.volumes.make("a", None).unwrap();
    node.sh("cd volumes/a/data; echo 1 >row; ln row same; chown 7:8 . row; chmod 700 . row");
    let enforce_beside = |mebibytes: u64, staying: Option<&str>| {
        let home = node.volumes.open("a").unwrap();
        node.volumes.drop_conversion("a", &home).unwrap();
        node.volumes
            .enforce_size("a", &home, mebibytes * MIB, staying, crate::moves::copy)
    };
    let enforce = |mebibytes: u64| enforce_beside(mebibytes, None);
    assert!(enforce(512).unwrap().is_some(), "the disk is too small");
    node.sh("mkdir -p pods/p/volumes; ln -s $(pwd -P)/volumes/a/data pods/p/volumes/a");
    assert!(node.volumes.is_used_by("a", "p") && !node.volumes.is_used_by("a", "waiting"));
    let why = enforce_beside(32, Some("tool-1")).unwrap().unwrap();
    assert!(why.contains("the pod tool-1"), "{why}");
    assert!(enforce(32).is_err() && !node.volumes.has_image("a"));
    node.sh("rm -r pods/p");
    // What a power cut leaves during the copy, after the switch, and before the link.
    for left in [
        "mkdir -p .a/mount; echo half >.a/image",
        "mkdir .a; rm a/data; mkdir a/data; echo old >a/data/same",
        "rm a/data",
        "true",
    ] {
        node.sh(&format!("cd volumes; {left}"));
        assert_eq!(enforce(32).unwrap(), None);
        assert!(!node.volumes.draft("a").exists());
    }
    assert!(node.volumes.has_image("a"));
    node.volumes.mount("a").unwrap();
    let seen = node.sh("cd volumes/a/data; echo $(cat same; stat -c %u:%g:%a:%h . row)");
    assert_eq!(seen, "1 7:8:700:2 7:8:700:2");
    node.volumes.delete("a").unwrap();
}

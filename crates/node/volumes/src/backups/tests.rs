//! Copies of real volumes under writes. They need root, for loop devices and cgroups.
#![allow(clippy::unwrap_used)]

mod node;

use super::error::Inconsistency;
use super::freeze::{Freeze, Target};
use super::pauses::Pauses;
use super::scratch::{self, Scratch};
use super::source::{Source, direct_io_inodes};
use super::space::Space;
use crate::limits::{BACKUP_NICENESS, BACKUP_SMALL_CHANGE_FILES_COUNT, PAUSE_OVERRUN};
use crate::local::LocalVolumes;
use futures::FutureExt as _;
use node::{IMAGE, LONG, Node, PATIENCE, pod, run};
use pontoon_fixtures::eventually_within;
use pontoon_repository::internal::{Medium, StagingSpace};
use pontoon_runtime::internal::Freezer;
use rustix::fs::{FallocateFlags, Mode, OFlags};
use std::cell::Cell;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

fn on_tmpfs(agent: &Path) {
    run("mount", &["-t", "tmpfs", "-o", "size=160M", "tmpfs"], agent);
}

fn on_btrfs(agent: &Path) {
    let disk = agent.with_file_name("disk");
    File::create(&disk).unwrap().set_len(256 << 20).unwrap();
    run("mkfs.btrfs", &["--quiet"], &disk);
    run("mount", &["-o", "loop", disk.to_str().unwrap()], agent);
    run("btrfs", &["quota", "enable"], agent);
}

fn directory(path: &str) -> Source {
    Source {
        data: path.into(),
        host_path: None,
        volume: None,
        own_file_system: None,
        is_subvolume: false,
    }
}

#[test]
fn two_images_are_captured_at_one_instant_without_a_cgroup_and_without_disk_space() {
    let mut node = Node::new(&[IMAGE, IMAGE], |_| ());
    for number in 0..=BACKUP_SMALL_CHANGE_FILES_COUNT {
        File::create(node.sources[1].data.join(format!("m{number}"))).unwrap();
    }
    node.thresholds = "nodefs.available<100%";
    node.pod.cgroup = None;
    node.start_writer(|_| true);
    node.assert_pauses();
}

#[test]
fn an_image_and_a_directory_are_captured_at_one_instant() {
    let mut node = Node::new(&[IMAGE, None], |_| ());
    node.start_writer(|_| true);
    node.assert_pauses();
}

#[test]
fn a_container_that_was_started_outside_of_a_freezer_is_paused_too() {
    let mut node = Node::new(&[None, None], on_tmpfs);
    // A node with only version 2 has neither of these hierarchies.
    node.start_writer(|procs| !procs.iter().any(|it| it == "unified" || it == "freezer"));
    node.assert_pauses();
}

#[test]
fn a_subvolume_that_refuses_writes_has_used_its_quota() {
    use crate::local::subvolume::quota;
    let node = Node::new(&[Some(16 << 20), None], on_btrfs);
    let data = &node.sources[0].data;
    assert!(quota(data).unwrap().0 < 1 << 20);
    let mut file = File::create(data.join("filler")).unwrap();
    let refusal = std::io::copy(&mut std::io::repeat(1), &mut file).unwrap_err();
    assert_eq!(refusal.kind(), ErrorKind::QuotaExceeded);
    rustix::fs::syncfs(file).unwrap();
    let (used, limit) = quota(data).unwrap();
    assert!(limit == 16 << 20 && used > 15 << 20, "{used} of {limit}");
    assert_eq!(quota(&node.sources[1].data), None);
}

#[test]
fn subvolumes_of_btrfs_are_paused_together_and_one_alone_gets_a_snapshot() {
    let mut node = Node::new(&[Some(128 << 20), IMAGE], on_btrfs);
    assert!(node.sources.iter().all(|it| it.is_subvolume));
    // It is large enough for a reflink.
    let large = File::create(node.sources[0].data.join("a")).unwrap();
    rustix::fs::fallocate(large, FallocateFlags::empty(), 0, 33 << 20).unwrap();
    node.start_writer(|_| true);
    node.assert_pauses();
    node.sources.remove(0);
    // Like a power cut, a snapshot keeps the order only of writes that are synced.
    File::create(node.sources[0].data.join("durable")).unwrap();
    node.await_writes();
    let outcome = node.back_up(LONG);
    assert!(outcome.inconsistency.is_none() && outcome.longest_pause.is_zero());
}

#[test]
fn busy_volumes_that_cannot_be_paused_are_not_crash_consistent() {
    let mut node = Node::new(&[None, None], on_tmpfs);
    node.start_writer(|_| true);
    let why = node.inconsistency(Duration::ZERO);
    assert!(matches!(why, Inconsistency::FreezeForbidden), "{why}");
    let why = node.inconsistency(Duration::from_millis(1));
    assert!(matches!(why, Inconsistency::FreezeTooShort { .. }), "{why}");
    node.pod.cgroup = None;
    let why = node.inconsistency(LONG);
    assert!(matches!(why, Inconsistency::FreezeFailed(_)), "{why}");
    node.pod.running.lock().containers.clear();
    let why = node.inconsistency(LONG);
    assert!(matches!(why, Inconsistency::UnknownWriter), "{why}");
}

#[test]
fn idle_volumes_need_no_pause_and_no_staging_space() {
    let mut node = Node::new(&[IMAGE, IMAGE], |_| ());
    node.start_writer(|_| true);
    node.stop_writer();
    for thresholds in ["", "nodefs.available<100%,memory.available<100%"] {
        node.thresholds = thresholds;
        let outcome = node.back_up(LONG);
        assert!(
            outcome.inconsistency.is_none() && outcome.longest_pause.is_zero(),
            "{outcome:?}"
        );
    }
}

#[test]
fn a_freeze_ends_whoever_dies_or_hangs() {
    let mut node = Node::new(&[IMAGE], |_| ());
    node.start_writer(|_| true);
    let file_system = Target::FileSystem(node.sources[0].own_file_system.clone().unwrap());
    let cgroup = Target::Cgroup(Freezer::of(&node.cgroup).unwrap());
    for targets in [[file_system], [cgroup]] {
        let begin = |limit: Duration| {
            let mut freeze = Freeze::default();
            let added = freeze.add(&targets, Instant::now() + limit, &|| true);
            assert!(added.is_ok() || limit < LONG, "{added:?}");
            freeze
        };
        let mut hanging = begin(Duration::from_millis(50));
        let has_ended = || hanging.wardens[0].1.try_wait().unwrap().is_some();
        eventually_within(PATIENCE, "the warden ends", has_ended);
        node.await_writes();
        assert_eq!(hanging.end().unwrap_err().kind(), ErrorKind::TimedOut);

        // The death of the agent closes this pipe.
        let mut orphan = begin(LONG);
        orphan.wardens[0].1.stdin = None;
        node.await_writes();
        orphan.end().unwrap();

        let mut unguarded = begin(LONG);
        unguarded.wardens[0].1.kill().unwrap();
        assert!(unguarded.end().is_err());
        node.await_writes();

        // The next agent starts while nobody is left to thaw.
        let scratch = Scratch::new(&node.agent, "job").unwrap();
        let (_marks, mut abandoned) = (scratch.mark_frozen(targets.iter()).unwrap(), begin(LONG));
        scratch::thaw_abandoned(&node.agent);
        node.await_writes();
        // Nothing else verifies the capture of a file system.
        assert_eq!(
            abandoned.end().is_err(),
            matches!(targets, [Target::FileSystem(_)])
        );
    }
}

#[test]
fn staging_costs_no_kept_volume_and_gives_way() {
    let node = Node::new(&[], on_tmpfs);
    let thresholds = "nodefs.available<8Mi";
    let room = LocalVolumes::leaving(&node.agent, thresholds.parse().unwrap()).room;
    let space = || room.track(Space::new(node.agent.clone(), thresholds.parse().unwrap()));
    let (busy, idle, real_lack) = (space(), space(), room.lack(200 << 20));
    let file = busy.create(Medium::Disk).unwrap();
    rustix::fs::fallocate(&*file, FallocateFlags::empty(), 0, 64 << 20).unwrap();
    assert!(room.lack(100 << 20) > 0 && !busy.is_needed_back());
    assert_eq!(room.lack_without_staging(100 << 20), 0);
    assert_eq!(room.lack_without_staging(200 << 20), real_lack);
    assert!(room.recall_staging());
    assert!(busy.is_needed_back() && !idle.is_needed_back());
    drop(file);
    assert!(!room.recall_staging());
}

#[test]
fn backups_share_the_spare_disk_space_and_give_it_back_before_an_eviction() {
    let node = Node::new(&[], on_tmpfs);
    let space = || Space::new(node.agent.clone(), "nodefs.available<32Mi".parse().unwrap());
    let fill = |file: &File, bytes| {
        rustix::fs::fallocate(file, FallocateFlags::empty(), 0, bytes).unwrap()
    };
    let spaces = [space(), space(), space()];
    let _files = spaces.each_ref().map(|space| {
        let file = space.create(Medium::Disk).unwrap();
        fill(&file, space.spare_bytes(Medium::Disk));
        assert_eq!(space.spare_bytes(Medium::Disk), 0);
        file
    });
    assert!(!spaces[0].is_needed_back());
    fill(&File::create(node.agent.join("pod")).unwrap(), 40 << 20);
    assert!(spaces[0].is_needed_back() && !space().is_needed_back());
}

#[test]
fn only_pods_that_can_write_into_a_directory_are_its_writers() {
    let writes = |path: &str, read_only| {
        directory("/a/b").is_writable_by(&pod(&[directory(path)], read_only).objects())
    };
    assert!(writes("/a/b", false) && writes("/a/b/c", false));
    assert!(!writes("/a/b", true) && !writes("/a", false) && !writes("/a/bc", false));
}

#[test]
fn files_that_are_open_for_direct_writes_are_found() {
    let node = Node::new(&[IMAGE], |_| ());
    let found = [
        ("a", OFlags::RDWR | OFlags::DIRECT),
        ("b", OFlags::RDWR),
        ("c", OFlags::DIRECT),
    ]
    .map(|(name, flags)| {
        let (path, flags) = (
            node.sources[0].data.join(name),
            flags | OFlags::CREATE | OFlags::CLOEXEC,
        );
        let _open = rustix::fs::open(&path, flags, Mode::RWXU).unwrap();
        let inodes = direct_io_inodes(std::process::id().cast_signed());
        inodes.contains(&fs::metadata(path).unwrap().ino())
    });
    assert_eq!(found, [true, false, false]);
}

#[tokio::test(start_paused = true)]
async fn a_probe_that_meets_a_pause_is_repeated_and_a_stop_ends_the_pause() {
    let (pauses, sources) = (Pauses::default(), [directory("/a")]);
    let (user, other) = (pod(&sources, false).objects(), pod(&[], false).objects());
    let announce = || pauses.announce(&sources, ["db".to_owned()].into(), LONG);
    for (probed, expected) in [(&other, 1), (&user, 2)] {
        let calls = Cell::new(0);
        let fail = || {
            if calls.replace(calls.get() + 1) == 0 {
                drop(announce().unwrap());
            }
            std::future::ready(false)
        };
        assert!(!pauses.avoid(probed, fail, |it: &bool| *it).await);
        assert_eq!(calls.get(), expected);
    }

    let hanging = announce().unwrap();
    assert!(announce().is_none(), "the pauses of one pod do not overlap");
    assert!(pauses.wait(&user).now_or_never().is_none());
    pauses.interrupt(&other).await;
    assert!(!hanging.is_interrupted());
    pauses.interrupt(&user).await;
    assert!(hanging.is_interrupted());
    tokio::time::timeout(LONG + PAUSE_OVERRUN, pauses.wait(&user))
        .await
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_pause_that_is_longer_than_the_timeout_of_a_probe_fails_no_probe() {
    use tokio::time::{sleep, sleep_until, timeout};
    let (sources, millis) = ([directory("/a")], Duration::from_millis);
    let user = pod(&sources, false).objects();
    // The pause lasts from 0.1 s to 10 s, and the program answers again at 11.5 s.
    for due in [0, 5_000, 10_100] {
        let (pauses, began) = (Pauses::default(), tokio::time::Instant::now());
        let backup = async {
            sleep(millis(100)).await;
            let _pause = pauses.announce(&sources, ["db".to_owned()].into(), LONG);
            sleep_until(began + millis(10_000)).await;
        };
        let probe = || timeout(millis(1_000), sleep_until(began + millis(11_500)));
        let probes = async {
            sleep(millis(due)).await;
            tokio::join!(probe(), pauses.avoid(&user, probe, Result::is_ok))
        };
        let ((), (unguarded, guarded)) = tokio::join!(backup, probes);
        assert!(unguarded.is_err() && guarded.is_ok(), "{due}");
    }
}

#[test]
fn only_the_threads_of_a_job_have_a_low_priority() {
    let niceness = || rustix::process::getpriority_process(Some(rustix::thread::gettid())).unwrap();
    let before = niceness();
    let within = super::threads::gently(|| std::thread::spawn(niceness).join().unwrap());
    assert_eq!((within, niceness()), (before.max(BACKUP_NICENESS), before));
}

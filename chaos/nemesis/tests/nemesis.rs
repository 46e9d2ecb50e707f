//! What is done to servers really happens, and nothing of it stays behind. Needs root, `/dev/fuse` and `/dev/net/tun`.
#![allow(clippy::unwrap_used)]

use pontoon_launcher::{netns, read_log, retry};
use pontoon_nemesis::damage::{Damage, damage};
use pontoon_nemesis::disk::Disk;
use pontoon_nemesis::ground::{Ground, sweep};
use pontoon_nemesis::machines::Machines;
use pontoon_nemesis::switch::{Rule, Switch};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::fs::{self, File, OpenOptions};
use std::io::{Read, Write};
use std::net::UdpSocket;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

#[track_caller]
fn await_that(what: &str, mut holds: impl FnMut() -> bool) {
    let (patience, pause) = (Duration::from_secs(20), Duration::from_millis(10));
    retry(patience, pause, || holds().then_some(()).ok_or(what)).unwrap();
}

fn sync_path(path: &Path) {
    File::open(path).unwrap().sync_all().unwrap();
}

#[test]
fn a_power_cut_takes_what_was_not_synced_and_nothing_else() {
    let place = tempfile::tempdir().unwrap();
    let mut disk = Disk::new(place.path(), 1).unwrap();
    let root = disk.mount_point().to_owned();
    let mut kept = File::create(root.join("kept")).unwrap();
    kept.write_all(b"synced").unwrap();
    kept.sync_all().unwrap();
    fs::create_dir(root.join("directory")).unwrap();
    fs::write(root.join("old"), "old").unwrap();
    sync_path(&root.join("old"));
    sync_path(&root);
    // Shorter than a sector, so that nothing of it can stay torn.
    kept.write_all(b" and not").unwrap();
    File::create(root.join("unnamed"))
        .unwrap()
        .sync_all()
        .unwrap();
    fs::write(root.join("new"), "new").unwrap();
    fs::rename(root.join("new"), root.join("old")).unwrap();
    fs::remove_file(root.join("kept")).unwrap();
    drop(kept);
    let cut = disk.lose_unsynced().unwrap();
    assert!(cut.lost >= 4, "{cut:?}");
    let entries = fs::read_dir(&root).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, ["directory", "kept", "old"]);
    assert_eq!(fs::read_to_string(root.join("kept")).unwrap(), "synced");
    assert_eq!(fs::read_to_string(root.join("old")).unwrap(), "old");
}

#[test]
fn what_was_in_a_directory_that_is_durably_gone_does_not_come_back_into_one_of_its_name() {
    let place = tempfile::tempdir().unwrap();
    let mut disk = Disk::new(place.path(), 9).unwrap();
    let root = disk.mount_point().to_owned();
    let directory = root.join("directory");
    let write = |text: &str| {
        fs::create_dir(&directory).unwrap();
        let path = directory.join("file");
        fs::write(&path, text).unwrap();
        sync_path(&path);
        sync_path(&directory);
        sync_path(&root);
    };
    write("old");
    fs::remove_dir_all(&directory).unwrap();
    sync_path(&root);
    write("new");
    disk.lose_unsynced().unwrap();
    assert_eq!(fs::read_to_string(directory.join("file")).unwrap(), "new");
    fs::remove_dir_all(&directory).unwrap();
    disk.exchange().unwrap();
    disk.lose_unsynced().unwrap();
    assert_eq!(fs::read_dir(&root).unwrap().count(), 0);
}

#[test]
fn some_power_cuts_tear_a_write_at_a_sector() {
    let place = tempfile::tempdir().unwrap();
    let mut disk = Disk::new(place.path(), 2).unwrap();
    let path = disk.mount_point().join("file");
    fs::write(&path, vec![b'a'; 4_096]).unwrap();
    sync_path(&path);
    sync_path(disk.mount_point());
    let mut torn = 0;
    for _ in 0..40 {
        let file = OpenOptions::new().write(true).open(&path).unwrap();
        std::os::unix::fs::FileExt::write_all_at(&file, &[b'b'; 4_096], 0).unwrap();
        drop(file);
        disk.lose_unsynced().unwrap();
        let found = fs::read(&path).unwrap();
        let stayed = found.iter().filter(|byte| **byte == b'b').count();
        assert_eq!((found.len(), stayed % 512), (4_096, 0));
        torn += usize::from(stayed > 0 && stayed < 4_096);
        fs::write(&path, vec![b'a'; 4_096]).unwrap();
        sync_path(&path);
    }
    assert!(torn > 0);
}

#[test]
fn a_failed_sync_is_not_made_good_by_the_next() {
    let place = tempfile::tempdir().unwrap();
    let mut disk = Disk::new(place.path(), 3).unwrap();
    let path = disk.mount_point().join("file");
    let mut file = File::create(&path).unwrap();
    file.sync_all().unwrap();
    sync_path(disk.mount_point());
    file.write_all(b"lost").unwrap();
    disk.wishes().fail_syncs(true);
    assert!(file.sync_all().is_err());
    disk.wishes().heal();
    file.sync_all().unwrap();
    drop(file);
    assert_eq!(disk.wishes().injected(), 1);
    disk.lose_unsynced().unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"");
}

#[test]
fn a_full_disk_and_a_failing_one_say_so_until_healed() {
    let place = tempfile::tempdir().unwrap();
    let disk = Disk::new(place.path(), 4).unwrap();
    let path = disk.mount_point().join("file");
    let code = |result: std::io::Result<()>| result.unwrap_err().raw_os_error().unwrap();
    disk.wishes().full(true);
    assert_eq!(code(fs::write(&path, "x")), nix::libc::ENOSPC);
    disk.wishes().heal();
    disk.wishes().fail_writes(true);
    assert_eq!(code(fs::write(&path, "x")), nix::libc::EIO);
    disk.wishes().heal();
    disk.wishes().slow_syncs(Duration::from_millis(50));
    let mut file = File::create(&path).unwrap();
    file.write_all(b"x").unwrap();
    let before = Instant::now();
    file.sync_all().unwrap();
    assert!(before.elapsed() >= Duration::from_millis(50));
}

/// A socket in a network namespace.
fn socket(namespace: &str, address: &'static str) -> UdpSocket {
    let socket = netns::inside(&netns::file(namespace), || UdpSocket::bind(address)).unwrap();
    socket
        .set_read_timeout(Some(Duration::from_millis(300)))
        .unwrap();
    socket
}

/// Waits for a datagram that must come. It skips late greetings, which have the number 1.
#[track_caller]
fn await_datagram(socket: &UdpSocket, number: u8) {
    let (since, mut buffer) = (Instant::now(), [0; 8]);
    while socket.recv(&mut buffer).is_err() || buffer[0] == 1 {
        assert!(
            since.elapsed() < Duration::from_secs(20),
            "{number} is lost"
        );
    }
    assert_eq!(buffer[0], number);
}

/// Waits until the switch has applied its rule to another frame.
#[track_caller]
fn await_stopped(switch: &Switch, before: u64) {
    await_that("a frame is stopped", || switch.stopped() != before);
}

#[test]
fn the_switch_carries_cuts_one_way_delays_doubles_and_holds() {
    let parent = tempfile::tempdir().unwrap();
    let ground = Ground::new(parent.path(), "switch").unwrap();
    let namespaces = [
        ground.namespace("a").unwrap(),
        ground.namespace("b").unwrap(),
    ];
    let switch = Switch::new(&namespaces, 5).unwrap();
    let (a, b) = (
        socket(&namespaces[0], "10.77.0.1:7000"),
        socket(&namespaces[1], "10.77.0.2:7000"),
    );
    let mut buffer = [0; 8];
    let set_to_b = |rule: Rule| switch.set(0, 1, rule);
    let to_b = |byte: u8| assert_eq!(a.send_to(&[byte], "10.77.0.2:7000").unwrap(), 1);
    let to_a = |byte: u8| assert_eq!(b.send_to(&[byte], "10.77.0.1:7000").unwrap(), 1);
    // Until both know each other's hardware address, datagrams may be lost.
    let met = (0..20).any(|_| {
        to_b(1);
        to_a(1);
        b.recv(&mut buffer).is_ok() && a.recv(&mut buffer).is_ok()
    });
    assert!(met);
    while b.recv(&mut buffer).is_ok() || a.recv(&mut buffer).is_ok() {}
    set_to_b(Rule {
        cut: true,
        ..Rule::default()
    });
    let stopped = switch.stopped();
    to_b(2);
    to_a(3);
    await_stopped(&switch, stopped);
    assert!(b.recv(&mut buffer).is_err() || buffer[0] == 1);
    await_datagram(&a, 3);
    set_to_b(Rule {
        delay: Duration::from_millis(100),
        duplicate_percent: 100.0,
        ..Rule::default()
    });
    let before = Instant::now();
    to_b(4);
    await_datagram(&b, 4);
    assert!(before.elapsed() >= Duration::from_millis(100));
    await_datagram(&b, 4);
    set_to_b(Rule {
        hold: true,
        ..Rule::default()
    });
    let stopped = switch.stopped();
    to_b(5);
    await_stopped(&switch, stopped);
    assert!(b.recv(&mut buffer).is_err());
    switch.heal();
    await_datagram(&b, 5);
    assert!(switch.stopped() >= 3);
}

#[test]
fn what_a_killed_run_left_is_removed_by_the_next_and_nothing_else() {
    let parent = tempfile::tempdir().unwrap();
    let mut gone = Command::new("true").spawn().unwrap();
    let (dead, mine) = (gone.id(), std::process::id());
    gone.wait().unwrap();
    let left = format!("pontoon-chaos-{dead}-left");
    let own = format!("pontoon-chaos-{mine}-own");
    for name in [&left, &own] {
        fs::create_dir(parent.path().join(name)).unwrap();
        netns::create(name).unwrap();
    }
    sweep(parent.path()).unwrap();
    assert!(!netns::file(&left).exists() && !parent.path().join(&left).exists());
    assert!(netns::file(&own).exists() && parent.path().join(&own).exists());
    netns::remove(&own).unwrap();
}

#[test]
fn a_machine_runs_pauses_and_loses_power_and_leaves_nothing() {
    let parent = tempfile::tempdir().unwrap();
    let mut machines = Machines::new(parent.path(), "machines", 1, 6).unwrap();
    let directory = machines.directory().to_owned();
    let script = "while :; do date +%s >> \"$0\"; sleep 0.05; done".to_owned();
    let path = machines.machine(0).disk().mount_point().join("ticks");
    let arguments = ["-c".to_owned(), script, path.display().to_string()];
    let machine = machines.machine_mut(0);
    machine.clock = "+7200s".to_owned();
    machine.start(Path::new("/bin/sh"), &arguments).unwrap();
    let has_ticked = || match read_log(&path).lines().count() {
        0 | 1 => Err(machine.program.log()),
        _ => Ok(()),
    };
    retry(
        Duration::from_secs(20),
        Duration::from_millis(20),
        has_ticked,
    )
    .unwrap();
    let told: u64 = read_log(&path).lines().next().unwrap().parse().unwrap();
    let true_time = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap()
        .as_secs();
    assert!(
        told > true_time + 7_000,
        "{told} is not two hours after {true_time}"
    );
    assert!(machine.has_another_clock());
    machine.pause();
    await_that("it is paused", || machine.is_paused());
    machine.resume();
    assert!(machine.program.is_running());
    let cut = machines.cut_power(&[0]).unwrap();
    assert!(cut.lost > 0 && !path.exists());
    assert!(!machines.machine_mut(0).program.is_running());
    drop(machines);
    assert!(!directory.exists());
}

#[test]
fn damage_is_done_where_it_was_asked_for() {
    let place = tempfile::tempdir().unwrap();
    fs::create_dir(place.path().join("log")).unwrap();
    fs::write(place.path().join("log/1"), vec![7; 10_000]).unwrap();
    fs::write(place.path().join("other"), vec![7; 10_000]).unwrap();
    let mut random = StdRng::seed_from_u64(8);
    for kind in [Damage::FlipBit, Damage::ZeroBlock, Damage::Truncate] {
        let before = fs::read(place.path().join("log/1")).unwrap();
        let story = damage(place.path(), &["log/"], kind, &mut random)
            .unwrap()
            .unwrap();
        assert!(story.starts_with("log/1"), "{story}");
        assert_ne!(fs::read(place.path().join("log/1")).unwrap(), before);
    }
    assert_eq!(
        fs::read(place.path().join("other")).unwrap(),
        vec![7; 10_000]
    );
    assert_eq!(
        damage(place.path(), &["nothing"], Damage::FlipBit, &mut random).unwrap(),
        None
    );
}

#[test]
fn a_power_cut_does_not_wait_for_another_mount_namespace_that_has_the_disk() {
    let place = tempfile::tempdir().unwrap();
    let mut disk = Disk::new(place.path(), 1).unwrap();
    let mut other = Command::new("unshare")
        .args(["--mount", "sh", "-c", "echo; exec sleep 60"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    other.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    disk.lose_unsynced().unwrap();
    other.kill().unwrap();
    assert_eq!(other.wait().unwrap().code(), None, "it had ended by itself");
}

#[test]
fn a_program_that_exceeds_its_machines_memory_is_killed_and_counted() {
    let parent = tempfile::tempdir().unwrap();
    let mut machines = Machines::new(parent.path(), "memory", 1, 1).unwrap();
    machines.cap_memory(32 << 20).unwrap();
    let machine = machines.machine_mut(0);
    // dd keeps one block in memory.
    for (block, kills) in [("bs=1M", 0), ("bs=128M", 1)] {
        let arguments = ["if=/dev/zero", "of=/dev/null", "count=1", block].map(str::to_owned);
        machine.start(Path::new("dd"), &arguments).unwrap();
        await_that("dd ends", || machine.program.ended().is_some());
        assert_eq!(machine.oom_kills().min(1), kills, "{block}");
    }
}

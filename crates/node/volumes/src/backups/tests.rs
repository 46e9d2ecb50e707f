//! Copies of real volumes under writes. They need root, as volumes with a size do.
#![allow(clippy::unwrap_used)]

use super::copy::{Backup, Hooks};
use super::error::JobError;
use super::freeze::Freeze;
use super::scratch::{self, Scratch};
use crate::limits::{BACKUP_NICENESS, BACKUP_SMALL_CHANGE_FILES_COUNT};
use crate::local::LocalVolumes;
use crate::local::loan::Loan;
use pontoon_repository::{Progress, Repository, S3Access, Snapshot, Target};
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

const LONG: Duration = Duration::from_secs(600);

struct Node {
    loan: Option<Loan>,
    volumes: LocalVolumes,
    agent: PathBuf,
    home: tempfile::TempDir,
}

/// Writes a file before the moment, and another after it.
struct Notes(PathBuf);

impl Hooks for Notes {
    fn before(&mut self) -> Result<bool, JobError> {
        Ok(fs::write(self.0.join("before"), "").map(|()| true)?)
    }

    fn after(&mut self) {
        fs::write(self.0.join("after"), "").unwrap();
    }
}

impl Node {
    fn new(bytes: Option<u64>, prepare: impl FnOnce(&Path)) -> Self {
        let home = tempfile::tempdir().unwrap();
        let agent = home.path().join("agent");
        fs::create_dir(&agent).unwrap();
        prepare(&agent);
        let volumes = LocalVolumes::new(&agent);
        let refusal = volumes.make("a", bytes).unwrap();
        assert_eq!(refusal, None, "this test needs root and loop devices");
        Self {
            loan: Some(volumes.borrow("a").unwrap()),
            volumes,
            agent,
            home,
        }
    }

    fn with_image() -> Self {
        Self::new(Some(64 << 20), |_| ())
    }

    fn loan(&self) -> &Loan {
        self.loan.as_ref().unwrap()
    }

    fn mount_point(&self) -> &Path {
        self.loan().file_system.as_deref().unwrap()
    }

    /// Thaws it too.
    fn was_frozen(&self) -> bool {
        let mut thaw = Command::new("fsfreeze");
        let thawed = thaw.arg("--unfreeze").arg(self.mount_point()).output();
        thawed.unwrap().status.success()
    }

    fn repository(&self) -> Repository {
        let path = self.home.path().join("target");
        let target = Target::parse(path.to_str().unwrap(), S3Access::default()).unwrap();
        target.prepare().unwrap();
        Repository::open_or_create(target.store("a").unwrap(), "words").unwrap()
    }

    fn back_up(&self, repository: &Repository, limit: Duration) -> (Snapshot, Option<String>) {
        let loan = self.loan();
        for note in ["before", "after"] {
            let _ = fs::remove_file(loan.data.join(note));
        }
        let backup = Backup {
            repository,
            progress: &Progress::default(),
            data: &loan.data,
            own_file_system: loan.file_system.as_deref(),
            is_subvolume: loan.is_subvolume,
            freeze_timeout: limit,
            scratch: &Scratch::new(&self.agent, "job").unwrap(),
            room: &self.volumes.room,
            world: &pontoon_world::World::real(),
            host: "node",
            tags: Vec::new(),
        };
        let (snapshot, why_not) = backup.run(&mut Notes(loan.data.clone())).unwrap();
        (snapshot, why_not.map(|it| it.to_string()))
    }

    /// Runs `work` while a counter is synced to the first file of the volume, and then to the last.
    fn under_writes<T>(&self, work: impl FnOnce() -> T) -> T {
        struct Done<'a>(&'a AtomicBool);
        impl Drop for Done<'_> {
            fn drop(&mut self) {
                self.0.store(true, Relaxed);
            }
        }
        let files = ["a", "z"].map(|name| File::create(self.loan().data.join(name)).unwrap());
        let write = |count: u64| {
            for file in &files {
                file.write_all_at(&count.to_le_bytes(), 0).unwrap();
                file.sync_data().unwrap();
            }
        };
        write(1);
        let done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let _done = Done(&done);
            scope.spawn(|| (2..).take_while(|_| !done.load(Relaxed)).for_each(write));
            work()
        })
    }

    fn assert_one_moment(&self, repository: &Repository, snapshot: &Snapshot) {
        let copy = tempfile::tempdir_in(self.home.path()).unwrap();
        (repository.restore_directory(&snapshot.id, copy.path(), &Progress::default())).unwrap();
        let read = |name| fs::read(copy.path().join(name)).unwrap();
        let [first, last] = ["a", "z"].map(|it| u64::from_le_bytes(read(it).try_into().unwrap()));
        assert!(
            last > 0 && (last..=last + 1).contains(&first),
            "{first} {last}"
        );
        assert!(copy.path().join("before").exists() && !copy.path().join("after").exists());
        assert_eq!(fs::read_dir(self.agent.join("backups")).unwrap().count(), 0);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(mount_point) = self.loan.take().and_then(|loan| loan.file_system) {
            super::freeze::thaw(&mount_point);
        }
        let _ = self.volumes.delete("a");
        let _ = rustix::mount::unmount(&self.agent, rustix::mount::UnmountFlags::DETACH);
    }
}

fn run(program: &str, arguments: &[&str], last: &Path) {
    let output = Command::new(program).args(arguments).arg(last).output();
    assert!(
        output.as_ref().is_ok_and(|it| it.status.success()),
        "{output:?}"
    );
}

#[test]
fn a_volume_under_writes_is_copied_at_one_moment_or_the_result_says_why_not() {
    let node = Node::with_image();
    for number in 0..=BACKUP_SMALL_CHANGE_FILES_COUNT {
        File::create(node.loan().data.join(format!("m{number}"))).unwrap();
    }
    let repository = node.repository();
    node.under_writes(|| {
        let (snapshot, why_not) = node.back_up(&repository, LONG);
        assert_eq!((why_not, snapshot.tags.len()), (None, 0));
        node.assert_one_moment(&repository, &snapshot);
        let (snapshot, why_not) = node.back_up(&repository, Duration::from_millis(1));
        assert!(why_not.unwrap().ends_with("in a freeze of 1ms"));
        assert_eq!(snapshot.tags, ["not-at-one-moment"]);
    });
}

#[test]
fn a_volume_on_the_hosts_file_system_is_of_one_moment_only_while_it_stands_still() {
    let node = Node::new(None, |agent| run("mount", &["-t", "tmpfs", "tmpfs"], agent));
    assert_eq!(node.loan().file_system, None);
    let repository = node.repository();
    // On a busy machine the writer can stand still too.
    let attempt = |_| {
        let (snapshot, why_not) = node.back_up(&repository, LONG);
        if why_not.is_none() {
            node.assert_one_moment(&repository, &snapshot);
        }
        why_not
    };
    let why_not = node.under_writes(|| (0..20).find_map(attempt));
    assert!(
        why_not
            .unwrap()
            .ends_with("no file system of its own to freeze")
    );
    let (snapshot, why_not) = node.back_up(&repository, LONG);
    assert_eq!(why_not, None);
    node.assert_one_moment(&repository, &snapshot);
}

#[test]
fn a_subvolume_of_btrfs_is_copied_from_a_snapshot() {
    let node = Node::new(Some(64 << 20), |agent| {
        let disk = agent.with_file_name("disk");
        File::create(&disk).unwrap().set_len(256 << 20).unwrap();
        run("mkfs.btrfs", &["--quiet"], &disk);
        run("mount", &["-o", "loop", disk.to_str().unwrap()], agent);
        run("btrfs", &["quota", "enable"], agent);
    });
    assert!(node.loan().is_subvolume && node.loan().file_system.is_none());
    let repository = node.repository();
    let (snapshot, why_not) = node.under_writes(|| node.back_up(&repository, LONG));
    assert_eq!(why_not, None);
    node.assert_one_moment(&repository, &snapshot);
}

#[test]
fn a_freeze_ends_whoever_dies_or_hangs() {
    let node = Node::with_image();
    let write = || fs::write(node.loan().data.join("row"), "1").unwrap();

    let hanging = Freeze::begin(node.mount_point(), Duration::from_millis(50)).unwrap();
    write();
    assert_eq!(
        hanging.end().unwrap_err().kind(),
        std::io::ErrorKind::TimedOut
    );

    // The death of the agent closes this pipe.
    let mut orphan = Freeze::begin(node.mount_point(), LONG).unwrap();
    assert!(Freeze::begin(node.mount_point(), LONG).is_err());
    orphan.warden.stdin = None;
    write();
    orphan.end().unwrap();

    let mut unguarded = Freeze::begin(node.mount_point(), LONG).unwrap();
    unguarded.warden.kill().unwrap();
    assert!(unguarded.end().is_err() && !node.was_frozen());

    // The next agent starts while nobody is left to thaw.
    let scratch = Scratch::new(&node.agent, "job").unwrap();
    let mut abandoned = Vec::new();
    let outcome = scratch.frozen(node.mount_point(), LONG, || {
        abandoned = scratch::thaw_abandoned(&node.agent);
        assert!(!node.was_frozen());
    });
    assert!(outcome.is_err(), "a freeze that another ended is no moment");
}

#[test]
fn only_the_threads_of_a_job_have_a_low_priority() {
    let niceness = || rustix::process::getpriority_process(Some(rustix::thread::gettid())).unwrap();
    let before = niceness();
    let within = super::threads::gently(|| std::thread::spawn(niceness).join().unwrap());
    assert_eq!((within, niceness()), (before.max(BACKUP_NICENESS), before));
}

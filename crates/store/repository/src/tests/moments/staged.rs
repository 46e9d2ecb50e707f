//! Files that are staged while they change, and patched afterwards.

use super::*;
use crate::backup::cutoff::Cutoff;
use crate::backup::staged::{Pass, StageError, StagedBackup};
use crate::backup::staging::{Medium, StagingSpace};
use rustix::fs::{FallocateFlags, MemfdFlags, fallocate, memfd_create};
use std::cell::{Cell, RefCell};
use std::os::unix::fs::FileExt;

const MIB: u64 = 1 << 20;

struct Space {
    /// By medium.
    limits: [u64; 2],
    files: RefCell<Vec<(Medium, Arc<fs::File>)>>,
}

impl StagingSpace for Space {
    fn create(&self, medium: Medium) -> std::io::Result<Arc<fs::File>> {
        let file = Arc::new(match medium {
            Medium::Disk => aside(),
            Medium::Memory => memfd_create("staging", MemfdFlags::CLOEXEC)?.into(),
        });
        self.files.borrow_mut().push((medium, Arc::clone(&file)));
        Ok(file)
    }

    fn spare_bytes(&self, medium: Medium) -> u64 {
        self.limits[medium as usize].saturating_sub(self.used(medium))
    }
}

impl Space {
    fn new(disk: u64, memory: u64) -> Self {
        Self {
            limits: [disk, memory],
            files: RefCell::default(),
        }
    }

    fn used(&self, medium: Medium) -> u64 {
        let files = self.files.borrow();
        let files = files.iter().filter(|it| it.0 == medium);
        files
            .map(|it| it.1.metadata().unwrap().blocks() * 512)
            .sum()
    }

    fn pass(&self) -> Pass<'_> {
        Pass {
            space: self,
            threads: 2,
            may_continue: &always,
        }
    }
}

fn always() -> bool {
    true
}

fn begin(rig: &Rig) -> StagedBackup {
    StagedBackup::new(rig.begin())
}

/// Stages once more, and sees that the snapshot has the directory as it is now.
fn assert_captures(rig: &Rig, mut backup: StagedBackup, space: &Space) {
    rig.rule(|_, _, _| panic!("a pause must not wait for the target"));
    backup.stage(&Cutoff::never(), &space.pass()).unwrap();
    backup.verify(&space.pass()).unwrap();
    rig.heal();
    let expected = describe(&rig.data);
    fs::remove_dir_all(&rig.data).unwrap();
    backup.store_staged(&now()).unwrap();
    assert_eq!(rig.restore(&backup.publish().unwrap()).unwrap(), expected);
}

#[test]
fn every_kind_of_change_is_patched_on_disk_and_in_memory() {
    for space in [Space::new(64 * MIB, 0), Space::new(0, 64 * MIB)] {
        let rig = Rig::new();
        rig.write("cold", "1");
        let mut backup = begin(&rig);
        backup.store_settled(&Cutoff::at(settle())).unwrap();
        for name in "patched grown outgrown shrunk regrown punched renamed removed".split(' ') {
            rig.write(name, noise(1, 200_000));
        }
        backup.stage(&Cutoff::at(settle()), &space.pass()).unwrap();
        assert_eq!(backup.bytes_to_compare(), 0);
        rig.open("regrown").set_len(10).unwrap();
        backup.stage(&Cutoff::never(), &space.pass()).unwrap();

        for (name, at) in [
            ("patched", 4095),
            ("patched", 199_998),
            ("grown", 300_000),
            ("outgrown", 3 * MIB),
            ("regrown", 190_000),
        ] {
            rig.open(name).write_all_at(b"xy", at).unwrap();
        }
        rig.open("shrunk").set_len(5000).unwrap();
        let punch = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        fallocate(rig.open("punched"), punch, 8192, 100_000).unwrap();
        fs::remove_file(rig.data.join("removed")).unwrap();
        rig.write("new/empty", "");
        fs::rename(rig.data.join("renamed"), rig.data.join("new/name")).unwrap();
        fs::hard_link(rig.data.join("patched"), rig.data.join("link")).unwrap();
        assert!(matches!(
            backup.verify(&space.pass()),
            Err(StageError::Changed)
        ));
        assert_captures(&rig, backup, &space);
    }
}

#[test]
fn files_may_shrink_and_vanish_and_a_pass_may_end_at_any_step() {
    for step in 0..10 {
        let (rig, space) = (Rig::new(), Space::new(64 * MIB, 0));
        for name in ["a/removed", "b", "c"] {
            rig.write(name, noise(1, 140_000));
        }
        let (mut backup, calls) = (begin(&rig), Cell::new(0));
        let disturb = || {
            if calls.replace(calls.get() + 1) == step {
                fs::remove_dir_all(rig.data.join("a")).unwrap();
                rig.open("b").set_len(1).unwrap();
            }
            true
        };
        let mut pass = space.pass();
        pass.may_continue = &disturb;
        backup.stage(&Cutoff::never(), &pass).unwrap();

        rig.write("c", noise(2, 140_000));
        calls.set(0);
        let interrupt = || calls.replace(calls.get() + 1) < step;
        pass.may_continue = &interrupt;
        let _ = backup.stage(&Cutoff::at(settle()), &pass);
        assert_captures(&rig, backup, &space);
    }
}

#[test]
fn a_difference_is_found_although_the_times_are_the_same() {
    let (rig, space) = (Rig::new(), Space::new(MIB, 0));
    rig.write("mapped", "1");
    let mut backup = begin(&rig);
    backup.stage(&Cutoff::never(), &space.pass()).unwrap();
    // It stands for a write to a dirty page of the file.
    space.files.borrow()[0].1.write_all_at(b"2", 0).unwrap();
    assert!(matches!(
        backup.verify(&space.pass()),
        Err(StageError::Changed)
    ));
    assert_captures(&rig, backup, &space);
}

#[test]
fn holes_take_no_space_and_reach_no_limit_on_the_size_of_a_file() {
    let (rig, space) = (Rig::new(), Space::new(MIB, 0));
    for name in (0..10).map(|it: u8| it.to_string()) {
        rig.write(&name, "first");
        rig.open(&name).write_all_at(b"last", 2 << 40).unwrap();
    }
    let mut backup = begin(&rig);
    backup.stage(&Cutoff::never(), &space.pass()).unwrap();
    backup.verify(&space.pass()).unwrap();
    assert!(space.used(Medium::Disk) < MIB);
}

#[test]
fn a_file_that_outgrows_the_disk_moves_to_memory_if_that_has_space() {
    let (rig, space) = (Rig::new(), Space::new(MIB, 2 * MIB));
    let mut backup = begin(&rig);
    for (kib, medium) in [
        (800, Some(Medium::Disk)),
        (1500, Some(Medium::Memory)),
        (2500, None),
    ] {
        rig.write("table", vec![1_u8; kib << 10]);
        let staged = backup.stage(&Cutoff::never(), &space.pass());
        assert_eq!(matches!(staged, Err(StageError::NoSpace)), medium.is_none());
        for it in [Medium::Disk, Medium::Memory] {
            assert_eq!(space.used(it) > MIB / 2, medium == Some(it), "{kib} {it:?}");
        }
    }
    assert!(backup.store_staged(&now()).is_err());
}

#[test]
fn a_change_that_stages_no_file_is_captured_too() {
    use std::os::unix::fs::{PermissionsExt, symlink};
    let changes: [fn(&Path) -> std::io::Result<()>; 5] = [
        |_| Ok(()),
        |data| fs::remove_file(data.join("a/b")),
        |data| fs::create_dir(data.join("a/c")),
        |data| symlink("a", data.join("link")),
        |data| fs::set_permissions(data.join("a"), fs::Permissions::from_mode(0o700)),
    ];
    for change in changes {
        let rig = Rig::new();
        rig.write("a/b", "1");
        let mut backup = begin(&rig);
        backup.store_settled(&Cutoff::at(settle())).unwrap();
        change(&rig.data).unwrap();
        assert_captures(&rig, backup, &Space::new(0, 0));
    }
}

//! The RAID 1, through sysfs (`Documentation/admin-guide/md.rst`). Its metadata is external, so md
//! writes nothing of its own within the volume.
//!
//! md takes all members to be in sync for the whole term: a leg without a replica discards its
//! writes. md's own recovery stays frozen, which also keeps mdadm's monthly check away.

use super::{Owner, attribute, entries, loop_device, nbd, read, users, write};
use crate::bitmap::region_bytes;
use crate::image::{Padding, read_aligned};
use crate::limits::{
    BITMAP_PERIOD_SECONDS, DIRTY_PERCENT, KERNEL_BUSY_WAIT, KERNEL_POLL, SECTOR_BYTES,
};
use bytes::Bytes;
use parking_lot::Mutex;
use pontoon_replication::internal::Epoch;
use rustix::fs::{Mode, OFlags};
use std::fmt::Display;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::{fs::FileExt as _, net::UnixStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread::sleep;
use std::time::Instant;

pub(crate) struct Array {
    owner: Owner,
    name: String,
    /// The loop device, then the legs.
    members: Vec<String>,
    /// The kernel's ends of the legs.
    legs: Vec<UnixStream>,
    /// The members' attribute `state`, which each flush reads.
    states: Vec<File>,
    /// Whether the loop device bypasses the page cache.
    pub(crate) is_direct: bool,
    is_stopped: AtomicBool,
    /// md does one of drain, growth and stop at a time.
    turn: Mutex<()>,
}

impl Array {
    /// Somebody must serve the other ends of `legs` already, because the kernel reads new devices.
    pub(crate) fn assemble(
        owner: Owner,
        term: Epoch,
        (bytes, padding): (u64, Option<Padding>),
        legs: Vec<UnixStream>,
    ) -> io::Result<Self> {
        let mut members = vec![loop_device::attach(&owner.image)?];
        for socket in &legs {
            members.push(nbd::connect(
                &owner,
                socket,
                padding.map_or(bytes, Padding::end),
            )?);
        }
        let mut array = Self {
            name: format!("{}{:x}", owner.tag, term.0),
            owner,
            is_direct: loop_device::is_direct(&members[0])?,
            members,
            legs,
            states: Vec::new(),
            is_stopped: AtomicBool::new(false),
            turn: Mutex::default(),
        };
        array.start(bytes)?;
        let states = array
            .members
            .iter()
            .map(|it| File::open(array.at(&format!("dev-{it}/state"))));
        array.states = states.collect::<io::Result<_>>()?;
        Ok(array)
    }

    fn start(&self, bytes: u64) -> io::Result<()> {
        write(
            Path::new("/sys/module/md_mod/parameters/new_array"),
            &self.name,
        )?;
        self.set("metadata_version", "external:pontoon")?;
        self.set("level", "raid1")?;
        self.set("raid_disks", self.members.len())?;
        for (slot, member) in self.members.iter().enumerate() {
            self.set("new_dev", read(&attribute(member, "dev"))?)?;
            self.set(&format!("dev-{member}/slot"), slot)?;
            if slot > 0 {
                self.set(&format!("dev-{member}/state"), "writemostly")?;
            }
        }
        self.set_size(bytes)?;
        self.set("array_state", "active")?;
        self.set("safe_mode_delay", 0)?;
        self.set("sync_action", "frozen")?;
        self.set("fail_last_dev", 1)?;
        write(&attribute(&self.name, "bdi/max_ratio"), DIRTY_PERCENT)?;
        // Before Linux 6.2, the share counts only while the node has many dirty pages.
        let strict_limit = attribute(&self.name, "bdi/strict_limit");
        if strict_limit.exists() {
            write(&strict_limit, 1)?;
        }
        // No page changes between two copies.
        write(&attribute(&self.name, "queue/stable_writes"), 1)
    }

    /// Added space is zeros in every image, so it needs no resync.
    fn set_size(&self, bytes: u64) -> io::Result<()> {
        for member in &self.members {
            self.set(&format!("dev-{member}/size"), bytes >> 10)?;
        }
        self.set("component_size", bytes >> 10)?;
        self.set("resync_start", "none")
    }

    /// Gives the offset at which md writes its bitmap from here on, if this kernel has one.
    pub(crate) fn add_bitmap(
        &self,
        bytes: u64,
        padding: Option<Padding>,
    ) -> io::Result<Option<u64>> {
        let Some(offset) = padding.map(Padding::bitmap) else {
            return Ok(None);
        };
        let is_added = self.thawed(|| {
            self.set("bitmap/metadata", "external")?;
            self.set("bitmap/chunksize", region_bytes(bytes))?;
            self.set("bitmap/time_base", BITMAP_PERIOD_SECONDS)?;
            self.set(
                "bitmap/location",
                format_args!("+{}", offset / SECTOR_BYTES),
            )
        })?;
        Ok(is_added.ok().map(|()| offset))
    }

    /// md changes no bitmap while its recovery is frozen. There is nothing to recover.
    fn thawed<T>(&self, work: impl FnOnce() -> T) -> io::Result<T> {
        self.set("sync_action", "idle")?;
        let result = work();
        self.set("sync_action", "frozen").map(|()| result)
    }

    pub(crate) fn path(&self) -> PathBuf {
        Path::new("/dev").join(&self.name)
    }

    /// Gives a function that kills the volume's users. It waits neither for md nor for IO.
    pub(crate) fn fence(&self) -> impl Fn() -> io::Result<()> + use<> {
        let array = attribute(&self.name, "");
        move || {
            users::kill(&array).or_else(|error| if array.exists() { Err(error) } else { Ok(()) })
        }
    }

    /// A rule of udev may give the legs an IO scheduler at any time.
    pub(crate) fn heed_schedulers(&self) -> io::Result<()> {
        let mut legs = self.members[1..].iter().zip(&self.legs);
        legs.try_for_each(|(name, socket)| nbd::heed_scheduler(name, socket))
    }

    /// Whether a container has the volume.
    pub(crate) fn has_users(&self) -> bool {
        users::has_any(&attribute(&self.name, ""))
    }

    fn at(&self, name: &str) -> PathBuf {
        attribute(&self.name, "md").join(name)
    }

    fn set(&self, name: &str, value: impl Display) -> io::Result<()> {
        let began = Instant::now();
        loop {
            match write(&self.at(name), &value) {
                Err(error)
                    if error.kind() == ErrorKind::ResourceBusy
                        && began.elapsed() < KERNEL_BUSY_WAIT =>
                {
                    sleep(KERNEL_POLL)
                }
                done => return done,
            }
        }
    }

    /// Fails if md has lost a write or a member. It does not block.
    pub(crate) fn check_members(&self) -> io::Result<()> {
        for (member, file) in self.members.iter().zip(&self.states) {
            let mut state = [0; 256];
            let length = match file.read_at(&mut state, 0) {
                Err(_) if self.is_stopped.load(SeqCst) => continue,
                length => length?,
            };
            let state = String::from_utf8_lossy(&state[..length]);
            if state.contains("faulty") || state.contains("write_error") {
                return Err(io::Error::other(format!(
                    "md reports {member} as {}",
                    state.trim()
                )));
            }
        }
        Ok(())
    }

    /// See [`resume`].
    pub(crate) fn resume(&self) {
        if !self.is_stopped.load(SeqCst) {
            resume(&attribute(&self.name, ""));
        }
    }

    /// Returns when all members have finished every request that began before. md suspends the
    /// array to set this attribute, whose value stays the same.
    pub(crate) fn drain(&self) -> io::Result<()> {
        let _turn = self.turn.lock();
        self.set("suspend_lo", 0)
    }

    /// What the local disk cannot read, md reads from a leg and writes again. If that does not help,
    /// it fails the member.
    pub(crate) fn read(&self, bytes: Range<u64>) -> io::Result<Bytes> {
        let flags = OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC;
        read_aligned(
            &rustix::fs::open(self.path(), flags, Mode::empty())?.into(),
            bytes,
        )
    }

    /// Holds all writes back until [`Array::release`], and removes the bitmap.
    ///
    /// In Linux 6.12 a resize waits for the leg's requests, with a lock that a disconnect needs. If
    /// the term ended then, both would wait for ever.
    pub(crate) fn hold(&self, bytes: u64) -> io::Result<()> {
        let _turn = self.turn.lock();
        self.set("suspend_hi", bytes / SECTOR_BYTES)?;
        match read(&self.at("bitmap/location")) {
            Ok(location) if location != "none" => {
                self.thawed(|| self.set("bitmap/location", "none"))?
            }
            _ => Ok(()),
        }
    }

    /// Call it within [`Array::hold`].
    pub(crate) fn grow(&self, bytes: u64, padding: Option<Padding>) -> io::Result<()> {
        let _turn = self.turn.lock();
        loop_device::follow_size(&self.members[0])?;
        for leg in &self.members[1..] {
            nbd::resize(&self.owner, leg, padding.map_or(bytes, Padding::end))?;
        }
        self.set_size(bytes)
    }

    pub(crate) fn release(&self) -> io::Result<()> {
        let _turn = self.turn.lock();
        self.set("suspend_hi", 0)
    }

    /// Stops the array unless it is mounted or open, and tells whether it did.
    pub(crate) fn try_stop(&self) -> io::Result<bool> {
        if is_claimed(&self.path()) {
            return Ok(false);
        }
        let _turn = self.turn.lock();
        self.check_members()?;
        self.is_stopped.store(true, SeqCst);
        let stopped = write(&self.at("array_state"), "clear");
        self.is_stopped.store(stopped.is_ok(), SeqCst);
        match stopped {
            Err(error) if error.kind() == ErrorKind::ResourceBusy => Ok(false),
            stopped => stopped.map(|()| true),
        }
    }
}

/// Whether a file system has the device, in any namespace or in none.
pub(super) fn is_claimed(device: &Path) -> bool {
    rustix::fs::open(device, OFlags::EXCL | OFlags::CLOEXEC, Mode::empty()).is_err()
}

/// A process may have died within [`Array::hold`]. An array that never ran lacks the attribute.
pub(super) fn release_writes(array: &Path) -> io::Result<()> {
    let end = array.join("md/suspend_hi");
    if read(&end).is_ok_and(|it| it != "0") {
        write(&end, 0)?;
    }
    Ok(())
}

/// md holds writes whenever it would update its metadata, until it is told to go on. It does not
/// block, and the caller repeats it.
pub(super) fn resume(array: &Path) {
    let state = array.join("md/array_state");
    if read(&state).is_ok_and(|it| it == "write-pending") {
        drop(write(&state, "active"));
    }
}

/// md reports an error for the last member though it fails it, and for an array that never ran.
pub(super) fn fail_members(array: &Path) {
    let members = entries(&array.join("md"), "dev-").unwrap_or_default();
    for state in ["faulty", "-blocked"] {
        for member in &members {
            drop(write(&member.join("state"), state));
        }
    }
}

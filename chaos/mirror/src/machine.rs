//! One user-mode Linux with its disk. A flush in the guest is a sync of the disk's file.

use crate::limits::{DISK_BYTES, MEMORY_BYTES};
use crate::setup::{KERNEL, NAMES, PROGRAM, SCRATCH, command, execute};
use crate::{drive, guest, network};
use anyhow::{Context as _, Result, ensure};
use nix::sched::{CpuSet, sched_getaffinity};
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use pontoon_nemesis::disk::{Disk, Wishes};
use std::fs::File;
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Stdio};

pub struct Machine {
    node: usize,
    disk: Disk,
    drive: Option<Child>,
    console: File,
    /// It leads the process group of its helpers.
    kernel: Option<Pid>,
}

impl Machine {
    pub fn new(node: usize, seed: u64, out: &Path) -> Result<Self> {
        Ok(Self {
            node,
            disk: Disk::new(&Path::new(SCRATCH).join(NAMES[node]), seed)?,
            console: File::create(out.join(format!("{}.console", NAMES[node])))?,
            drive: None,
            kernel: None,
        })
    }

    pub const fn is_on(&self) -> bool {
        self.kernel.is_some()
    }

    pub fn has_crashed(&self) -> bool {
        let state = self
            .kernel
            .map(|it| waitpid(it, Some(WaitPidFlag::WNOHANG)));
        state.is_some_and(|it| it != Ok(WaitStatus::StillAlive))
    }

    pub fn disk_faults(&self) -> &Wishes {
        self.disk.wishes()
    }

    /// Makes the sector at this offset of its disk unreadable.
    pub fn spoil(&self, offset: u64) -> Result<()> {
        Ok(std::fs::write(
            drive::bad_sector(self.node),
            offset.to_string(),
        )?)
    }

    pub fn has_bad_sector(&self) -> bool {
        Path::new(&drive::bad_sector(self.node)).exists()
    }

    pub fn boot(&mut self, boot: u64) -> Result<()> {
        let node = self.node;
        writeln!(self.console, "==== boot {boot}")?;
        // The file may have changed behind FUSE.
        self.disk.remount()?;
        self.drive = Some(drive::spawn(node, &self.disk.mount_point().join("disk"))?);
        // Legacy terminals and the calibration of delays would take most of the boot.
        // The tick is periodic: the loss of a one-shot timer signal would stop all timers.
        let line = format!(
            "setpriv --bounding-set=-all,+dac_read_search taskset --cpu-list {} \
             {KERNEL}/linux mem={MEMORY_BYTES} rootfstype=hostfs ro quiet highres=off nohz=off \
             lpj=10000000 pty.legacy_count=0 printk.time=1 con=null con0=null,fd:1 ssl=null \
             uml_dir={SCRATCH} {} NODE={node} BOOT={boot} init={PROGRAM} {}",
            self.processor()?,
            network::device(node),
            guest::INIT,
        );
        let kernel = command(&line)
            .env("TMPDIR", SCRATCH)
            .env("LD_LIBRARY_PATH", format!("{KERNEL}/lib"))
            .env("LD_PRELOAD", format!("{KERNEL}/xstate.so"))
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(self.console.try_clone()?)
            .stderr(self.console.try_clone()?)
            .spawn()?;
        self.kernel = Some(Pid::from_raw(kernel.id().try_into()?));
        Ok(())
    }

    pub fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill(self.kernel.context("the machine is off")?, signal)?)
    }

    /// The moment of a power cut: the kernel ends, and no flush that has begun succeeds.
    pub fn halt(&self) -> Result<()> {
        // A guest's process that outlived its kernel would make its system calls on the host.
        killpg(self.kernel.context("the machine is off")?, Signal::SIGKILL)?;
        self.disk.freeze();
        Ok(())
    }

    /// Returns how many unflushed writes the disk has lost.
    pub fn cut_power(&mut self) -> Result<u64> {
        self.end();
        self.disk.wishes().heal();
        Ok(self.disk.lose_unsynced()?.lost)
    }

    /// Gives it a new disk, with the files of a directory. It must be off.
    pub fn format(&self, contents: Option<&str>) -> Result<()> {
        let file = self.file();
        File::create(&file)?.set_len(DISK_BYTES)?;
        let contents = contents.map(|it| format!("-d {it}")).unwrap_or_default();
        // Linux 6.1 mounts no journal whose last commit block is torn and has a checksum.
        execute(&format!(
            "mkfs.ext4 -qF -m 0 -N 256 -O ^metadata_csum -J size=4 {contents} {file}"
        ))
        .map(drop)
    }

    /// Checks its file system, as a boot after disk errors does. It must be off.
    pub fn repair(&mut self) -> Result<()> {
        let output = command("e2fsck -fy").arg(self.file()).output()?;
        self.console.write_all(&output.stdout)?;
        ensure!(
            matches!(output.status.code(), Some(0 | 1)),
            "e2fsck cannot repair the node's disk"
        );
        Ok(())
    }

    /// Takes a crash-consistent copy of the disk while it runs.
    pub fn snapshot(&self, copy: &str) -> Result<()> {
        let drive = self.drive.as_ref().context("the machine is off")?;
        let drive = Pid::from_raw(drive.id().try_into()?);
        kill(drive, Signal::SIGSTOP)?;
        waitpid(drive, Some(WaitPidFlag::WUNTRACED))?;

        execute(&format!("cp {} {copy}", self.file()))?;
        Ok(kill(drive, Signal::SIGCONT)?)
    }

    /// It must be off.
    pub fn restore(&self, snapshot: &str) -> Result<()> {
        Ok(std::fs::rename(snapshot, self.file())?)
    }

    fn file(&self) -> String {
        format!("{}/disk", self.disk.backing().display())
    }

    /// Each system call of a guest switches between two host processes, which is faster on one CPU.
    fn processor(&self) -> Result<usize> {
        let allowed = sched_getaffinity(Pid::from_raw(0))?;
        let processors = (0..CpuSet::count()).filter(|it| allowed.is_set(*it) == Ok(true));
        processors.cycle().nth(self.node).context("no CPU")
    }

    /// The campaign is process 1, so it inherits the kernel's helpers.
    fn end(&mut self) {
        let Some(kernel) = self.kernel.take() else {
            return;
        };

        let _ = killpg(kernel, Signal::SIGKILL);
        if let Some(mut drive) = self.drive.take() {
            let _ = drive.kill().and_then(|()| drive.wait());
        }
        let _ = waitpid(kernel, None);
        while waitpid(Pid::from_raw(-kernel.as_raw()), Some(WaitPidFlag::__WALL)).is_ok() {}
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.end();
    }
}

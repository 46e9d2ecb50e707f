//! Process 1 of a guest. It sets the machine up, and injects the faults that come from inside.

use super::{AGENT, DISK, ROOT, VOLUME, WRITER, bench, connect, kill_role, node, signals, threads};
use crate::drive::{self, DEVICE};
use crate::limits::{
    BALLAST_BYTES, DISK_BYTES, KERNEL_RESERVE_BYTES, POLL_PERIOD, SPARE_MEMORY_BYTES,
};
use crate::messages::{Action, ActionResult, Role, send};
use crate::network::{address, router};
use crate::records::Write;
use crate::setup::{KERNEL, PROGRAM, command, execute, mount_new};
use anyhow::{Context as _, Result, ensure};
use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::mount::{MntFlags, umount2};
use nix::sys::statvfs::statvfs;
use nix::sys::wait::{WaitPidFlag, waitpid};
use parking_lot::Mutex;
use pontoon_mirror::internal::{SUBCOMMAND, check_support};
use std::fs::{self, File};
use std::thread;

const DISK_FILLER: &str = "/run/guest/disk/filler";
const MEMORY_FILLER: &str = "/run/guest/filler";

/// Keeps the reaper from a child that an action waits for.
static CHILDREN: Mutex<()> = Mutex::new(());

pub fn run() -> Result<()> {
    ensure!(std::process::id() == 1, "this is not a guest");
    prepare(node()?)?;
    perform(Action::StartAgent)?;
    thread::spawn(reap);
    let (mut inbox, host) = connect(Role::Init)?;
    loop {
        let result: ActionResult = perform(inbox.receive()?).map_err(|it| format!("{it:#}"));
        send(&host, &result);
    }
}

fn prepare(node: usize) -> Result<()> {
    mount_new("proc", "proc", "/proc", "")?;
    mount_new("sysfs", "sysfs", "/sys", "")?;
    // The boot is quiet, but the console should have what md, NBD and ext4 say.
    fs::write("/proc/sys/kernel/printk", "7")?;
    // Otherwise the kernel forks for each event of a device. Not every kernel has the setting.
    let _ = fs::write("/proc/sys/kernel/hotplug", "\n");
    for module in ["loop.ko", "nbd.ko nbds_max=2", "md-mod.ko", "raid1.ko"] {
        execute(&format!("busybox insmod {KERNEL}/modules/{module}"))?;
    }
    check_support()?;
    // A boost would take half of the spare memory.
    fs::write("/proc/sys/vm/watermark_boost_factor", "0")?;
    fs::write(
        "/proc/sys/vm/min_free_kbytes",
        (KERNEL_RESERVE_BYTES >> 10).to_string(),
    )?;
    mount_new("tmpfs", "tmpfs", ROOT, "size=100%")?;

    execute(&format!(
        "busybox ifconfig vec0 {} netmask 255.255.255.0 up",
        address(node)
    ))?;
    execute(&format!(
        "busybox ip route add default via {}",
        router(node)
    ))?;
    drive::attach(node)?;
    mount_new(
        "ext4",
        format!("/dev/{DEVICE}"),
        DISK,
        "errors=remount-ro,noinit_itable",
    )
}

fn reap() {
    loop {
        let began = std::time::Instant::now();
        thread::sleep(POLL_PERIOD);
        // It tells a frozen guest from a mirror process that is late.
        if began.elapsed().as_secs() > 0 {
            eprintln!("init: the guest stood still for {:.1?}", began.elapsed());
        }
        let _children = CHILDREN.lock();
        while waitpid(None, Some(WaitPidFlag::WNOHANG)).is_ok_and(|it| it.pid().is_some()) {}
    }
}

fn perform(action: Action) -> Result<u64> {
    let _children = CHILDREN.lock();
    match action {
        Action::StartAgent => Ok(command(PROGRAM).arg(AGENT).spawn()?.id().into()),
        Action::KillAgent => kill_role(AGENT),
        Action::KillMirror => kill_role(SUBCOMMAND),
        Action::KillWriter => kill_role(WRITER),
        Action::ReadBallast => {
            fs::write("/proc/sys/vm/drop_caches", "1")?;
            let ballast = fs::read(format!("{VOLUME}/ballast"))?;
            ensure!(ballast == Write(0).encode(BALLAST_BYTES), "it has changed");
            Ok(ballast.len() as u64)
        }
        Action::SignalWriters => signals::disturb_writers(),
        Action::HangMirror => threads::set_main_stopped(true).map(|()| 0),
        Action::ResumeMirror => threads::set_main_stopped(false).map(|()| 0),
        Action::Freeze => execute(&format!("fsfreeze --freeze {VOLUME}")).map(|_| 0),
        Action::Unmount => Ok(umount2(VOLUME, MntFlags::MNT_DETACH).map(|()| 0)?),
        Action::Dump => threads::dump().map(|()| 0),
        Action::CountOomKills => counter("/proc/vmstat", "oom_kill"),
        Action::FillDisk => fill_disk(),
        Action::FillMemory => {
            fs::write("/proc/sys/vm/drop_caches", "1")?;
            let free = 1024 * counter("/proc/meminfo", "MemFree:")?;
            let bytes = free.saturating_sub(KERNEL_RESERVE_BYTES + SPARE_MEMORY_BYTES);
            fallocate(
                File::create(MEMORY_FILLER)?,
                FallocateFlags::empty(),
                0,
                bytes.try_into()?,
            )?;
            Ok(bytes)
        }
        Action::Release => {
            File::create(MEMORY_FILLER)?;
            File::create(DISK_FILLER)?.sync_all()?;
            Ok(0)
        }
        Action::CountDiskErrors => {
            // An aborted journal counts only once somebody uses it.
            let probe = File::create(DISK_FILLER).and_then(|it| it.sync_all());
            let errors = fs::read_to_string(format!("/sys/fs/ext4/{DEVICE}/errors_count"))?;
            Ok(errors.trim().parse::<u64>()? + u64::from(probe.is_err()))
        }
        Action::CountDiskReads => {
            let counters = fs::read_to_string(format!("/sys/block/{DEVICE}/stat"))?;
            let sectors = counters.split_whitespace().nth(2).context("no counter")?;
            Ok(512 * sectors.parse::<u64>()?)
        }
        Action::CountReclaimed => counter("/proc/vmstat", "pgsteal_file"),
        Action::StartDrbd { peer } => bench::start_drbd(peer).map(|()| 0),
        Action::PrepareVolumes => bench::prepare_volumes().map(|()| 0),
        Action::Measure(volume, job) => bench::measure(volume, &job),
        Action::Resize(device) => {
            let size = || statvfs(VOLUME).map(|it| it.blocks() * it.fragment_size());
            let before = size()?;
            execute(&format!("resize2fs {}", device.display()))?;
            Ok(size()?.saturating_sub(before))
        }
    }
}

fn fill_disk() -> Result<u64> {
    let file = File::create(DISK_FILLER)?;
    let result = fallocate(&file, FallocateFlags::empty(), 0, DISK_BYTES.try_into()?);
    let free = statvfs(DISK)?.blocks_available();
    ensure!(
        result == Err(Errno::ENOSPC) && free == 0,
        "{free} blocks are free after {result:?}"
    );
    Ok(file.metadata()?.len())
}

fn counter(file: &str, name: &str) -> Result<u64> {
    let text = fs::read_to_string(file)?;
    let value = text.split_whitespace().skip_while(|it| *it != name).nth(1);
    Ok(value
        .with_context(|| format!("{file} lacks {name}"))?
        .parse()?)
}

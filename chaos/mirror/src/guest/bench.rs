//! The benchmark's volumes in a guest, and fio on them.

use super::{DISK, VOLUME, node};
use crate::bench::{VOLUMES, Volume};
use crate::limits::{BENCH_FILE_BYTES, BENCH_TURN, VOLUME_BYTES};
use crate::network::{DRBD_PORT, address};
use crate::records::Write;
use crate::setup::{KERNEL, LOCKS, MKFS, command, execute, mount_new};
use anyhow::{Context as _, Result, ensure};
use std::fs::{self, File};
use std::io::Write as _;

/// It keeps DRBD's defaults, which include flushes.
pub fn start_drbd(peer: usize) -> Result<()> {
    for module in ["lru_cache.ko", "drbd.ko usermode_helper=/bin/true"] {
        execute(&format!("busybox insmod {KERNEL}/modules/{module}"))?;
    }
    mount_new("tmpfs", "tmpfs", LOCKS, "")?;
    let disk = attach_image("drbd")?;
    let [ours, theirs] = [node()?, peer].map(|it| format!("ipv4:{}:{DRBD_PORT}", address(it)));
    tool(&format!("drbdmeta --force 0 v08 {disk} internal create-md"))?;
    tool("drbdsetup-84 new-resource bench")?;
    tool("drbdsetup-84 new-minor bench 0 0")?;
    tool(&format!("drbdsetup-84 attach 0 {disk} {disk} internal"))?;
    tool(&format!(
        "drbdsetup-84 connect bench {ours} {theirs} --protocol=C"
    ))
    .map(drop)
}

pub fn prepare_volumes() -> Result<()> {
    tool("drbdsetup-84 wait-connect 0")?;
    // Both images are zeros, so they need no first resync.
    tool("drbdsetup-84 new-current-uuid 0 --clear-bitmap")?;
    tool("drbdsetup-84 primary 0")?;
    for (volume, device) in [
        (Volume::Local, &*attach_image("local")?),
        (Volume::Drbd, "/dev/drbd0"),
    ] {
        execute(&format!("{MKFS} -E nodiscard,lazy_itable_init=0 {device}"))?;
        mount_new("ext4", device, mount_point(volume), "errors=remount-ro")?;
    }
    let data = Write(0).encode(BENCH_FILE_BYTES);
    for directory in VOLUMES.map(mount_point) {
        // The first write to reserved space also commits the journal of the node's disk.
        for name in ["full", "new"] {
            let mut file = File::create(format!("{directory}/{name}"))?;
            file.write_all(&data)?;
            file.sync_all()?;
        }
        fs::remove_file(format!("{directory}/new"))?;
    }
    Ok(())
}

/// Returns the operations per second.
pub fn measure(volume: Volume, job: &str) -> Result<u64> {
    let report: serde_json::Value = serde_json::from_str(&tool(&format!(
        "fio --output-format=json --name=bench --thread --clocksource=clock_gettime \
         --gtod_reduce=1 --disk_util=0 --fallocate=none --size={BENCH_FILE_BYTES} \
         --time_based --runtime={}ms --directory={} {job}",
        BENCH_TURN.as_millis(),
        mount_point(volume)
    ))?)?;
    let drbd = fs::read_to_string("/proc/drbd")?;
    ensure!(
        drbd.contains("ds:UpToDate/UpToDate C"),
        "DRBD does not replicate: {drbd}"
    );
    let rate = |direction| {
        let number = |name| report["jobs"][0][direction][name].as_u64();
        (1000 * number("total_ios")?).checked_div(number("runtime")?)
    };
    let rate = rate("read").or_else(|| rate("write"));
    rate.filter(|it| *it > 0)
        .context("fio reports less than one operation per second")
}

const fn mount_point(volume: Volume) -> &'static str {
    match volume {
        Volume::Local => "/run/guest/local",
        Volume::Replicated => VOLUME,
        Volume::Drbd => "/run/guest/drbd",
    }
}

/// As for a local volume, the space is reserved and the loop device has direct IO.
fn attach_image(name: &str) -> Result<String> {
    execute(&format!("fallocate --length {VOLUME_BYTES} {DISK}/{name}"))?;
    let device = execute(&format!(
        "losetup --find --show --direct-io=on {DISK}/{name}"
    ))?;
    Ok(device.trim().to_owned())
}

fn tool(line: &str) -> Result<String> {
    let mut tool = command(&format!("{KERNEL}/bin/{line}"));
    Ok(pontoon_launcher::run(
        tool.env("LD_LIBRARY_PATH", format!("{KERNEL}/lib")),
    )?)
}

//! Programs that get signals while the kernel sends their writes to the legs.

use super::VOLUME;
use crate::limits::{SIGNAL_PERIOD, SIGNAL_ROUNDS};
use crate::setup::command;
use anyhow::{Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs;

/// The legs get a scheduler first, as a rule of udev may choose one. Every third program is killed.
pub fn disturb_writers() -> Result<u64> {
    let mut schedulers = 0;
    for device in fs::read_dir("/sys/block")? {
        let path = device?.path();
        if fs::read_to_string(path.join("backend")).is_ok_and(|it| it.starts_with("md_")) {
            fs::write(path.join("queue/scheduler"), "mq-deadline")?;
            schedulers += 1;
        }
    }
    ensure!(schedulers > 0, "the array has no legs");
    let (files, mut signals) = ([0, 1, 2].map(|it| format!("{VOLUME}/signals{it}")), 0);
    for _ in 0..SIGNAL_ROUNDS {
        let mut writers = Vec::new();
        for file in &files {
            let line =
                format!("busybox dd if=/dev/zero of={file} bs=2M count=1 conv=fsync status=none");
            writers.push(command(&line).spawn()?);
        }
        for turn in 0.. {
            std::thread::sleep(SIGNAL_PERIOD);
            if turn == SIGNAL_ROUNDS && writers.len() == files.len() {
                writers[0].kill()?;
            }
            let mut running = Vec::new();
            for mut writer in writers {
                if let Some(status) = writer.try_wait()? {
                    ensure!(status.code().is_none_or(|it| it == 0), "a write has failed");
                    continue;
                }
                for signal in [Signal::SIGSTOP, Signal::SIGCONT] {
                    kill(Pid::from_raw(writer.id().try_into()?), signal)?;
                    std::thread::sleep(SIGNAL_PERIOD / 4);
                    signals += 1;
                }
                running.push(writer);
            }
            writers = running;
            if writers.is_empty() {
                break;
            }
        }
    }
    files.iter().for_each(|it| drop(fs::remove_file(it)));
    Ok(signals)
}

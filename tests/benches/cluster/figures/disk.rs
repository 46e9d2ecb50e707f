//! What the disk itself gives, and what the log makes of it, so that durable writes can be judged by it.

use crate::{
    figures::Effort,
    report::{Figure, Report},
    samples::Samples,
    server,
};
use anyhow::{Context as _, Result};
use pontoon_consensus::Sealed;
use pontoon_identity::{Keyring, Vault};
use pontoon_storage::{Log, Position, Record, disk::RealDisk, log::Settings};
use std::{
    fs::File,
    io::Write as _,
    os::fd::AsFd as _,
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

/// Of one write, in bytes: a small object's log entry.
const WRITE_BYTES: usize = 512;

/// Appends that wait for the disk at once: a full house.
const IN_FLIGHT: usize = 128;

/// One writer that appends and syncs, without a log and with it; then many at once, which share syncs.
pub fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let directory = server::directory()?;
    let mut file = File::create(directory.path().join("bare"))?;
    let (rates, latencies) = repeat(effort, || {
        file.write_all(&[7; WRITE_BYTES])?;
        nix::unistd::fdatasync(file.as_fd())?;
        Ok(1)
    })?;
    let bare = rates.median();
    let name = "bare append of 512 B and fdatasync, 1 writer";
    report.add(&Figure::rates(name, rates).latencies(latencies));

    // As a server has it: with entries sealed.
    let vault = Vault::in_memory(Keyring::generate()?)?;
    let log = Log::open_on(
        Arc::new(RealDisk),
        directory.path(),
        Settings::standard(),
        Arc::new(Sealed(Arc::new(vault))),
    )?;
    let mut writer = Writer::new(&log);
    let (rates, latencies) = repeat(effort, || writer.append(1))?;
    let name = "the log: append of 512 B until durable, 1 writer";
    report.add(&Figure::rates(name, rates).latencies(latencies).aim(bare));
    let (rates, latencies) = repeat(effort, || writer.append(IN_FLIGHT))?;
    let name = format!("the log: append of 512 B until durable, {IN_FLIGHT} at once");
    report.add(&Figure::rates(name, rates).latencies(latencies));
    Ok(())
}

/// Does something over and over that says how many it did: how many a second, and how long each time took.
fn repeat(effort: Effort, mut once: impl FnMut() -> Result<usize>) -> Result<(Samples, Samples)> {
    let (mut rates, mut latencies) = (Samples::default(), Samples::default());
    for repetition in 0..=effort.repetitions {
        let (start, mut count) = (Instant::now(), 0);
        let period = if repetition == 0 {
            effort.warm_up
        } else {
            effort.period
        };
        while start.elapsed() < period {
            let one = Instant::now();
            count += once()?;
            if repetition > 0 {
                latencies.add_duration(one.elapsed());
            }
        }
        if repetition > 0 {
            rates.add(count as f64 / start.elapsed().as_secs_f64());
        }
    }
    Ok((rates, latencies))
}

/// Appends entry after entry.
struct Writer<'a> {
    log: &'a Log,
    last: u64,
}

/// For a disk that stalls.
const DURABLE_TIMEOUT: Duration = Duration::from_secs(60);

impl<'a> Writer<'a> {
    const fn new(log: &'a Log) -> Self {
        Self { log, last: 0 }
    }

    /// Appends `count` entries one by one, and waits until all of them are durable.
    fn append(&mut self, count: usize) -> Result<usize> {
        let (flushed, durable) = mpsc::channel();
        for _ in 0..count {
            self.last += 1;
            let record = Record {
                position: Position {
                    term: 1,
                    index: self.last,
                },
                payload: vec![7; WRITE_BYTES].into(),
            };
            let flushed = flushed.clone();
            // The receiver waits below.
            let tell = Box::new(move |result| drop(flushed.send(result)));
            self.log.append(vec![record], tell)?;
        }
        for _ in 0..count {
            durable
                .recv_timeout(DURABLE_TIMEOUT)
                .context("the log does not say that an entry is durable")??;
        }
        Ok(count)
    }
}

//! The access log: one line of JSON for each request. No request waits for the disk.

use crate::limits::{LOG_FILE_BYTES, LOG_PAUSE, LOG_QUEUE_COUNT};
use serde::Serialize;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, mpsc};

pub(crate) struct AccessLog {
    lines: mpsc::SyncSender<Vec<u8>>,
    dropped: Arc<AtomicU64>,
}

impl AccessLog {
    pub(crate) fn start(path: PathBuf) -> io::Result<Self> {
        let (lines, waiting) = mpsc::sync_channel::<Vec<u8>>(LOG_QUEUE_COUNT);
        let dropped = Arc::<AtomicU64>::default();
        let lost = Arc::clone(&dropped);
        std::thread::Builder::new().spawn(move || {
            while let Ok(first) = waiting.recv() {
                let mut batch = vec![first];
                batch.extend(waiting.try_iter().take(LOG_QUEUE_COUNT));
                if append(&path, &batch.concat()).is_err() {
                    lost.fetch_add(batch.len() as u64, Relaxed);
                }
                std::thread::sleep(LOG_PAUSE);
            }
        })?;
        Ok(Self { lines, dropped })
    }

    pub(crate) fn write(&self, line: &impl Serialize) {
        let mut line = serde_json::to_vec(line).unwrap_or_default();
        line.push(b'\n');
        if self.lines.try_send(line).is_err() {
            self.dropped.fetch_add(1, Relaxed);
        }
    }

    pub(crate) fn take_dropped(&self) -> u64 {
        self.dropped.swap(0, Relaxed)
    }
}

/// Opens the file each time, because a draining gateway writes and rotates it too.
fn append(path: &Path, lines: &[u8]) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).open(path)?;
    file.write_all(lines)?;
    if file.metadata()?.len() >= LOG_FILE_BYTES {
        fs::rename(path, path.with_added_extension("1"))?;
    }
    Ok(())
}

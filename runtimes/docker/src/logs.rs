//! Copies the output that Docker keeps into a container's log file.
//!
//! One entry of Docker becomes one entry of the file, with Docker's time. So the file itself says
//! where copying stopped, and an agent that was killed neither loses nor repeats a line.

use futures::{StreamExt, TryStreamExt};
use http_body_util::BodyExt;
use jiff::Timestamp;
use pontoon_runtime::log::{LogStream, LogWriter, Rotation, files_of, parse_entry};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_util::codec::FramedRead;
use tokio_util::io::StreamReader;

use crate::daemon::{CallError, Daemon};
use crate::frames::{ENTRY_BYTES, Frames};
use crate::limits::{LOG_OVERLAP_SECONDS, LOG_TAIL_BYTES, PULSE_PERIOD};

/// The log of one container.
#[derive(Debug)]
pub(crate) struct Log {
    pub daemon: Arc<Daemon>,
    pub container: String,
    pub path: PathBuf,
    pub terminal: bool,
}

/// For each stream: the time of its last copied entry, and how many entries have that time.
#[derive(Debug, Default)]
struct Copied([Option<(Timestamp, usize)>; 2]);

impl Log {
    /// Copies output as it comes, until it is dropped.
    pub(crate) async fn follow(self) {
        loop {
            if self.daemon.facts().is_ok()
                && let Err(error) = self.copy(true).await
            {
                tracing::debug!(container = self.container, %error, "a log is opened again");
            }
            tokio::time::sleep(PULSE_PERIOD).await;
        }
    }

    /// Copies the rest after the container's end. Docker may close a followed log before that.
    pub(crate) async fn finish(&self) -> Result<(), CallError> {
        match self.daemon.call(self.copy(false)).await {
            Err(gone @ CallError::Gone(_)) => return Err(gone),
            // A full disk must not keep a dead container running in the list.
            Err(error) => tracing::warn!(container = self.container, %error, "log lines are lost"),
            Ok(()) => {}
        }
        Ok(())
    }

    async fn copy(&self, follow: bool) -> Result<(), CallError> {
        let failed = |error| CallError::Refused(format!("{}: {error}", self.path.display()));
        let mut file = LogWriter::open(&self.path, Rotation::KUBELET).map_err(failed)?;
        let mut copied = Copied::read(&self.path).map_err(failed)?;
        let (name, since) = (&self.container, copied.since());
        let query = format!("stdout=1&stderr=1&timestamps=1&follow={follow}&since={since}");
        let body = self
            .daemon
            .download(&format!("/containers/{name}/logs?{query}"))
            .await?;
        let bytes = StreamReader::new(body.into_data_stream().map_err(io::Error::other));
        let form = match self.terminal {
            true => Frames::TerminalLog,
            false => Frames::Multiplexed,
        };
        let mut entries = FramedRead::new(bytes, form);
        let mut in_long_line = [false; 2];
        while let Some(entry) = entries.next().await {
            let (stream, entry) = entry.map_err(|error| match error.kind() {
                io::ErrorKind::InvalidData => CallError::Refused(error.to_string()),
                _ => CallError::gone(error),
            })?;
            // Docker 20.10 loses the line feed of a long line. Its first short piece is its last.
            let goes_on = entry.len() == ENTRY_BYTES && !entry.ends_with(b"\n");
            let was_long = std::mem::replace(&mut in_long_line[stream as usize], goes_on);
            let Some((at, text)) = split(&entry).filter(|(at, _)| !copied.has(stream, *at)) else {
                continue;
            };
            let piece = text
                .strip_suffix(b"\n")
                .map_or((text, goes_on || !was_long), |line| (line, false));
            file.append(at, stream, [piece].into_iter())
                .map_err(failed)?;
            tokio::task::consume_budget().await;
        }
        Ok(())
    }
}

/// The time and the text of an entry of Docker.
fn split(entry: &[u8]) -> Option<(Timestamp, &[u8])> {
    let mut fields = entry.splitn(2, |byte| *byte == b' ');
    let at = std::str::from_utf8(fields.next()?).ok()?.parse().ok()?;
    Some((at, fields.next()?))
}

impl Copied {
    fn read(path: &Path) -> io::Result<Self> {
        let mut tail = Vec::new();
        for path in files_of(path).iter().rev() {
            let room = LOG_TAIL_BYTES - tail.len() as u64;
            let mut file = File::open(path)?;
            file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(room)))?;
            let mut older = Vec::new();
            file.take(room).read_to_end(&mut older)?;
            older.append(&mut tail);
            tail = older;
        }
        let is_cut = tail.len() as u64 == LOG_TAIL_BYTES;
        let lines = tail.split(|byte| *byte == b'\n').skip(usize::from(is_cut));
        let mut copied = Self::default();
        for (index, entry) in lines.filter_map(parse_entry).enumerate() {
            if is_cut && index == 0 {
                // A stream that is silent in the tail was copied up to its beginning.
                copied.0 = [Some((entry.at, 0)); 2];
            }
            match &mut copied.0[entry.stream as usize] {
                Some((at, count)) if *at == entry.at => *count += 1,
                last => *last = Some((entry.at, 1)),
            }
        }
        Ok(copied)
    }

    /// The second from which Docker is asked.
    fn since(&self) -> i64 {
        let newest = self.0.iter().flatten().map(|(at, _)| at.as_second()).max();
        newest.map_or(0, |second| (second - LOG_OVERLAP_SECONDS).max(0))
    }

    /// Whether the file has Docker's next entry. After the first new one, times decide nothing.
    fn has(&mut self, stream: LogStream, at: Timestamp) -> bool {
        let last = &mut self.0[stream as usize];
        match last {
            Some((time, _)) if at < *time => {}
            Some((time, count)) if at == *time && *count > 0 => *count -= 1,
            _ => *last = None,
        }
        last.is_some()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use LogStream::{Stderr, Stdout};

    #[test]
    fn copying_goes_on_wherever_it_stopped() {
        let all = [
            (Stdout, 2),
            (Stderr, 1),
            (Stdout, 3),
            (Stderr, 4),
            (Stdout, 3),
            (Stdout, 5),
        ];
        let all = all.map(|(stream, second)| (stream, Timestamp::from_second(second).unwrap()));
        for done in 0..=all.len() {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("log");
            let small = Rotation {
                file_bytes: 80,
                files: 5,
            };
            let mut file = LogWriter::open(&path, small).unwrap();
            for (stream, at) in &all[..done] {
                file.append(*at, *stream, [(&b"text"[..], true)].into_iter())
                    .unwrap();
            }
            let mut copied = Copied::read(&path).unwrap();
            let rest = all
                .into_iter()
                .filter(|(stream, at)| !copied.has(*stream, *at));
            assert_eq!(rest.collect::<Vec<_>>(), all[done..]);
        }
    }
}

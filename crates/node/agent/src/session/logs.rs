//! Reads containers' log files: the last lines, from a time on, to a number of bytes, and on as they are written.

use crate::limits::LOG_CHUNK_BYTES;
use crate::past::blocks;
use crate::pods::view::{Attempt, PodView};
use bytes::{Bytes, BytesMut};
use jiff::Timestamp;
use pontoon_runtime::internal::Changes;
use pontoon_runtime::log::{LogStream, files_of, parse_entry};
use pontoon_wire::internal::node::v1::LogsTunnel;
use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use tokio::fs::File;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncSeekExt, BufReader};
use tokio::sync::watch;

/// How often the names of a log's files are looked at again when rotation is under way.
const ROTATION_LOOKS: usize = 4;

/// A log has no other channel for it.
const GAP: &[u8] = b"[pontoon: rotation may have removed lines here]\n";

/// Why a log cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogsError {
    #[error(transparent)]
    File(#[from] io::Error),
    #[error("{text:?} is no time")]
    Time { text: String },
    #[error("container {container:?} in pod {pod:?} is waiting to start")]
    Waiting { container: String, pod: String },
    #[error("previous terminated container {container:?} in pod {pod:?} not found")]
    NoPrevious { container: String, pod: String },
}

/// What part of a log is wanted, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Options {
    follow: bool,
    previous: bool,
    tail_lines: Option<u64>,
    limit_bytes: Option<u64>,
    since: Option<Timestamp>,
    timestamps: bool,
}

impl Options {
    pub(crate) fn of(request: &LogsTunnel) -> Result<Self, LogsError> {
        let since = match request.since_time.as_str() {
            "" => None,
            text => Some(text.parse().map_err(|_| LogsError::Time {
                text: text.to_owned(),
            })?),
        };
        let positive = |n: i64| u64::try_from(n).unwrap_or(0);
        Ok(Self {
            follow: request.follow,
            previous: request.previous,
            tail_lines: request.tail_lines.map(positive),
            limit_bytes: request.limit_bytes.map(positive),
            since,
            timestamps: request.timestamps,
        })
    }
}

/// Reads one attempt's log.
pub(crate) struct Reader {
    options: Options,
    path: PathBuf,
    /// Files that are still to be read, oldest last. They are open, so that rotation cannot take them away.
    next_files: Vec<Source>,
    file: Option<BufReader<File>>,
    /// Which file is read.
    inode: Option<u64>,
    line: Vec<u8>,
    left: Option<u64>,
    /// Of a tail that does not follow. The container may write more meanwhile.
    lines_left: Option<u64>,
    /// A line whose pieces have not all been seen goes on without its time.
    inside_line: bool,
    /// Rotation has deleted the file that is read, and perhaps those after it.
    is_overtaken: bool,
    last_time: Timestamp,
    /// Whether the latest piece is of standard error. No piece has both streams.
    pub(crate) is_stderr: bool,
    follow: Option<Follow>,
}

/// What tells that there may be more to read, or that there will be none.
struct Follow {
    changes: Changes,
    attempts: watch::Receiver<BTreeMap<String, Attempt>>,
    container: String,
    number: u32,
}

impl Reader {
    /// Opens a container's log. `Err` is for the user, in kubelet's words.
    pub(crate) async fn open(
        view: &PodView,
        container: &str,
        options: Options,
    ) -> Result<Self, LogsError> {
        let Some(attempt) = view.attempt(container) else {
            return Err(LogsError::Waiting {
                container: container.to_owned(),
                pod: view.pod.name.clone(),
            });
        };
        let number = if options.previous {
            let previous = attempt.number.checked_sub(1);
            previous.ok_or_else(|| LogsError::NoPrevious {
                container: container.to_owned(),
                pod: view.pod.name.clone(),
            })?
        } else {
            attempt.number
        };
        let follow = options.follow && !options.previous;
        let path = view.log_of(container, number);
        let follow = if follow {
            let changes = Changes::of(&path)?;
            Some(Follow {
                changes,
                attempts: view.subscribe(),
                container: container.to_owned(),
                number,
            })
        } else {
            None
        };
        Ok(Self::begin(path, options, follow).await?)
    }

    async fn begin(path: PathBuf, options: Options, follow: Option<Follow>) -> io::Result<Self> {
        let files = sources(&path).await?;
        let (skipped, offset) = match options.tail_lines {
            None => (0, 0),
            Some(lines) => tail(&files, lines).await?,
        };
        let mut next_files: Vec<Source> = files.into_iter().skip(skipped).collect();
        next_files.reverse();
        let mut reader = Self {
            left: options.limit_bytes,
            lines_left: options.tail_lines.filter(|_| follow.is_none()),
            options,
            path,
            next_files,
            file: None,
            inode: None,
            line: Vec::new(),
            inside_line: false,
            is_overtaken: false,
            last_time: Timestamp::UNIX_EPOCH,
            is_stderr: false,
            follow,
        };
        if reader.next_file()
            && let Some(file) = &mut reader.file
        {
            file.seek(io::SeekFrom::Start(offset)).await?;
        }
        Ok(reader)
    }

    /// Goes on to the next file, if there is one.
    fn next_file(&mut self) -> bool {
        let Some(source) = self.next_files.pop() else {
            return false;
        };
        self.inode = Some(source.inode);
        self.file = Some(BufReader::with_capacity(LOG_CHUNK_BYTES, source.file));
        true
    }

    /// The next piece, `None` at the end.
    pub(crate) async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let mut chunk = BytesMut::new();
        loop {
            if self.left == Some(0) || self.lines_left == Some(0) {
                return Ok(some(chunk));
            }
            let whole = self.line.ends_with(b"\n") || self.read_line().await?;
            if whole {
                if !self.take_line(&mut chunk) || chunk.len() >= LOG_CHUNK_BYTES {
                    return Ok(some(chunk));
                }
                continue;
            }
            if !chunk.is_empty() {
                return Ok(some(chunk));
            }
            if self.next_file() {
                if std::mem::take(&mut self.is_overtaken) {
                    self.mark_gap(&mut chunk);
                }
                continue;
            }
            if !self.wait().await? {
                return Ok(None);
            }
        }
    }

    /// Reads on in the present line; true when it is whole.
    async fn read_line(&mut self) -> io::Result<bool> {
        let Some(file) = &mut self.file else {
            return Ok(false);
        };
        loop {
            let mut limited = (&mut *file).take(LOG_CHUNK_BYTES as u64);
            limited.read_until(b'\n', &mut self.line).await?;
            let whole = self.line.last() == Some(&b'\n');
            if whole || self.line.len() < LOG_CHUNK_BYTES {
                return Ok(whole);
            }
            // No runtime writes so long an entry: the file is damaged here.
            self.line.clear();
        }
    }

    /// False if the line stays for the next piece, because it is of the other stream.
    fn take_line(&mut self, chunk: &mut BytesMut) -> bool {
        let line = std::mem::take(&mut self.line);
        let Some(entry) = parse_entry(&line) else {
            return true;
        };
        self.last_time = entry.at;
        if self.options.since.is_some_and(|since| entry.at < since) {
            return true;
        }
        let is_stderr = entry.stream == LogStream::Stderr;
        if is_stderr != self.is_stderr && !chunk.is_empty() {
            self.line = line;
            return false;
        }
        self.is_stderr = is_stderr;
        let before = chunk.len();
        if self.options.timestamps && !self.inside_line {
            chunk.extend_from_slice(format!("{:.9} ", entry.at).as_bytes());
        }
        chunk.extend_from_slice(entry.text);
        if !entry.partial {
            chunk.extend_from_slice(b"\n");
            self.lines_left = self.lines_left.map(|it| it.saturating_sub(1));
        }
        self.inside_line = entry.partial;
        self.apply_limit(chunk, before);
        true
    }

    fn mark_gap(&mut self, chunk: &mut BytesMut) {
        let before = chunk.len();
        if std::mem::take(&mut self.inside_line) {
            chunk.extend_from_slice(b"\n");
        }
        if self.options.timestamps {
            chunk.extend_from_slice(format!("{:.9} ", self.last_time).as_bytes());
        }
        chunk.extend_from_slice(GAP);
        self.apply_limit(chunk, before);
    }

    /// Counts what follows `before` against the limit in bytes.
    fn apply_limit(&mut self, chunk: &mut BytesMut, before: usize) {
        if let Some(left) = &mut self.left {
            let added = chunk.len() - before;
            let kept = added.min(usize::try_from(*left).unwrap_or(usize::MAX));
            chunk.truncate(before + kept);
            *left -= kept as u64;
        }
    }

    /// Waits for more; false when there will be none. The file is looked at once more after the container's end was seen,
    /// since its last lines may have been written in between.
    async fn wait(&mut self) -> io::Result<bool> {
        let Some(follow) = &mut self.follow else {
            return Ok(false);
        };
        let over = |all: &BTreeMap<String, Attempt>| {
            all.get(&follow.container)
                .is_none_or(|a| a.number != follow.number || !a.running)
        };
        let ended = over(&follow.attempts.borrow_and_update());
        if ended {
            self.follow = None;
        } else {
            tokio::select! {
                changed = follow.changes.next() => changed?,
                changed = follow.attempts.changed() => {
                    if changed.is_err() {
                        self.follow = None;
                    }
                }
            }
        }
        self.find_rotated().await?;
        Ok(true)
    }

    /// Finds the files that follow the one that is read, when that was put aside.
    async fn find_rotated(&mut self) -> io::Result<()> {
        let mut files = sources(&self.path).await?;
        let reading = files.iter().position(|file| Some(file.inode) == self.inode);
        self.is_overtaken = self.inode.is_some() && reading.is_none();
        if let Some(index) = reading {
            files.drain(..=index);
        }
        files.reverse();
        self.next_files = files;
        Ok(())
    }
}

/// An open file of a log.
struct Source {
    file: File,
    inode: u64,
}

/// A log's files, oldest first. Rotation renames while this looks, so it looks until it sees the same twice.
async fn sources(path: &Path) -> io::Result<Vec<Source>> {
    let mut before = open_all(path).await?;
    for _ in 0..ROTATION_LOOKS {
        let present = open_all(path).await?;
        let same = before
            .iter()
            .map(|s| s.inode)
            .eq(present.iter().map(|s| s.inode));
        before = present;
        if same {
            break;
        }
    }
    Ok(before)
}

async fn open_all(path: &Path) -> io::Result<Vec<Source>> {
    let path = path.to_owned();
    let opened = tokio::task::spawn_blocking(move || -> io::Result<Vec<Source>> {
        let mut sources: Vec<Source> = Vec::new();
        for path in files_of(&path) {
            let file = match std::fs::File::open(&path) {
                Ok(file) => file,
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            let inode = file.metadata()?.ino();
            if sources.iter().all(|known| known.inode != inode) {
                let file = File::from_std(file);
                sources.push(Source { file, inode });
            }
        }
        Ok(sources)
    });
    opened.await.map_err(io::Error::other)?
}

fn some(chunk: BytesMut) -> Option<Bytes> {
    (!chunk.is_empty()).then(|| chunk.freeze())
}

/// Where the last `lines` lines begin: how many files come before, and the offset in the first that counts.
async fn tail(files: &[Source], lines: u64) -> io::Result<(usize, u64)> {
    let mut wanted = lines;
    for (index, source) in files.iter().enumerate().rev() {
        let file = source.file.try_clone().await?.into_std().await;
        match tokio::task::spawn_blocking(move || tail_of(&file, wanted)).await?? {
            Tail::Begins(offset) => return Ok((index, offset)),
            Tail::Fewer(count) => wanted -= count,
        }
    }
    Ok((0, 0))
}

enum Tail {
    /// The lines begin at this offset.
    Begins(u64),
    /// The file holds only so many.
    Fewer(u64),
}

fn tail_of(file: &std::fs::File, wanted: u64) -> io::Result<Tail> {
    let (mut unread, mut whole) = (0..file.metadata()?.len(), 0);
    while !unread.is_empty() {
        let block = blocks::last(file, &mut unread)?;
        let mut begin = unread.end + block.len() as u64;
        // Pieces of a line count as one line: a line begins after an entry that is not partial.
        for entry in blocks::entries(&block).rev() {
            let partial = parse_entry(entry).is_some_and(|entry| entry.partial);
            if !partial || whole == 0 {
                if whole == wanted {
                    return Ok(Tail::Begins(begin));
                }
                whole += 1;
            }
            begin -= entry.len() as u64;
        }
    }
    if wanted == 0 {
        return Ok(Tail::Begins(0));
    }
    Ok(Tail::Fewer(whole))
}

#[cfg(test)]
mod tests;

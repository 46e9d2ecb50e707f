//! The program of a pod with a volume. It writes numbered files, syncs every second one, and reads
//! each back before it deletes it. New files take blocks that the volume has not used lately.

use crate::journal::now;
use crate::limits::{KEPT_WRITES, WRITE_BYTES, WRITE_PERIOD};
use anyhow::{Context as _, Result};
use pontoon_history::Moment;
use pontoon_history::durability::Observation::{self, Failed, Intact, Lost, Synced, Written};
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// What `O_DIRECT` asks of a buffer's address.
const ALIGNMENT: usize = 4_096;

/// The whole lines of a journal.
pub(crate) fn read(journal: &Path) -> Result<Vec<(Moment, u64, Observation)>> {
    let text = fs::read_to_string(journal).context("read the writer's journal")?;
    let parse = |line: &str| {
        let mut words = line.split(' ');
        let (at, number, word) = (words.next()?, words.next()?, words.next()?);
        let mut all = [Failed, Written, Synced, Intact, Lost].into_iter();
        let seen = all.find(|it| format!("{it:?}") == word)?;
        Some((Moment(at.parse().ok()?), number.parse().ok()?, seen))
    };
    let lines = text
        .split_inclusive('\n')
        .filter_map(|it| it.strip_suffix('\n'));
    lines
        .map(|line| parse(line).with_context(|| format!("the journal has {line:?}")))
        .collect()
}

/// Runs until it is killed. It goes on where its journal ends.
pub(crate) fn run(volume: &Path, path: &Path) -> Result<()> {
    let mut journal = File::options().create(true).append(true).open(path)?;
    let before = read(path)?;
    let after_last = |is_read: bool| {
        let mut all = before.iter();
        let last = all.rfind(|it| matches!(it.2, Intact | Lost) == is_read);
        last.map_or(0, |it| it.1 + 1)
    };
    let (mut next, mut oldest) = (after_last(false), after_last(true));
    let mut note =
        |number, seen| journal.write_all(format!("{} {number} {seen:?}\n", now().0).as_bytes());
    loop {
        std::thread::sleep(WRITE_PERIOD);
        if next - oldest >= KEPT_WRITES {
            let file = volume.join(oldest.to_string());
            match is_intact(&file, oldest) {
                Ok(is_intact) => note(oldest, if is_intact { Intact } else { Lost })?,
                // The volume may come back, and must have the write then.
                Err(error) => {
                    eprintln!("read {oldest}: {error}");
                    continue;
                }
            }
            let _ = fs::remove_file(file);
            oldest += 1;
        }
        let written = write(volume, next).inspect_err(|error| eprintln!("write {next}: {error}"));
        note(next, written.unwrap_or(Failed))?;
        next += 1;
    }
}

fn content(number: u64) -> Vec<u8> {
    (!number).to_le_bytes().repeat(WRITE_BYTES / 8)
}

fn write(volume: &Path, number: u64) -> io::Result<Observation> {
    let mut file = File::create(volume.join(number.to_string()))?;
    file.write_all(&content(number))?;
    if number % 2 == 1 {
        return Ok(Written);
    }
    file.sync_all()?;
    File::open(volume)?.sync_all()?;
    Ok(Synced)
}

fn is_intact(path: &Path, number: u64) -> io::Result<bool> {
    let mut direct = File::options();
    let mut file = match direct
        .read(true)
        .custom_flags(nix::libc::O_DIRECT)
        .open(path)
    {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        file => file?,
    };
    let mut buffer = vec![0; WRITE_BYTES + ALIGNMENT];
    let start = buffer.as_ptr().align_offset(ALIGNMENT);
    let buffer = &mut buffer[start..start + WRITE_BYTES];
    let length = file.read(buffer)?;
    Ok(buffer[..length] == content(number))
}

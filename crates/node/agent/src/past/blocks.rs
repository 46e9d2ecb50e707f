//! Reads a log file in blocks of whole entries, from either end. A block holds the longest entry
//! that a runtime writes, so what is longer is damage and is passed over.

use crate::limits::LOG_CHUNK_BYTES;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

/// Takes the first entries out of `unread`.
pub(crate) fn first(file: &File, unread: &mut Range<u64>) -> io::Result<Vec<u8>> {
    let mut block = room(unread);
    file.read_exact_at(&mut block, unread.start)?;
    let whole = whole_bytes(&block);
    unread.start += whole.unwrap_or(block.len()) as u64;
    block.truncate(whole.unwrap_or(0));
    Ok(block)
}

/// Takes the last entries out of `unread`. They begin where it then ends.
pub(crate) fn last(file: &File, unread: &mut Range<u64>) -> io::Result<Vec<u8>> {
    let mut block = room(unread);
    unread.end -= block.len() as u64;
    file.read_exact_at(&mut block, unread.end)?;
    if unread.start < unread.end {
        let border = block.iter().position(|byte| *byte == b'\n');
        let Some(begin) = border.map(|at| at + 1).filter(|at| *at < block.len()) else {
            return Ok(Vec::new());
        };
        block.drain(..begin);
        unread.end += begin as u64;
    }
    block.truncate(whole_bytes(&block).unwrap_or(0));
    Ok(block)
}

/// The entries of a block, each with its line end.
pub(crate) fn entries(block: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    block.split_inclusive(|byte| *byte == b'\n')
}

fn room(unread: &Range<u64>) -> Vec<u8> {
    vec![0; (unread.end - unread.start).min(LOG_CHUNK_BYTES as u64) as usize]
}

fn whole_bytes(block: &[u8]) -> Option<usize> {
    Some(block.iter().rposition(|byte| *byte == b'\n')? + 1)
}

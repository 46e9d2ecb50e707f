//! Writes a file so that its blocks of zeros take no room on the disk.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

/// The block of common file systems, in bytes.
pub const BLOCK_BYTES: usize = 4096;

static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

/// Writes to a part of a file that has no data yet, and returns the size of the blocks that took
/// data. Zeros at the end do not make the file longer: the caller sets its length.
///
/// # Errors
/// Those of the system.
pub fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<u64> {
    let write = |from: usize, to: usize| file.write_all_at(&bytes[from..to], offset + from as u64);
    let (mut unwritten, mut start, mut taken) = (0, 0, 0);
    while start < bytes.len() {
        let in_block = ((offset + start as u64) % BLOCK_BYTES as u64) as usize;
        let end = bytes.len().min(start + BLOCK_BYTES - in_block);
        if bytes[start..end] == ZEROS[..end - start] {
            write(unwritten, start)?;
            unwritten = end;
        } else {
            taken += BLOCK_BYTES as u64;
        }
        start = end;
    }
    write(unwritten, bytes.len())?;
    Ok(taken)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_file_has_all_bytes_wherever_its_zeros_and_pieces_begin(
            runs in prop::collection::vec((0..2_u8, 1..9000_usize), 0..6),
            piece in 500..20_000_usize,
        ) {
            let runs = runs.into_iter().map(|(byte, count)| vec![byte; count]);
            let bytes: Vec<u8> = runs.collect::<Vec<_>>().concat();
            let file = tempfile::tempfile()?;
            for (number, part) in bytes.chunks(piece).enumerate() {
                write_at(&file, part, (number * piece) as u64)?;
            }
            file.set_len(bytes.len() as u64)?;
            let mut read = vec![9; bytes.len()];
            file.read_exact_at(&mut read, 0)?;
            prop_assert!(read == bytes);
        }
    }
}

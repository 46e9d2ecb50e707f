//! Sparse files, of which an archive has only the parts with data.
//!
//! The manual of GNU tar ("Storing Sparse Files") has four formats for the list of these parts: the
//! old one in the header, PAX 0.0 and 0.1 in records, and PAX 1.0 before the data.

use std::io::{self, Read};
use tar::{GnuExtSparseHeader, GnuSparseHeader, Header};

use super::{BLOCK_BYTES, Records, bad, field, number};
use crate::limits::SPARSE_EXTENTS;

/// Digits of the largest 64-bit number.
const NUMBER_CHARS: usize = 20;

/// Where the contents of a member belong in its file. The rest of the file is zeros.
#[derive(Clone, Debug)]
pub struct Sparse {
    /// The size of the file in bytes.
    pub length: u64,
    /// Offset and size of each part in bytes, in order.
    pub extents: Vec<(u64, u64)>,
}

impl Sparse {
    fn new(length: u64) -> Self {
        let extents = Vec::new();
        Self { length, extents }
    }

    /// Reads the old format. `archive` is at the end of the header.
    pub fn old(header: &Header, archive: &mut impl Read) -> io::Result<Self> {
        let header = header.as_gnu().ok_or_else(damaged)?;
        let mut sparse = Self::new(field(&header.realsize)?);
        sparse.push_all(&header.sparse)?;
        let mut goes_on = header.isextended != [0];
        for _ in 0..SPARSE_EXTENTS {
            if !goes_on {
                return Ok(sparse);
            }
            let mut block = GnuExtSparseHeader::new();
            archive.read_exact(block.as_mut_bytes())?;
            sparse.push_all(&block.sparse)?;
            goes_on = block.isextended != [0];
        }
        Err(too_many())
    }

    /// Reads a PAX format; `None` for a member that is not sparse.
    pub fn pax(records: &Records, contents: &mut impl Read) -> io::Result<Option<Self>> {
        let get = |key: &str| {
            let mut all = records.iter().rev();
            all.find_map(|(name, value)| {
                (name.strip_prefix("GNU.sparse.")? == key).then_some(value)
            })
        };
        let Some(length) = get("realsize").or_else(|| get("size")) else {
            return Ok(None);
        };
        let mut sparse = Self::new(number(length)?);
        match (get("major").map(Vec::as_slice), get("map")) {
            (Some(b"1"), _) => sparse.push_lines(contents)?,
            (None | Some(b"0"), Some(map)) => sparse.push_pairs(map.split(|byte| *byte == b','))?,
            (None | Some(b"0"), None) => {
                let keys = ["GNU.sparse.offset", "GNU.sparse.numbytes"];
                let listed = records.iter().filter(|(key, _)| keys.contains(&&**key));
                sparse.push_pairs(listed.map(|(_, value)| value.as_slice()))?;
            }
            _ => return Err(bad("it has a sparse file of an unknown format")),
        }
        Ok(Some(sparse))
    }

    /// Checks that the parts are as large as what the archive has of the file.
    pub fn check(&self, stored: u64) -> io::Result<()> {
        let listed: u64 = self.extents.iter().map(|(_, size)| size).sum();
        (listed == stored).then_some(()).ok_or_else(damaged)
    }

    fn push(&mut self, offset: u64, size: u64) -> io::Result<()> {
        if self.extents.len() == SPARSE_EXTENTS {
            return Err(too_many());
        }
        let free = self.extents.last().map_or(0, |(start, size)| start + size);
        if offset < free || offset.checked_add(size).is_none_or(|end| end > self.length) {
            return Err(damaged());
        }
        self.extents.push((offset, size));
        Ok(())
    }

    fn push_all(&mut self, parts: &[GnuSparseHeader]) -> io::Result<()> {
        let mut used = parts.iter().take_while(|part| part.offset[0] != 0);
        used.try_for_each(|part| self.push(field(&part.offset)?, field(&part.numbytes)?))
    }

    fn push_pairs<'a>(&mut self, mut numbers: impl Iterator<Item = &'a [u8]>) -> io::Result<()> {
        while let Some(offset) = numbers.next() {
            let size = numbers.next().ok_or_else(damaged)?;
            self.push(number(offset)?, number(size)?)?;
        }
        Ok(())
    }

    /// The count of parts, then offset and size of each, one number to a line, in whole blocks.
    fn push_lines(&mut self, contents: &mut impl Read) -> io::Result<()> {
        let mut block = [0; BLOCK_BYTES as usize];
        let mut used = block.len();
        let mut next = || -> io::Result<u64> {
            let mut digits = Vec::new();
            while digits.len() <= NUMBER_CHARS {
                if used == block.len() {
                    contents.read_exact(&mut block)?;
                    used = 0;
                }
                used += 1;
                match block[used - 1] {
                    b'\n' => return number(&digits),
                    digit => digits.push(digit),
                }
            }
            Err(damaged())
        };
        (0..next()?).try_for_each(|_| self.push(next()?, next()?))
    }
}

fn damaged() -> io::Error {
    bad("the map of a sparse file is damaged")
}

fn too_many() -> io::Error {
    bad(format!(
        "a sparse file has more than {SPARSE_EXTENTS} parts"
    ))
}

//! The members of a tar archive, as the Go programs read them that write images.
//!
//! The crate `tar` reads the fields of a header. Its reader of archives splits extended attributes
//! at line ends, which spoils binary ones, and keeps names of any length in memory. Here both have
//! a limit.
//!
//! Global headers are skipped, as Go does. Sparse members are refused: tools for images write none.

use std::io::{self, Read};
use tar::{EntryType, Header};

use crate::limits::ENTRY_HEADER_BYTES;

const BLOCK_BYTES: u64 = 512;

/// Reads one member after another. As a reader, it gives the contents of the current one.
#[derive(Debug)]
pub struct Members<R> {
    reader: R,
    position: u64,
    left: u64,
    padding: u64,
}

/// What an archive says of a member.
#[derive(Clone, Debug)]
pub struct Member {
    pub kind: EntryType,
    pub path: Vec<u8>,
    /// Where a link leads.
    pub link: Vec<u8>,
    pub size: u64,
    /// Where its contents begin in the archive, in bytes.
    pub position: u64,
    pub mode: u32,
    pub owner: (u32, u32),
    /// Seconds and nanoseconds since 1970.
    pub modified: (i64, u32),
    /// Major and minor number.
    pub device: (u32, u32),
    pub xattrs: Vec<(String, Vec<u8>)>,
}

/// What precedes a header and belongs to it.
#[derive(Default)]
struct Extensions {
    path: Option<Vec<u8>>,
    link: Option<Vec<u8>>,
    records: Vec<(String, Vec<u8>)>,
}

fn bad(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.into())
}

impl<R: Read> Members<R> {
    pub fn new(reader: R) -> Self {
        Self {
            reader,
            position: 0,
            left: 0,
            padding: 0,
        }
    }

    /// The next member; `None` at the end of the archive. What was not read of the last one is
    /// skipped.
    ///
    /// # Errors
    /// Those of the reader, and `InvalidData`.
    pub fn next_member(&mut self) -> io::Result<Option<Member>> {
        let mut extensions = Extensions::default();
        loop {
            self.skip()?;
            let Some(header) = self.header()? else {
                return Ok(None);
            };
            let kind: EntryType = header.entry_type();
            self.begin(size(&header)?);
            match kind {
                EntryType::GNULongName => extensions.path = Some(self.text()?),
                EntryType::GNULongLink => extensions.link = Some(self.text()?),
                EntryType::XHeader => extensions.records = records(&self.extension()?)?,
                EntryType::XGlobalHeader => {}
                EntryType::GNUSparse => return Err(bad("it has a sparse file; pack it without")),
                _ => return self.member(&header, extensions).map(Some),
            }
        }
    }

    /// Reads to the end, so that a digest covers all.
    ///
    /// # Errors
    /// Those of the reader.
    pub fn finish(mut self) -> io::Result<R> {
        io::copy(&mut self.reader, &mut io::sink())?;
        Ok(self.reader)
    }

    fn begin(&mut self, size: u64) {
        self.left = size;
        self.padding = (BLOCK_BYTES - size % BLOCK_BYTES) % BLOCK_BYTES;
    }

    fn skip(&mut self) -> io::Result<()> {
        let rest: u64 = self.left.saturating_add(self.padding);
        let skipped = io::copy(&mut (&mut self.reader).take(rest), &mut io::sink())?;
        if skipped < self.left {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.position += skipped;
        (self.left, self.padding) = (0, 0);
        Ok(())
    }

    fn header(&mut self) -> io::Result<Option<Header>> {
        let mut header = Header::new_old();
        let block = header.as_mut_bytes();
        let mut filled = 0;
        while filled < block.len() {
            match self.reader.read(&mut block[filled..])? {
                0 if filled == 0 => return Ok(None),
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => filled += count,
            }
        }
        self.position += BLOCK_BYTES;
        if block.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        let (before, after) = (&block[..148], &block[156..]);
        let sum: u32 = before
            .iter()
            .chain(after)
            .map(|byte| u32::from(*byte))
            .sum();
        if header.cksum().ok() != Some(sum + 8 * u32::from(b' ')) {
            return Err(bad("it is not an archive of tar, or is damaged"));
        }
        Ok(Some(header))
    }

    fn extension(&mut self) -> io::Result<Vec<u8>> {
        if self.left > ENTRY_HEADER_BYTES {
            return Err(bad("the name or the attributes of a file are too long"));
        }
        let mut bytes = Vec::new();
        self.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn text(&mut self) -> io::Result<Vec<u8>> {
        let mut text: Vec<u8> = self.extension()?;
        if let Some(end) = text.iter().position(|byte| *byte == 0) {
            text.truncate(end);
        }
        Ok(text)
    }

    fn member(&mut self, header: &Header, extensions: Extensions) -> io::Result<Member> {
        let fields = header.as_old();
        let id = |field: &[u8], id: io::Result<u64>| {
            let id: u64 = or_zero(field, id)?;
            Ok::<u32, io::Error>(u32::try_from(id).unwrap_or(u32::MAX))
        };
        let modified: u64 = or_zero(&fields.mtime, header.mtime())?;
        let mut size: u64 = size(header)?;
        let mut member = Member {
            kind: header.entry_type(),
            path: extensions
                .path
                .unwrap_or_else(|| header.path_bytes().into()),
            link: extensions.link.unwrap_or_else(|| {
                let link = header.link_name_bytes();
                link.map(|link| link.into_owned()).unwrap_or_default()
            }),
            size: 0,
            position: self.position,
            mode: or_zero(&fields.mode, header.mode())? & 0o7777,
            owner: (
                id(&fields.uid, header.uid())?,
                id(&fields.gid, header.gid())?,
            ),
            modified: (i64::try_from(modified).unwrap_or_default(), 0),
            device: (
                header.device_major().ok().flatten().unwrap_or_default(),
                header.device_minor().ok().flatten().unwrap_or_default(),
            ),
            xattrs: Vec::new(),
        };
        for (key, value) in extensions.records {
            match key.as_str() {
                "path" => member.path = value,
                "linkpath" => member.link = value,
                "size" => size = number(&value)?,
                "uid" => member.owner.0 = number(&value)?,
                "gid" => member.owner.1 = number(&value)?,
                "mtime" => member.modified = time(&value)?,
                sparse if sparse.starts_with("GNU.sparse.") => {
                    return Err(bad("it has a sparse file; pack it without"));
                }
                other => {
                    if let Some(name) = other.strip_prefix("SCHILY.xattr.") {
                        member.xattrs.push((name.to_owned(), value));
                    }
                }
            }
        }
        member.size = match member.kind {
            EntryType::Link
            | EntryType::Symlink
            | EntryType::Char
            | EntryType::Block
            | EntryType::Directory
            | EntryType::Fifo => 0,
            _ => size,
        };
        self.begin(member.size);
        Ok(member)
    }
}

impl<R: Read> Read for Members<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let most = usize::try_from(self.left)
            .unwrap_or(usize::MAX)
            .min(buffer.len());
        if most == 0 {
            return Ok(0);
        }
        let count = self.reader.read(&mut buffer[..most])?;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.left -= count as u64;
        self.position += count as u64;
        Ok(count)
    }
}

/// Some programs leave out a number that is 0.
fn or_zero<T: Default>(field: &[u8], number: io::Result<T>) -> io::Result<T> {
    match field.iter().all(|byte| matches!(byte, 0 | b' ')) {
        true => Ok(T::default()),
        false => number,
    }
}

fn size(header: &Header) -> io::Result<u64> {
    or_zero(&header.as_old().size, header.entry_size())
}

/// `LENGTH KEY=VALUE\n`, where the length is that of the whole record.
fn records(mut bytes: &[u8]) -> io::Result<Vec<(String, Vec<u8>)>> {
    let mut records = Vec::new();
    while !bytes.is_empty() {
        let record = record(bytes).ok_or_else(|| bad("the attributes of a file are damaged"))?;
        let (key, value, rest) = record;
        records.push((key.to_owned(), value.to_owned()));
        bytes = rest;
    }
    Ok(records)
}

fn record(bytes: &[u8]) -> Option<(&str, &[u8], &[u8])> {
    let space = bytes.iter().position(|byte| *byte == b' ')?;
    let length: usize = std::str::from_utf8(&bytes[..space]).ok()?.parse().ok()?;
    let (record, rest) = bytes.split_at_checked(length)?;
    let record = record.get(space + 1..)?.strip_suffix(b"\n")?;
    let equals = record.iter().position(|byte| *byte == b'=')?;
    let key = std::str::from_utf8(&record[..equals]).ok()?;
    Some((key, &record[equals + 1..], rest))
}

fn number<T: std::str::FromStr>(value: &[u8]) -> io::Result<T> {
    let text = std::str::from_utf8(value).unwrap_or_default();
    text.parse()
        .map_err(|_| bad(format!("{text:?} is not a number that fits")))
}

/// Seconds with a fraction: `1700000000.25`.
fn time(value: &[u8]) -> io::Result<(i64, u32)> {
    let text = std::str::from_utf8(value).unwrap_or_default();
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits: String = fraction
        .chars()
        .chain("000000000".chars())
        .take(9)
        .collect();
    Ok((number(seconds.as_bytes())?, number(digits.as_bytes())?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_attributes_and_long_names_arrive_whole() {
        let name = "deep/".repeat(60) + "file";
        let mut builder = tar::Builder::new(Vec::new());
        let value: &[u8] = b"\x01\n 7=\n\x00";
        let records = [
            ("SCHILY.xattr.user.x", value),
            ("mtime", b"12.5"),
            ("uid", b"3000000"),
        ];
        builder.append_pax_extensions(records).expect("written");
        let mut header = Header::new_gnu();
        header.set_size(3);
        header.set_mode(0o4755);
        builder
            .append_data(&mut header, &name, b"abc".as_slice())
            .expect("written");
        let bytes = builder.into_inner().expect("an archive");

        let mut members = Members::new(bytes.as_slice());
        let member = members.next_member().expect("readable").expect("a member");
        assert_eq!(member.path, name.as_bytes());
        assert_eq!(member.xattrs, [("user.x".to_owned(), value.to_vec())]);
        assert_eq!((member.owner.0, member.mode), (3_000_000, 0o4755));
        assert_eq!(member.modified, (12, 500_000_000));
        let place = usize::try_from(member.position).expect("small");
        assert_eq!(&bytes[place..place + 3], b"abc");
        assert!(members.next_member().expect("readable").is_none());
    }

    #[test]
    fn what_is_cut_short_or_is_no_archive_is_an_error() {
        let mut header = Header::new_gnu();
        header.set_size(5000);
        header.set_cksum();
        let mut cut = header.as_bytes().to_vec();
        cut.extend([b'x'; 100]);
        let mut members = Members::new(cut.as_slice());
        assert!(members.next_member().expect("its header").is_some());
        assert!(members.next_member().is_err());
        assert!(Members::new([b'x'; 600].as_slice()).next_member().is_err());
    }
}

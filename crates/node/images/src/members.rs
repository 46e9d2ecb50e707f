//! The members of a tar archive, as the Go programs read them that write images.
//!
//! The crate `tar` names the fields of a header. Its reader of archives splits extended attributes
//! at line ends, which spoils binary ones, and keeps names of any length in memory. Here both have
//! a limit.
//!
//! Global headers are skipped, as Go does.

use std::io::{self, Read};
use tar::{EntryType, Header};

use crate::limits::{ENTRY_HEADER_BYTES, ENTRY_HEADERS, PATH_BYTES, TRAILER_BYTES};

mod sparse;

pub use sparse::Sparse;

const BLOCK_BYTES: u64 = 512;

/// How much of a long name a message shows, in bytes.
pub const SHOWN_BYTES: usize = 200;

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
    /// The size of its contents in the archive, in bytes.
    pub size: u64,
    pub sparse: Option<Sparse>,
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
    records: Records,
}

/// The keys and values of a PAX header.
type Records = Vec<(String, Vec<u8>)>;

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
        for _ in 0..ENTRY_HEADERS {
            self.skip()?;
            let Some(header) = self.header()? else {
                return Ok(None);
            };
            let kind: EntryType = header.entry_type();
            self.begin(field(&header.as_old().size)?);
            match kind {
                EntryType::GNULongName => extensions.path = Some(self.text()?),
                EntryType::GNULongLink => extensions.link = Some(self.text()?),
                EntryType::XHeader => extensions.records = records(&self.extension()?)?,
                EntryType::XGlobalHeader => drop(self.extension()?),
                _ => return self.member(&header, extensions).map(Some),
            }
        }
        Err(bad(format!("a file has more than {ENTRY_HEADERS} headers")))
    }

    /// Reads to the end, so that a digest covers all.
    ///
    /// # Errors
    /// Those of the reader, and `InvalidData`.
    pub fn finish(mut self) -> io::Result<R> {
        let mut trailer = (&mut self.reader).take(TRAILER_BYTES + 1);
        if io::copy(&mut trailer, &mut io::sink())? > TRAILER_BYTES {
            return Err(bad("it goes on after its end"));
        }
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
        // The sum counts its own field as spaces. Old programs add signed bytes.
        let (mut unsigned, mut signed) = (8 * i64::from(b' '), 8 * i64::from(b' '));
        for byte in block[..148].iter().chain(&block[156..]) {
            unsigned += i64::from(*byte);
            signed += i64::from(*byte as i8);
        }
        if !field(&header.as_old().cksum).is_ok_and(|sum: i64| sum == unsigned || sum == signed) {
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
        let mut member = describe(header, &extensions)?;
        self.begin(member.size);
        if member.kind == EntryType::GNUSparse {
            // Its map lies between header and contents, and their size does not count it.
            let mut counted = (&mut self.reader).take(u64::MAX);
            member.sparse = Some(Sparse::old(header, &mut counted)?);
            self.position += u64::MAX - counted.limit();
        } else if member.kind.is_file() {
            member.sparse = Sparse::pax(&extensions.records, self)?;
        }
        (member.size, member.position) = (self.left, self.position);
        if let Some(sparse) = &member.sparse {
            sparse.check(member.size)?;
        }
        Ok(member)
    }
}

/// What a header and its extensions say.
fn describe(header: &Header, extensions: &Extensions) -> io::Result<Member> {
    let fields = header.as_old();
    let mut member = Member {
        kind: header.entry_type(),
        path: header.path_bytes().into(),
        link: header.link_name_bytes().unwrap_or_default().into(),
        size: field(&fields.size)?,
        sparse: None,
        position: 0,
        mode: (field::<i64>(&fields.mode)? & 0o7777) as u32,
        owner: (field(&fields.uid)?, field(&fields.gid)?),
        modified: (field(&fields.mtime).unwrap_or_default(), 0),
        device: (
            header.device_major().ok().flatten().unwrap_or_default(),
            header.device_minor().ok().flatten().unwrap_or_default(),
        ),
        xattrs: Vec::new(),
    };
    let mut sparse_name = None;
    for (key, value) in &extensions.records {
        if let Some(name) = key.strip_prefix("SCHILY.xattr.") {
            member.xattrs.push((name.to_owned(), value.clone()));
        }
        match key.as_str() {
            _ if value.is_empty() => {}
            "path" => member.path.clone_from(value),
            "linkpath" => member.link.clone_from(value),
            "size" => member.size = number(value)?,
            "uid" => member.owner.0 = number(value)?,
            "gid" => member.owner.1 = number(value)?,
            "mtime" => member.modified = time(value)?,
            "GNU.sparse.name" => sparse_name = Some(value),
            _ => {}
        }
    }
    if let Some(path) = sparse_name.or(extensions.path.as_ref()) {
        member.path.clone_from(path);
    }
    if let Some(link) = &extensions.link {
        member.link.clone_from(link);
    }
    for path in [&member.path, &member.link] {
        if path.len() > PATH_BYTES {
            let start = String::from_utf8_lossy(&path[..SHOWN_BYTES]);
            return Err(bad(format!("the path {start:?}... is too long")));
        }
    }
    // Before POSIX, only the slash made a member a directory.
    if member.kind.is_file()
        && member.path.ends_with(b"/")
        && (fields.linkflag == [0] || member.size == 0)
    {
        member.kind = EntryType::Directory;
    }
    if matches!(
        member.kind,
        EntryType::Link
            | EntryType::Symlink
            | EntryType::Char
            | EntryType::Block
            | EntryType::Directory
            | EntryType::Fifo
    ) {
        member.size = 0;
    }
    Ok(member)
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

/// A number in a header: octal digits or none, or GNU's binary form, which has the first bit set.
fn field<T: TryFrom<i128>>(bytes: &[u8]) -> io::Result<T> {
    let number = match bytes {
        [first, rest @ ..] if first & 0x80 != 0 => {
            let signed = i128::from((first << 1) as i8 >> 1);
            let append = |number: i128, byte: &u8| number << 8 | i128::from(*byte);
            Some(rest.iter().fold(signed, append))
        }
        _ => {
            let text = String::from_utf8_lossy(bytes);
            match text.trim_matches([' ', '\0']).split('\0').next() {
                None | Some("") => Some(0),
                Some(digits) => i128::from_str_radix(digits.trim_end(), 8).ok(),
            }
        }
    };
    let number = number.and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| bad("a header has a number that is damaged or too large"))
}

/// `LENGTH KEY=VALUE\n`, where the length is that of the whole record.
fn records(mut bytes: &[u8]) -> io::Result<Records> {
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
        .map_err(|_| bad(format!("\"{text:.40}\" is not a number that fits")))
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

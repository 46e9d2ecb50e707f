//! Reads an archive, encrypted or not. Data that it returns before the end may still turn out to be
//! damaged. The caller must be able to undo what it does with the data, or read to the end first.

use crate::frame::{Chain, Kind};
use crate::limits::PREFACE_BYTES;
use crate::seal::{self, Opened};
use crate::{Authorities, FORMAT, Header, Object};
use prost::Message as _;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::io::{self, Read};

/// Every archive begins with this. The format follows.
pub(crate) const FIRST_LINE: &str = "pontoon-backup ";

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ObjectsFrame {
    #[prost(message, repeated, tag = "1")]
    pub objects: Vec<Object>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct End {
    pub objects: u64,
}

/// An archive cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file does not begin like an archive.
    #[error("this is not a backup made by Pontoon")]
    Foreign,
    /// A later version wrote it.
    #[error(
        "the backup has format {found}, written by a newer version; this one reads formats up to {FORMAT}"
    )]
    Newer {
        /// Its format.
        found: u64,
    },
    /// The end of the archive is missing.
    #[error("the backup is cut off: its end is missing")]
    CutOff,
    /// The content is not what was written.
    #[error("the backup is damaged: {0}")]
    Damaged(String),
    /// The archive is encrypted, and no passphrase was given.
    #[error(
        "the backup is sealed with a passphrase: give the file that holds it with --passphrase-file"
    )]
    Sealed,
    /// The archive does not open. The passphrase is wrong, or the archive is damaged. These cannot
    /// be distinguished.
    #[error(
        "the passphrase is not the one that the backup was sealed with, or the backup is damaged"
    )]
    Passphrase,
    /// A passphrase was given, but the archive is not encrypted.
    #[error(
        "the backup is not sealed, and a passphrase was given: it is another file than you think"
    )]
    NotSealed,
    /// The file cannot be read.
    #[error("the backup cannot be read: {0}")]
    Io(#[source] io::Error),
}

impl ReadError {
    pub(crate) fn damaged(why: &str) -> Self {
        Self::Damaged(why.to_owned())
    }
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            return Self::CutOff;
        }
        match error.downcast::<Self>() {
            Ok(own) => own,
            Err(error) => Self::Io(error),
        }
    }
}

/// The content of a whole archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The header.
    pub header: Header,
    /// The number of objects, including the cluster's own records.
    pub objects: u64,
    /// Whether a passphrase was needed.
    pub sealed: bool,
}

/// An archive being read.
pub struct Reader<R: Read> {
    from: Opened<R>,
    chain: Chain,
    header: Header,
    authorities: Authorities,
    ready: VecDeque<Object>,
    count: u64,
    ended: bool,
}

impl<R: Read> std::fmt::Debug for Reader<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Reader")
            .field("header", &self.header)
            .field("count", &self.count)
            .finish_non_exhaustive()
    }
}

impl<R: Read> Reader<R> {
    /// Starts reading. `passphrase` opens an encrypted archive.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn open(from: R, passphrase: Option<&[u8]>) -> Result<Self, ReadError> {
        let mut from = seal::open(from, passphrase)?;
        let line = first_line(&mut from)?;
        let mut chain = Chain::new(&line);
        let (kind, header) = chain.read(&mut from)?;
        let header = decode(kind, Kind::Header, &header)?;
        let (kind, authorities) = chain.read(&mut from)?;
        let authorities = decode(kind, Kind::Authorities, &authorities)?;
        Ok(Self {
            from,
            chain,
            header,
            authorities,
            ready: VecDeque::new(),
            count: 0,
            ended: false,
        })
    }

    /// The header.
    #[must_use]
    pub const fn header(&self) -> &Header {
        &self.header
    }

    /// The cluster's certificate authorities.
    #[must_use]
    pub const fn authorities(&self) -> &Authorities {
        &self.authorities
    }

    /// The next object. `None` at the end of a complete archive.
    ///
    /// # Errors
    /// [`ReadError`]; the caller must not use the archive, nor the objects that it got so far.
    pub fn next_object(&mut self) -> Result<Option<Object>, ReadError> {
        while self.ready.is_empty() && !self.ended {
            let (kind, payload) = self.chain.read(&mut self.from)?;
            match kind {
                Kind::Objects => {
                    let frame = ObjectsFrame::decode(payload.as_slice())
                        .map_err(|error| ReadError::Damaged(error.to_string()))?;
                    self.count += u64::try_from(frame.objects.len()).unwrap_or(u64::MAX);
                    self.ready = frame.objects.into();
                }
                Kind::End => self.end(&payload)?,
                Kind::Header | Kind::Authorities => {
                    return Err(ReadError::damaged("a part of it is at the wrong place"));
                }
            }
        }
        Ok(self.ready.pop_front())
    }

    fn end(&mut self, payload: &[u8]) -> Result<(), ReadError> {
        let end: End = decode(Kind::End, Kind::End, payload)?;
        if end.objects != self.count {
            return Err(ReadError::damaged("its objects are not as many as it says"));
        }
        if self.from.read(&mut [0])? != 0 {
            return Err(ReadError::damaged("something follows its end"));
        }
        self.ended = true;
        Ok(())
    }

    /// Reads the whole archive, and returns a summary.
    ///
    /// # Errors
    /// [`ReadError`] when the archive is not complete.
    pub fn check(mut self) -> Result<Summary, ReadError> {
        while self.next_object()?.is_some() {}
        Ok(Summary {
            sealed: self.from.is_sealed(),
            header: self.header,
            objects: self.count,
        })
    }
}

fn decode<T: serde::de::DeserializeOwned>(
    found: Kind,
    wanted: Kind,
    payload: &[u8],
) -> Result<T, ReadError> {
    if found != wanted {
        return Err(ReadError::damaged("a part of it is at the wrong place"));
    }
    serde_json::from_slice(payload).map_err(|error| ReadError::Damaged(error.to_string()))
}

/// Reads the first line, which has the format.
fn first_line(from: &mut impl Read) -> Result<Vec<u8>, ReadError> {
    let line = line(from, FIRST_LINE.as_bytes())?;
    let format = number(&line[FIRST_LINE.len()..])?;
    if format > u64::from(FORMAT) {
        return Err(ReadError::Newer { found: format });
    }
    Ok(line)
}

/// Reads a line that begins with `prefix`, with its newline.
pub(crate) fn line(from: &mut impl Read, prefix: &[u8]) -> Result<Vec<u8>, ReadError> {
    let mut line = Vec::new();
    while line.last() != Some(&b'\n') {
        let mut byte = [0];
        from.read_exact(&mut byte)?;
        line.push(byte[0]);
        let fits = prefix.starts_with(&line) || line.starts_with(prefix);
        if !fits || line.len() > PREFACE_BYTES {
            return Err(ReadError::Foreign);
        }
    }
    Ok(line)
}

/// Reads the number in the rest of a first line.
pub(crate) fn number(rest: &[u8]) -> Result<u64, ReadError> {
    let text = std::str::from_utf8(rest)
        .ok()
        .map(|text| text.trim_end_matches('\n'));
    let plain = text.filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
    let number = plain.and_then(|text| text.parse().ok());
    number
        .filter(|number| *number != 0)
        .ok_or_else(|| ReadError::damaged("its first line says no format"))
}

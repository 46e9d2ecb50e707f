//! Cuts Docker's streams into pieces (Engine API, "Attach to a container").
//!
//! bollard guesses the form from the first byte of each piece. So it misreads a terminal that prints
//! a byte below 3, and keeps a log line of a terminal in memory however long it gets.

use bytes::{Buf, Bytes, BytesMut};
use pontoon_runtime::log::LogStream;
use std::io;
use tokio_util::codec::Decoder;

use crate::limits::FRAME_BYTES;

const HEADER_BYTES: usize = 8;

/// How each entry of Docker's log begins; 0 stands for any digit.
const STAMP: &[u8] = b"0000-00-00T00:00:00.000000000Z ";

/// The longest entry of Docker's log. Longer lines have several.
pub(crate) const ENTRY_BYTES: usize = STAMP.len() + 16 * 1024;

/// The form of a stream.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Frames {
    /// Each piece has a header with its stream and its length.
    Multiplexed,
    /// The bytes of a terminal.
    Terminal,
    /// Log entries of a terminal, without headers.
    TerminalLog,
}

impl Decoder for Frames {
    type Item = (LogStream, Bytes);
    type Error = io::Error;

    fn decode(&mut self, bytes: &mut BytesMut) -> io::Result<Option<Self::Item>> {
        let length = match self {
            Self::Multiplexed => return framed(bytes),
            Self::Terminal => Some(bytes.len()).filter(|length| *length > 0),
            Self::TerminalLog => {
                let end = (0..bytes.len().min(ENTRY_BYTES)).find(|at| ends_entry(&bytes[*at..]));
                let full = (bytes.len() >= ENTRY_BYTES).then_some(ENTRY_BYTES);
                end.map(|end| end + 1).or(full)
            }
        };
        Ok(length.map(|length| (LogStream::Stdout, bytes.split_to(length).freeze())))
    }

    fn decode_eof(&mut self, bytes: &mut BytesMut) -> io::Result<Option<Self::Item>> {
        match (self.decode(bytes)?, self) {
            (None, Self::TerminalLog) => Self::Terminal.decode(bytes),
            (None, _) if !bytes.is_empty() => Err(io::ErrorKind::UnexpectedEof.into()),
            (piece, _) => Ok(piece),
        }
    }
}

/// Whether the first byte is the last of an entry. Docker 20.10 loses the line feed of a long line,
/// so the next entry follows the terminal's carriage return.
fn ends_entry(bytes: &[u8]) -> bool {
    let fits = |(byte, form): (&u8, &u8)| byte == form || (*form == b'0' && byte.is_ascii_digit());
    match bytes {
        [b'\n', ..] => true,
        [b'\r', next @ ..] => next.len() >= STAMP.len() && next.iter().zip(STAMP).all(fits),
        _ => false,
    }
}

fn framed(bytes: &mut BytesMut) -> io::Result<Option<(LogStream, Bytes)>> {
    if bytes.len() < HEADER_BYTES {
        return Ok(None);
    }
    let (kind, length) = (bytes[0], (&bytes[4..]).get_u32() as usize);
    let invalid = |message: String| Err(io::Error::new(io::ErrorKind::InvalidData, message));
    if length > FRAME_BYTES {
        return invalid(format!("a frame of {length} bytes is too large"));
    }
    if bytes.len() < HEADER_BYTES + length {
        return Ok(None);
    }
    bytes.advance(HEADER_BYTES);
    let piece = bytes.split_to(length).freeze();
    match kind {
        0 | 1 => Ok(Some((LogStream::Stdout, piece))),
        2 => Ok(Some((LogStream::Stderr, piece))),
        // An error of Docker itself.
        _ => invalid(String::from_utf8_lossy(&piece).into_owned()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_frame_comes_whole_and_a_terminal_has_none() {
        let frame = b"\x02\0\0\0\0\0\0\x02hi";
        let read = |mut form: Frames, bytes: &[u8]| form.decode(&mut bytes.into());
        for cut in 0..frame.len() {
            assert_eq!(read(Frames::Multiplexed, &frame[..cut]).unwrap(), None);
        }
        let whole = read(Frames::Multiplexed, frame).unwrap();
        assert_eq!(whole, Some((LogStream::Stderr, "hi".into())));
        assert_eq!(read(Frames::Terminal, frame).unwrap().unwrap().1, frame[..]);
        assert!(read(Frames::Multiplexed, b"\x01\0\0\0\xff\0\0\0").is_err());
    }
}

//! The frames of an archive: `kind (1) length (4, big endian) payload sum (32)`. The sum is the
//! SHA-256 of the previous sum, the kind, the length and the payload. For the first frame, the
//! previous sum is the SHA-256 of the archive's first line.

use crate::ReadError;
use crate::limits::FRAME_BYTES;
use ring::digest::{Context, SHA256};
use std::io::Read;

/// The content of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Header = 1,
    Authorities = 2,
    Objects = 3,
    End = 4,
}

impl Kind {
    const fn of(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Header,
            2 => Self::Authorities,
            3 => Self::Objects,
            4 => Self::End,
            _ => return None,
        })
    }
}

fn sha256(parts: &[&[u8]]) -> [u8; 32] {
    let mut hash = Context::new(&SHA256);
    parts.iter().for_each(|part| hash.update(part));
    hash.finish()
        .as_ref()
        .try_into()
        .expect("SHA-256 gives 32 bytes")
}

/// The current sum.
#[derive(Debug, Clone)]
pub(crate) struct Chain([u8; 32]);

impl Chain {
    pub(crate) fn new(first_line: &[u8]) -> Self {
        Self(sha256(&[first_line]))
    }

    fn take(&mut self, head: &[u8], payload: &[u8]) {
        self.0 = sha256(&[&self.0, head, payload]);
    }

    /// Appends a whole frame to `out`.
    pub(crate) fn write(&mut self, kind: Kind, payload: &[u8], out: &mut Vec<u8>) {
        let length = u32::try_from(payload.len()).expect("a frame is far smaller than 4 GiB");
        let mut head = [kind as u8, 0, 0, 0, 0];
        head[1..].copy_from_slice(&length.to_be_bytes());
        self.take(&head, payload);
        out.reserve(head.len() + payload.len() + self.0.len());
        out.extend_from_slice(&head);
        out.extend_from_slice(payload);
        out.extend_from_slice(&self.0);
    }

    /// Reads the next frame.
    pub(crate) fn read(&mut self, from: &mut impl Read) -> Result<(Kind, Vec<u8>), ReadError> {
        let mut head = [0; 5];
        from.read_exact(&mut head)?;
        let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]);
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        if length > FRAME_BYTES {
            return Err(ReadError::damaged("a part of it has an impossible length"));
        }
        let mut payload = vec![0; length];
        from.read_exact(&mut payload)?;
        let mut sum = [0; 32];
        from.read_exact(&mut sum)?;
        self.take(&head, &payload);
        if sum != self.0 {
            return Err(ReadError::damaged("a part of it is not what was written"));
        }
        let kind = Kind::of(head[0])
            .ok_or_else(|| ReadError::damaged("a part of it is of no known kind"))?;
        Ok((kind, payload))
    }
}

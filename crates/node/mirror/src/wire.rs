//! NBD's transmission phase with simple replies (`linux/nbd.h`). The kernel speaks it to a leg.
//! Nodes speak it to each other, with four further commands.

use crate::digest::DIGEST_BYTES;
use crate::limits::{CHUNK_BYTES, DIGEST_CHUNKS_COUNT, REQUEST_BYTES};
use bytes::Bytes;
use std::io::{self, ErrorKind::InvalidData};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

const REQUEST_MAGIC: u32 = 0x2560_9513;
const REPLY_MAGIC: u32 = 0x6744_6698;
const EIO: u32 = 5;

const READ: u16 = 0;
const WRITE: u16 = 1;
const FLUSH: u16 = 3;
const PING: u16 = 0x100;
const CHECKPOINT: u16 = 0x101;
const DIGESTS: u16 = 0x102;
const BITMAP: u16 = 0x103;

/// A secondary carries reads, writes, flushes, checkpoints and bitmaps out in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    Read {
        offset: u64,
        length: u32,
    },
    /// With FUA (forced unit access), the data must be durable before the answer.
    Write {
        offset: u64,
        data: Bytes,
        is_fua: bool,
    },
    Flush,
    Ping,
    Checkpoint {
        sequence: u64,
        is_clean: bool,
    },
    Digests {
        offset: u64,
        length: u32,
    },
    /// A write-intent bitmap in JSON. Only a replica that gives tickets knows this request.
    Bitmap(Bytes),
}

/// The data of a success, or `None` for a failure.
pub(crate) type Answer = Option<Bytes>;

impl Request {
    /// Whether its success promises that data is durable.
    pub(crate) const fn promises_durability(&self) -> bool {
        matches!(self, Self::Flush | Self::Write { is_fua: true, .. })
    }

    /// The size of a successful answer.
    pub(crate) fn answer_bytes(&self) -> usize {
        match *self {
            Self::Read { length, .. } => length as usize,
            Self::Digests { length, .. } => {
                u64::from(length).div_ceil(CHUNK_BYTES) as usize * DIGEST_BYTES
            }
            _ => 0,
        }
    }

    /// Gives the cookie too.
    pub(crate) async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<(u64, Self)> {
        expect_magic(from, REQUEST_MAGIC).await?;
        let (flag, command) = (from.read_u16().await? & 1 == 1, from.read_u16().await?);
        let (cookie, offset) = (from.read_u64().await?, from.read_u64().await?);
        let length = from.read_u32().await?;
        let request = match command {
            READ if length <= REQUEST_BYTES => Self::Read { offset, length },
            WRITE if length <= REQUEST_BYTES => Self::Write {
                offset,
                data: read_bytes(from, length as usize).await?,
                is_fua: flag,
            },
            FLUSH => Self::Flush,
            PING => Self::Ping,
            CHECKPOINT => Self::Checkpoint {
                sequence: offset,
                is_clean: flag,
            },
            DIGESTS if u64::from(length) <= DIGEST_CHUNKS_COUNT as u64 * CHUNK_BYTES => {
                Self::Digests { offset, length }
            }
            BITMAP if length <= REQUEST_BYTES => {
                Self::Bitmap(read_bytes(from, length as usize).await?)
            }
            _ => {
                let message = format!("NBD command {command} for {length} bytes is not supported");
                return Err(io::Error::new(InvalidData, message));
            }
        };
        Ok((cookie, request))
    }

    pub(crate) async fn write(
        &self,
        cookie: u64,
        to: &mut (impl AsyncWrite + Unpin),
    ) -> io::Result<()> {
        let (flag, command, offset, length) = match *self {
            Self::Read { offset, length } => (false, READ, offset, length),
            Self::Write {
                offset,
                ref data,
                is_fua,
            } => (is_fua, WRITE, offset, data.len() as u32),
            Self::Flush => (false, FLUSH, 0, 0),
            Self::Ping => (false, PING, 0, 0),
            Self::Checkpoint { sequence, is_clean } => (is_clean, CHECKPOINT, sequence, 0),
            Self::Digests { offset, length } => (false, DIGESTS, offset, length),
            Self::Bitmap(ref json) => (false, BITMAP, 0, json.len() as u32),
        };
        to.write_u32(REQUEST_MAGIC).await?;
        to.write_u16(flag.into()).await?;
        to.write_u16(command).await?;
        to.write_u64(cookie).await?;
        to.write_u64(offset).await?;
        to.write_u32(length).await?;
        match self {
            Self::Write { data, .. } | Self::Bitmap(data) => to.write_all(data).await,
            _ => Ok(()),
        }
    }
}

pub(crate) async fn write_answer(
    cookie: u64,
    answer: Answer,
    to: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    to.write_u32(REPLY_MAGIC).await?;
    to.write_u32(if answer.is_some() { 0 } else { EIO }).await?;
    to.write_u64(cookie).await?;
    to.write_all(&answer.unwrap_or_default()).await
}

/// The cookie of the next answer, if that is a success. Its data follows.
pub(crate) async fn read_answer(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<u64>> {
    expect_magic(from, REPLY_MAGIC).await?;
    let error = from.read_u32().await?;
    Ok((error == 0).then_some(from.read_u64().await?))
}

pub(crate) async fn read_bytes(
    from: &mut (impl AsyncRead + Unpin),
    length: usize,
) -> io::Result<Bytes> {
    let mut data = vec![0; length];
    from.read_exact(&mut data).await?;
    Ok(data.into())
}

async fn expect_magic(from: &mut (impl AsyncRead + Unpin), magic: u32) -> io::Result<()> {
    if from.read_u32().await? != magic {
        return Err(io::Error::new(
            InvalidData,
            "the other end does not speak NBD",
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    async fn through(request: &Request) -> io::Result<(u64, Request)> {
        let mut bytes = Vec::new();
        request.write(7, &mut bytes).await.unwrap();
        Request::read(&mut &*bytes).await
    }

    #[tokio::test]
    async fn every_request_arrives_as_it_was_sent() {
        let (offset, length) = (1 << 40, 512);
        for request in [
            Request::Read { offset, length },
            Request::Write {
                offset,
                data: "row".into(),
                is_fua: true,
            },
            Request::Flush,
            Request::Ping,
            Request::Bitmap("{}".into()),
            Request::Checkpoint {
                sequence: 3,
                is_clean: true,
            },
            Request::Digests { offset, length },
        ] {
            assert_eq!(through(&request).await.unwrap(), (7, request));
        }
    }

    #[tokio::test]
    async fn no_request_takes_unbounded_memory() {
        let (offset, length) = (0, u32::MAX);
        let data = vec![0; REQUEST_BYTES as usize + 1].into();
        for request in [
            Request::Read { offset, length },
            Request::Write {
                offset,
                data,
                is_fua: false,
            },
            Request::Digests { offset, length },
        ] {
            assert_eq!(through(&request).await.unwrap_err().kind(), InvalidData);
        }
    }
}

//! The part of SPDY 3.1 that carries exec, attach and port-forward, as bytes in and frames out. No
//! connection, no meaning of streams.
//!
//! From draft-mbelshe-httpbis-spdy-00, section 2. There is no flow control: Kubernetes' clients
//! have none either.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use flate2::{Decompress, FlushDecompress, Status};

/// Bytes of one frame at most. kubectl sends 32 KiB at once.
const FRAME_BYTES: usize = 1 << 20;

/// Bytes of one stream's headers at most: kubectl sends three short ones.
const HEADER_BYTES: usize = 16 << 10;

const HEAD_BYTES: usize = 8;
const CONTROL: u32 = 0x8003_0000;
const SYN_STREAM: u32 = 1;
const SYN_REPLY: u32 = 2;
const RST_STREAM: u32 = 3;
const PING: u32 = 6;
const GOAWAY: u32 = 7;
const FIN: u8 = 1;
/// The status of a stream that is reset without blame (section 2.6.3).
const CANCEL: u32 = 5;

/// What a client's frame says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Frame {
    /// Opens a stream; `last` closes the client's half at once.
    Open {
        stream: u32,
        headers: Vec<(String, String)>,
        last: bool,
    },
    /// Bytes of a stream; `last` closes the client's half.
    Data {
        stream: u32,
        bytes: Bytes,
        last: bool,
    },
    /// Ends a stream both ways.
    Reset { stream: u32 },
    /// To be sent back.
    Ping(u32),
    /// The client opens no more streams.
    GoAway,
}

/// The value of a stream's header; empty when it has none of this name.
pub(super) fn header<'a>(headers: &'a [(String, String)], name: &str) -> &'a str {
    let found = headers.iter().find(|(it, _)| it.eq_ignore_ascii_case(name));
    found.map_or("", |(_, value)| value)
}

/// What was received is not SPDY 3.1.
#[derive(Debug, thiserror::Error)]
#[error("the client sent something that is not SPDY 3.1: {0}")]
pub(super) struct Malformed(&'static str);

/// Reads frames.
#[derive(Default)]
pub(super) struct Decoder {
    received: BytesMut,
    /// All headers of a connection are one compressed stream; `None` before the first.
    inflate: Option<Decompress>,
}

impl Decoder {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.received.extend_from_slice(bytes);
    }

    /// The next frame, once all of it was pushed.
    ///
    /// # Errors
    /// [`Malformed`]; the connection is of no use then.
    pub(super) fn next(&mut self) -> Result<Option<Frame>, Malformed> {
        loop {
            let Some(mut head) = self.received.get(..HEAD_BYTES) else {
                return Ok(None);
            };
            let (first, second) = (head.get_u32(), head.get_u32());
            let [flags, ..] = second.to_be_bytes();
            let length = (second & 0x00ff_ffff) as usize;
            if length > FRAME_BYTES {
                return Err(Malformed("a frame is too long"));
            }
            if self.received.len() < HEAD_BYTES + length {
                return Ok(None);
            }
            self.received.advance(HEAD_BYTES);
            let content = self.received.split_to(length).freeze();
            let last = flags & FIN != 0;
            if first >> 31 == 0 {
                return Ok(Some(Frame::Data {
                    stream: first,
                    bytes: content,
                    last,
                }));
            }
            if first & 0xffff_0000 != CONTROL {
                return Err(Malformed("its version is another"));
            }
            if let Some(frame) = self.control(first & 0xffff, content, last)? {
                return Ok(Some(frame));
            }
        }
    }

    fn control(
        &mut self,
        kind: u32,
        mut content: Bytes,
        last: bool,
    ) -> Result<Option<Frame>, Malformed> {
        let number = |content: &mut Bytes| {
            let short = Malformed("a frame is too short");
            content.try_get_u32().map_err(|_| short)
        };
        Ok(match kind {
            SYN_STREAM => {
                let stream = number(&mut content)?;
                // The stream that it belongs to; then priority and slot, which say nothing here.
                number(&mut content)?;
                content
                    .try_get_u16()
                    .map_err(|_| Malformed("a frame is too short"))?;
                let headers = self.headers(&content)?;
                Some(Frame::Open {
                    stream,
                    headers,
                    last,
                })
            }
            RST_STREAM => Some(Frame::Reset {
                stream: number(&mut content)?,
            }),
            PING => Some(Frame::Ping(number(&mut content)?)),
            GOAWAY => Some(Frame::GoAway),
            // Settings, windows and later headers change nothing here.
            _ => None,
        })
    }

    fn headers(&mut self, compressed: &[u8]) -> Result<Vec<(String, String)>, Malformed> {
        let plain = self.inflate(compressed)?;
        let mut rest = &plain[..];
        let short = |_| Malformed("headers are too short");
        let count = rest.try_get_u32().map_err(short)?;
        let mut text = || {
            let length = rest.try_get_u32().map_err(short)? as usize;
            let (text, after) = rest
                .split_at_checked(length)
                .ok_or(Malformed("headers are too short"))?;
            rest = after;
            Ok(String::from_utf8_lossy(text).into_owned())
        };
        (0..count).map(|_| Ok((text()?, text()?))).collect()
    }

    fn inflate(&mut self, mut compressed: &[u8]) -> Result<Vec<u8>, Malformed> {
        let bad = Malformed("headers cannot be decompressed");
        if self.inflate.is_none() {
            // The header of zlib's format (RFC 1950), with the checksum of the dictionary.
            let (head, rest) = compressed
                .split_at_checked(6)
                .ok_or(Malformed("headers are too short"))?;
            if head[0] & 0x0f != 8 || head[1] & 0x20 == 0 || head[2..] != DICTIONARY_CHECKSUM {
                return Err(bad);
            }
            compressed = rest;
        }
        let inflate = self.inflate.get_or_insert_with(primed);
        let mut plain = Vec::with_capacity(HEADER_BYTES);
        let before = inflate.total_in();
        let status = inflate.decompress_vec(compressed, &mut plain, FlushDecompress::Sync);
        let all = inflate.total_in() - before == compressed.len() as u64;
        match status {
            Ok(Status::Ok | Status::BufError) if all => Ok(plain),
            _ => Err(bad),
        }
    }
}

/// Adler-32 of [`dictionary`].
const DICTIONARY_CHECKSUM: [u8; 4] = [0xe3, 0xc6, 0xa7, 0xc2];

/// The words that headers are compressed with (section 2.6.10.1): each with its length before it,
/// and some more text.
fn dictionary() -> Vec<u8> {
    const WORDS: &str = "options|head|post|put|delete|trace|accept|accept-charset|accept-encoding|accept-language|accept-ranges|age|allow|\
        authorization|cache-control|connection|content-base|content-encoding|content-language|content-length|content-location|content-md5|\
        content-range|content-type|date|etag|expect|expires|from|host|if-match|if-modified-since|if-none-match|if-range|\
        if-unmodified-since|last-modified|location|max-forwards|pragma|proxy-authenticate|proxy-authorization|range|referer|retry-after|\
        server|te|trailer|transfer-encoding|upgrade|user-agent|vary|via|warning|www-authenticate|method|get|status|200 OK|version|\
        HTTP/1.1|url|public|set-cookie|keep-alive|origin";
    const TEXT: &str = "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505\
        203 Non-Authoritative Information204 No Content301 Moved Permanently400 Bad Request401 Unauthorized403 Forbidden404 Not Found\
        500 Internal Server Error501 Not Implemented503 Service UnavailableJan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec 00:00:00 \
        Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMTchunked,text/html,image/png,image/jpg,image/gif,application/xml,application/xhtml+xml,\
        text/plain,text/javascript,publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0.";
    let mut dictionary = Vec::new();
    for word in WORDS.split('|') {
        dictionary.put_u32(u32::try_from(word.len()).unwrap_or_default());
        dictionary.put_slice(word.as_bytes());
    }
    dictionary.put_slice(TEXT.as_bytes());
    dictionary
}

/// A block of deflate's format (RFC 1951) that is stored as it is.
fn stored(bytes: &[u8]) -> Vec<u8> {
    let length = u16::try_from(bytes.len()).unwrap_or_default();
    let mut block = vec![0];
    block.put_u16_le(length);
    block.put_u16_le(!length);
    block.put_slice(bytes);
    block
}

/// What reads headers that refer to the dictionary: for deflate a dictionary is nothing but what
/// was said before.
fn primed() -> Decompress {
    let mut inflate = Decompress::new(false);
    let dictionary = dictionary();
    let mut said = Vec::with_capacity(2 * dictionary.len());
    inflate
        .decompress_vec(&stored(&dictionary), &mut said, FlushDecompress::Sync)
        .expect("a stored block is well formed");
    inflate
}

/// Writes frames.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    /// Whether the compressed stream of headers has begun.
    begun: bool,
}

impl Encoder {
    /// Accepts a stream. Replies have no headers, so they are stored and need no compression.
    pub(super) fn reply(&mut self, stream: u32) -> Bytes {
        let mut content = BytesMut::new();
        content.put_u32(stream);
        if !self.begun {
            // zlib's format without a dictionary.
            content.put_slice(&[0x78, 0x01]);
            self.begun = true;
        }
        content.put_slice(&stored(&0_u32.to_be_bytes()));
        // An empty block has the reader take what was said.
        content.put_slice(&stored(&[]));
        control(SYN_REPLY, &content)
    }
}

fn control(kind: u32, content: &[u8]) -> Bytes {
    framed(CONTROL | kind, 0, content)
}

fn framed(first: u32, flags: u8, content: &[u8]) -> Bytes {
    let mut frame = BytesMut::with_capacity(HEAD_BYTES + content.len());
    let length = u32::try_from(content.len()).unwrap_or_default();
    frame.put_u32(first);
    frame.put_u32((u32::from(flags) << 24) | length);
    frame.put_slice(content);
    frame.freeze()
}

/// Bytes of a stream; `last` closes this half.
pub(super) fn data(stream: u32, bytes: &[u8], last: bool) -> Bytes {
    framed(stream, if last { FIN } else { 0 }, bytes)
}

/// Ends a stream both ways.
pub(super) fn reset(stream: u32) -> Bytes {
    let mut content = [0; 8];
    (&mut content[..4]).put_u32(stream);
    (&mut content[4..]).put_u32(CANCEL);
    control(RST_STREAM, &content)
}

/// Answers a ping.
pub(super) fn ping(number: u32) -> Bytes {
    control(PING, &number.to_be_bytes())
}

#[cfg(test)]
mod tests;

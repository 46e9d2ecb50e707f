//! Escapes the characters in the target of an HTTP/1 request that nginx passes and hyper refuses.
//!
//! It follows the messages of a connection to find each request line. It changes nothing else. At
//! anything that hyper might frame in another way, it stops for the rest of the connection.

use crate::Stream;
use crate::limits::FRAMING_LINE_BYTES;
use bytes::Bytes;
use percent_encoding::percent_encode_byte;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(crate) struct Escaping {
    stream: Box<dyn Stream>,
    scanner: Scanner,
    /// Escaped bytes that the reader had no room for.
    pending: Bytes,
}

#[derive(Default)]
struct Scanner {
    state: State,
    /// The start of the current line.
    line: Vec<u8>,
}

#[derive(Clone, Copy, Default)]
enum State {
    #[default]
    Method,
    Path,
    Query,
    Header(Option<Framing>),
    /// With the bytes that are left.
    Body(u64),
    ChunkSize,
    Chunk(u64),
    ChunkEnd,
    LastLine,
    Stopped,
}

#[derive(Clone, Copy)]
enum Framing {
    Length(u64),
    Chunked,
}

impl Scanner {
    /// Takes the next bytes of the connection. `None` if they stay as they are.
    fn escape(&mut self, bytes: &[u8]) -> Option<Vec<u8>> {
        let (mut escaped, mut copied, mut at) = (Vec::new(), 0, 0);
        while at < bytes.len() {
            let rest = &bytes[at..];
            if let State::Body(left) | State::Chunk(left) = &mut self.state {
                let count = (*left).min(rest.len() as u64);
                (*left, at) = (*left - count, at + count as usize);
                match self.state {
                    State::Body(0) => self.state = State::Method,
                    State::Chunk(0) => self.state = State::ChunkEnd,
                    _ => {}
                }
                continue;
            } else if matches!(self.state, State::Stopped) {
                break;
            }
            let end = rest.iter().position(|byte| *byte == b'\n');
            let part = end.map_or(rest, |end| &rest[..=end]);
            if matches!(self.state, State::Method | State::Path | State::Query) {
                for (position, byte) in (at..).zip(part) {
                    if self.is_refused(*byte) {
                        escaped.extend_from_slice(&bytes[copied..position]);
                        escaped.extend_from_slice(percent_encode_byte(*byte).as_bytes());
                        copied = position + 1;
                    }
                }
            }
            let room = FRAMING_LINE_BYTES - self.line.len();
            self.line.extend_from_slice(&part[..part.len().min(room)]);
            at += part.len();
            if end.is_some() {
                self.state = self.after_line().unwrap_or(State::Stopped);
                self.line.clear();
            }
        }
        (copied > 0).then(|| [&escaped[..], &bytes[copied..]].concat())
    }

    /// Takes the next byte of a request line.
    fn is_refused(&mut self, byte: u8) -> bool {
        match (self.state, byte) {
            (State::Method, b' ') => self.state = State::Path,
            (State::Path, b'?') => self.state = State::Query,
            (State::Path, b'<' | b'>' | b'`' | 0x80..)
            | (State::Query, b'<' | b'>' | b'"' | 0x80..) => return true,
            _ => {}
        }
        false
    }

    fn after_line(&self) -> Option<State> {
        let is_empty = matches!(&self.line[..], b"\r\n" | b"\n");
        Some(match self.state {
            State::Method | State::LastLine if is_empty => State::Method,
            // `PRI` begins HTTP/2.
            State::Path | State::Query
                if !self.line.starts_with(b"PRI ") && !self.line.starts_with(b"CONNECT ") =>
            {
                State::Header(None)
            }
            State::Header(None | Some(Framing::Length(0))) if is_empty => State::Method,
            State::Header(Some(Framing::Length(length))) if is_empty => State::Body(length),
            State::Header(Some(Framing::Chunked)) | State::ChunkEnd if is_empty => State::ChunkSize,
            State::Header(framing) => self.after_header(framing)?,
            State::ChunkSize => match number(self.line.strip_suffix(b"\r\n")?, 16)? {
                0 => State::LastLine,
                size => State::Chunk(size),
            },
            _ => return None,
        })
    }

    fn after_header(&self, framing: Option<Framing>) -> Option<State> {
        let value = |name: &[u8]| {
            let (start, value) = self.line.split_at_checked(name.len())?;
            start.eq_ignore_ascii_case(name).then_some(value)
        };
        let found = if let Some(length) = value(b"content-length:") {
            Framing::Length(number(length.strip_suffix(b"\n")?.trim_ascii(), 10)?)
        } else if let Some(coding) = value(b"transfer-encoding:") {
            let coding = coding.strip_suffix(b"\n")?.trim_ascii();
            (coding.eq_ignore_ascii_case(b"chunked")).then_some(Framing::Chunked)?
        } else {
            return value(b"upgrade:")
                .is_none()
                .then_some(State::Header(framing));
        };
        framing.is_none().then_some(State::Header(Some(found)))
    }
}

fn number(digits: &[u8], radix: u32) -> Option<u64> {
    let digits = str::from_utf8(digits)
        .ok()
        .filter(|it| !it.starts_with('+'))?;
    u64::from_str_radix(digits, radix).ok()
}

impl Escaping {
    pub(crate) fn new(stream: Box<dyn Stream>) -> Self {
        Self {
            stream,
            scanner: Scanner::default(),
            pending: Bytes::new(),
        }
    }
}

impl AsyncRead for Escaping {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.pending.is_empty() {
            let before = buffer.filled().len();
            ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
            let Some(escaped) = self.scanner.escape(&buffer.filled()[before..]) else {
                return Poll::Ready(Ok(()));
            };
            buffer.set_filled(before);
            self.pending = escaped.into();
        }
        let count = self.pending.len().min(buffer.remaining());
        buffer.put_slice(&self.pending.split_to(count));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Escaping {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `§` is a `<` that must be escaped. The result must not depend on how the bytes arrive.
    #[track_caller]
    fn check(lines: &str) {
        let lines = lines.replace('\n', "\r\n");
        let sent = lines.replace('§', "<");
        for size in 1..=sent.len() {
            let mut scanner = Scanner::default();
            let parts = sent.as_bytes().chunks(size);
            let read = parts.flat_map(|part| scanner.escape(part).unwrap_or_else(|| part.to_vec()));
            let read: Vec<u8> = read.collect();
            assert_eq!(String::from_utf8_lossy(&read), lines.replace('§', "%3C"));
        }
    }

    #[test]
    fn only_the_targets_of_requests_change() {
        check(concat!(
            "GET /§?§ HTTP/1.1\nA: <\n\n\n",
            "PUT /?§ HTTP/1.1\ncontent-LENGTH: 8\n\nGET /<\n",
            "PUT /?§ HTTP/1.1\nTransfer-Encoding: Chunked\n\nA\n\nGET /<\n\n1\n<\n0\n\n",
            "GET /?§ HTTP/1.1\nContent-Length: 0\n\nGET /§",
        ));
    }

    #[test]
    fn nothing_changes_after_an_upgrade_or_unclear_framing() {
        let long = format!("Content-Length: {}9\n", "0".repeat(FRAMING_LINE_BYTES));
        for rest in [
            "Upgrade: websocket\n",
            "Content-Length: 0\nTransfer-Encoding: chunked\n\n0\n",
            "Content-Length: 0, 0\n",
            "Transfer-Encoding: gzip, chunked\n\n0\n",
            "Transfer-Encoding: chunked\n\n0;a\n",
            "Transfer-Encoding: chunked\n\n0\nTrailer: a\n",
            "\nPRI * HTTP/2.0\n",
            &long,
        ] {
            check(&format!("GET /?§ HTTP/1.1\n{rest}\nGET /<"));
        }
    }
}

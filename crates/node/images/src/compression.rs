//! How a layer or an archive is compressed, by its first bytes. Names and media types can be wrong.

use flate2::bufread::MultiGzDecoder;
use std::io::{self, BufRead, Read};

/// Whether contents that begin so are compressed.
#[must_use]
pub fn is_packed(first: &[u8]) -> bool {
    is_gzip(first) || is_zstd(first)
}

fn is_gzip(first: &[u8]) -> bool {
    first.starts_with(&[0x1f, 0x8b])
}

/// A frame of data, or one to skip, with which some tools begin.
fn is_zstd(first: &[u8]) -> bool {
    matches!(
        first,
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..]
    )
}

/// Reads the plain contents of what is plain, or compressed with gzip or zstd.
///
/// # Errors
/// Those of the reader.
pub fn plain<'a>(mut reader: impl BufRead + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let first: &[u8] = reader.fill_buf()?;
    let (gzip, zstd) = (is_gzip(first), is_zstd(first));
    Ok(if gzip {
        Box::new(MultiGzDecoder::new(reader))
    } else if zstd {
        Box::new(Zstd(zstd::Decoder::with_buffer(reader)?))
    } else {
        Box::new(reader)
    })
}

/// The library reports damage without saying that it is damage.
struct Zstd<R: Read>(R);

impl<R: Read> Read for Zstd<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.kind() {
            io::ErrorKind::Other if error.raw_os_error().is_none() => {
                io::Error::new(io::ErrorKind::InvalidData, error)
            }
            _ => error,
        })
    }
}

//! Text files as editors, shells and spreadsheets save them: the one reader of manifests,
//! variables, kubeconfigs and settings.
//!
//! UTF-8 is read with and without a byte-order mark, and UTF-16 and UTF-32 in both orders of bytes.
//! A file in another encoding does not say which, so that it is refused and not guessed at. Request
//! bodies are not files: they are UTF-8 or wrong.

use crate::internal::suggest;
use chardetng::{EncodingDetector, Iso2022JpDetection, Utf8Detection};
use encoding_rs::{Encoding, UTF_16BE, UTF_16LE};
use std::borrow::Cow;

/// What a byte-order mark reads as.
const MARK: char = '\u{feff}';

/// The bytes are not a text that can be read with certainty.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    /// A line has bytes that are not UTF-8, and the file marks no other encoding.
    #[error(
        "line {line} is not UTF-8. The file looks like {encoding}: save it as UTF-8, or convert it with \
         `{command}`",
        command = suggest!("iconv -f {} -t UTF-8", encoding)
    )]
    Other {
        /// The first line that is not UTF-8, from 1.
        line: usize,
        /// The encoding that the bytes look like, such as `windows-1252`.
        encoding: &'static str,
    },
    /// The file is in the encoding that it marks, up to a line that is broken.
    #[error("line {line} is not valid {encoding}: save the file as UTF-8")]
    Broken {
        /// The first broken line, from 1.
        line: usize,
        /// The encoding that the file marks.
        encoding: &'static str,
    },
    /// The file has a NUL character, which no text has.
    #[error(
        "line {line} has a NUL character. The file is not a text, or a part of it is UTF-16: save it as UTF-8"
    )]
    Nul {
        /// The first such line, from 1.
        line: usize,
    },
}

/// The text of a file, without byte-order marks.
///
/// # Errors
/// [`EncodingError`] names the line and the encoding.
pub fn read(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let text = match wide(bytes) {
        Some(Wide::Utf32(name, number)) => Cow::Owned(utf32(bytes, name, number)?),
        Some(Wide::Utf16(encoding)) => utf16(bytes, encoding)?,
        None => Cow::Borrowed(utf8(bytes)?),
    };
    if let Some(at) = text.find('\0') {
        let line = line(&text[..at]);
        return Err(EncodingError::Nul { line });
    }
    Ok(unmarked(text))
}

/// The lines of a text, which end as Linux, Windows (`\r\n`) or a Mac of old (`\r`) ends them.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.split('\r'))
}

/// An encoding whose units have several bytes.
enum Wide {
    Utf16(&'static Encoding),
    Utf32(&'static str, fn([u8; 4]) -> u32),
}

/// Tells UTF-16 and UTF-32 by the first bytes: a byte-order mark, or one ASCII character (YAML
/// 1.2.2, section 5.2).
fn wide(bytes: &[u8]) -> Option<Wide> {
    match *bytes {
        [0xff, 0xfe, 0, 0, ..] => Some(Wide::Utf32("UTF-32LE", u32::from_le_bytes)),
        [0, 0, 0xfe, 0xff, ..] => Some(Wide::Utf32("UTF-32BE", u32::from_be_bytes)),
        [0xff, 0xfe, ..] => Some(Wide::Utf16(UTF_16LE)),
        [0xfe, 0xff, ..] => Some(Wide::Utf16(UTF_16BE)),
        [first, 0, 0, 0, ..] if first != 0 => Some(Wide::Utf32("UTF-32LE", u32::from_le_bytes)),
        [0, 0, 0, last, ..] if last != 0 => Some(Wide::Utf32("UTF-32BE", u32::from_be_bytes)),
        [first, 0, ..] if first != 0 => Some(Wide::Utf16(UTF_16LE)),
        [0, second, ..] if second != 0 => Some(Wide::Utf16(UTF_16BE)),
        _ => None,
    }
}

fn utf8(bytes: &[u8]) -> Result<&str, EncodingError> {
    std::str::from_utf8(bytes).map_err(|error| {
        let (valid, _) = bytes.split_at(error.valid_up_to());
        let mut detector = EncodingDetector::new(Iso2022JpDetection::Deny);
        detector.feed(bytes, true);
        EncodingError::Other {
            line: line(&String::from_utf8_lossy(valid)),
            encoding: detector.guess(None, Utf8Detection::Deny).name(),
        }
    })
}

fn utf16<'b>(bytes: &'b [u8], encoding: &'static Encoding) -> Result<Cow<'b, str>, EncodingError> {
    encoding
        .decode_without_bom_handling_and_without_replacement(bytes)
        .ok_or_else(|| {
            let (text, _) = encoding.decode_without_bom_handling(bytes);
            let valid = text.split(char::REPLACEMENT_CHARACTER).next();
            EncodingError::Broken {
                line: line(valid.unwrap_or_default()),
                encoding: encoding.name(),
            }
        })
}

fn utf32(
    bytes: &[u8],
    encoding: &'static str,
    number: fn([u8; 4]) -> u32,
) -> Result<String, EncodingError> {
    let (units, rest) = bytes.as_chunks::<4>();
    let mut text = String::with_capacity(units.len());
    for unit in units {
        match char::from_u32(number(*unit)) {
            Some(c) => text.push(c),
            None => {
                let line = line(&text);
                return Err(EncodingError::Broken { line, encoding });
            }
        }
    }
    if rest.is_empty() {
        Ok(text)
    } else {
        let line = line(&text);
        Err(EncodingError::Broken { line, encoding })
    }
}

/// Takes byte-order marks away: the first, and those at the beginning of later lines, which files
/// have that were joined by `cat` or `copy`.
fn unmarked(text: Cow<'_, str>) -> Cow<'_, str> {
    let joined = |text: &str| text.contains("\n\u{feff}");
    match text {
        Cow::Borrowed(text) => {
            let text = text.strip_prefix(MARK).unwrap_or(text);
            if joined(text) {
                Cow::Owned(text.replace("\n\u{feff}", "\n"))
            } else {
                Cow::Borrowed(text)
            }
        }
        Cow::Owned(mut text) => {
            if text.starts_with(MARK) {
                text.remove(0);
            }
            if joined(&text) {
                text = text.replace("\n\u{feff}", "\n");
            }
            Cow::Owned(text)
        }
    }
}

/// The number of the line behind a text.
fn line(before: &str) -> usize {
    let ends = before.replace("\r\n", "\n");
    ends.matches(['\n', '\r']).count() + 1
}

/// A regular expression for a colour code in a log: SGR of ECMA-48, or the "erase in line" that grep
/// and GCC put after it. No other escape matches, so none can hide text.
#[doc(hidden)]
pub const COLOUR_CODE: &str = r"\x1b\[[0-9;:]*[mK]";

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    const TEXT: &str = "NAME=Müller\nCITY=東京 \u{1f5fc}\n";

    fn wide(text: &str, unit: impl Fn(char) -> Vec<u8>) -> Vec<u8> {
        text.chars().flat_map(unit).collect()
    }

    fn utf16le(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    fn utf16be(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_be_bytes).collect()
    }

    #[test]
    fn each_form_of_unicode_is_read_with_and_without_its_mark() {
        let marked = format!("{MARK}{TEXT}");
        for text in [TEXT, &marked] {
            for bytes in [
                text.as_bytes().to_vec(),
                utf16le(text),
                utf16be(text),
                wide(text, |c| u32::from(c).to_le_bytes().to_vec()),
                wide(text, |c| u32::from(c).to_be_bytes().to_vec()),
            ] {
                assert_eq!(read(&bytes).unwrap(), TEXT, "{bytes:?}");
            }
        }
        assert_eq!(read(b"").unwrap(), "");
    }

    #[test]
    fn files_that_were_joined_keep_none_of_their_marks() {
        let joined = format!("{MARK}A=1\n{MARK}B=2\n");
        assert_eq!(read(joined.as_bytes()).unwrap(), "A=1\nB=2\n");
        assert_eq!(read(&utf16le(&joined)).unwrap(), "A=1\nB=2\n");
    }

    #[test]
    fn another_encoding_is_refused_with_its_name_and_the_line() {
        let (german, _, _) = encoding_rs::WINDOWS_1252
            .encode("A=1\r\nNAME=Jürgen Müller aus Köln, Straße der Einheit\r\n");
        let (russian, _, _) = encoding_rs::WINDOWS_1251.encode("ГОРОД=Санкт-Петербург на Неве\n");
        let (japanese, _, _) =
            encoding_rs::SHIFT_JIS.encode("A=1\rB=2\rNAME=これは日本語の設定ファイルです\r");
        for (bytes, line, encoding) in [
            (german, 2, "windows-1252"),
            (russian, 1, "windows-1251"),
            (japanese, 3, "Shift_JIS"),
        ] {
            assert_eq!(
                read(&bytes).unwrap_err(),
                EncodingError::Other { line, encoding }
            );
        }
    }

    #[test]
    fn broken_texts_are_refused_with_the_line() {
        let mut cut = utf16le("A=1\nB=2");
        cut.pop();
        let broken = |encoding| EncodingError::Broken { line: 2, encoding };
        assert_eq!(read(&cut).unwrap_err(), broken("UTF-16LE"));
        let mut cut = wide("A=1\nB=2", |c| u32::from(c).to_be_bytes().to_vec());
        cut.pop();
        assert_eq!(read(&cut).unwrap_err(), broken("UTF-32BE"));
        // What PowerShell makes when it adds a line to a file in UTF-8.
        let mut mixed = b"A=1\n".to_vec();
        mixed.extend(utf16le("B=2\n"));
        assert_eq!(read(&mixed).unwrap_err(), EncodingError::Nul { line: 2 });
    }

    #[test]
    fn lines_end_in_each_of_three_ways() {
        let text = "a\nb\r\nc\rd\r\n\r\ne";
        let found: Vec<&str> = lines(text).collect();
        assert_eq!(found, ["a", "b", "c", "d", "", "e"]);
    }

    proptest! {
        #[test]
        fn no_bytes_panic(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            let _ = read(&bytes);
        }
    }
}

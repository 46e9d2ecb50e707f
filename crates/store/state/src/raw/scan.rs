//! Finds the end of a JSON value, many bytes at a time.
//!
//! Source: Langdale and Lemire, "Parsing Gigabytes of JSON per Second" (2019), section 3.1.

use wide::u8x16;

/// Bytes that one mask has a bit for.
const BLOCK: usize = 64;

/// Whether a byte stands between values.
pub(super) const fn separates(byte: u8) -> bool {
    matches!(byte, b',' | b':' | ..=b' ')
}

/// The length of the value with which `json` begins. It is all of `json` if the value has no end.
pub(super) fn value_length(json: &[u8]) -> usize {
    let length = match json.first() {
        Some(b'"') => string_length(json),
        Some(b'{' | b'[') => container_length(json),
        _ => json.iter().position(|it| separates(*it)),
    };
    length.unwrap_or(json.len())
}

fn string_length(json: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        let rest = json.get(at..)?;
        if let Some(lanes) = rest.first_chunk().copied().map(u8x16::from_array) {
            let marks = mask(lanes, b'"') | mask(lanes, b'\\');
            if marks == 0 {
                at += 16;
                continue;
            }
            at += marks.trailing_zeros() as usize;
        } else {
            at += rest.iter().position(|it| matches!(it, b'"' | b'\\'))?;
        }
        if json[at] == b'"' {
            return Some(at + 1);
        }
        at += 2;
    }
}

fn container_length(json: &[u8]) -> Option<usize> {
    let (whole, rest) = json.as_chunks();
    let mut scanner = Scanner::default();
    for (number, block) in whole.iter().enumerate() {
        if let Some(end) = scanner.end_in(block) {
            return Some(number * BLOCK + end);
        }
    }
    let mut last = [b' '; BLOCK];
    last[..rest.len()].copy_from_slice(rest);
    Some(whole.len() * BLOCK + scanner.end_in(&last)?)
}

/// What one block leaves to the next.
#[derive(Default)]
struct Scanner {
    depth: usize,
    /// All ones within a string.
    in_string: u64,
    /// 1 after a backslash that is not escaped itself.
    is_escaped: u64,
}

impl Scanner {
    /// The offset behind the bracket that closes the first one, if this block has it.
    fn end_in(&mut self, block: &[u8; BLOCK]) -> Option<usize> {
        let [mut quotes, mut backslashes, mut opening, mut closing] = [0_u64; 4];
        for (number, lanes) in block.as_chunks().0.iter().enumerate() {
            let (lanes, shift) = (u8x16::from_array(*lanes), 16 * number);
            // This bit is all that tells `[]` from `{}`.
            let brackets = lanes | u8x16::from_array([0x20; 16]);
            quotes |= mask(lanes, b'"') << shift;
            backslashes |= mask(lanes, b'\\') << shift;
            opening |= mask(brackets, b'{') << shift;
            closing |= mask(brackets, b'}') << shift;
        }
        let quotes = quotes & !self.escaped(backslashes);
        let strings = self.strings(quotes);
        let (opening, closing) = (opening & !strings, closing & !strings);
        let mut brackets = opening | closing;
        while brackets != 0 {
            let at = brackets.trailing_zeros() as usize;
            self.depth = self.depth + 2 * usize::from((opening >> at) & 1 == 1) - 1;
            if self.depth == 0 {
                return Some(at + 1);
            }
            brackets &= brackets - 1;
        }
        None
    }

    /// The bytes that follow an escaping backslash.
    fn escaped(&mut self, mut backslashes: u64) -> u64 {
        let mut escaped = std::mem::take(&mut self.is_escaped);
        backslashes &= !escaped;
        while backslashes != 0 {
            let first = backslashes.isolate_lowest_one();
            escaped |= first << 1;
            self.is_escaped = first >> (BLOCK - 1);
            backslashes &= !(first | first << 1);
        }
        escaped
    }

    /// The bytes from each opening quote to its closing one.
    fn strings(&mut self, quotes: u64) -> u64 {
        let odd = (0..6).fold(quotes, |odd, step| odd ^ (odd << (1 << step)));
        let strings = odd ^ self.in_string;
        self.in_string = (strings >> (BLOCK - 1)).wrapping_neg();
        strings
    }
}

/// A bit for each lane that has this byte.
fn mask(lanes: u8x16, byte: u8) -> u64 {
    lanes.simd_eq(u8x16::splat(byte)).to_bitmask().into()
}

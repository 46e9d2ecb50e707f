//! Regular expressions in the dialect of Go, which Kubernetes uses.

use regex::{Regex, RegexBuilder};

use crate::CompileError;
use crate::limits::{MAX_PATTERN_BYTES, MAX_SOURCE_BYTES, SMALL_PATTERN_BYTES};

/// A regular expression in RE2's syntax. A search takes linear time.
#[derive(Debug, Clone)]
pub struct Pattern {
    pub(crate) regex: Regex,
    /// How many times a search costs more than reading the text.
    pub(crate) weight: usize,
}

impl Pattern {
    /// The weight of a pattern that is short to write and large when compiled, like `.{1000}`.
    pub(crate) const LARGE: usize = 250;

    /// Compiles a pattern, unless it is malformed or too large.
    pub fn compile(text: &str) -> Result<Self, CompileError> {
        Self::within(text, MAX_PATTERN_BYTES)
    }

    /// As [`Pattern::compile`], with another limit for the compiled size.
    pub fn within(text: &str, most_bytes: usize) -> Result<Self, CompileError> {
        if text.len() > MAX_SOURCE_BYTES {
            return Err(CompileError(
                "the regular expression is too long".to_owned(),
            ));
        }
        let mut builder = RegexBuilder::new(&translate(text));
        let mut build = |bytes, least: usize| {
            let regex = builder.octal(true).size_limit(bytes).build();
            regex.map(|regex| Self {
                regex,
                weight: least.max(text.len() / 4),
            })
        };
        let built = build(SMALL_PATTERN_BYTES, 1).or_else(|_| build(most_bytes, Self::LARGE));
        built.map_err(|error| {
            let error = error.to_string();
            let reason = error.rsplit("error: ").next().unwrap_or_default();
            CompileError(format!("invalid regular expression: {reason}"))
        })
    }

    /// Whether the pattern matches any part of the text.
    pub fn is_match(&self, text: &str) -> bool {
        self.regex.is_match(text)
    }
}

/// Rewrites what the `regex` crate reads differently. In Go, `\d`, `\s`, `\w` and `\b` know only
/// ASCII, classes neither nest nor intersect, and a brace that counts nothing is a character.
fn translate(pattern: &str) -> String {
    let (mut out, mut rest, mut in_class) = (String::new(), pattern, false);
    while let Some(c) = rest.chars().next() {
        let through = |end: &str| rest.find(end).map_or(rest.len(), |at| at + end.len());
        let (length, replacement) = match rest.as_bytes() {
            [b'\\', b'd', ..] => (2, "[0-9]"),
            [b'\\', b'D', ..] => (2, "[^0-9]"),
            [b'\\', b'w', ..] => (2, "[0-9A-Za-z_]"),
            [b'\\', b'W', ..] => (2, "[^0-9A-Za-z_]"),
            [b'\\', b's', ..] => (2, r"[\t\n\f\r ]"),
            [b'\\', b'S', ..] => (2, r"[^\t\n\f\r ]"),
            [b'\\', b'b', ..] => (2, r"(?-u:\b)"),
            [b'\\', b'<' | b'>', ..] => (2, &rest[1..2]),
            [b'\\', b'p' | b'P' | b'x', b'{', ..] => (through("}"), ""),
            [b'\\', 0..=127, ..] => (2, ""),
            [b'[', b':', b'a'..=b'z' | b'^', ..] if in_class => (through(":]"), ""),
            [b'[', ..] if in_class => (1, r"\["),
            [b'&', ..] if in_class => (1, r"\&"),
            [b'~', ..] if in_class => (1, r"\~"),
            [b'[', b'^', b']', ..] => (3, ""),
            [b'[', b']', ..] => (2, ""),
            [b'{', b'0'..=b'9', ..] => (1, ""),
            [b'{', ..] => (1, r"\{"),
            _ => (c.len_utf8(), ""),
        };
        in_class = c == '[' || (in_class && c != ']');
        out.push_str(if replacement.is_empty() {
            &rest[..length]
        } else {
            replacement
        });
        rest = &rest[length..];
    }
    out
}

//! Stored JSON as text: finds and replaces parts without decoding the rest.
//!
//! `apply` has checked the syntax of all that is stored, so nothing here checks it again. Other bytes
//! give wrong parts, and never a panic. Requests of clients and nodes are for `serde_json`.

mod deserializer;
mod scan;
#[cfg(test)]
mod tests;

use serde::Deserialize;
use std::ops::Range;

/// The text of one JSON value. As a field of a type that [`RawJson::decode`] reads, it takes the text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RawJson<'a>(&'a [u8]);

impl<'a> RawJson<'a> {
    /// `json` is one valid value.
    #[must_use]
    pub const fn new(json: &'a [u8]) -> Self {
        Self(json.trim_ascii())
    }

    /// The text.
    #[must_use]
    pub const fn as_bytes(self) -> &'a [u8] {
        self.0
    }

    /// Reads a type that has few of the fields. The others cost next to nothing. For a whole object,
    /// `serde_json` is faster.
    ///
    /// # Errors
    /// When the value does not fit the type.
    pub fn decode<T: Deserialize<'a>>(self) -> serde_json::Result<T> {
        T::deserialize(self)
    }

    /// The members of an object, in their order. Names keep their quotes and escapes.
    pub fn members(self) -> impl Iterator<Item = (Self, Self)> {
        let mut parts = self.parts(b'{');
        std::iter::from_fn(move || parts.next().zip(parts.next()))
    }

    /// The items of an array.
    pub fn items(self) -> impl Iterator<Item = Self> {
        self.parts(b'[')
    }

    /// The member of an object whose name needs no escapes.
    #[must_use]
    pub fn get(self, name: &str) -> Option<Self> {
        let mut members = self.members();
        members.find_map(|(found, value)| (found.unquoted() == name.as_bytes()).then_some(value))
    }

    /// An object with one member set. A new member takes its place in the order of names.
    #[must_use]
    pub fn with(self, name: &str, value: &[u8]) -> Option<Vec<u8>> {
        let inside = self.0.strip_prefix(b"{")?.strip_suffix(b"}")?;
        if let Some(old) = self.get(name) {
            return Some(self.replaced(&[(old, value)]));
        }
        let member = [b"\"", name.as_bytes(), b"\":", value].concat();
        let next = self.members().find(|it| it.0.unquoted() > name.as_bytes());
        Some(match next {
            Some((next, _)) => self.replaced(&[(next, &[&member, &b","[..], next.0].concat())]),
            None if inside.trim_ascii().is_empty() => [b"{", &member[..], b"}"].concat(),
            None => [b"{", inside, b",", &member, b"}"].concat(),
        })
    }

    /// The text with other values in place of some parts.
    ///
    /// # Panics
    /// Unless the parts are of this text, in its order.
    #[must_use]
    pub fn replaced(self, parts: &[(Self, &[u8])]) -> Vec<u8> {
        let added: usize = parts.iter().map(|(_, new)| new.len()).sum();
        let (mut json, mut done) = (Vec::with_capacity(self.0.len() + added), 0);
        for (old, new) in parts {
            let place = self.place_of(*old);
            json.extend_from_slice(&self.0[done..place.start]);
            json.extend_from_slice(new);
            done = place.end;
        }
        json.extend_from_slice(&self.0[done..]);
        json
    }

    /// Where a part of this text is.
    #[must_use]
    pub fn place_of(self, part: Self) -> Range<usize> {
        let start = part.0.as_ptr().addr() - self.0.as_ptr().addr();
        start..start + part.0.len()
    }

    fn unquoted(self) -> &'a [u8] {
        match self.0 {
            [b'"', inside @ .., b'"'] => inside,
            other => other,
        }
    }

    const fn parts(self, opening: u8) -> Parts<'a> {
        match self.0 {
            [first, inside @ .., _] if *first == opening => Parts(inside),
            _ => Parts(&[]),
        }
    }
}

impl std::fmt::Debug for RawJson<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&String::from_utf8_lossy(self.0))
    }
}

/// The items of an array, or the names and values of an object.
struct Parts<'a>(&'a [u8]);

impl<'a> Iterator for Parts<'a> {
    type Item = RawJson<'a>;

    fn next(&mut self) -> Option<RawJson<'a>> {
        let start = self.0.iter().position(|it| !scan::separates(*it))?;
        let rest = &self.0[start..];
        let (part, rest) = rest.split_at(scan::value_length(rest));
        self.0 = rest;
        Some(RawJson(part))
    }
}

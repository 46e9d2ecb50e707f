//! Serde over [`RawJson`]. It divides structures and lists, and leaves all else to `serde_json`.

use super::{Parts, RawJson};
use serde::de::{self, Deserialize, DeserializeSeed, Deserializer, Visitor};
use serde_json::{Error, Result};

/// The name under which a field asks for its text.
const TEXT: &str = "$pontoon_state::RawJson";

impl<'de> RawJson<'de> {
    fn parser(self) -> serde_json::Deserializer<serde_json::de::SliceRead<'de>> {
        serde_json::Deserializer::from_slice(self.0)
    }

    /// The content of a string without escapes.
    fn plain_text(self) -> Option<&'de str> {
        let inside = self.0.strip_prefix(b"\"")?.strip_suffix(b"\"")?;
        let is_plain = inside.iter().all(|it| *it != b'\\');
        str::from_utf8(inside).ok().filter(|_| is_plain)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for RawJson<'a> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> std::result::Result<Self, D::Error> {
        struct Text;

        impl<'de> Visitor<'de> for Text {
            type Value = &'de [u8];

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a part of stored JSON")
            }

            fn visit_borrowed_bytes<E>(self, json: &'de [u8]) -> std::result::Result<&'de [u8], E> {
                Ok(json)
            }
        }

        from.deserialize_newtype_struct(TEXT, Text).map(Self)
    }
}

macro_rules! parsed {
    ($($method:ident($($name:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value> {
            self.parser().$method($($name,)* visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for RawJson<'de> {
    type Error = Error;

    parsed! {
        deserialize_any() deserialize_bool() deserialize_char() deserialize_unit()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64()
        deserialize_f32() deserialize_f64() deserialize_bytes() deserialize_byte_buf()
        deserialize_unit_struct(name: &'static str) deserialize_tuple(length: usize)
        deserialize_tuple_struct(name: &'static str, length: usize)
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_unit()
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0 {
            b"null" => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value> {
        match name {
            TEXT => visitor.visit_borrowed_bytes(self.0),
            _ => self.parser().deserialize_newtype_struct(name, visitor),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.plain_text() {
            Some(text) => visitor.visit_borrowed_str(text),
            None => self.parser().deserialize_str(visitor),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0.first() {
            Some(b'[') => visitor.visit_seq(self.parts(b'[')),
            _ => Err(self.mismatch(&visitor)),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0.first() {
            Some(b'{') => visitor.visit_map(self.parts(b'{')),
            _ => Err(self.mismatch(&visitor)),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_map(visitor)
    }
}

impl RawJson<'_> {
    #[cold]
    fn mismatch(self, expected: &dyn de::Expected) -> Error {
        let found = match self.0.first() {
            Some(b'{') => de::Unexpected::Map,
            Some(b'[') => de::Unexpected::Seq,
            _ => de::Unexpected::Other("a single value"),
        };
        de::Error::invalid_type(found, expected)
    }
}

impl<'de> de::SeqAccess<'de> for Parts<'de> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.next().map(|item| seed.deserialize(item)).transpose()
    }
}

impl<'de> de::MapAccess<'de> for Parts<'de> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.next().map(|name| seed.deserialize(name)).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        let missing = || de::Error::custom("a member has no value");
        seed.deserialize(self.next().ok_or_else(missing)?)
    }
}

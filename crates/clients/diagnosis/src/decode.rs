//! Decodes objects for judgements and tables, which never read `metadata.managedFields`.

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_json::{Map, Value};
use std::fmt;

/// An object without its managed fields. Their many small maps are slow to build.
///
/// # Errors
/// When the JSON or its `metadata` is no object.
pub fn without_managed_fields(json: &[u8]) -> serde_json::Result<Value> {
    let mut reader = serde_json::Deserializer::from_slice(json);
    let object = Without(&["metadata", "managedFields"]).deserialize(&mut reader)?;
    reader.end().map(|()| object)
}

/// A map, except for what is at this path.
struct Without(&'static [&'static str]);

impl<'de> DeserializeSeed<'de> for Without {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<Value, D::Error> {
        reader.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Without {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut map = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            let value = match self.0 {
                [last] if *last == key => {
                    entries.next_value::<IgnoredAny>()?;
                    continue;
                }
                [first, rest @ ..] if *first == key => entries.next_value_seed(Self(rest))?,
                _ => entries.next_value()?,
            };
            map.insert(key, value);
        }
        Ok(map.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn fields_of_that_name_stay_elsewhere() {
        let inner = json!({"metadata": {"managedFields": 1}});
        let kept = json!({"managedFields": 2, "metadata": {"name": "a"}, "spec": inner});
        let mut whole = kept.clone();
        whole["metadata"]["managedFields"] = json!([{"manager": "m"}]);
        assert_eq!(
            without_managed_fields(whole.to_string().as_bytes()).ok(),
            Some(kept)
        );
        assert!(without_managed_fields(b"{} x").is_err());
    }
}

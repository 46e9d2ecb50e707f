//! The limit on a text that a server reads as a file for a user. [`super::documents`] limits each
//! document, but not their sum.

use super::{Record, SyntaxError, yaml_error, yaml_options};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// Memory of all objects of such a text. A plan holds several copies, and together they must fit
/// the 128 MiB that the API gives a team's decoded bodies.
pub const PASTED_BYTES: usize = 12 << 20;

/// The smallest B-tree.
const MAP_BYTES: usize = 640;

/// The memory of a document that was decoded and dropped.
struct Weight(usize);

impl<'de> Deserialize<'de> for Weight {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let record = Record::with_room(PASTED_BYTES / MAP_BYTES, PASTED_BYTES);
        Ok(Self(memory_of(&record.read(deserializer)?.value)))
    }
}

/// About the bytes that a value takes.
#[must_use]
pub fn memory_of(value: &Value) -> usize {
    let inside = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(memory_of).sum(),
        Value::Object(map) => {
            MAP_BYTES
                + map
                    .iter()
                    .map(|(key, it)| key.len() + memory_of(it))
                    .sum::<usize>()
        }
        _ => 0,
    };
    size_of::<Value>() + inside
}

/// Reads the documents of a text one at a time, and keeps none.
///
/// # Errors
/// When it is not YAML or JSON, or expands to more than [`PASTED_BYTES`].
pub fn check_pasted(text: &str) -> Result<(), SyntaxError> {
    let mut reader = text.as_bytes();
    let is_small = match fits(serde_json::Deserializer::from_str(text).into_iter::<Weight>()) {
        Ok(is_small) => is_small,
        Err(_) => fits(serde_saphyr::read_with_options::<_, Weight>(
            &mut reader,
            yaml_options(),
        ))
        .map_err(|error| yaml_error(&error, text))?,
    };
    if is_small {
        return Ok(());
    }
    Err(SyntaxError(format!(
        "the text expands to more than {} MiB; use pontoon apply",
        PASTED_BYTES >> 20
    )))
}

fn fits<E>(documents: impl Iterator<Item = Result<Weight, E>>) -> Result<bool, E> {
    let mut bytes = 0;
    for document in documents {
        bytes += document?.0;
        if bytes > PASTED_BYTES {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_count_together_with_their_aliases() {
        let yaml = format!(
            "---\na: &a {}\nb: [{}]\n",
            "a".repeat(10_000),
            "*a,".repeat(50)
        );
        let json = format!("[{}1]", r#"{"a": 1},"#.repeat(1000));
        for document in [yaml, json] {
            assert_eq!(check_pasted(&document.repeat(2)), Ok(()));
            assert!(check_pasted(&document.repeat(30)).is_err());
        }
    }
}

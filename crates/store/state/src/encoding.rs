//! The layout of an object's JSON. With it, `apply` can insert the revision without decoding the
//! JSON.

use bytes::Bytes;
use pontoon_types::Revision;
use serde_json::{Map, Value};
use std::io::Write as _;

/// The JSON of an object without `metadata.resourceVersion`, and the position where this member
/// belongs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Encoded {
    /// The JSON. `apiVersion`, `kind` and `metadata` come first.
    pub json: Bytes,
    /// The offset after the opening brace of `metadata`.
    pub splice: u32,
}

/// The value is not an object with a `metadata` object that has members.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("an object needs a metadata object with at least a name")]
pub struct NoMetadata;

/// Encodes `object` for the store. A `resourceVersion` in it is left out, because `apply` writes
/// the right one.
///
/// # Errors
/// [`NoMetadata`] when `object` is not a JSON object with metadata.
pub fn encode(object: &Value) -> Result<Encoded, NoMetadata> {
    let object = object.as_object().ok_or(NoMetadata)?;
    let metadata = object
        .get("metadata")
        .and_then(Value::as_object)
        .ok_or(NoMetadata)?;
    let mut json = Vec::with_capacity(1024);
    json.push(b'{');
    for name in ["apiVersion", "kind"] {
        if let Some(value) = object.get(name) {
            member(&mut json, name, value);
            json.push(b',');
        }
    }
    json.extend_from_slice(b"\"metadata\":{");
    let splice = json.len();
    members(&mut json, metadata, &["resourceVersion"]);
    if json.len() == splice {
        return Err(NoMetadata);
    }
    json.push(b'}');
    let rest = json.len();
    json.push(b',');
    let before = json.len();
    members(&mut json, object, &["apiVersion", "kind", "metadata"]);
    if json.len() == before {
        json.truncate(rest);
    }
    json.push(b'}');
    let splice = u32::try_from(splice).map_err(|_| NoMetadata)?;
    Ok(Encoded {
        json: json.into(),
        splice,
    })
}

fn members(json: &mut Vec<u8>, all: &Map<String, Value>, except: &[&str]) {
    let mut first = true;
    for (name, value) in all.iter().filter(|it| !except.contains(&it.0.as_str())) {
        if !first {
            json.push(b',');
        }
        first = false;
        member(json, name, value);
    }
}

fn member(json: &mut Vec<u8>, name: &str, value: &Value) {
    write_text(json, name);
    json.push(b':');
    write_json(json, value);
}

/// Appends the same bytes as `serde_json::to_writer`, which looks each byte of a string up in a table.
#[doc(hidden)]
pub fn write_json(json: &mut Vec<u8>, value: &Value) {
    match value {
        Value::String(text) => write_text(json, text),
        Value::Object(all) => {
            json.push(b'{');
            members(json, all, &[]);
            json.push(b'}');
        }
        Value::Array(items) => {
            json.push(b'[');
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    json.push(b',');
                }
                write_json(json, item);
            }
            json.push(b']');
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {
            serde_json::to_writer(json, value).expect("a JSON value always encodes");
        }
    }
}

fn write_text(json: &mut Vec<u8>, text: &str) {
    // Without an early exit, the compiler tests many bytes at once. RFC 8259, section 7, has the set.
    let needs_escapes = text.bytes().fold(false, |found, byte| {
        found | (byte < 0x20) | (byte == b'"') | (byte == b'\\')
    });
    if needs_escapes {
        serde_json::to_writer(json, text).expect("a string always encodes");
    } else {
        json.push(b'"');
        json.extend_from_slice(text.as_bytes());
        json.push(b'"');
    }
}

/// Inserts `revision` into an [`Encoded`] object. `None` when there is no brace before `splice`.
pub(crate) fn with_revision(json: &[u8], splice: u32, revision: Revision) -> Option<Bytes> {
    let splice = usize::try_from(splice).ok()?;
    if splice == 0 || splice >= json.len() || json[splice - 1] != b'{' {
        return None;
    }
    // With spare capacity, `Bytes` needs a second allocation.
    let digits = revision.0.max(1).ilog10() as usize + 1;
    let mut whole = Vec::with_capacity(json.len() + r#""resourceVersion":"","#.len() + digits);
    whole.extend_from_slice(&json[..splice]);
    write!(whole, "\"resourceVersion\":\"{revision}\",").expect("memory takes what is written");
    whole.extend_from_slice(&json[splice..]);
    Some(whole.into())
}

/// Whether `stored` is what [`with_revision`] makes of the object.
pub(crate) fn is_stored(object: &Encoded, revision: Revision, stored: &[u8]) -> bool {
    let Some((head, tail)) = object.json.split_at_checked(object.splice as usize) else {
        return false;
    };
    let between = stored
        .strip_suffix(tail)
        .and_then(|it| it.strip_prefix(head));
    between.is_some_and(|it| it == format!("\"resourceVersion\":\"{revision}\",").as_bytes())
}

/// The object without the revision that `apply` inserted, so that it can be written at another
/// revision. `None` when `apply` did not insert one.
#[must_use]
pub fn without_revision(json: &Bytes, revision: Revision) -> Option<Encoded> {
    // No JSON string can contain these bytes, because its quotes are escaped.
    const METADATA: &[u8] = b"\"metadata\":{";
    let written = format!("\"resourceVersion\":\"{revision}\",");
    let at = json
        .windows(METADATA.len())
        .position(|window| window == METADATA)?
        + METADATA.len();
    let rest = json[at..].strip_prefix(written.as_bytes())?;
    Some(Encoded {
        json: [&json[..at], rest].concat().into(),
        splice: u32::try_from(at).ok()?,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    fn any_json() -> impl Strategy<Value = Value> {
        let text = || prop_oneof!["[a-z]{0,70}", "[a-z]{0,40}[\\x00-\\xff][a-z]{0,40}", ".*"];
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<f64>().prop_map(Value::from),
            text().prop_map(Value::from),
        ];
        leaf.prop_recursive(3, 32, 4, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::vec((text(), inner), 0..4).prop_map(Value::from_iter),
            ]
        })
    }

    proptest! {
        #[test]
        fn json_is_written_as_serde_json_writes_it(value in any_json()) {
            let mut written = Vec::new();
            write_json(&mut written, &value);
            prop_assert_eq!(String::from_utf8(written).unwrap(), value.to_string());
        }
    }

    #[test]
    fn the_revision_lands_in_the_metadata() {
        let object = json!({"kind": "A", "apiVersion": "v1", "metadata": {"name": "x", "resourceVersion": "9"}, "data": {"metadata": {}}});
        let encoded = encode(&object).unwrap();
        let whole = with_revision(&encoded.json, encoded.splice, Revision(42)).unwrap();
        let value: Value = serde_json::from_slice(&whole).unwrap();
        assert_eq!(
            value["metadata"],
            json!({"name": "x", "resourceVersion": "42"})
        );
        assert_eq!(value["data"], object["data"]);
        assert_eq!(value["kind"], "A");
    }

    #[test]
    fn an_object_without_metadata_is_refused() {
        assert_eq!(encode(&json!({"metadata": {}})), Err(NoMetadata));
        assert_eq!(
            encode(&json!({"metadata": {"resourceVersion": "1"}})),
            Err(NoMetadata)
        );
        assert_eq!(encode(&json!([])), Err(NoMetadata));
        assert!(encode(&json!({"metadata": {"name": "x"}})).is_ok());
    }

    #[test]
    fn the_revision_is_taken_out_as_it_was_put_in() {
        let object = json!({
            "apiVersion": "\"metadata\":{\"resourceVersion\":\"42\",", "kind": "metadata",
            "metadata": {"name": "x"}, "data": {"metadata": {"resourceVersion": "42", "a": "b"}},
        });
        let encoded = encode(&object).unwrap();
        let whole = with_revision(&encoded.json, encoded.splice, Revision(42)).unwrap();
        assert_eq!(without_revision(&whole, Revision(42)), Some(encoded));
        assert_eq!(without_revision(&whole, Revision(43)), None);
        let never_written = Bytes::from_static(b"{\"metadata\":{\"name\":\"x\"}}");
        assert_eq!(without_revision(&never_written, Revision(42)), None);
        assert_eq!(without_revision(&Bytes::new(), Revision(42)), None);
    }

    #[test]
    fn a_splice_outside_the_json_is_refused() {
        assert_eq!(with_revision(b"{}", 0, Revision(1)), None);
        assert_eq!(with_revision(b"{}", 2, Revision(1)), None);
        assert_eq!(with_revision(b"a{}", 1, Revision(1)), None);
    }
}

//! Decodes objects for judgements and tables, which never read `metadata.managedFields`.

use serde::{Deserialize, de::Error as _};
use serde_json::{Map, Value, value::RawValue};
use std::borrow::Cow;

/// An object without its managed fields. Their many small maps are slow to build.
///
/// # Errors
/// When the JSON or its `metadata` is no object.
pub fn without_managed_fields(json: &[u8]) -> serde_json::Result<Value> {
    let mut object: Map<String, Value> = serde_json::from_slice(&null_managed_fields(json))?;
    match object.get_mut("metadata") {
        Some(Value::Object(metadata)) => _ = metadata.remove("managedFields"),
        Some(_) => return Err(serde_json::Error::custom("metadata is not an object")),
        None => {}
    }
    Ok(object.into())
}

/// The JSON with `null` in place of its managed fields.
pub(crate) fn null_managed_fields(json: &[u8]) -> Cow<'_, [u8]> {
    #[derive(Deserialize)]
    struct Outline<'a> {
        #[serde(borrow)]
        metadata: Metadata<'a>,
    }
    #[derive(Deserialize)]
    struct Metadata<'a> {
        #[serde(borrow, rename = "managedFields")]
        fields: &'a RawValue,
    }
    let Ok(Outline { metadata }) = serde_json::from_slice(json) else {
        return json.into();
    };
    // A borrowed raw value is a slice of the input.
    let fields = metadata.fields.get();
    let start = fields.as_ptr().addr() - json.as_ptr().addr();
    [&json[..start], b"null", &json[start + fields.len()..]]
        .concat()
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_the_managed_fields_of_the_object_itself_are_skipped() {
        let json =
            r#"{"spec":{"managedFields":1},"metadata":{"managedFields": [{"a":"]"}],"name":"ä"}}"#;
        let rest = r#"{"spec":{"managedFields":1},"metadata":{"managedFields": null,"name":"ä"}}"#;
        assert_eq!(null_managed_fields(json.as_bytes()), rest.as_bytes());
    }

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
        assert!(without_managed_fields(br#"{"metadata":1}"#).is_err());
    }
}

//! RFC 7396.

use super::PatchError;
use serde_json::Value;

pub(super) fn apply(object: &Value, patch: &Value) -> Result<Value, PatchError> {
    if !patch.is_object() {
        return Err(PatchError::Malformed(
            "a merge patch of an object is an object".into(),
        ));
    }
    let mut patched = object.clone();
    json_patch::merge(&mut patched, patch);
    Ok(patched)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;
    use serde_json::{Map, json};

    #[test]
    fn null_removes_and_lists_are_replaced() {
        let object = json!({"a": 1, "b": {"c": 1, "d": [1, 2]}});
        let patch = json!({"a": null, "b": {"d": [3]}});
        assert_eq!(
            apply(&object, &patch).unwrap(),
            json!({"b": {"c": 1, "d": [3]}})
        );
        assert!(apply(&object, &json!([])).is_err());
    }
    fn any_object() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            (0..3).prop_map(Value::from),
            Just(json!([null, 1]))
        ];
        let object = |inner| {
            proptest::collection::btree_map("[a-c]", inner, 0..4)
                .prop_map(|members| Value::Object(members.into_iter().collect()))
        };
        object(
            leaf.prop_recursive(3, 20, 4, move |inner| object(inner).boxed())
                .boxed(),
        )
    }

    /// RFC 7396, section 2, member by member.
    fn holds(merged: &Value, before: &Value, patch: &Value) -> bool {
        let Some(patch) = patch.as_object() else {
            return merged == patch;
        };
        let none = Map::new();
        let (merged, before) = (
            merged.as_object().unwrap(),
            before.as_object().unwrap_or(&none),
        );
        let changed = patch
            .iter()
            .all(|(name, value)| match (merged.get(name), value) {
                (found, Value::Null) => found.is_none(),
                (None, _) => false,
                (Some(found), value) => {
                    holds(found, before.get(name).unwrap_or(&Value::Null), value)
                }
            });
        let kept = |(name, value)| patch.contains_key(name) || merged.get(name) == Some(value);
        changed && before.iter().all(kept)
    }

    proptest! {
        #[test]
        fn what_a_patch_names_is_set_and_the_rest_stays(object in any_object(), patch in any_object()) {
            let merged = apply(&object, &patch).unwrap();
            prop_assert!(holds(&merged, &object, &patch), "{}", merged);
        }
    }
}

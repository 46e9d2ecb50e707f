//! RFC 6902, with limits: Kubernetes' caps on operations (CVE-2019-1002100) and on bytes that
//! copies may add.

use super::PatchError;
use crate::limits::{BODY_BYTES, DOCUMENT_DEPTH, PATCH_OPERATIONS, PATCH_SHIFTS};
use json_patch::{AddOperation, Patch, PatchErrorKind, PatchOperation};
use serde_json::Value;

pub(super) fn apply(object: &Value, patch: &Value) -> Result<Value, PatchError> {
    run(object, patch, false)
}

/// Applies a JSON patch in which a `test` is a condition: if it fails, the object stays as it is.
///
/// # Errors
/// [`PatchError`].
pub fn apply_if_tests_hold(object: &Value, patch: &Value) -> Result<Value, PatchError> {
    run(object, patch, true)
}

fn run(object: &Value, patch: &Value, is_conditional: bool) -> Result<Value, PatchError> {
    let count = patch
        .as_array()
        .filter(|operations| operations.iter().all(Value::is_object))
        .map(Vec::len)
        .ok_or_else(|| PatchError::Malformed("a JSON patch is a list of operations".into()))?;
    if count > PATCH_OPERATIONS {
        return Err(PatchError::TooLarge(format!(
            "The allowed maximum operations in a JSON patch is {PATCH_OPERATIONS}, got {count}"
        )));
    }
    let Patch(operations) = serde_json::from_value(patch.clone())
        .map_err(|error| PatchError::DoesNotApply(error.to_string()))?;
    let mut patched = object.clone();
    let (mut copied, mut shifts) = (0, 0);
    for operation in operations {
        let operation = &upsert(&patched, operation);
        let source = source(&patched, operation);
        copied += source.map_or(0, |value| value.to_string().len());
        if copied > BODY_BYTES {
            return Err(PatchError::TooLarge(format!(
                "the patch copies more than {BODY_BYTES} bytes"
            )));
        }
        shifts += shifted(&patched, operation);
        if shifts > PATCH_SHIFTS {
            return Err(PatchError::TooLarge(
                "the patch inserts into or removes from long lists too often: replace them".into(),
            ));
        }
        if depth_reached(operation, source) >= DOCUMENT_DEPTH {
            return Err(PatchError::TooLarge(format!(
                "the patch nests the object {DOCUMENT_DEPTH} or more levels deep"
            )));
        }
        if is_test_for_absence(&patched, operation) {
            continue;
        }
        if let Err(error) = json_patch::patch(&mut patched, std::slice::from_ref(operation)) {
            return match error.kind {
                PatchErrorKind::TestFailed if is_conditional => Ok(object.clone()),
                _ => Err(PatchError::DoesNotApply(error.to_string())),
            };
        }
    }
    Ok(patched)
}

/// `replace` of a member that is missing adds it, as in the implementation that Kubernetes uses
/// (RFC 6902 would have it fail).
fn upsert(object: &Value, operation: PatchOperation) -> PatchOperation {
    match operation {
        PatchOperation::Replace(it) if is_in_object(object, it.path.as_str()) => {
            let (path, value) = (it.path, it.value);
            PatchOperation::Add(AddOperation { path, value })
        }
        other => other,
    }
}

fn is_in_object(root: &Value, pointer: &str) -> bool {
    let parent = pointer.rsplit_once('/');
    parent.is_some_and(|(parent, _)| root.pointer(parent).is_some_and(Value::is_object))
}

/// `test` for null holds where there is nothing, as in the implementation that Kubernetes uses (RFC
/// 6902 would have it fail): controllers add their finalizer to a list that is not there by it.
fn is_test_for_absence(object: &Value, operation: &PatchOperation) -> bool {
    let PatchOperation::Test(test) = operation else {
        return false;
    };
    let path = test.path.as_str();
    test.value.is_null() && is_in_object(object, path) && object.pointer(path).is_none()
}

/// What an operation copies, or moves to a deeper place. Both make work that grows with its size.
fn source<'a>(object: &'a Value, operation: &PatchOperation) -> Option<&'a Value> {
    match operation {
        PatchOperation::Copy(copy) => object.pointer(copy.from.as_str()),
        PatchOperation::Move(moved)
            if levels(moved.path.as_str()) > levels(moved.from.as_str()) =>
        {
            object.pointer(moved.from.as_str())
        }
        _ => None,
    }
}

/// The items that change their place in a list because an operation inserts or removes one.
fn shifted(object: &Value, operation: &PatchOperation) -> usize {
    let behind = |pointer: &str| {
        let (parent, index) = pointer.rsplit_once('/')?;
        let index = index.parse().ok()?;
        object.pointer(parent)?.as_array()?.len().checked_sub(index)
    };
    let pointers = match operation {
        PatchOperation::Add(add) => [add.path.as_str(), ""],
        PatchOperation::Remove(remove) => [remove.path.as_str(), ""],
        PatchOperation::Copy(copy) => [copy.path.as_str(), ""],
        PatchOperation::Move(moved) => [moved.path.as_str(), moved.from.as_str()],
        PatchOperation::Replace(_) | PatchOperation::Test(_) => return 0,
    };
    pointers.into_iter().filter_map(behind).sum()
}

/// How deep the value ends that an operation places. A copy of a value into itself doubles its
/// depth, so a short patch could build what no stack can walk.
fn depth_reached(operation: &PatchOperation, source: Option<&Value>) -> usize {
    let (path, value) = match operation {
        PatchOperation::Add(add) => (&add.path, Some(&add.value)),
        PatchOperation::Replace(replace) => (&replace.path, Some(&replace.value)),
        PatchOperation::Copy(copy) => (&copy.path, source),
        PatchOperation::Move(moved) => (&moved.path, source),
        PatchOperation::Remove(_) | PatchOperation::Test(_) => return 0,
    };
    levels(path.as_str()) + value.map_or(0, depth)
}

fn levels(pointer: &str) -> usize {
    pointer.matches('/').count()
}

pub(crate) fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    fn is_inapplicable(object: &Value, patch: &Value) -> bool {
        matches!(apply(object, patch), Err(PatchError::DoesNotApply(_)))
    }

    fn is_too_large(object: &Value, patch: &Value) -> bool {
        matches!(apply(object, patch), Err(PatchError::TooLarge(_)))
    }

    #[test]
    fn operations_apply_in_order_or_not_at_all() {
        let object = json!({"a": {"b": 1}});
        let patch = json!([{"op": "test", "path": "/a/b", "value": 1}, {"op": "replace", "path": "/a/b", "value": 2}]);
        assert_eq!(apply(&object, &patch).unwrap(), json!({"a": {"b": 2}}));
        let patch =
            json!([{"op": "remove", "path": "/a"}, {"op": "test", "path": "/x", "value": 1}]);
        assert!(is_inapplicable(&object, &patch));
    }

    #[test]
    fn a_long_list_cannot_be_shifted_without_end() {
        let object = json!({"a": vec![0; 100_000]});
        let removals = |path: &str| json!(vec![json!({"op": "remove", "path": path}); 400]);
        assert!(apply(&object, &removals("/a/99000")).is_ok());
        assert!(is_too_large(&object, &removals("/a/0")));
    }

    #[test]
    fn a_value_cannot_be_copied_into_itself_without_end() {
        let doubled = |times: usize| {
            let copy =
                |n: usize| json!({"op": "copy", "from": "/a", "path": "/a".repeat((1 << n) + 1)});
            apply(&json!({"a": {}}), &(0..times).map(copy).collect::<Value>())
        };
        assert_eq!(depth(&doubled(6).unwrap()), 65);
        assert!(matches!(doubled(17), Err(PatchError::TooLarge(_))));
    }

    #[test]
    fn a_replaced_member_need_not_be_there_and_its_parent_must() {
        let replace = |path: &str| json!([{"op": "replace", "path": path, "value": 2}]);
        let object = json!({"a": {"b": 1}, "l": [1]});
        for (path, expected) in [
            ("/a/b", json!({"a": {"b": 2}, "l": [1]})),
            ("/a/c", json!({"a": {"b": 1, "c": 2}, "l": [1]})),
            ("/l/0", json!({"a": {"b": 1}, "l": [2]})),
        ] {
            assert_eq!(apply(&object, &replace(path)).unwrap(), expected, "{path}");
        }
        for path in ["/x/y", "/l/1"] {
            assert!(is_inapplicable(&object, &replace(path)), "{path}");
        }
    }

    #[test]
    fn a_test_for_null_holds_where_there_is_nothing() {
        let patch = json!([
            {"op": "test", "path": "/metadata/finalizers", "value": null},
            {"op": "add", "path": "/metadata/finalizers", "value": ["x"]},
        ]);
        let patched = apply(&json!({"metadata": {}}), &patch).unwrap();
        assert_eq!(patched, json!({"metadata": {"finalizers": ["x"]}}));
        assert!(is_inapplicable(&patched, &patch));
        let nowhere = json!([{"op": "test", "path": "/a/b", "value": null}]);
        assert!(is_inapplicable(&json!({}), &nowhere));
    }

    #[test]
    fn too_many_operations_are_refused() {
        let operation = json!({"op": "test", "path": "/a", "value": 1});
        let patch = Value::Array(vec![operation; PATCH_OPERATIONS + 1]);
        assert!(is_too_large(&json!({"a": 1}), &patch));
    }

    #[test]
    fn copies_cannot_multiply_an_object() {
        let copy = |path: &str| json!({"op": "copy", "from": "/a", "path": path});
        let patch = Value::Array(
            (0..64)
                .map(|turn| copy(if turn % 2 == 0 { "/a/x" } else { "/a/y" }))
                .collect(),
        );
        let object = json!({"a": {"text": "y".repeat(1000)}});
        assert!(is_too_large(&object, &patch));
    }

    #[test]
    fn what_is_no_patch_is_refused() {
        for patch in [json!({}), json!(["fly"])] {
            let refused = apply(&json!({}), &patch);
            assert!(matches!(refused, Err(PatchError::Malformed(_))), "{patch}");
        }
        assert!(is_inapplicable(&json!({}), &json!([{"op": "fly"}])));
    }
    /// Objects of few names, so that patches meet what is there.
    fn any_object() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(json!(null)),
            any::<bool>().prop_map(Value::from),
            (0..3).prop_map(Value::from)
        ];
        let any = leaf.prop_recursive(4, 24, 3, |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
                proptest::collection::btree_map("[a-c~/]", inner, 0..3)
                    .prop_map(|members| Value::Object(members.into_iter().collect())),
            ]
        });
        proptest::collection::btree_map("[a-c~/]", any, 0..4)
            .prop_map(|members| Value::Object(members.into_iter().collect()))
    }

    /// Takes every member of one object away and adds every member of the other.
    fn difference(one: &Value, other: &Value) -> Value {
        let path = |name: &str| format!("/{}", name.replace('~', "~0").replace('/', "~1"));
        let removed = one.as_object().unwrap().keys();
        let removed = removed.map(|name| json!({"op": "remove", "path": path(name)}));
        let added = other.as_object().unwrap().iter();
        let added =
            added.map(|(name, value)| json!({"op": "add", "path": path(name), "value": value}));
        removed.chain(added).collect()
    }

    fn any_operation() -> impl Strategy<Value = Value> {
        let words = ["add", "remove", "replace", "move", "copy", "test", "fly"];
        let path = || "(/([a-c]|[0-2]|-|~0|~1|~)){0,3}";
        (prop::sample::select(words.to_vec()), path(), path(), any_object())
            .prop_map(|(op, from, path, value)| json!({"op": op, "from": from, "path": path, "value": value}))
    }

    proptest! {
        #[test]
        fn a_difference_leads_from_one_object_to_the_other(one in any_object(), other in any_object()) {
            prop_assert_eq!(apply(&one, &difference(&one, &other)).unwrap(), other);
        }

        #[test]
        fn no_operation_panics(object in any_object(), patch in proptest::collection::vec(any_operation(), 0..5)) {
            let _ = apply(&object, &Value::from(patch));
        }
    }
}

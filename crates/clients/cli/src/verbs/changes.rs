//! What differs between an object and what it would become: shared by `plan` and `diff`.

use crate::{
    error::CliError,
    limits,
    manifests::Manifest,
    output::{
        lines::{self, Line},
        yaml,
    },
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session};
use serde_json::{Map, Value};

/// Bookkeeping of the server, which every write changes.
const BOOKKEEPING: [&str; 6] = [
    "managedFields",
    "resourceVersion",
    "generation",
    "uid",
    "creationTimestamp",
    "selfLink",
];

/// What the last apply wrote, repeated.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Each manifest's object as it is; none where there is none yet.
pub async fn present<'m>(
    session: &'m Session,
    manifests: &'m [Manifest],
) -> Result<Vec<Option<Found>>, CliError> {
    let find = |manifest: &'m Manifest| {
        session.find_in(&manifest.resource, manifest.namespace(), manifest.name())
    };
    stream::iter(manifests)
        .map(find)
        .buffered(limits::READS)
        .err_into()
        .try_collect()
        .await
}

/// A unified difference as YAML; empty when a person would see none. `Null` stands for no object.
pub fn unified(before: &Value, after: &Value) -> Vec<Line> {
    let (mut before, mut after) = (shown(before), shown(after));
    mask(&mut before, &mut after);
    let text = |object: &Value| {
        if object.is_null() {
            String::new()
        } else {
            yaml::block(object)
        }
    };
    lines::diff(&text(&before), &text(&after), Some(limits::DIFF_SEARCH))
}

/// The object as far as people decide it.
fn shown(object: &Value) -> Value {
    let mut object = object.clone();
    let Some(map) = object.as_object_mut() else {
        return object;
    };
    map.remove("status");
    if let Some(metadata) = map.get_mut("metadata").and_then(Value::as_object_mut) {
        for field in BOOKKEEPING {
            metadata.remove(field);
        }
        let annotations = metadata
            .get_mut("annotations")
            .and_then(Value::as_object_mut);
        if let Some(annotations) = annotations {
            annotations.remove(LAST_APPLIED);
        }
        if metadata
            .get("annotations")
            .and_then(Value::as_object)
            .is_some_and(Map::is_empty)
        {
            metadata.remove("annotations");
        }
    }
    object
}

/// A Secret's values are told apart, as kubectl does, and never shown. Tools copy them into
/// annotations, so those are masked too.
fn mask(before: &mut Value, after: &mut Value) {
    if [&*before, &*after]
        .iter()
        .all(|it| fields::text(it, "/kind") != "Secret")
    {
        return;
    }
    for field in ["/data", "/stringData", "/metadata/annotations"] {
        let old = before.pointer(field).cloned().unwrap_or_default();
        let new = after.pointer(field).cloned().unwrap_or_default();
        for (object, other, differs) in [
            (&mut *before, &new, "*** (before)"),
            (&mut *after, &old, "*** (after)"),
        ] {
            for (key, value) in object
                .pointer_mut(field)
                .and_then(Value::as_object_mut)
                .into_iter()
                .flatten()
            {
                let same = other.get(key).is_none_or(|other| other == value);
                *value = if same { "***" } else { differs }.into();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_what_people_decide_differs() {
        let object = |version: &str, replicas: u32| {
            json!({"kind": "Deployment", "metadata": {"name": "web", "resourceVersion": version}, "spec": {"replicas": replicas},
                   "status": {"replicas": replicas}})
        };
        assert_eq!(unified(&object("1", 1), &object("2", 1)), []);
        let difference = lines::joined(&unified(&object("1", 1), &object("2", 2)));
        assert!(
            difference.contains("-  replicas: 1\n+  replicas: 2\n"),
            "{difference}"
        );
    }

    #[test]
    fn the_values_of_secrets_are_not_shown() {
        let secret = |value: &str| {
            json!({"kind": "Secret", "data": {"password": value},
                   "metadata": {"annotations": {"copy": value}}})
        };
        let difference = lines::joined(&unified(&secret("aHVudGVyMg=="), &secret("b3RoZXI=")));
        assert!(!difference.contains("aHVudGVyMg=="), "{difference}");
        let deletion = lines::joined(&unified(&secret("aHVudGVyMg=="), &Value::Null));
        assert!(!deletion.contains("aHVudGVyMg=="), "{deletion}");
        assert!(
            difference.contains("+  password: '*** (after)'")
                || difference.contains("+  password: \"*** (after)\""),
            "{difference}"
        );
    }
}

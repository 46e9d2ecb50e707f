//! Keeps the answer to a committed apply small enough to arrive. A library reports a larger one as
//! `RESOURCE_EXHAUSTED`, and its caller would take the write for refused.

use crate::limits::APPLY_ANSWER_BYTES;
use crate::tool::Tool;
use bytes::Bytes;
use pontoon_objects::fields::LAST_APPLIED;
use pontoon_objects::json::meta_mut;
use pontoon_wire::internal::pontoon::v1 as wire;
use prost::Message as _;
use serde_json::Value;

const SHORTENED: &str =
    "the apply is done; its answer would have more than 4 MiB, so it lacks the objects' JSON";

/// Leaves out as little as needed: the records of applies, then the JSON, then all but the revisions.
pub(super) fn fit(results: &mut [wire::Applied]) {
    // Pontoon's own programs take larger messages, and read the JSON.
    if fits(results) || Tool::current().is_pontoon() {
        return;
    }
    for object in objects(results) {
        object.json = without_records(&object.json).unwrap_or_else(|| object.json.clone());
    }
    if fits(results) {
        return;
    }
    objects(results).for_each(|object| object.json = Bytes::new());
    if !fits(results) {
        for result in results.iter_mut() {
            result.warnings.clear();
            result.object = result.object.take().map(|object| wire::Object {
                revision: object.revision,
                ..wire::Object::default()
            });
        }
    }
    results[0].warnings.push(SHORTENED.to_owned());
}

fn fits(results: &[wire::Applied]) -> bool {
    results
        .iter()
        .map(wire::Applied::encoded_len)
        .sum::<usize>()
        <= APPLY_ANSWER_BYTES
}

fn objects(results: &mut [wire::Applied]) -> impl Iterator<Item = &mut wire::Object> {
    results.iter_mut().filter_map(|it| it.object.as_mut())
}

/// The annotation of an apply and its managed fields can each be as large as the rest.
fn without_records(json: &[u8]) -> Option<Bytes> {
    let mut object: Value = serde_json::from_slice(json).ok()?;
    let metadata = meta_mut(&mut object).ok()?;
    metadata.remove("managedFields");
    if let Some(Value::Object(annotations)) = metadata.get_mut("annotations") {
        annotations.remove(LAST_APPLIED);
    }
    Some(object.to_string().into())
}

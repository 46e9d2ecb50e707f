//! What Kubernetes answered when one field of a valid object was changed (see `testdata/README.md`).

#![allow(clippy::unwrap_used)]

use crate::kind::{Part, Refusal, Scope};
use crate::patch::{self, PatchType};
use crate::{decode, kinds};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const SEEDS: &str = include_str!("../../../../../tests/differences/seeds.yaml");

/// The fields in error.
fn answer(seed: &Value, case: &Value) -> BTreeSet<String> {
    let [version, name] = ["apiVersion", "kind"].map(|it| seed[it].as_str().unwrap());
    let kind = kinds::by_kind(version, name).unwrap();
    let mut seed = seed.clone();
    seed.as_object_mut().unwrap().remove("vary");
    seed["metadata"]["uid"] = json!("u");
    if kind.descriptor().scope == Scope::Namespaced {
        seed["metadata"]["namespace"] = json!("seeds");
    }
    // Admission does this.
    if name == "Pod" {
        seed["spec"]["serviceAccountName"] = json!("default");
    }
    let changed = |object: &Value| {
        let operation = json!([{"op": case["op"], "path": case["path"], "value": case["value"]}]);
        patch::apply(name, object, &operation, PatchType::Json).unwrap()
    };
    let mut stored = kind.create(seed.clone()).unwrap().object;
    if let Some(before) = case.get("stored") {
        stored = patch::apply(name, &stored, before, PatchType::Merge).unwrap();
    }
    let result = match case["verb"].as_str().unwrap() {
        // The server defaults a body before admission, and may decode it again afterwards.
        "create" => kind
            .defaulted(changed(&seed))
            .and_then(|it| kind.create(it)),
        "update" => kind.update(changed(&stored), &stored, Part::Main),
        "resize" => kind.update(changed(&stored), &stored, Part::Resize),
        _ => {
            if case.get("stored").is_none() {
                stored["status"] = seed["status"].clone();
            }
            kind.update(changed(&stored), &stored, Part::Status)
        }
    };
    match result {
        Ok(_) => BTreeSet::new(),
        Err(Refusal::Invalid(errors)) => errors.into_iter().map(|it| it.field).collect(),
        Err(Refusal::Malformed(why)) => BTreeSet::from([why]),
    }
}

fn judge(cases: &str) {
    let seeds = decode::yaml(SEEDS.as_bytes()).unwrap().value;
    let mut wrong = Vec::new();
    for line in cases.lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let (kind, name) = case["seed"].as_str().unwrap().split_once('/').unwrap();
        let mut seeds = seeds.as_array().unwrap().iter();
        let seed = seeds.find(|it| it["kind"] == kind && it["metadata"]["name"] == name);
        let found = answer(seed.unwrap(), &case);
        if json!(found) != case["fields"] {
            wrong.push(format!("{line}\n  got {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_changed_field_is_judged_as_in_kubernetes() {
    judge(include_str!("../../testdata/mutations.jsonl"));
}

#[test]
fn a_change_is_judged_by_what_is_stored() {
    judge(include_str!("../../testdata/stored.jsonl"));
}

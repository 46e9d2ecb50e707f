//! Expressions in CEL, over an object with a field of each type.

use crate::{source, texts};
use pontoon_expression::{Bindings, Budget, Program, Type};
use serde_json::{Value, json};
use std::sync::LazyLock;

static SCHEMA: LazyLock<Value> = LazyLock::new(|| {
    let text = |format: &str| json!({"type": "string", "format": format});
    let listener = json!({"type": "object", "properties": {"port": {"type": "integer"}}});
    json!({"type": "object", "properties": {
        "namespace": {"type": "string"}, "absent": {"type": "integer"}, "ratio": {"type": "number"},
        "port": {"x-kubernetes-int-or-string": true}, "blob": text("byte"),
        "since": text("date-time"), "day": text("date"), "wait": text("duration"),
        "labels": {"type": "object", "additionalProperties": text("")},
        "tags": {"type": "array", "items": text(""), "x-kubernetes-list-type": "set"},
        "listeners": {"type": "array", "items": listener},
    }})
});

pub(crate) fn check(input: &[u8]) -> bool {
    let Some(program) = (str::from_utf8(input).ok()).and_then(|it| Program::compile(it).ok())
    else {
        return false;
    };
    let _ = program.check(&[("self", Type::of(&SCHEMA))]);
    let object = json!({
        "namespace": "é", "ratio": 2, "port": "http", "blob": "aGk=",
        "since": "2024-01-01T02:00:00+02:00", "day": "2024-01-02", "wait": "1h30m",
        "labels": {"team": "a"}, "tags": ["a", "b"], "listeners": [{"port": 80}, {}],
    });
    let bindings = Bindings::new().typed("self", &object, &SCHEMA);
    program
        .evaluate(&bindings, &mut Budget::new(20_000))
        .is_ok()
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let table = source("crates/kube/expression/testdata/expressions.txt");
    let cases = table.lines().filter(|line| !line.starts_with('#'));
    let whole = cases.filter_map(|line| line.split(" => ").next());
    texts(whole.flat_map(|line| line.split(" && ").chain([line])))
}

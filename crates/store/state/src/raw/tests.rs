//! `serde_json` is the model.

#![allow(clippy::unwrap_used)]

use super::*;
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Texts are made of what has a meaning outside of them, and are long enough to cross blocks.
fn value() -> impl Strategy<Value = Value> {
    let text = || r#"[\\"{}\[\],: aé\n]{0,40}"#;
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i32>().prop_map(Value::from),
        text().prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 40, 5, move |inner| {
        let members = prop::collection::btree_map(text(), inner.clone(), 0..5);
        prop_oneof![
            prop::collection::vec(inner, 0..5).prop_map(Value::from),
            members.prop_map(Value::from_iter),
        ]
    })
}

fn rebuilt(json: RawJson<'_>) -> Value {
    let member =
        |(name, value): (RawJson<'_>, _)| (name.decode::<String>().unwrap(), rebuilt(value));
    match json.as_bytes()[0] {
        b'{' => json.members().map(member).collect(),
        b'[' => json.items().map(rebuilt).collect(),
        _ => serde_json::from_slice(json.as_bytes()).unwrap(),
    }
}

proptest! {
    #[test]
    fn the_parts_are_those_that_a_parser_finds(value in value()) {
        for text in [value.to_string(), format!(" {value:#}\n")] {
            prop_assert_eq!(&rebuilt(RawJson::new(text.as_bytes())), &value);
        }
    }

    #[test]
    fn a_member_is_set_as_in_a_decoded_object(
        members in prop::collection::btree_map("[a-d]", value(), 0..4),
        name in "[a-d]",
        new in value(),
    ) {
        let mut object = Value::from_iter(members);
        let set = RawJson::new(object.to_string().as_bytes()).with(&name, new.to_string().as_bytes());
        object[name] = new;
        prop_assert_eq!(set, Some(object.to_string().into_bytes()));
    }

    #[test]
    fn the_parts_of_other_bytes_lie_within_them(text in r#"[{\[][\\"{}\[\],: a]{0,200}"#) {
        let json = RawJson::new(text.as_bytes());
        for part in json.items().chain(json.members().map(|it| it.1)) {
            prop_assert!(json.place_of(part).end <= text.len());
        }
        drop(json.decode::<BTreeMap<String, Vec<String>>>());
    }
}

#[test]
fn a_type_gets_its_fields_and_a_wrong_one_is_an_error() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Few<'a> {
        text: String,
        numbers: Option<Vec<i32>>,
        absent: Option<bool>,
        #[serde(borrow)]
        raw: RawJson<'a>,
    }
    let text = json!({"a": [{"text": 1}], "numbers": [1, -2], "absent": null, "raw": {"b": []}, "text": "\"é"});
    let text = text.to_string();
    let expected = Few {
        text: "\"é".into(),
        numbers: Some(vec![1, -2]),
        absent: None,
        raw: RawJson::new(br#"{"b":[]}"#),
    };
    assert_eq!(
        RawJson::new(text.as_bytes()).decode::<Few<'_>>().unwrap(),
        expected
    );
    for wrong in [
        r#"{"text": 1, "raw": 1}"#,
        r#"{"text": "", "raw": 1, "numbers": {}}"#,
        r#"{"text": ""}"#,
        "[]",
    ] {
        assert!(
            RawJson::new(wrong.as_bytes()).decode::<Few<'_>>().is_err(),
            "{wrong}"
        );
    }
}

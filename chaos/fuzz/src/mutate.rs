//! Changes one value of a JSON document. Random bytes would mostly break its syntax, and reach no
//! code behind the parser.

use serde_json::{Value, json};
use std::hash::{DefaultHasher, Hash, Hasher};

/// `None` if the input is not JSON. `text` changes a string.
pub fn json(input: &[u8], seed: u32, text: impl Fn(&str) -> String) -> Option<Vec<u8>> {
    let mut document: Value = serde_json::from_slice(input).ok()?;
    let mut hasher = DefaultHasher::new();
    let mut below = |end: usize| {
        seed.hash(&mut hasher);
        hasher.finish() as usize % end
    };
    let mut places = Vec::new();
    pointers(&document, String::new(), &mut places);
    let other = document.pointer(&places[below(places.len())])?.clone();
    let value = document.pointer_mut(&places[below(places.len())])?;
    match (below(4), &mut *value) {
        (0, _) => *value = other,
        (1.., Value::String(old)) if below(5) > 0 => *old = text(old),
        (1.., Value::Array(items)) if !items.is_empty() && below(5) > 0 => {
            items.push(items[below(items.len())].clone());
        }
        (1.., Value::Object(fields)) if !fields.is_empty() && below(5) > 0 => {
            let name = fields.keys().nth(below(fields.len()))?.clone();
            match below(2) {
                0 => fields.remove(&name),
                _ => fields.insert(text(&name), other),
            };
        }
        _ => {
            let extremes = json!([
                null,
                true,
                "",
                [],
                {},
                [null],
                0,
                -1,
                0.5,
                1e300,
                65_536,
                i32::MAX,
                i32::MIN,
                i64::MAX,
                i64::MIN,
                u64::MAX,
                "9223372036854775807",
                "1e999",
                "100%",
                "-1s",
                "9999-12-31T23:59:59Z",
                "é\u{0}",
            ]);
            let extremes = extremes.as_array()?;
            *value = extremes[below(extremes.len())].clone();
        }
    }
    Some(document.to_string().into())
}

fn pointers(value: &Value, here: String, all: &mut Vec<String>) {
    match value {
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                pointers(item, format!("{here}/{index}"), all);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                let name = name.replace('~', "~0").replace('/', "~1");
                pointers(field, format!("{here}/{name}"), all);
            }
        }
        _ => {}
    }
    all.push(here);
}

//! The columns that a definition adds to tables.

use jiff::Timestamp;
use pontoon_api::jsonpath::Template;
use pontoon_api::kinds::duration::since;
use serde::Deserialize;
use serde_json::Value;

/// An entry of `additionalPrinterColumns`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PrinterColumn {
    /// The heading.
    pub name: String,
    /// `string`, `integer`, `number`, `boolean` or `date`.
    #[serde(rename = "type")]
    pub kind: String,
    /// A hint for clients, such as `int32`.
    pub format: String,
    /// What it shows.
    pub description: String,
    /// 0 is always shown, others only with `-o wide`.
    pub priority: i32,
    /// Where the value is, such as `.spec.replicas`.
    pub json_path: String,
}

impl PrinterColumn {
    /// The column of a version that names none.
    #[must_use]
    pub fn age() -> Self {
        Self {
            name: "Age".into(),
            kind: "date".into(),
            description: pontoon_api::Column::AGE.description.into(),
            json_path: ".metadata.creationTimestamp".into(),
            ..Self::default()
        }
    }

    /// The first value that the path finds. Null if there is none, or if it has another type.
    #[must_use]
    pub fn cell(&self, object: &Value, now: Timestamp) -> Value {
        let found = Template::relaxed(&self.json_path).and_then(|path| path.find(object));
        let first = found.ok().and_then(|found| found.first().copied());
        match (self.kind.as_str(), first.unwrap_or(&Value::Null)) {
            (_, Value::Null) => Value::Null,
            ("string", value @ Value::String(_))
            | ("number", value @ Value::Number(_))
            | ("boolean", value @ Value::Bool(_)) => value.clone(),
            ("string", other) => other.to_string().into(),
            ("integer", Value::Number(number)) => number
                .as_i64()
                .or(number.as_f64().map(|number| number as i64))
                .into(),
            ("date", Value::String(time)) => match time.parse() {
                Ok(time) => since(Some(time), now).into(),
                Err(_) => "<invalid>".into(),
            },
            _ => Value::Null,
        }
    }
}

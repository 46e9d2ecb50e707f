//! Dropping the zero values that Kubernetes' encoding leaves out (Go's `omitempty`).

use super::{Scalar, Schema, Zero};
use serde_json::Value;

impl Schema {
    /// Drops the fields of a built-in type that are null, or zero and [`Zero::Omitted`]. The
    /// entries of maps stay. Tells whether it dropped any.
    pub fn drop_zeros(&self, value: &mut Value) -> bool {
        let mut dropped = false;
        match (self, value) {
            (Self::List(list), Value::Array(items)) => {
                for item in items {
                    dropped |= list.items.drop_zeros(item);
                }
            }
            (Self::Object(object), Value::Object(members)) => members.retain(|name, value| {
                let Some(field) = object.field(name) else {
                    dropped |= object
                        .others()
                        .is_some_and(|schema| schema.drop_zeros(value));
                    return true;
                };
                let goes =
                    value.is_null() || (field.zero == Zero::Omitted && field.schema.is_zero(value));
                dropped |= goes || field.schema.drop_zeros(value);
                !goes
            }),
            (Self::OneOf(choice), value) => {
                for field in choice.fields() {
                    dropped |= field.schema.drop_zeros(value);
                }
            }
            _ => {}
        }
        dropped
    }

    /// Whether `value` is the zero value of this type.
    #[must_use]
    pub fn is_zero(&self, value: &Value) -> bool {
        match value {
            Value::Null => true,
            _ if matches!(self, Self::Scalar(Scalar::Json)) => false,
            Value::String(text) => text.is_empty(),
            Value::Bool(flag) => !flag,
            Value::Number(number) => number.as_i64() == Some(0),
            Value::Array(items) => items.is_empty(),
            Value::Object(members) => members.is_empty(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_type_of_a_field_decides_and_not_its_name() {
        let mut service = json!({"spec": {"selector": {}, "externalName": ""}});
        assert!(Schema::by_name("Service").drop_zeros(&mut service));
        assert_eq!(service, json!({"spec": {}}));
        for (kind, mut kept) in [
            (
                "PodDisruptionBudget",
                json!({"spec": {"selector": {}, "minAvailable": 0}}),
            ),
            ("Service", json!({"spec": {"selector": {"host": ""}}})),
            (
                "ControllerRevision",
                json!({"data": {"image": "", "a": null}, "revision": 0}),
            ),
        ] {
            assert!(!Schema::by_name(kind).drop_zeros(&mut kept), "{kind}");
        }
    }
}

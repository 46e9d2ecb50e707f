//! Dropping the zero values that Kubernetes' encoding leaves out (Go's `omitempty`).

use super::{Field, Scalar, Schema, Zero};
use serde_json::Value;

/// What [`Schema::drop_zeros`] would drop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Zeros {
    Nothing,
    /// Only values that a decoder accepts.
    WellTyped,
    /// Also values that a decoder may refuse, such as `""` for a number.
    Doubtful,
}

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
                if is_set_scalar(value) {
                    return true;
                }
                let Some(field) = object.field(name) else {
                    dropped |= object
                        .others()
                        .is_some_and(|schema| schema.drop_zeros(value));
                    return true;
                };
                let goes = field.omits(value);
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

    pub(crate) fn zeros(&self, value: &Value) -> Zeros {
        let worst = match (self, value) {
            (Self::List(list), Value::Array(items)) => {
                items.iter().map(|it| list.items.zeros(it)).max()
            }
            (Self::Object(object), Value::Object(members)) => {
                let members = members.iter().filter(|(_, value)| !is_set_scalar(value));
                let each = members.filter_map(|(name, value)| match object.field(name) {
                    Some(field) => Some(field.zeros(value)),
                    None => Some(object.others()?.zeros(value)),
                });
                each.max()
            }
            (Self::OneOf(choice), _) => choice
                .fields()
                .iter()
                .map(|it| it.schema.zeros(value))
                .max(),
            _ => None,
        };
        worst.unwrap_or(Zeros::Nothing)
    }
}

impl Field {
    fn omits(&self, value: &Value) -> bool {
        value.is_null()
            || (self.zero == Zero::Omitted && self.schema.is_zero(value))
            // This is how k8s-openapi encodes a required quantity that was left out.
            || (matches!(self.schema, Schema::Scalar(Scalar::Quantity)) && value == "")
    }

    fn zeros(&self, value: &Value) -> Zeros {
        match (&self.schema, value) {
            // Stored objects have these, and decoders read them as no value.
            (_, Value::Null) if self.is_always_written && self.zero != Zero::Written => {
                Zeros::Nothing
            }
            _ if !self.omits(value) => self.schema.zeros(value),
            // The decoder of a kind checks these two if they are there.
            _ if matches!(&*self.name, "apiVersion" | "kind") => Zeros::Doubtful,
            (_, Value::Null)
            | (Schema::Scalar(Scalar::Text), Value::String(_))
            | (Schema::Scalar(Scalar::Flag), Value::Bool(_))
            | (Schema::Scalar(Scalar::Int32 | Scalar::Int64), Value::Number(_))
            | (Schema::List(_), Value::Array(_))
            | (Schema::Object(_), Value::Object(_)) => Zeros::WellTyped,
            _ => Zeros::Doubtful,
        }
    }
}

/// Most values are such, and stay without a search for their field.
fn is_set_scalar(value: &Value) -> bool {
    !value.is_array() && !value.is_object() && !Schema::Any.is_zero(value)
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

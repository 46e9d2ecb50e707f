//! Writing the fields that Kubernetes' JSON has even when they are not set. Programs that read plain
//! JSON look their keys up.
//!
//! Every decoder reads `null` as no value. Another zero value, such as `""` or `{}`, is not the same
//! as none to our typed objects, so it would look like a change of a spec. Those are written only at
//! the top and in the status. The defaults of a kind give the others.
//!
//! An empty list is `[]`, where Kubernetes writes `null`: released servers do not read that.

use super::{Field, Object, Scalar, Schema, Zero};
use serde_json::{Map, Value};

impl Schema {
    /// Adds the unset fields to a whole object of a built-in kind.
    pub(crate) fn write_unset(&self, object: &mut Value) {
        let (Self::Object(schema), Value::Object(members)) = (self, object) else {
            return;
        };
        schema.add_unset(members, true);
        for (name, value) in members {
            self.member(name).write_unset_in(value, name == "status");
        }
    }

    fn write_unset_in(&self, value: &mut Value, with_zeros: bool) {
        match (self, value) {
            (Self::List(list), Value::Array(items)) => {
                for item in items {
                    list.items.write_unset_in(item, with_zeros);
                }
            }
            (Self::Object(object), Value::Object(members)) => {
                object.add_unset(members, with_zeros);
                let nested = members.iter_mut();
                for (name, value) in nested.filter(|(_, it)| it.is_object() || it.is_array()) {
                    self.member(name).write_unset_in(value, with_zeros);
                }
            }
            _ => {}
        }
    }
}

impl Object {
    /// The fields that a status has even when they are not set, in the order of their names. Each
    /// comes with its JSON.
    #[doc(hidden)]
    pub fn unset_fields(&self) -> impl Iterator<Item = (&str, &'static str)> {
        let fields = self.members().always_written.iter();
        fields.filter_map(|field| Some((&*field.name, field.unset()?)))
    }

    fn add_unset(&self, members: &mut Map<String, Value>, with_zeros: bool) {
        for (name, json) in self.unset_fields() {
            if (with_zeros || json == "null") && !members.contains_key(name) {
                members.insert(name.to_owned(), json.parse().unwrap_or_default());
            }
        }
    }
}

impl Field {
    /// Whether its zero value is what Kubernetes writes when it is not set.
    #[doc(hidden)]
    #[must_use]
    pub fn is_unset_as_zero(&self) -> bool {
        self.is_always_written && self.zero != Zero::Distinct
    }

    fn unset(&self) -> Option<&'static str> {
        Some(match &self.schema {
            schema if schema.is_time() || self.zero == Zero::Distinct => "null",
            Schema::Scalar(Scalar::Text) => "\"\"",
            Schema::Scalar(Scalar::Flag) => "false",
            Schema::Scalar(Scalar::Int32 | Scalar::Int64) => "0",
            Schema::List(_) => "[]",
            Schema::Object(_) => "{}",
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::kind::Part;
    use crate::kinds;
    use serde_json::{Value, json};

    #[test]
    fn an_event_of_a_scheduler_has_its_empty_times_in_both_forms() {
        let kind = kinds::by_kind("events.k8s.io/v1", "Event").unwrap();
        let sent = json!({
            "metadata": {"name": "placed", "namespace": "a"}, "eventTime": "2026-01-01T00:00:00.000000Z",
            "type": "Normal", "reason": "Scheduled", "action": "Binding", "regarding": {"namespace": "a"},
            "reportingController": "scheduler", "reportingInstance": "one",
        });
        let stored = kind.create(sent).unwrap().object;
        let shown = (kind.form().unwrap().show)(stored.clone());
        for (event, name) in [
            (&stored, "firstTimestamp"),
            (&stored, "lastTimestamp"),
            (&shown, "deprecatedLastTimestamp"),
        ] {
            assert_eq!(event.get(name), Some(&Value::Null), "{name}");
        }
    }

    #[test]
    fn what_was_written_for_an_unset_field_is_no_change_of_the_spec() {
        let kind = kinds::by_kind("networking.k8s.io/v1", "Ingress").unwrap();
        let sent = json!({
            "metadata": {"name": "web", "namespace": "a"},
            "spec": {"defaultBackend": {"resource": {"kind": "Bucket", "name": "files"}}},
        });
        let stored = kind.create(sent.clone()).unwrap().object;
        let group = stored.pointer("/spec/defaultBackend/resource/apiGroup");
        assert_eq!(group, Some(&Value::Null));
        assert_eq!(stored["status"], json!({"loadBalancer": {}}));
        let again = kind.update(sent, &stored, Part::Main).unwrap();
        assert_eq!(again.object, stored);
    }
}

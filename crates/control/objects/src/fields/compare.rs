//! The fields in which two values differ. Every write runs this, so equal parts are passed over
//! without an allocation.

use super::parts::{Parts, by_step, known, member_step};
use super::set::Set;
use crate::json::items;
use pontoon_api::schema::{List, Schema, Zero};
use serde_json::{Map, Value};

#[derive(Debug, Default)]
pub(super) struct Changes {
    /// Fields that are new or have another value.
    pub written: Set,
    pub removed: Set,
}

/// `None` stands for a value that is absent.
pub(super) fn compare(schema: &Schema, old: Option<&Value>, new: Option<&Value>) -> Changes {
    let mut changes = Changes::default();
    if old == new {
        return changes;
    }
    let (before, after) = (old.unwrap_or(&Value::Null), new.unwrap_or(&Value::Null));
    let parts = (Parts::of(schema, before), Parts::of(schema, after));
    changes.removed.member = new.is_none();
    changes.written.member =
        new.is_some() && matches!(parts, (Parts::Whole, _) | (_, Parts::Whole));
    match parts {
        (Parts::Members(_), _) | (_, Parts::Members(_)) => changes.members(schema, before, after),
        (Parts::Items(list, _), _) | (_, Parts::Items(list, _)) => {
            changes.items(list, before, after)
        }
        (Parts::Whole, Parts::Whole) => {}
    }
    changes
}

impl Changes {
    fn members(&mut self, schema: &Schema, old: &Value, new: &Value) {
        let empty = Value::Object(Map::new());
        let [before, after] =
            [old, new].map(|value| value.as_object().into_iter().flat_map(Map::keys));
        for name in after.chain(before.filter(|name| new.get(name).is_none())) {
            let Some(inner) = known(schema, name) else {
                continue;
            };
            // In Go, a structure that is no pointer is there whenever its parent is.
            let implied = matches!(inner, Schema::Object(_))
                && schema
                    .field(name)
                    .is_some_and(|field| field.zero == Zero::Written);
            let [old, new] = [old, new].map(|parent| {
                parent
                    .get(name)
                    .or((implied && parent.is_object()).then_some(&empty))
            });
            self.put(|| member_step(name), compare(inner, old, new));
        }
    }

    fn items(&mut self, list: &List, old: &Value, new: &Value) {
        let [mut old, new] = [old, new].map(|value| by_step(list, items(value).as_slice()));
        for (step, new) in new {
            let old = old.remove(&step).unwrap_or_default();
            self.put(|| step.clone(), of_one_key(&list.items, &old, &new));
        }
        for (step, old) in old {
            self.put(|| step.clone(), of_one_key(&list.items, &old, &[]));
        }
    }

    fn put(&mut self, step: impl Fn() -> String, inner: Self) {
        for (set, inner) in [
            (&mut self.written, inner.written),
            (&mut self.removed, inner.removed),
        ] {
            if !inner.is_empty() {
                set.put(step(), inner);
            }
        }
    }
}

fn of_one_key(schema: &Schema, old: &[&Value], new: &[&Value]) -> Changes {
    let [before, after] =
        [old, new].map(|items| items.first().copied().filter(|_| items.len() == 1));
    let mut changes = compare(schema, before, after);
    changes.removed.member |= old.len() > 1 && old != new;
    changes.written.member |= new.len() > 1 && old != new;
    changes
}

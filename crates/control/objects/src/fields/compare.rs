//! The fields in which two values differ. Every write runs this, so equal parts are passed over
//! without an allocation.

use super::parts::{is_atomic, item_step, known, member_step};
use super::set::Set;
use pontoon_api::schema::{Identity, List, Schema, Zero};
use pontoon_state::RawJson;
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::LazyLock;

#[derive(Debug, Default)]
pub(super) struct Changes {
    /// Fields that are new or have another value.
    pub written: Set,
    pub removed: Set,
}

/// JSON that is decoded, or text in the stored form, in which equal values have equal bytes.
pub(super) trait Json<'a>: Copy + PartialEq {
    fn empty_object() -> Self;
    fn is_object(self) -> bool;
    fn is_array(self) -> bool;
    /// Whether it is null, `""`, `0`, `false`, `[]` or `{}`.
    fn is_zero(self) -> bool;
    /// In the order of their names.
    fn members(self) -> impl Iterator<Item = (Cow<'a, str>, Self)>;
    fn items(self) -> impl Iterator<Item = Self>;
    /// As an item of this list.
    fn step(self, list: &List) -> String;
}

impl<'a> Json<'a> for &'a Value {
    fn empty_object() -> Self {
        static EMPTY: LazyLock<Value> = LazyLock::new(|| Map::new().into());
        &EMPTY
    }

    fn is_object(self) -> bool {
        Value::is_object(self)
    }

    fn is_array(self) -> bool {
        Value::is_array(self)
    }

    fn is_zero(self) -> bool {
        Schema::Any.is_zero(self)
    }

    fn members(self) -> impl Iterator<Item = (Cow<'a, str>, Self)> {
        let members = self.as_object().into_iter().flatten();
        members.map(|(name, value)| (name.into(), value))
    }

    fn items(self) -> impl Iterator<Item = Self> {
        crate::json::items(self)
    }

    fn step(self, list: &List) -> String {
        item_step(list, self)
    }
}

impl<'a> Json<'a> for RawJson<'a> {
    fn empty_object() -> Self {
        Self::new(b"{}")
    }

    fn is_object(self) -> bool {
        self.as_bytes().starts_with(b"{")
    }

    fn is_array(self) -> bool {
        self.as_bytes().starts_with(b"[")
    }

    fn is_zero(self) -> bool {
        matches!(
            self.as_bytes(),
            b"null" | b"\"\"" | b"0" | b"false" | b"[]" | b"{}"
        )
    }

    fn members(self) -> impl Iterator<Item = (Cow<'a, str>, Self)> {
        let mut members = Vec::from_iter(RawJson::members(self).filter_map(|(name, value)| {
            let plain = name.decode::<&str>().map(Cow::from);
            Some((plain.or_else(|_| name.decode()).ok()?, value))
        }));
        members.sort_by(|one, other| one.0.cmp(&other.0));
        members.into_iter()
    }

    fn items(self) -> impl Iterator<Item = Self> {
        RawJson::items(self)
    }

    fn step(self, list: &List) -> String {
        if let Identity::Keys(keys) = &list.identity
            && let [key] = keys.as_slice()
            && let Some(Ok(value)) = self.get(key).map(|it| str::from_utf8(it.as_bytes()))
        {
            return ["k:{\"", key, "\":", value, "}"].concat();
        }
        item_step(list, &self.decode().unwrap_or_default())
    }
}

/// `None` stands for a value that is absent.
pub(super) fn compare<'a, J: Json<'a>>(schema: &Schema, old: Option<J>, new: Option<J>) -> Changes {
    compare_by(schema, old, new, |_, inner, was, is| {
        compare(inner, was, is)
    })
}

/// As [`compare`]. `member` compares each direct member of an object, and gets its name.
pub(super) fn compare_by<'a, J: Json<'a>>(
    schema: &Schema,
    old: Option<J>,
    new: Option<J>,
    member: impl Fn(&str, &Schema, Option<J>, Option<J>) -> Changes,
) -> Changes {
    let mut changes = Changes::default();
    if old == new {
        return changes;
    }
    let has_parts = |value: Option<J>| match (schema, value) {
        _ if is_atomic(schema) => false,
        (Schema::List(_), Some(value)) => value.is_array(),
        (_, value) => value.is_some_and(J::is_object),
    };
    changes.removed.member = new.is_none();
    changes.written.member = new.is_some() && !(has_parts(old) && has_parts(new));
    match schema {
        _ if !has_parts(old) && !has_parts(new) => {}
        Schema::List(list) => changes.items(list, old, new),
        _ => changes.members(schema, old, new, member),
    }
    changes
}

impl Changes {
    fn members<'a, J: Json<'a>>(
        &mut self,
        schema: &Schema,
        old: Option<J>,
        new: Option<J>,
        compare_member: impl Fn(&str, &Schema, Option<J>, Option<J>) -> Self,
    ) {
        let [mut before, mut after] =
            [old, new].map(|it| it.into_iter().flat_map(J::members).peekable());
        loop {
            let order = match (before.peek(), after.peek()) {
                (Some((one, _)), Some((other, _))) => one.cmp(other),
                _ => Ordering::Equal,
            };
            let (was, is) = (
                before.next_if(|_| order.is_le()),
                after.next_if(|_| order.is_ge()),
            );
            let Some((name, _)) = was.as_ref().or(is.as_ref()) else {
                return;
            };
            let [was, is] = [&was, &is].map(|member| member.as_ref().map(|it| it.1));
            let field = schema.field(name);
            let Some(inner) = field.map(|it| &it.schema).or_else(|| known(schema, name)) else {
                continue;
            };
            // The server writes an unset field for a client that did not.
            if was.is_none()
                && old.is_some_and(J::is_object)
                && is.is_some_and(J::is_zero)
                && field.is_some_and(|it| it.is_unset_as_zero())
            {
                continue;
            }
            // In Go, a structure that is no pointer is there whenever its parent is.
            let implied = matches!(inner, Schema::Object(_))
                && field.is_some_and(|field| field.zero == Zero::Written);
            let [was, is] = [(was, old), (is, new)].map(|(member, parent)| {
                member.or((implied && parent.is_some_and(J::is_object)).then(J::empty_object))
            });
            self.put(|| member_step(name), compare_member(name, inner, was, is));
        }
    }

    fn items<'a, J: Json<'a>>(&mut self, list: &List, old: Option<J>, new: Option<J>) {
        let [old, new] = [old, new].map(|value| {
            let items = value.into_iter().flat_map(J::items);
            let mut items: Vec<(String, J)> = items.map(|item| (item.step(list), item)).collect();
            items.sort_by(|one, other| one.0.cmp(&other.0));
            items
        });
        let mut rest = [old.as_slice(), new.as_slice()];
        while let Some(step) = rest.into_iter().filter_map(|it| Some(&it.first()?.0)).min() {
            // Items with the same key are managed together.
            let [old, new] = rest
                .map(|items| items.split_at(items.iter().take_while(|it| it.0 == *step).count()));
            self.put(|| step.clone(), of_one_key(&list.items, old.0, new.0));
            rest = [old.1, new.1];
        }
    }

    /// Adds the changes below a step.
    pub(super) fn put(&mut self, step: impl Fn() -> String, inner: Self) {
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

fn of_one_key<'a, J: Json<'a>>(
    schema: &Schema,
    old: &[(String, J)],
    new: &[(String, J)],
) -> Changes {
    let [before, after] =
        [old, new].map(|items| items.first().map(|it| it.1).filter(|_| items.len() == 1));
    let mut changes = compare(schema, before, after);
    changes.removed.member |= old.len() > 1 && old != new;
    changes.written.member |= new.len() > 1 && old != new;
    changes
}

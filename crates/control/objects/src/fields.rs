//! Managed fields and server-side apply (KEP-555): who has set which field of an object.
//!
//! An update takes the fields that it changes from their managers. An apply names all fields that
//! its manager wants. It conflicts where it would change a field of another manager, and it removes
//! the fields that its manager no longer names and nobody else has.
//!
//! Invariants:
//! - an object without entries gets none from an update, only from an apply;
//! - a write that would change only the times of entries changes nothing;
//! - entries never keep an object from being stored or read: they are left out first.

mod apply;
mod check;
mod compare;
mod conflict;
mod entry;
mod last_applied;
mod merge;
mod parts;
mod prune;
mod revert;
mod set;
mod status;
#[cfg(test)]
mod tests;

pub use apply::Mode;
pub(crate) use entry::{Recorded, same_content, take};
pub use last_applied::LAST_APPLIED;
pub(crate) use last_applied::{remembered, same_beside_records};
pub(crate) use revert::revert;

use crate::json::timestamp;
use crate::{Stop, Target};
use compare::{Changes, compare, compare_by};
use entry::{Entry, Operation};
use jiff::Timestamp;
use parts::member_name;
use pontoon_api::schema::Schema;
use serde_json::{Value, json};
use set::Set;
use std::collections::BTreeMap;

/// Members of `metadata` that nobody manages.
const UNMANAGED: [&str; 8] = [
    "creationTimestamp",
    "generation",
    "managedFields",
    "name",
    "namespace",
    "resourceVersion",
    "selfLink",
    "uid",
];

/// Gives an object in another API version, with the schema of that version. With `None`, the
/// fields of that version are taken to have the same paths.
pub(crate) type Convert<'a> = &'a dyn Fn(&Value, &str) -> Result<Option<(Schema, Value)>, Stop>;

/// One manager's write to one object. All objects are in the version of the target.
pub(crate) struct Tracker<'a> {
    target: &'a Target,
    schema: Schema,
    version: String,
    manager: &'a str,
    now: Timestamp,
    convert: Convert<'a>,
}

/// Merges an apply configuration into an object. Nothing is removed, and no manager is recorded.
///
/// # Errors
/// The path of a value that does not fit the schema, and why.
pub fn merge(schema: &Schema, live: &Value, configuration: &Value) -> Result<Value, String> {
    check::check(schema, configuration)?;
    Ok(merge::merge(schema, live.clone(), configuration))
}

impl<'a> Tracker<'a> {
    pub(crate) fn new(
        target: &'a Target,
        manager: &'a str,
        now: Timestamp,
        convert: Convert<'a>,
    ) -> Self {
        Self {
            target,
            schema: target.kind.schema(),
            version: target.descriptor().api_version(),
            manager,
            now,
            convert,
        }
    }

    /// The entries after a create, update or patch. `sent` is the body's `managedFields`.
    pub(crate) fn update(
        &self,
        live: Option<&Value>,
        new: &Value,
        sent: Option<Value>,
    ) -> Result<Recorded, Stop> {
        let nothing = json!({});
        let old = live.unwrap_or(&nothing);
        // Most clients send the stored entries back. Taking theirs saves a copy.
        let differs = sent.as_ref().is_some_and(|sent| sent != entry::stored(old));
        let sent = sent.filter(|_| !differs || self.target.subresource.is_empty());
        let sent = sent.and_then(entry::decode);
        let on_purpose = differs && sent.is_some();
        let mut entries = sent.unwrap_or_else(|| entry::of(old));
        if live.is_none() || !entries.is_empty() {
            let written = self.hand_over(&mut entries, old, new, |_, _| {})?;
            self.add_own(&mut entries, written);
        }
        Ok(Recorded::new(entries, on_purpose))
    }

    fn add_own(&self, entries: &mut Vec<Entry>, written: Set) {
        if !written.is_empty() {
            let mut own = self.entry(Operation::Update);
            if let Some(earlier) = own.take_from(entries) {
                own.fields = earlier.fields;
            }
            own.fields.add(written);
            entries.push(own);
        }
    }

    /// An entry of this write, without fields.
    fn entry(&self, operation: Operation) -> Entry {
        Entry {
            operation,
            // Kubernetes records no time for a scale.
            time: (self.target.subresource != "scale").then(|| timestamp(self.now)),
            manager: self.manager.to_owned(),
            version: self.version.clone(),
            subresource: self.target.subresource.clone(),
            fields: Set::default(),
        }
    }

    /// Takes the fields that change from the entries, and gives those that get a new value. Before
    /// that, `look` sees each entry with these fields in the entry's version.
    fn hand_over(
        &self,
        entries: &mut [Entry],
        old: &Value,
        new: &Value,
        mut look: impl FnMut(&Entry, &Set),
    ) -> Result<Set, Stop> {
        let here = self.changes(&self.schema, old, new);
        let mut elsewhere = BTreeMap::new();
        for entry in entries {
            let version = &entry.version;
            if *version != self.version && !elsewhere.contains_key(version) {
                elsewhere.insert(version.clone(), self.changes_in(version, old, new)?);
            }
            let changes = elsewhere
                .get(version)
                .and_then(Option::as_ref)
                .unwrap_or(&here);
            look(entry, &changes.written);
            entry.fields.subtract(changes.written.paths());
            entry.fields.subtract(changes.removed.paths());
        }
        Ok(here.written)
    }

    fn changes_in(&self, version: &str, old: &Value, new: &Value) -> Result<Option<Changes>, Stop> {
        let both = (self.convert)(old, version)?.zip((self.convert)(new, version)?);
        Ok(both.map(|((schema, old), (_, new))| self.changes(&schema, &old, &new)))
    }

    /// The changes to [writable](Self::writable) fields. The others are not compared.
    fn changes(&self, schema: &Schema, old: &Value, new: &Value) -> Changes {
        let mut changes = compare_by(schema, Some(old), Some(new), |top, schema, old, new| {
            if !self.reaches(top) {
                return Changes::default();
            }
            let mut changes = compare_by(schema, old, new, |name, schema, old, new| {
                if is_managed(top, name) {
                    compare(schema, old, new)
                } else {
                    Changes::default()
                }
            });
            self.narrow(top, &mut changes.written);
            self.narrow(top, &mut changes.removed);
            changes
        });
        changes.written.member = false;
        changes
    }

    /// Leaves out the fields that nobody manages, and those that this write cannot change.
    fn writable(&self, mut fields: Set) -> Set {
        fields.retain(|step| self.reaches(member_name(step)));
        fields.edit_children(|step, inner| {
            let top = member_name(step);
            inner.retain(|step| is_managed(top, member_name(step)));
            self.narrow(top, inner);
        });
        fields.member = false;
        fields
    }

    /// Whether this write can change a top-level member.
    fn reaches(&self, top: &str) -> bool {
        match (self.target.subresource.as_str(), top) {
            (_, "apiVersion" | "kind") | ("status" | "approval", "spec") => false,
            ("", "status") => {
                let subresources = self.target.descriptor().subresources;
                !subresources.iter().any(|part| part.name == "status")
            }
            ("status", _) => top == "status" || !self.target.kind.behaviour().custom,
            ("resize", _) => top == "spec",
            _ => true,
        }
    }

    /// Of the fields of a top-level member, keeps those that this write can own.
    fn narrow(&self, top: &str, fields: &mut Set) {
        if self.target.subresource == "ephemeralcontainers" {
            fields.retain(|step| step == "f:ephemeralContainers");
            let has_children = fields.paths().children().next().is_some();
            fields.member &= has_children;
        } else if top == "metadata" {
            fields.member = false;
        }
    }
}

fn is_managed(top: &str, name: &str) -> bool {
    top != "metadata" || !UNMANAGED.contains(&name)
}

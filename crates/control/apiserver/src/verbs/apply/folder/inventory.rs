//! Which file of which server names which object. It decides what may be pruned, and who applies
//! an object that several servers have. Without an inventory, a server prunes nothing.

use crate::limits::FOLDER_UID_CHARACTERS;
use crate::verbs::apply::set::{Pruning, Set};
use k8s_openapi::api::core::v1::ConfigMap;
use pontoon_api::manifest::FOLDERS;
use pontoon_api::text;
use pontoon_state::records::{self, Wish};
use pontoon_state::{Key, Object, ObjectRef, View};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What one server stores of its folder.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Inventory {
    /// The named ones come first, in the order of their files.
    pub(super) entries: Vec<Entry>,
    /// `pontoon why` reads them.
    pub(super) problems: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) file: String,
    pub(super) key: String,
    pub(super) state: State,
    /// The start of the uid of the object that was applied. A team can remove the set's marks from it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    uid: String,
    /// Its manifest was accepted, although it is not valid without what the cluster has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_partial: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum State {
    Named,
    /// It was taken out of its file, and is not pruned yet.
    Leaving,
    /// Its file is gone.
    Vanished,
}

/// The inventories by member id.
pub(super) struct Inventories(BTreeMap<u64, Inventory>);

impl Entry {
    pub(super) fn new(file: &str, key: &Key) -> Self {
        Self {
            file: file.to_owned(),
            key: key.to_string(),
            state: State::Named,
            uid: String::new(),
            is_partial: false,
        }
    }

    /// Its object, if a folder has applied that.
    pub(super) fn member(&self, view: &View) -> Option<Arc<Object>> {
        let (resource, path) = self.key.split_once('/')?;
        let (namespace, name) = path.split_once('/').unwrap_or(("", path));
        let object = view.stored(&Key::new(resource, namespace, name))?.object();
        let is_marked = || Set::of_folders(Pruning::Nothing).has(&object);
        let is_member = match self.state {
            State::Vanished => !object.meta.deleting && is_marked(),
            _ => (!self.uid.is_empty() && object.meta.uid.starts_with(&self.uid)) || is_marked(),
        };
        is_member.then_some(object)
    }
}

impl Inventory {
    /// Notes the uids of the entries that have a member, and gives their keys.
    pub(super) fn note_members(&mut self, view: &View) -> BTreeSet<String> {
        let mut keys = BTreeSet::new();
        for entry in &mut self.entries {
            if let Some(object) = entry.member(view) {
                entry.uid = object
                    .meta
                    .uid
                    .chars()
                    .take(FOLDER_UID_CHARACTERS)
                    .collect();
                keys.insert(entry.key.clone());
            }
        }
        keys
    }

    /// The inventory of files that hold `named`. `existing` has the keys of the set's members.
    ///
    /// # Errors
    /// For a file that may be cut off. Such a file is often valid, and lacks its last objects.
    pub(super) fn after(
        &self,
        files: &BTreeMap<String, String>,
        mut named: Vec<Entry>,
        existing: &BTreeSet<String>,
    ) -> Result<Self, String> {
        let known: BTreeMap<_, _> = self
            .entries
            .iter()
            .map(|it| (it.key.as_str(), it))
            .collect();
        for entry in &mut named {
            if let Some(&before) = known.get(entry.key.as_str()) {
                entry.uid.clone_from(&before.uid);
                entry.is_partial = before.is_partial;
            }
        }
        let file_of: BTreeMap<_, _> = named.iter().map(|it| (&it.key, &it.file)).collect();
        // The files that still have an object from behind the entry at hand.
        let (mut continued, mut left) = (BTreeSet::new(), Vec::new());
        for entry in self.entries.iter().rev() {
            let Entry { file, key, .. } = entry;
            let now = file_of.get(key).copied();
            if now == Some(file) && entry.state != State::Leaving {
                continued.insert(file);
            }
            if now.is_some() || !existing.contains(key) {
                continue;
            }
            let is_meant = entry.state == State::Leaving || continued.contains(file);
            let state = match files.get(file) {
                None => State::Vanished,
                Some(text) if is_meant || is_closed(text) => State::Leaving,
                Some(text) => {
                    return Err(format!(
                        "{file}:{}: the file may be cut off, because {key} is missing at its end. If you removed it, add a last line \"...\"",
                        text.lines().count().max(1)
                    ));
                }
            };
            left.push(Entry {
                state,
                ..entry.clone()
            });
        }
        named.extend(left.into_iter().rev());
        Ok(Self {
            entries: named,
            problems: self.problems.clone(),
        })
    }
}

/// Whether a text marks its own end: with YAML's end of a document, or as one JSON value.
fn is_closed(file: &str) -> bool {
    text::lines(file.trim_end()).last() == Some("...")
        || serde_json::from_str::<IgnoredAny>(file).is_ok()
}

impl Inventories {
    pub(super) fn of(view: &View) -> Self {
        let all = data(view).into_iter().filter_map(|(member, text)| {
            Some((
                member.parse::<u64>().ok()?,
                serde_json::from_str::<Inventory>(&text).ok()?,
            ))
        });
        Self(all.collect())
    }

    pub(super) fn take(mut self, member: u64) -> Inventory {
        self.0.remove(&member).unwrap_or_default()
    }

    /// The lowest member that names the same object, and its entry.
    pub(super) fn applier(&self, entry: &Entry) -> Option<(u64, &Entry)> {
        self.0.iter().find_map(|(member, inventory)| {
            let mut entries = inventory.entries.iter();
            Some((
                *member,
                entries.find(|it| it.state == State::Named && it.key == entry.key)?,
            ))
        })
    }

    pub(super) fn prunable(&self, own: &Inventory) -> BTreeSet<String> {
        self.unnamed(own, State::Leaving)
            .map(|it| it.key.clone())
            .collect()
    }

    /// A problem for each object that has lost its only file.
    pub(super) fn vanished(&self, own: &Inventory) -> Vec<String> {
        let problems = self.unnamed(own, State::Vanished).map(|Entry { file, key, .. }| {
            format!("{file}: the file is gone, and {key} stays. Put the file back, or delete the object")
        });
        problems.collect()
    }

    fn unnamed<'a>(&'a self, own: &'a Inventory, state: State) -> impl Iterator<Item = &'a Entry> {
        (own.entries.iter()).filter(move |it| it.state == state && self.applier(it).is_none())
    }
}

fn data(view: &View) -> BTreeMap<String, String> {
    let stored = view.read(&ObjectRef::<ConfigMap>::new(FOLDERS.0, FOLDERS.1));
    stored
        .ok()
        .flatten()
        .and_then(|it| it.data)
        .unwrap_or_default()
}

/// The data of the ConfigMap with a member's inventory, unless it is stored already.
pub(super) fn changed_data(
    view: &View,
    member: u64,
    own: &Inventory,
) -> Option<BTreeMap<String, String>> {
    let others: Vec<String> = (records::members(view).into_iter())
        .filter(|(id, it)| *id != member && it.wish != Wish::Removed)
        .map(|(id, _)| id.to_string())
        .collect();
    let stored = data(view);
    let mut next = stored.clone();
    next.retain(|id, _| others.contains(id));
    if *own != Inventory::default() {
        let text = serde_json::to_string(own).expect("it has only texts and numbers");
        next.insert(member.to_string(), text);
    }
    (next != stored).then_some(next)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Each letter of a text stands for an object.
    fn after(before: &Inventory, files: &[(&str, &str)]) -> Result<Inventory, String> {
        let key = |name: &str| Key::new("r", "n", name);
        let (mut texts, mut named) = (BTreeMap::new(), Vec::new());
        for (file, text) in files {
            texts.insert((*file).to_owned(), (*text).to_owned());
            let names = text.matches(char::is_alphabetic);
            named.extend(names.map(|it| Entry::new(file, &key(it))));
        }
        let existing = ["a", "b", "c"].map(|it| key(it).to_string());
        before.after(&texts, named, &existing.into())
    }

    fn whole() -> Inventory {
        after(&Inventory::default(), &[("x", "abc")]).unwrap()
    }

    fn pruned(files: &[(&str, &str)]) -> Result<String, String> {
        let keys = Inventories(BTreeMap::new()).prunable(&after(&whole(), files)?);
        Ok(String::from_iter(keys).replace("r/n/", ""))
    }

    #[test]
    fn only_what_was_taken_out_of_a_whole_file_is_pruned() {
        assert_eq!(pruned(&[("x", "ac")]).unwrap(), "b");
        assert_eq!(pruned(&[("x", "a\r\n...\r\n")]).unwrap(), "bc");
        assert_eq!(pruned(&[("x", "a"), ("y", "bc")]).unwrap(), "");
        assert_eq!(pruned(&[]).unwrap(), "");
        for cut in ["", "a", "ab", "ad"] {
            assert!(pruned(&[("x", cut)]).unwrap_err().starts_with("x:1: "));
        }
    }

    #[test]
    fn a_file_that_comes_back_in_part_deletes_nothing() {
        let gone = after(&whole(), &[]).unwrap();
        assert_eq!(Inventories(BTreeMap::new()).vanished(&gone).len(), 3);
        assert!(after(&gone, &[("x", "ab")]).is_err());
        assert_eq!(after(&gone, &[("x", "abc")]).unwrap(), whole());
    }

    #[test]
    fn an_object_has_one_applier_and_stays_while_any_server_names_it() {
        let less = || after(&whole(), &[("x", "ac")]).unwrap();
        let all = Inventories([(1, less()), (2, whole())].into());
        let appliers: Vec<_> = (whole().entries.iter())
            .map(|it| all.applier(it).unwrap().0)
            .collect();
        assert_eq!(appliers, [1, 2, 1]);
        assert!(all.prunable(&less()).is_empty());
        let all = Inventories([(1, less()), (2, less())].into());
        assert_eq!(all.prunable(&less()).len(), 1);
    }
}

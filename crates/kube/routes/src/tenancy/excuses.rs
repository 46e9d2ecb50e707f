//! What objects did before the rules began, and so may go on doing.

use super::{Excuse, Record};
use crate::object::{Kind, Name};
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Excuses {
    pub(super) enforced: bool,
    pub(super) notices: BTreeSet<String>,
    uids: BTreeMap<Name, String>,
    /// By object and subject. Before the rules begin, this compilation collects them.
    uses: BTreeMap<Name, BTreeMap<String, BTreeSet<String>>>,
}

impl Excuses {
    pub(super) fn new<'a>(
        records: impl Iterator<Item = &'a Record>,
        uids: BTreeMap<Name, String>,
        enforced: bool,
    ) -> Self {
        let mut uses: BTreeMap<Name, BTreeMap<_, _>> = BTreeMap::new();
        for excuse in records.filter_map(Record::excuse).filter(|_| enforced) {
            let name = Kind::of(&excuse.resource).map(|kind| Name {
                namespace: excuse.namespace.clone(),
                kind,
                name: excuse.name.clone(),
            });
            if let Some(name) = name.filter(|name| uids.get(name) == Some(&excuse.uid)) {
                let subjects = uses.entry(name).or_default();
                subjects.insert(excuse.subject.clone(), excuse.uses.clone());
            }
        }
        Self {
            enforced,
            notices: BTreeSet::new(),
            uids,
            uses,
        }
    }

    pub(super) fn knows(&self, by: &Name) -> bool {
        self.uses.contains_key(by)
    }

    pub(super) fn has(&self, by: &Name, subject: &str, detail: &str) -> bool {
        let uses = self.uses.get(by).and_then(|all| all.get(subject));
        uses.is_some_and(|uses| uses.contains(Excuse::cut(detail)))
    }

    /// Whether a use against the rules may go on. `what` continues a sentence about the object.
    pub(super) fn cover(
        &mut self,
        by: &Name,
        subject: &str,
        detail: &str,
        what: impl FnOnce() -> String,
    ) -> bool {
        if !self.enforced {
            let subjects = self.uses.entry(by.clone()).or_default();
            let uses = subjects.entry(subject.to_owned()).or_default();
            uses.insert(Excuse::cut(detail).to_owned());
            return true;
        }
        let is_excused = self.has(by, subject, detail);
        if is_excused {
            self.notices.insert(format!("{by} {}.", what()));
        }
        is_excused
    }

    /// The excuses that must be stored before the rules begin.
    pub(super) fn fresh(&self) -> impl Iterator<Item = Excuse> {
        let objects = self.uses.iter().filter(|_| !self.enforced);
        objects.flat_map(|(by, subjects)| {
            let uid = self.uids.get(by).map_or("", String::as_str);
            let object = [by.kind.resource(), &by.namespace, &by.name, uid];
            let subjects = subjects.iter();
            subjects.map(move |(subject, uses)| Excuse::new(object, subject, uses.clone()))
        })
    }
}

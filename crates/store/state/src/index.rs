//! A secondary index: for each term, the keys of the objects that have it, in order.

use imbl::OrdSet;
use std::sync::Arc;

/// A term, or a key as [`Key::encode`](crate::Key::encode) writes it.
pub(crate) type Text = Arc<[u8]>;

/// Entries hold pointers only: to the key that the view has, and to one copy of each term.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Index(OrdSet<(Text, Text)>);

impl Index {
    pub(crate) fn insert(&mut self, term: &[u8], key: &Text) {
        let term = Text::from(term);
        let next = self.0.range((term.clone(), Text::default())..).next();
        let shared = next.map(|(it, _)| it).filter(|it| **it == term).cloned();
        self.0.insert((shared.unwrap_or(term), key.clone()));
    }

    pub(crate) fn remove(&mut self, term: &[u8], key: &Text) {
        self.0.remove(&(term.into(), key.clone()));
    }

    /// The keys of a term that begin with `prefix`.
    pub(crate) fn keys<'a>(
        &'a self,
        term: &[u8],
        prefix: &[u8],
    ) -> impl Iterator<Item = &'a Text> + use<'a> {
        let start = (Text::from(term), Text::from(prefix));
        let entries = self.0.range(start.clone()..);
        let within =
            entries.take_while(move |(it, key)| *it == start.0 && key.starts_with(&start.1));
        within.map(|(_, key)| key)
    }
}

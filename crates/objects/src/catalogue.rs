//! Every kind that is served at one revision.

use pontoon_api::{KindRef, kinds};
use pontoon_state::View;
use std::sync::Arc;

/// The kinds of a view.
#[derive(Debug)]
pub struct Catalogue {}

impl Catalogue {
    /// The catalogue of a view.
    #[must_use]
    pub fn of(view: &View) -> Arc<Self> {
        view.derived(&[], |_, _| Self {})
    }

    /// By group, version and plural, as URLs name it.
    #[must_use]
    pub fn by_plural(&self, group: &str, version: &str, plural: &str) -> Option<KindRef> {
        kinds::by_plural(group, version, plural).map(KindRef::from)
    }

    /// By `apiVersion` and `kind`, as bodies name it.
    #[must_use]
    pub fn by_kind(&self, api_version: &str, kind: &str) -> Option<KindRef> {
        kinds::by_kind(api_version, kind).map(KindRef::from)
    }
}

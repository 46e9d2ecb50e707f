//! Applies the start of a history at a revision other than zero.

use super::Stage;
use crate::kv::Kv;
use crate::limits::LAST_EPOCH;
use crate::outcome::{Outcome, Refusal};
use pontoon_types::Revision;

impl<K: Kv> Stage<'_, K> {
    /// Sets the store to `revision` and marks everything before it as compacted. So watches, pages
    /// and reads with an older revision are refused, and no object has an older revision. Refused
    /// if the store was ever written to.
    pub(super) fn begin(&mut self, revision: Revision) -> Outcome {
        let refused = |why: &str| Outcome::Refused(Refusal::Malformed(why.to_owned()));
        if self.view.revision != Revision(0) {
            return refused("a history begins once, before anything is written");
        }
        if revision == Revision(0) || revision > LAST_EPOCH {
            return refused("a history begins above zero, and where clients can still count on");
        }
        self.view.revision = revision;
        self.set_compacted(revision);
        self.digests.push((revision, self.view.digest()));
        Outcome::Committed {
            revision,
            objects: Vec::new(),
        }
    }
}

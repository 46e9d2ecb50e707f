//! Views kept between the pages of a list, so that they all see one present.
//!
//! A view shares its structure with its successors: keeping one costs what has changed since.

use crate::limits::{PAGE_VIEW_AGE, PAGE_VIEWS};
use parking_lot::Mutex;
use pontoon_api::Revision;
use pontoon_state::View;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use tokio::task::AbortHandle;

/// The kept views, the oldest first.
#[derive(Default)]
pub(super) struct Pages {
    kept: Mutex<VecDeque<Kept>>,
}

struct Kept {
    revision: Revision,
    view: Weak<View>,
    /// The task that holds the view, so that it goes also when no other list follows.
    holder: AbortHandle,
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.holder.abort();
    }
}

impl Pages {
    /// Keeps a view for [`PAGE_VIEW_AGE`].
    pub(super) fn keep(&self, view: &Arc<View>) {
        let (mut kept, revision) = (self.kept.lock(), view.revision());
        kept.retain(|it| !it.holder.is_finished());
        if kept.iter().any(|it| it.revision == revision) {
            return;
        }
        if kept.len() == PAGE_VIEWS {
            kept.pop_front();
        }
        let held = view.clone();
        let holder = tokio::spawn(async move {
            tokio::time::sleep(PAGE_VIEW_AGE).await;
            drop(held);
        });
        kept.push_back(Kept {
            revision,
            view: Arc::downgrade(view),
            holder: holder.abort_handle(),
        });
    }

    /// The view at exactly this revision, if kept.
    pub(super) fn at(&self, revision: Revision) -> Option<Arc<View>> {
        let kept = self.kept.lock();
        let found = kept.iter().find(|it| it.revision == revision)?;
        found.view.upgrade()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_view_is_freed_after_its_time_without_another_list() {
        let (pages, view) = (Pages::default(), Arc::new(View::default()));
        let (revision, weak) = (view.revision(), Arc::downgrade(&view));
        pages.keep(&view);
        drop(view);
        tokio::time::sleep(PAGE_VIEW_AGE / 2).await;
        assert!(pages.at(revision).is_some());
        tokio::time::sleep(PAGE_VIEW_AGE).await;
        assert_eq!(weak.strong_count(), 0);
    }
}

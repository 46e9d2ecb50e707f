//! Forms that released programs call.

use super::{Watch, WatchEnd};
use crate::change::ChangeSet;
use event_listener::Listener as _;
use std::sync::Arc;

impl Watch {
    /// Like [`Watch::next`], for a thread that may block.
    ///
    /// # Errors
    /// [`WatchEnd`]; the watch is over.
    #[deprecated(note = "use `next`")]
    pub fn next_blocking(&mut self) -> Result<Vec<Arc<ChangeSet>>, WatchEnd> {
        loop {
            let listener = self.feed.published.listen();
            if let Some(sets) = self.poll()? {
                return Ok(sets);
            }
            listener.wait();
        }
    }
}

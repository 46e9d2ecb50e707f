//! Forms that released programs call.

use super::Forwarder;

impl Forwarder {
    /// Whether there is a server to ask.
    #[must_use]
    #[deprecated(note = "ask anyway: a query fails without a server")]
    pub fn has_upstream(&self) -> bool {
        !self.upstreams.load().is_empty()
    }
}

//! The port by which work outside the API takes a user's share of the server.

use crate::Identity;
use std::pin::Pin;
use std::sync::Arc;

/// Work that stays on one thread.
pub type LocalWork<'a> = Pin<Box<dyn Future<Output = ()> + 'a>>;

/// A server's flow control and roles, for work that its process does for a user outside the API.
pub trait FlowControl: Send + Sync {
    /// Polls `work` on the seats of the user's flow. It must not wait inside a poll, or be nested.
    fn seated<'a>(&self, user: &Identity, work: LocalWork<'a>) -> LocalWork<'a>;

    /// Whether the user may create or change any object at all.
    fn may_write(&self, user: &Identity) -> bool;
}

/// One user's share of the processors. The default, for a user's own machine, has no limit.
#[derive(Clone, Default)]
pub struct ProcessorShare(pub Option<(Arc<dyn FlowControl>, Identity)>);

impl ProcessorShare {
    /// See [`FlowControl::seated`].
    pub async fn run(&self, work: LocalWork<'_>) {
        match &self.0 {
            Some((control, user)) => control.seated(user, work).await,
            None => work.await,
        }
    }
}

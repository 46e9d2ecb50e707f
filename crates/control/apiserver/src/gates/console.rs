//! The gates as the server's console uses them.

use super::Ticket;
use crate::{authorize::reading, server::ApiServer};
use pontoon_identity::Identity;
use pontoon_identity::internal::{FlowControl, LocalWork};
use std::sync::{Arc, Weak};

/// The console's threads last as long as the process, and must not keep the store open.
struct ConsoleGates(Weak<ApiServer>);

impl ApiServer {
    /// For the console in this process.
    #[doc(hidden)]
    #[must_use]
    pub fn flow_control(self: &Arc<Self>) -> Arc<dyn FlowControl> {
        Arc::new(ConsoleGates(Arc::downgrade(self)))
    }
}

impl FlowControl for ConsoleGates {
    fn seated<'a>(&self, user: &Identity, work: LocalWork<'a>) -> LocalWork<'a> {
        let Some(server) = self.0.upgrade() else {
            return work;
        };
        let ticket = Ticket::new(&server, user, &reading("/console"));
        Box::pin(async move { ticket.run(work).await })
    }

    fn may_write(&self, user: &Identity) -> bool {
        let writes = |verb: &str| matches!(verb, "*" | "create" | "update" | "patch");
        self.0.upgrade().is_some_and(|server| {
            let verbs = &server.verbs;
            verbs.has_any_right_to(&verbs.replica.view(), user, writes)
        })
    }
}

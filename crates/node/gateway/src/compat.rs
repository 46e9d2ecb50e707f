//! Changes with the released form of the table.

use crate::{Gateway, Supervisor, gateway};
use pontoon_routes::{self as routes, Target};
use serde::{Deserialize, Serialize};
use std::io;
use std::net::SocketAddr;

/// A change of the table and of endpoints.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Change {
    /// Whether the entries that are not named go.
    pub all: bool,
    /// Entries by key. `None` removes one.
    pub entries: Vec<(String, Option<routes::Entry>)>,
    /// All endpoints of these targets. A change of entries forgets the targets that no site names.
    pub endpoints: Vec<(Target, Vec<SocketAddr>)>,
}

impl Change {
    fn upgrade(self) -> gateway::Change {
        let entries = self.entries.into_iter();
        gateway::Change {
            all: self.all,
            entries: entries.map(|(key, it)| (key, it.map(Into::into))).collect(),
            endpoints: self.endpoints,
        }
    }
}

impl Gateway {
    /// Puts a change in force, and tries again to open ports. Returns all that is wrong with the
    /// table, a sentence each.
    pub fn apply(&self, change: Change) -> Vec<String> {
        self.update(change.upgrade())
    }
}

impl Supervisor {
    /// As [`Gateway::apply`]. The first change, and the first after an error, must be whole.
    /// It starts a gateway, or replaces one of another program or with other settings.
    ///
    /// # Errors
    /// The gateway does not start or does not answer.
    pub fn apply(&mut self, change: Change) -> io::Result<Vec<String>> {
        self.update(change.upgrade())
    }
}

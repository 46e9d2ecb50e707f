//! The names of servers. A record of its own holds each, because an older server would drop an
//! unknown field when it writes a member's record.

use crate::View;
use crate::records::Record;
use serde::{Deserialize, Serialize};

/// The name of a member's machine. The record is named by the member's id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerName {
    /// A node on that machine has the same.
    pub name: String,
}

impl Record for ServerName {
    const RESOURCE: &'static str = "servernames.pontoon";
    const KIND: &'static str = "ServerName";
}

impl ServerName {
    /// `None` until the member has run a version that writes it.
    #[must_use]
    pub fn of(view: &View, member: u64) -> Option<String> {
        Self::find(view, &member.to_string()).map(|(record, _)| record.name)
    }
}

//! Whose traffic is whose, as a view gives it (ADR 30). `pontoon_routes::tenancy` decides about
//! host names. Here is what needs more than routes: ports of nodes, and network policies.

#[doc(hidden)]
pub(crate) mod external_ips;
pub(crate) mod isolation;
pub mod ports;
#[doc(hidden)]
pub(crate) mod reserved_ports;
mod service_addresses;

pub(crate) use service_addresses::ServiceAddresses;

use crate::json::{encoded, meta_text};
use crate::limits::HOSTS_FREED_AT_ONCE;
use crate::{Draft, VerbError};
use pontoon_routes::tenancy::{RESOURCE, Record};
use pontoon_state::{Key, View, Write};
use serde_json::Value;

/// The key of the record with this name.
#[must_use]
pub fn key(name: &str) -> Key {
    Key::new(RESOURCE, "", name)
}

/// Whether the rules are in force. They begin when the last server of an upgrade knows them.
#[must_use]
pub fn is_enforced(view: &View) -> bool {
    view.get(&key(&Record::Enforced.name())).is_some()
}

/// Whether a value is the object of a record. No kind has it, so it passes no admission.
#[must_use]
pub fn is_record(object: &Value) -> bool {
    Record::is_object(object)
}

impl Draft<'_> {
    /// Stores the object of a record in place of the one that the view has.
    ///
    /// # Errors
    /// 413.
    pub fn put_traffic_record(&mut self, object: &Value) -> Result<Key, VerbError> {
        self.put_record(key(meta_text(object, "name")), object)
    }

    /// Frees the host names of a namespace that goes. The controller would be too late if another
    /// namespace takes the name at once.
    pub(crate) fn free_hosts(&mut self, namespace: &str) {
        let suffix = format!("/{namespace}");
        let own = (self.view.list(RESOURCE, None))
            .filter(|it| it.key.name.starts_with("claim/") && it.key.name.ends_with(&suffix));
        let deletions = own.map(|it| Write::Delete(it.key.clone()));
        self.transaction
            .writes
            .extend(deletions.take(HOSTS_FREED_AT_ONCE));
    }

    pub(crate) fn put_record(&mut self, key: Key, object: &Value) -> Result<Key, VerbError> {
        self.put(&key, encoded(object)?);
        Ok(key)
    }
}

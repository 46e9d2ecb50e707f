//! Ties a read to the namespace in which its caller has the role. Roles are checked in the present,
//! but a read of the past or a long watch can reach another namespace of the same name.

use super::Verbs;
use super::get::{blocking, past};
use crate::error::{VerbError, too_old};
use crate::request::Caller;
use pontoon_api::Revision;
use pontoon_objects::internal::namespaces::is_permanent;
use pontoon_objects::json::namespace_key;
use pontoon_objects::rbac::Request;
use pontoon_state::Key;
use std::sync::Arc;

/// A namespace as it was when a read was authorized.
pub(super) struct PinnedNamespace {
    key: Key,
    uid: Option<Arc<str>>,
}

impl Verbs {
    /// The namespace of an authorized read. `None` if the caller may read any of its name.
    pub(super) fn pin_namespace(
        &self,
        caller: &Caller,
        read: &Request<'_>,
    ) -> Option<PinnedNamespace> {
        if read.namespace.is_empty() || is_permanent(read.namespace) {
            return None;
        }
        let everywhere = Request {
            namespace: "",
            ..*read
        };
        let view = self.replica.view();
        if self.decide(&view, &caller.identity, &everywhere).is_ok() {
            return None;
        }
        let key = namespace_key(read.namespace);
        let uid = view.get(&key).map(|it| it.meta.uid.clone());
        Some(PinnedNamespace { key, uid })
    }

    /// Demands that the name meant the pinned namespace at a revision that this replica has reached.
    ///
    /// # Errors
    /// 410, so that clients list again.
    pub(super) async fn check_namespace(
        &self,
        pinned: &PinnedNamespace,
        revision: Revision,
    ) -> Result<(), VerbError> {
        let mut found = self.replica.view().get(&pinned.key).cloned();
        if found.as_ref().is_none_or(|it| it.revision > revision) {
            let (history, key) = (self.replica.history(), pinned.key.clone());
            let read = blocking(move || history.get_at(&key, revision));
            found = read.await?.map_err(past)?;
        }
        if found.map(|it| it.meta.uid.clone()) == pinned.uid {
            return Ok(());
        }
        Err(too_old(format!(
            "the namespace {:?} in which you have a role did not exist at revision {revision}",
            pinned.key.name
        )))
    }
}

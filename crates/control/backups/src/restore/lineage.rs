//! Whose data a namespace may get. A name can pass to another team, so only uids count. A restore
//! gives new uids, and records which ones they continue. Pure.

use super::contents::Contents;
use super::{belongs_to, own_volume};
use crate::error::readable;
use crate::limits::RECORDS_PER_WRITE;
use crate::records::{self, Backup, Entry, Series};
use crate::{Error, schedule};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim};
use k8s_openapi::api::rbac::v1::RoleBinding;
use pontoon_objects::Draft;
use pontoon_objects::json::namespace_key;
use pontoon_state::records::Record;
use pontoon_state::{Key, Object, View};
use pontoon_types::internal::suggest;
use serde::{Deserialize, Serialize};
use std::cell::LazyCell;
use std::collections::BTreeSet;

/// Where the objects of a namespace come from. Its name is that of the namespace.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Lineage {
    /// The record says nothing about a namespace with another uid.
    pub(super) uid: String,
    /// The uids of the first namespaces that had its data.
    pub(super) origins: BTreeSet<String>,
    /// The uids of the PVCs whose copies were restored into it.
    pub(super) claims: BTreeSet<String>,
    /// The id of a backup that began when the namespace was created.
    #[serde(skip)]
    created: Option<String>,
}

impl Record for Lineage {
    const RESOURCE: &'static str = "backuplineages.pontoon";
    const KIND: &'static str = "BackupLineage";
}

impl Lineage {
    pub(super) fn of(namespace: &Object, record: Option<&Object>) -> Self {
        let uid = namespace.meta.uid.to_string();
        let stored = record.and_then(Self::read).filter(|it| it.uid == uid);
        let mut lineage = stored.unwrap_or_else(|| Self {
            origins: BTreeSet::from([uid.clone()]),
            uid,
            ..Self::default()
        });
        let created = readable(namespace.content::<Namespace>())
            .and_then(|it| it.metadata.creation_timestamp);
        lineage.created = created.map(|it| schedule::id_after("", it.0.as_second()));
        lineage
    }

    pub(super) fn present(view: &View, name: &str) -> Option<Self> {
        let record = view.get(&Self::key(name)).map(|it| &**it);
        view.get(&namespace_key(name))
            .map(|it| Self::of(it, record))
    }

    /// Whether an entry of a PVC's series is its own, or that of an earlier PVC of this namespace.
    pub(super) fn owns(&self, view: &View, cluster: &str, claim: &Object, entry: &Entry) -> bool {
        let is_of_cluster =
            || records::get::<Backup>(view, &entry.backup).is_none_or(|it| it.cluster == cluster);
        *entry.claim_uid == *claim.meta.uid
            || self.claims.contains(&entry.claim_uid)
            || (self.created.as_deref().is_some_and(|it| it < entry.as_of()) && is_of_cluster())
    }

    /// Also removes some records whose namespace is gone.
    pub(super) fn store(&self, draft: &mut Draft<'_>, name: &str) {
        let view = draft.view;
        let orphans = view
            .list(Self::RESOURCE, None)
            .filter(|it| *it.key.name != *name && view.get(&namespace_key(&it.key.name)).is_none());
        orphans
            .take(RECORDS_PER_WRITE)
            .for_each(|it| draft.remove(it));
        records::put(draft, name, self);
    }
}

/// Removes the entries that are from an earlier namespace with the same name.
pub(crate) fn hide_foreign(view: &View, cluster: &str, claim: &Object, series: &mut Series) {
    let lineage = LazyCell::new(|| Lineage::present(view, &claim.key.namespace));
    series.entries.retain(|entry| {
        *entry.claim_uid == *claim.meta.uid
            || (lineage.as_ref()).is_some_and(|it| it.owns(view, cluster, claim, entry))
    });
}

/// Refuses a namespace that may be another team's. Gives a warning instead for a PVC in a namespace
/// that was created again and has no RoleBinding.
pub(super) fn check(
    view: &View,
    contents: &Contents,
    to: &str,
    wanted: &Key,
) -> Result<Option<String>, Error> {
    let (from, backup) = (&contents.namespace, &contents.backup);
    let origins = contents.lineage().origins;
    // The user has named the new namespace or the very PVC, and nobody has a role there.
    let is_named = from != to || wanted.is::<PersistentVolumeClaim>();
    let is_prepared = is_named && view.of::<RoleBinding>().count(Some(to)) == 0;
    if has_same_volume(view, contents, wanted) == Some(true)
        || Lineage::present(view, to).is_none_or(|it| origins.is_subset(&it.origins))
    {
        return Ok(None);
    }
    if is_prepared {
        return Ok((from == to).then(|| {
            format!(
                "WARNING: Namespace {to} has another uid than in backup {backup}, so it may be \
                 another team's. Its pods, and everyone who gets a role in it, can read this data."
            )
        }));
    }
    Err(Error::Refused(format!(
        "namespace {to} has another uid than namespace {from} of backup {backup}, so it may be \
         another team's. Run `{command}` with a \
         new name, or add --hand-over to give the data to everyone with a role in {to}",
        command = suggest!(
            "pontoon restore namespace/{} --backup {} --as NAME",
            from,
            backup
        )
    )))
}

/// Whether a PVC has the very volume that was copied, as after the undo of its namespace's deletion.
fn has_same_volume(view: &View, contents: &Contents, key: &Key) -> Option<bool> {
    let claim = contents
        .get(key)
        .filter(|_| key.is::<PersistentVolumeClaim>())?;
    let then = contents
        .volume_of(claim)
        .filter(|it| belongs_to(it, claim))?;
    let present = view.get(key)?;
    Some(then.metadata.uid? == own_volume(view, present)?.metadata.uid?)
}

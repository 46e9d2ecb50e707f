//! The part of a backup that a restore reads, and the search for the backup that has it.

use super::lineage::Lineage;
use super::request::Restorer;
use super::{Users, by_claim, is_ephemeral, is_user, users, volume_name};
use crate::error::readable;
use crate::images::ImageName;
use crate::records::{self, Backup, Entry, Series};
use crate::repositories::Wanted;
use crate::{Error, catalog, claims};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::storage::v1::StorageClass;
use pontoon_api::Resource as _;
use pontoon_objects::json::namespace_key;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::records::Record as _;
use pontoon_state::{Key, Object, Summary as _, View};
use pontoon_wire::internal::pontoon::v1 as wire;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A namespace with its objects and records, and the volumes and classes of the cluster.
pub(super) struct Contents {
    pub(super) backup: String,
    /// The cluster that had these objects.
    pub(super) cluster: String,
    pub(super) namespace: String,
    pub(super) objects: BTreeMap<Key, Arc<Object>>,
    pub(super) users: Users,
    /// See [`removed_copies`].
    pub(super) removed: BTreeSet<String>,
    /// A newer backup, in which the namespace was Terminating.
    pub(super) passed_over: Option<String>,
}

impl Contents {
    /// What a backup would have about these PVCs of a view, for each of their namespaces.
    pub(super) fn of_view<'v>(
        view: &View,
        [cluster, backup]: [&str; 2],
        claims: impl Iterator<Item = &'v Arc<Object>>,
    ) -> Vec<Self> {
        let mut all = BTreeMap::<&str, Vec<Key>>::new();
        for claim in claims {
            let namespace = &*claim.key.namespace;
            let keys = all
                .entry(namespace)
                .or_insert_with(|| vec![namespace_key(namespace), Lineage::key(namespace)]);
            keys.extend([claim.key.clone(), Series::key(&claim.key.path())]);
            keys.extend(volume_name(claim).map(|it| Key::of::<PersistentVolume>("", &it)));
        }
        let contents = all.into_iter().map(|(namespace, keys)| Self {
            backup: backup.to_owned(),
            cluster: cluster.to_owned(),
            namespace: namespace.to_owned(),
            objects: keys
                .into_iter()
                .filter_map(|key| view.get(&key).map(|it| (key, it.clone())))
                .collect(),
            users: users(view, namespace),
            removed: BTreeSet::new(),
            passed_over: None,
        });
        contents.collect()
    }

    pub(super) fn get(&self, key: &Key) -> Option<&Object> {
        self.objects.get(key).map(|it| &**it)
    }

    /// The PVCs that a restore brings back. A pod can use one that is Terminating for weeks.
    pub(super) fn claims(&self) -> impl Iterator<Item = &Object> {
        let all = self.objects.values().map(|it| &**it);
        all.filter(|it| it.key.is::<PersistentVolumeClaim>() && !is_ephemeral(it))
    }

    /// The volume that a PVC named, which may be another's.
    pub(super) fn volume_of(&self, claim: &Object) -> Option<PersistentVolume> {
        let key = Key::of::<PersistentVolume>("", &volume_name(claim)?);
        readable(self.get(&key)?.content())
    }

    pub(super) fn lineage(&self) -> Lineage {
        let record = self.get(&Lineage::key(&self.namespace));
        let namespace = self.get(&namespace_key(&self.namespace));
        namespace
            .map(|it| Lineage::of(it, record))
            .unwrap_or_default()
    }
}

pub(super) fn wanted(asked: &wire::RestoreRequest) -> Key {
    match asked.claim.as_str() {
        "" => namespace_key(&asked.namespace),
        claim => Key::of::<PersistentVolumeClaim>(&asked.namespace, claim),
    }
}

/// The backups to look into, the oldest first.
pub(super) fn candidates(
    view: &View,
    asked: &wire::RestoreRequest,
) -> Result<Vec<(String, Backup)>, Error> {
    let mut backups = records::backups(view);
    if !asked.backup.is_empty() || backups.is_empty() {
        return Ok(vec![catalog::choose(backups, &asked.backup)?]);
    }
    if !asked.claim.is_empty() {
        let series: Series = records::get(view, &wanted(asked).path()).unwrap_or_default();
        let has_copy = |id: &str| {
            series
                .entry(id)
                .is_some_and(|it| series.newest_copy(&it.claim_uid).is_some())
        };
        let has_any = backups.iter().any(|(id, _)| has_copy(id));
        // Otherwise only the copy of an earlier PVC with this name can be left.
        backups.retain(|(id, _)| match has_any {
            true => has_copy(id),
            false => series.entries.first().is_some_and(|it| it.backup <= *id),
        });
    }
    Ok(backups)
}

/// The newest of the backups that has what is wanted. A damaged one is an error, not passed over.
/// A Terminating namespace has lost objects already, so such a backup is the last choice.
pub(super) async fn find(
    restorer: &Restorer<'_>,
    backups: Vec<(String, Backup)>,
    asked: &wire::RestoreRequest,
) -> Result<Contents, Error> {
    let (setting, key) = (restorer.setting, wanted(asked));
    let place = match &backups[..] {
        [(id, _)] => format!("backup {id} does not have"),
        _ => "no backup has".to_owned(),
    };
    let repository =
        restorer
            .repositories
            .open(&setting.target, catalog::OBJECTS, &setting.master_key);
    let (repository, mut found) = (repository.await?, None::<Contents>);
    for (id, backup) in backups.into_iter().rev() {
        let wants = of_namespace(asked.namespace.clone());
        let objects = repository
            .objects(id.clone(), backup.snapshot, wants)
            .await?
            .into_iter();
        let objects: BTreeMap<_, _> = objects.map(|it| (it.key.clone(), Arc::new(it))).collect();
        let pods = objects.values().filter(|it| {
            it.key.is::<Pod>() && readable(PodSummary::of(it)).is_some_and(|it| is_user(&it))
        });
        let contents = Contents {
            backup: id,
            cluster: backup.cluster,
            namespace: asked.namespace.clone(),
            users: by_claim(pods.cloned()),
            removed: BTreeSet::new(),
            passed_over: found.as_ref().map(|it| it.backup.clone()),
            objects,
        };
        let Some(object) = contents.get(&key) else {
            continue;
        };
        let newer = found.as_ref().and_then(|it| it.get(&key));
        if newer.is_some_and(|it| it.meta.uid != object.meta.uid) {
            // An earlier namespace of this name may be another team's.
            break;
        }
        if !(object.meta.deleting && key.is::<Namespace>()) {
            found = Some(contents);
            break;
        }
        found = found.or(Some(contents));
    }
    let kind = if key.is::<PersistentVolumeClaim>() {
        "PVC"
    } else {
        "namespace"
    };
    let mut contents =
        found.ok_or_else(|| Error::Refused(format!("{place} the {kind} {}", key.path())))?;
    contents.removed = removed_copies(restorer, &contents).await;
    Ok(contents)
}

fn of_namespace(own: String) -> Wanted {
    Box::new(move |[resource, namespace, name]| match resource {
        Namespace::RESOURCE | Lineage::RESOURCE => name == own,
        Series::RESOURCE => claims::split(name).0 == own,
        PersistentVolume::RESOURCE | StorageClass::RESOURCE | ImageName::RESOURCE => true,
        _ => namespace == own,
    })
}

/// The snapshots of earlier copies that an archive names and the target lacks: the retention of
/// 0.2.0 kept only the newest copy for each backup. If that one is missing, the restore must fail.
/// It looks only if the restore may fall back to an earlier copy.
async fn removed_copies(restorer: &Restorer<'_>, contents: &Contents) -> BTreeSet<String> {
    let all = contents
        .objects
        .values()
        .filter(|it| *it.key.resource == *Series::RESOURCE);
    let all = Vec::from_iter(all.filter_map(|it| Some((&*it.key.name, Series::read(it)?))));
    let falls_back = all
        .iter()
        .any(|(_, it)| it.entries.last().is_some_and(|it| it.outcome.is_failure()));
    let mut removed = BTreeSet::new();
    for (path, series) in all.iter().filter(|_| falls_back) {
        let mut copies = Vec::from_iter(series.entries.iter().filter_map(Entry::copy));
        let (target, name) = (&restorer.setting.target, catalog::repository_of(path));
        // A repository that cannot be listed reports its error when a copy is read.
        if let Some(newest) = copies.pop()
            && let Ok(repository) = restorer
                .repositories
                .open(target, &name, &series.master_key)
                .await
            && let Ok(stored) = repository.list().await
        {
            copies.retain(|it| {
                it.snapshot != newest.snapshot && stored.iter().all(|other| other.id != it.snapshot)
            });
            removed.extend(copies.into_iter().map(|it| it.snapshot.clone()));
        }
    }
    removed
}

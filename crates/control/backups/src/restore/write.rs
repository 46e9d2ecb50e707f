//! Carries a plan out: creates its objects, and the records by which the leader fills volumes.

use super::plan::{Action, Item, Plan};
use super::request::Restorer;
use super::{LEVEL, owners, volumes};
use crate::error::conflict;
use crate::records::{self, Backup, Method, Restore};
use crate::{Error, claims, target};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, ServiceAccount};
use k8s_openapi::api::rbac::v1::Role;
use pontoon_api::quantity::Quantity;
use pontoon_objects::internal::operation::Requester;
use pontoon_objects::json::{items, namespace_key};
use pontoon_objects::write::Current;
use pontoon_objects::{Draft, Request, Start, Stop, Target};
use pontoon_state::records::Record as _;
use pontoon_state::{Key, View, level};
use pontoon_volume_control::internal::operations::drop_volume;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The items of one transaction.
pub(super) struct Batch<'a> {
    plan: &'a Plan,
    items: Vec<&'a Item>,
    /// The uids of the objects that it creates.
    uids: BTreeMap<Key, String>,
}

impl Restorer<'_> {
    /// Carries out a plan that was examined. Running the same restore again continues it.
    pub(crate) async fn execute(&self, plan: &mut Plan) -> Result<(), Error> {
        refuse_obstacles(plan)?;
        if plan.writes_host_paths() {
            return self.restore_host_paths(plan).await;
        }
        if discards(plan) {
            self.read_copies(plan, u64::MAX).await?;
            refuse_obstacles(plan)?;
        }
        let plan = &*plan;
        // Before any pod, which would get a registry's image of the same name.
        for image in &plan.images {
            let written = self
                .writer
                .write((self.request)()?, Start::Newest, |draft| {
                    image.draft(draft);
                    Ok(())
                });
            Box::pin(written).await?;
        }
        let batches = Batch::all(plan);
        for batch in &batches {
            let (request, places) = (batch.prepare((self.request)()?), batch.places());
            let written = self
                .writer
                .write_all(request, Start::Newest, &places, |draft, at| {
                    if *at == 0 {
                        target::require(draft, Some(self.setting))?;
                        batch.guard(draft)?;
                    }
                    batch.draft(draft, batch.items[*at])
                });
            Box::pin(written).await?;
        }
        for batch in &batches[..batches.len().saturating_sub(1)] {
            let (request, places) = ((self.request)()?, batch.places());
            let written = self
                .writer
                .write_all(request, Start::Newest, &places, |draft, at| {
                    add_late_owners(draft, batch.items[*at])
                });
            Box::pin(written).await?;
        }
        Ok(())
    }
}

fn discards(plan: &Plan) -> bool {
    let mut restores = plan.items.iter().filter_map(|it| it.restore.as_ref());
    restores.any(|it| it.method == Method::Discard)
}

fn refuse_obstacles(plan: &Plan) -> Result<(), Error> {
    let Some(item) = plan
        .items
        .iter()
        .find(|it| it.obstacle.is_some())
        .map(Item::shown)
    else {
        return Ok(());
    };
    Err(Error::Refused(format!(
        "{} {} is not restored, and nothing was changed: {}",
        item.kind, item.name, item.obstacle
    )))
}

impl<'a> Batch<'a> {
    pub(super) fn new(plan: &'a Plan, items: Vec<&'a Item>) -> Self {
        let created = items.iter().filter(|it| it.action == Action::Create);
        let uids = created
            .filter_map(|it| Some((it.key()?, it.uid.clone())))
            .collect();
        Self { plan, items, uids }
    }

    fn all(plan: &'a Plan) -> Vec<Self> {
        let batches = owners::batches(&plan.items).into_iter();
        batches.map(|items| Self::new(plan, items)).collect()
    }

    fn places(&self) -> Vec<usize> {
        (0..self.items.len()).collect()
    }

    /// Has the request give each object its planned uid, before its kind derives anything from that.
    pub(super) fn prepare(&self, mut request: Request) -> Request {
        // Admission looks these up, and finds them also while they are not stored.
        let brought = self.plan.items.iter().filter(|it| {
            it.action == Action::Create
                && (it.is::<Namespace>() || it.is::<ServiceAccount>() || it.is::<Role>())
        });
        request.brought = brought
            .filter_map(|it| Some((it.key()?, Arc::new(it.body.clone()))))
            .collect();
        let (next, uids) = (request.plugin.take(), self.uids.clone());
        request.plugin = Some(Box::new(move |review, mut object| {
            if let (Some(object), Some(uid)) = (&mut object, uids.get(&review.target.key())) {
                object["metadata"]["uid"] = uid.as_str().into();
            }
            match &next {
                Some(next) => next(review, object),
                None => Ok(()),
            }
        }));
        request
    }

    /// Requires the backup and the namespace that the plan was made for.
    fn guard(&self, draft: &mut Draft<'_>) -> Result<(), Stop> {
        let (view, backup) = (draft.view, &self.plan.backup);
        if records::get::<Backup>(view, backup).is_none_or(|it| it.is_removed) {
            return Err(conflict(format!("backup {backup} was removed meanwhile")));
        }
        records::require(draft, &Backup::key(backup));
        let Some((name, uid)) = &self.plan.namespace else {
            return Ok(());
        };
        let key = namespace_key(name);
        if !self.has(view, &key, uid) {
            return Err(conflict(format!(
                "namespace {name} was created or deleted meanwhile"
            )));
        }
        records::require(draft, &key);
        if let Some(lineage) = self
            .plan
            .lineage
            .as_ref()
            .filter(|_| level::of(view) >= LEVEL)
        {
            lineage.store(draft, name);
        }
        Ok(())
    }

    /// Whether this very object exists after the transaction.
    fn has(&self, view: &View, key: &Key, uid: &str) -> bool {
        is_alive(view, key, uid)
            || (view.get(key).is_none() && self.uids.get(key).is_some_and(|it| it == uid))
    }

    pub(super) fn draft(&self, draft: &mut Draft<'_>, item: &Item) -> Result<(), Stop> {
        let Some(target) = &item.target else {
            return Ok(());
        };
        if item.action == Action::Replace {
            check_replaced(draft, target, item)?;
        } else if draft.view.get(&target.key()).is_none() || item.is::<PersistentVolumeClaim>() {
            // What a controller has made meanwhile stays, but an empty PVC must be an error.
            self.create(draft, target, item)?;
        }
        if let Some(volume) = item.rebinds.as_ref().map(claims::target) {
            let current = draft.current(&volume)?;
            let mut object = current.value.clone();
            let named = &mut object["spec"]["claimRef"];
            if named["namespace"] != target.namespace || named["name"] != target.name {
                return Err(conflict(format!(
                    "volume {} has got another PVC meanwhile",
                    volume.name
                )));
            }
            named["uid"] = item.uid.as_str().into();
            draft.amend(&volume, &current, object)?;
        }
        if let Some(restore) = &item.restore {
            let path = item.path();
            if let Some(earlier) = Restore::holder(draft.view, &path) {
                if !earlier.is_restore() || earlier.has_stopped_pods(draft.view, &path) {
                    return Err(conflict(format!("PVC {path} {earlier}")));
                }
                drop_volume(draft, &earlier)?;
            }
            let attribution = draft.request.attribution.as_ref();
            let requester = attribution.map(|it| Requester::of(&it.author));
            records::put(
                draft,
                &path,
                &Restore {
                    requester,
                    ..restore.clone()
                },
            );
        }
        Ok(())
    }

    fn create(&self, draft: &mut Draft<'_>, target: &Target, item: &Item) -> Result<(), Stop> {
        let (view, mut body) = (draft.view, item.body.clone());
        if let Some(restore) = &item.restore {
            body["spec"]["volumeName"] = restore.volume.as_str().into();
        }
        if let Some(Value::Array(references)) = body.pointer_mut("/metadata/ownerReferences") {
            references
                .retain(|it| owner(item, it).is_some_and(|(uid, key)| self.has(view, key, uid)));
        }
        match item.body.get("status").filter(|_| item.is_custom()) {
            None => draft.create(target, body)?,
            Some(status) => draft.create_amended(target, body, |mut object| {
                object["status"] = status.clone();
                // So each `observedGeneration` in the status means what it meant.
                object["metadata"]["generation"] = item.generation.max(1).into();
                target
                    .kind
                    .defaulted(object)
                    .map_err(|it| target.refused(it))
            })?,
        };
        Ok(())
    }
}

fn is_alive(view: &View, key: &Key, uid: &str) -> bool {
    view.get(key)
        .is_some_and(|it| *it.meta.uid == *uid && !it.meta.deleting)
}

fn owner<'a>(item: &'a Item, reference: &Value) -> Option<(&'a String, &'a Key)> {
    item.owners.get_key_value(reference["uid"].as_str()?)
}

/// A quota counts requests. So a dry run asks it about a volume that is larger than its PVC.
fn check_replaced(draft: &mut Draft<'_>, target: &Target, item: &Item) -> Result<(), Stop> {
    if !is_alive(draft.view, &target.key(), &item.uid) {
        return Err(conflict(format!("PVC {} was deleted", item.path())));
    }
    let current = draft.current(target)?;
    // A move in the form of 0.3.0 has another record, and writes the PVC when it begins.
    draft.require(current.object);
    let capacity = item.restore.as_ref().map_or(0, |it| it.source.capacity);
    if draft.request.dry_run && capacity > volumes::requested(current.object) {
        let mut grown = current.value.clone();
        grown["spec"]["resources"]["requests"]["storage"] =
            Quantity::from_bytes(capacity).to_string().into();
        draft.amend(target, &current, grown)?;
    }
    Ok(())
}

/// Dependents that do not fit into the transaction of their owner are created before it.
fn add_late_owners(draft: &mut Draft<'_>, item: &Item) -> Result<(), Stop> {
    let view = draft.view;
    let stored = item.key().and_then(|key| view.get(&key));
    let (Some(target), Some(stored)) =
        (&item.target, stored.filter(|it| *it.meta.uid == *item.uid))
    else {
        return Ok(());
    };
    let missing = items(&item.body["metadata"]["ownerReferences"]).filter(|it| {
        owner(item, it).is_some_and(|(uid, key)| {
            is_alive(view, key, uid) && stored.meta.owners.iter().all(|known| *known.uid != **uid)
        })
    });
    let missing: Vec<&Value> = missing.collect();
    if !missing.is_empty() {
        let current = Current::of(stored)?;
        let all = items(&current.value["metadata"]["ownerReferences"]).chain(missing);
        let mut object = current.value.clone();
        object["metadata"]["ownerReferences"] = Value::Array(all.cloned().collect());
        draft.amend(target, &current, object)?;
    }
    Ok(())
}

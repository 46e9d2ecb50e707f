//! Restores of host paths. Only a restore that names one writes to it, and only if it is missing or
//! empty. Other restores name that command, and the node holds the pods back.

pub(crate) mod advice;
pub(crate) mod as_claim;
pub(crate) mod pairs;
pub(super) mod steps;

use super::lineage::Lineage;
use super::lost_node::is_lost;
use super::plan::{Item, Obstacle, Plan};
use super::request::Restorer;
use crate::error::{conflict, stored};
use crate::host_paths::name_of;
use crate::records::{self, Backup, HostPath, PathOrder, Purpose, Restore, Series, Source, Stage};
use crate::{Error, catalog, claims, compat, target};
use pontoon_api::volume::local;
use pontoon_objects::{Request, Start};
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_types::internal::suggest;
use pontoon_wire::internal::pontoon::v1 as wire;
use serde_json::json;
use std::path::Path;

/// The kind of their items in a plan.
const KIND: &str = "HostPath";

/// The plan for `hostpath/NAME`. At its own path it brings along those that were captured with it.
pub(super) fn plan(
    view: &View,
    asked: &wire::RestoreRequest,
    request: &Request,
) -> Result<Plan, Error> {
    if !compat::is_upgraded(view) {
        return Err(Error::Refused(Obstacle::OldServer.to_string()));
    } else if asked.discard_current_data {
        return Err(Error::Refused(
            "a restore deletes nothing in a host path: move its files away, or add --as PVC".into(),
        ));
    }
    let (backup, _) = catalog::choose(records::backups(view), &asked.backup)?;
    let (place, source) = chosen(
        view,
        &format!("{}/{}", asked.namespace, asked.claim),
        &backup,
        asked,
    )?;
    let mut items = Vec::new();
    if asked.new_name.is_empty() {
        let node = if asked.node.is_empty() {
            &place.node
        } else {
            &asked.node
        };
        if is_lost(view, node) {
            return Err(Error::Refused(format!(
                "node {node} is not connected: join a machine under that name, or name another with --node"
            )));
        }
        let partners = source
            .copy
            .captured_with
            .iter()
            .filter(|it| name_of(it).is_some());
        let mut all =
            Vec::from_iter(partners.filter_map(|it| chosen(view, it, &source.backup, asked).ok()));
        all.retain(|(other, _)| !Path::new(&place.path).starts_with(&other.path));
        all.push((place.clone(), source));
        for (own, source) in &all {
            let order = PathOrder {
                path: own.path.clone(),
                is_nested: all
                    .iter()
                    .any(|(it, _)| it != own && Path::new(&own.path).starts_with(&it.path)),
            };
            items.push(item(view, source, order, node));
        }
    } else {
        let key = claims::key(&format!("{}/{}", asked.namespace, asked.new_name));
        if view.get(&key).is_some() {
            return Err(Error::Refused(format!(
                "PVC {} exists: give --as a new name",
                key.path()
            )));
        }
        items.push(as_claim::item(&key, &place, source, asked, request));
    }
    items
        .iter_mut()
        .for_each(|it| judge_copy(it, &backup, asked));
    Ok(Plan {
        backup,
        items,
        ..Plan::default()
    })
}

/// The copy of a series as of a backup, if the present namespace of its name may have it.
fn chosen(
    view: &View,
    name: &str,
    backup: &str,
    asked: &wire::RestoreRequest,
) -> Result<(HostPath, Source), Error> {
    let mut series: Series = records::get(view, name).unwrap_or_default();
    let Some(place) = series
        .host_path
        .clone()
        .filter(|_| source(name, &series, backup, true).is_some())
    else {
        return Err(Error::Refused(format!(
            "backup {backup} has no copy of {name}: `{command}` shows its host paths",
            command = suggest!("pontoon backup list {}", backup)
        )));
    };
    if !asked.hand_over {
        keep_own(view, name, &mut series);
    }
    let source = source(name, &series, backup, asked.allow_inconsistent).ok_or_else(|| {
        Error::Refused(format!(
            "namespace {} had another uid when it was copied, so the data may be another team's: add --hand-over",
            asked.namespace
        ))
    })?;
    Ok((place, source))
}

/// Drops the entries of earlier namespaces of this name, unless the present one was restored from them.
fn keep_own(view: &View, name: &str, series: &mut Series) {
    if let Some(own) = Lineage::present(view, claims::split(name).0) {
        keep_of(&own, series);
    }
}

fn keep_of(own: &Lineage, series: &mut Series) {
    series.entries.retain(|it| {
        it.claim_uid == own.uid
            || own.origins.contains(&it.claim_uid)
            || own.claims.contains(&it.claim_uid)
    });
}

/// The newest copy up to a backup. Unless it `takes_any`, a crash-consistent one comes first.
fn source(name: &str, series: &Series, backup: &str, takes_any: bool) -> Option<Source> {
    let mut copies = (series.entries.iter())
        .filter(|it| it.backup.as_str() <= backup && it.is_result() && it.copy().is_some());
    let newest = copies.clone().next_back()?;
    let entry = copies
        .rfind(|it| takes_any || !it.outcome.is_failure())
        .unwrap_or(newest);
    Some(Source {
        series: name.to_owned(),
        master_key: series.master_key.clone(),
        backup: entry.backup.clone(),
        copy: entry.copy()?.clone(),
        capacity: 0,
        // A host path has no size.
        attributes: [(local::ENFORCE_SIZE.to_owned(), "false".to_owned())].into(),
        reclaim_policy: "Delete".into(),
    })
}

fn item(view: &View, source: &Source, order: PathOrder, node: &str) -> Item {
    let metadata =
        json!({"namespace": claims::split(&source.series).0, "name": name_of(&source.series)});
    let mut notes = vec![format!(
        "It goes to {} on node {node}. That path is not checked yet: the restore fails unless it is missing or empty.",
        stored(&order.path)
    )];
    for claim in source
        .copy
        .captured_with
        .iter()
        .filter(|it| name_of(it).is_none())
    {
        let (claim, backup) = (claims::split(claim).1, &source.backup);
        notes.push(format!("It matches PVC {claim} as of backup {backup}: restore that first, if it has other data."));
    }
    // One failure ends a restore with this purpose, so no directory appears hours later.
    let mut restore =
        crate::restore::new_restore(Purpose::Replace, source.clone(), node, String::new());
    (restore.node, restore.host_path) = (Some(node.to_owned()), Some(order));
    Item {
        body: json!({"kind": KIND, "metadata": metadata}),
        notes,
        obstacle: is_open(view, &source.series).then_some(Obstacle::Busy),
        restore: Some(restore),
        ..Item::default()
    }
}

fn judge_copy(item: &mut Item, backup: &str, asked: &wire::RestoreRequest) {
    let Some(Restore { source, .. }) = &item.restore else {
        return;
    };
    if source.backup != backup {
        item.notes.push(format!(
            "Its data is older: it is from backup {}.",
            source.backup
        ));
    }
    let why = source.copy.not_at_one_moment.clone();
    if !why.is_empty() && !asked.allow_inconsistent {
        item.block(Obstacle::Inconsistent(why));
    }
}

fn is_open(view: &View, series: &str) -> bool {
    records::restore(view, series).is_some_and(|it| it.stage != Stage::GivenUp)
}

impl Plan {
    pub(super) fn writes_host_paths(&self) -> bool {
        self.items
            .iter()
            .flat_map(|it| &it.restore)
            .any(|it| it.host_path.is_some())
    }
}

impl Restorer<'_> {
    /// Executes a plan that writes host paths. It creates no object.
    pub(super) async fn restore_host_paths(&self, plan: &Plan) -> Result<(), Error> {
        let request = (self.request)()?;
        let written = self.writer.write(request, Start::Newest, |draft| {
            target::require(draft, Some(self.setting))?;
            records::require(draft, &Backup::key(&plan.backup));
            if records::get::<Backup>(draft.view, &plan.backup).is_none_or(|it| it.is_removed) {
                return Err(conflict("the backup was removed meanwhile"));
            }
            for item in &plan.items {
                let Some(mut restore) = item.restore.clone() else {
                    continue;
                };
                if is_open(draft.view, &restore.source.series) {
                    return Err(conflict(Obstacle::Busy.to_string()));
                }
                restore.source.capacity = item.disk_bytes;
                records::put(draft, &restore.source.series, &restore);
            }
            Ok(())
        });
        Box::pin(written).await?;
        Ok(())
    }
}

//! The plan of a restore into the scratch namespace of a rehearsal.

use super::contents::{self, Contents};
use super::host_paths::as_claim;
use super::items::Planner;
use super::plan::{Item, Plan};
use super::request::Restorer;
use super::{lineage, owners};
use crate::Error;
use crate::records::{Outcome, Series};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use pontoon_objects::start_order::workload_key;
use pontoon_state::Object;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::pontoon::v1 as wire;
use std::sync::Arc;

impl Restorer<'_> {
    /// As `plan`, with two differences. It has the pods and ReplicaSets that an operator would make
    /// again. And a PVC whose last copy has failed `lacks_data`, and does not get an earlier one.
    pub(crate) async fn plan_scratch(&self, asked: &wire::RestoreRequest) -> Result<Plan, Error> {
        let view = self.replica.read().await?;
        let backups = contents::candidates(&view, asked)?;
        drop(view);
        let mut contents = contents::find(self, backups, asked).await?;
        let (view, name) = (self.replica.read().await?, &asked.namespace);
        if lineage::check(&view, &contents, name, &contents::wanted(asked)).is_err() {
            return Err(Error::Refused(format!(
                "backup {} has only an earlier namespace with the name {name}: run `pontoon backup now --wait`",
                contents.backup
            )));
        }
        contents.objects.values_mut().for_each(free_from_operator);
        let request = (self.request)()?;
        let mut plan = Planner::new(&view, &contents, asked, &request).plan()?;
        as_claim::substitute(&view, &mut plan, asked, &request);
        plan.items.sort_by_cached_key(owners::rank);
        plan.lineage = None;
        for item in &mut plan.items {
            // Without families, all PVCs are created before their workloads.
            item.owners.clear();
            if let Some(why) = outdated_copy(&contents, item) {
                (item.lacks_data, item.notes) = (true, vec![why]);
            }
        }
        Ok(plan)
    }
}

fn free_from_operator(object: &mut Arc<Object>) {
    let is_of_operator = object
        .controller()
        .is_some_and(|it| &*it.kind != "Pod" && workload_key("", it).is_none());
    if is_of_operator {
        Arc::make_mut(object).meta.owners.clear();
    }
}

/// Why a PVC does not get the result of its last attempt.
fn outdated_copy(contents: &Contents, item: &Item) -> Option<String> {
    if !item.is::<PersistentVolumeClaim>() || (item.restore.is_none() && !item.lacks_data) {
        return None;
    }
    let path = match &item.restore {
        Some(restore) => restore.source.series.clone(),
        None => format!("{}/{}", contents.namespace, item.name()),
    };
    // The copies of host paths have the uid of their namespace.
    let uid = match crate::host_paths::name_of(&path) {
        Some(_) => contents.lineage().uid,
        None => item.former_uid.clone(),
    };
    let series = contents
        .get(&Series::key(&path))
        .and_then(Series::read)
        .unwrap_or_default();
    let chosen = item.restore.as_ref().map(|it| &it.source.copy.snapshot);
    Some(match series.last_result(&uid).map(|it| &it.outcome) {
        None => "its first copy had not finished".into(),
        Some(Outcome::Failed(why) | Outcome::NotCovered(why)) => why.clone(),
        Some(Outcome::Copied(it)) if !it.not_at_one_moment.is_empty() => {
            it.not_at_one_moment.clone()
        }
        Some(Outcome::Copied(it)) if chosen == Some(&it.snapshot) => return None,
        Some(Outcome::Copied(_)) => "another PVC of its pods has none".into(),
    })
}

/// Ties the volumes of an examined plan to their nodes.
pub(crate) fn pin_volumes(plan: &mut Plan) {
    for restore in plan.items.iter_mut().filter_map(|it| it.restore.as_mut()) {
        restore.wished_node.clone_from(&restore.planned_node);
    }
}

//! The way from a request to a restore that the leader drives.

use super::host_paths::{self, advice, as_claim};
use super::items::Planner;
use super::plan::{Item, Plan};
use super::{Step, contents, groups, lineage, lost_node};
use crate::context::Context;
use crate::error::conflict;
use crate::limits::{PREVIEW_OUTAGE, TICK};
use crate::records::{self, Backup, Method, Restore, Setting, Stage};
use crate::repositories::Repositories;
use crate::{Error, Server, catalog, claims};
use pontoon_api::validation::format;
use pontoon_identity::Identity;
use pontoon_objects::json::namespace_key;
use pontoon_objects::{Request, VerbError, Writer};
use pontoon_repository::internal::target_error;
use pontoon_state::{Replica, View};
use pontoon_volume_control::internal::operations::keeps_volumes;
use pontoon_wire::internal::pontoon::v1 as wire;

/// Restores for a client or for the leader: `plan`, then `examine`, then `execute`.
pub(crate) struct Restorer<'a> {
    pub(crate) replica: &'a dyn Replica,
    pub(crate) writer: &'a Writer,
    pub(crate) server: &'a dyn Server,
    pub(crate) repositories: &'a dyn Repositories,
    pub(crate) setting: &'a Setting,
    /// Makes the request of each write. Services need its `addresses`, and a leader its `fence`.
    pub(crate) request: &'a (dyn Fn() -> Result<Request, VerbError> + Sync),
}

impl Restorer<'_> {
    pub(crate) async fn plan(&self, asked: &wire::RestoreRequest) -> Result<Plan, Error> {
        let view = self.replica.read().await?;
        check(&view, asked)?;
        if !asked.lost_node.is_empty() {
            if let Some(why) = lost_node::sign_of_life(&view, self.server, &asked.lost_node) {
                return Err(Error::Refused(why));
            }
            return lost_node::plan(&view, &self.setting.cluster, asked, &(self.request)()?);
        }
        if crate::host_paths::name_of(&contents::wanted(asked).path()).is_some() {
            return host_paths::plan(&view, asked, &(self.request)()?);
        }
        let backups = contents::candidates(&view, asked)?;
        drop(view);
        let contents = contents::find(self, backups, asked).await?;
        let view = self.replica.read().await?;
        let request = (self.request)()?;
        let planner = Planner::new(&view, &contents, asked, &request);
        let to = planner.to;
        if view
            .get(&namespace_key(to))
            .is_some_and(|it| it.meta.deleting)
        {
            return Err(Error::Refused(format!(
                "namespace {to} is being deleted: wait until it is gone"
            )));
        }
        let warning = match asked.hand_over {
            true => None,
            false => lineage::check(&view, &contents, to, &contents::wanted(asked))?,
        };
        let mut plan = planner.plan()?;
        if let Some(first) = plan.items.first_mut() {
            first.notes.extend(warning);
            first.notes.extend(contents.passed_over.iter().map(|id| {
                format!("It was Terminating in a newer backup, which may have newer data but fewer objects: --backup {id} takes that.")
            }));
        }
        as_claim::substitute(&view, &mut plan, asked, &request);
        Ok(plan)
    }
}

pub(crate) async fn begin(
    context: &Context,
    identity: &Identity,
    asked: wire::RestoreRequest,
) -> Result<wire::RestorePlan, Error> {
    let (_, setting) = context.setting().await?;
    let request = || context.server.request(identity);
    let restorer = Restorer {
        replica: &*context.replica,
        writer: &context.writer,
        server: &*context.server,
        repositories: &*context.repositories,
        setting: &setting,
        request: &request,
    };
    let examined = async {
        let mut plan = Box::pin(restorer.plan(&asked)).await?;
        Box::pin(restorer.examine(&mut plan, &asked)).await?;
        Ok(plan)
    };
    let mut plan = tokio::select! {
        biased;
        plan = examined => plan,
        error = lasting_outage(setting.target.is_s3(), || target_error(&setting.target)) => Err(error),
    }?;
    let backup: Backup = records::get(&context.replica.view(), &plan.backup).unwrap_or_default();
    let images = Vec::from_iter(
        plan.images
            .iter()
            .filter_map(|it| it.shown(&context.replica.view())),
    );
    if !asked.dry_run {
        Box::pin(restorer.execute(&mut plan)).await?;
    }
    let paths = advice::of_plan(&context.replica.view(), &plan, &asked);
    Ok(wire::RestorePlan {
        backup: Some(catalog::summary(&plan.backup, &backup, &context.cluster)),
        items: plan
            .items
            .iter()
            .map(Item::shown)
            .chain(images)
            .chain(paths)
            .collect(),
    })
}

/// Ends when calls have waited for the target for too long. Only a person mounts a share again.
async fn lasting_outage(is_s3: bool, last_error: impl Fn() -> String) -> Error {
    let mut since = tokio::time::Instant::now();
    loop {
        tokio::time::sleep(TICK).await;
        match last_error() {
            error if error.is_empty() => since = tokio::time::Instant::now(),
            error if !is_s3 => return Error::Refused(error),
            error if since.elapsed() > PREVIEW_OUTAGE => {
                let seconds = PREVIEW_OUTAGE.as_secs();
                return Error::Refused(format!(
                    "the backup target has failed for {seconds} seconds: {error}"
                ));
            }
            _ => {}
        }
    }
}

fn check(view: &View, asked: &wire::RestoreRequest) -> Result<(), Error> {
    let name = |text: &str, problems: Vec<String>| match problems.first() {
        Some(problem) => Err(Error::Refused(format!(
            "{text:?} is not a valid name: {problem}"
        ))),
        None => Ok(()),
    };
    if asked.lost_node.is_empty() {
        name(&asked.namespace, format::dns_label(&asked.namespace))?;
    } else if [&asked.namespace, &asked.claim, &asked.new_name]
        .iter()
        .all(|it| it.is_empty())
        && !asked.hand_over
    {
        name(&asked.lost_node, format::dns_subdomain(&asked.lost_node))?;
    } else {
        return Err(Error::Refused(
            "the PVCs of a node keep their names and owners: --as and --hand-over are for one PVC or namespace".into(),
        ));
    }
    match (asked.claim.as_str(), asked.new_name.as_str()) {
        (_, "") => {}
        ("", new) => name(new, format::dns_label(new))?,
        (_, new) => name(new, format::dns_subdomain(new))?,
    }
    if asked.discard_current_data && asked.claim.is_empty() {
        return Err(Error::Refused(
            "--discard-current-data is for one PVC: pvc/NAME".into(),
        ));
    }
    if asked.partial && !asked.claim.is_empty() {
        return Err(Error::Refused(
            "--partial is for a namespace or a node".into(),
        ));
    }
    let node = view.get(&claims::node_key(&asked.node));
    if !asked.node.is_empty() && !node.is_some_and(|node| keeps_volumes(node)) {
        let node = &asked.node;
        return Err(Error::Refused(format!(
            "there is no node {node:?} that keeps local volumes"
        )));
    }
    Ok(())
}

/// Ends the restore of a PVC, with its group.
pub(crate) async fn cancel(context: &Context, path: &str) -> Result<(), Error> {
    let written = context.write(|draft| {
        let open = records::restores(draft.view).filter(|(_, it)| it.stage != Stage::GivenUp);
        let group = groups(open)
            .into_iter()
            .find(|group| group.iter().any(|it| it.0 == path));
        let group = group.ok_or_else(|| conflict(format!("PVC {path} is not being restored")))?;
        if matches!(group[0].1.stage, Stage::Switched { .. }) {
            return Err(conflict("the PVC has its restored volume already"));
        }
        let is_discarded = |it: &Restore| it.method == Method::Discard && !it.stops_pods_first();
        if group.iter().any(|(_, it)| is_discarded(it)) {
            return Err(conflict(
                "the former data is deleted already: wait for the restore, restore another --backup, or delete the PVC",
            ));
        }
        Step::give_up("the restore was cancelled").draft(draft, &group)
    });
    written.await
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn a_preview_outlasts_bad_minutes_of_s3_but_not_a_missing_share() {
        for (is_s3, expected) in [(true, 600..610 + PREVIEW_OUTAGE.as_secs()), (false, 60..70)] {
            let began = Instant::now();
            // Every second minute is bad, and all from the tenth.
            let last_error = || match began.elapsed().as_secs() / 60 {
                minute if minute % 2 == 1 || minute >= 10 => "503".to_owned(),
                _ => String::new(),
            };
            let error = lasting_outage(is_s3, last_error).await;
            assert!(error.to_string().contains("503"));
            assert!(expected.contains(&began.elapsed().as_secs()));
        }
    }
}

//! Asks the target, the nodes and admission whether a plan would work. It changes nothing.

use super::plan::{Item, Obstacle, Plan};
use super::request::Restorer;
use super::space::Disks;
use super::write::Batch;
use crate::error::stored;
use crate::limits::{PREVIEW_BYTES, PREVIEW_COPIES};
use crate::records::{Purpose, Restore};
use crate::{Error, catalog};
use futures::StreamExt as _;
use pontoon_objects::volumes::left_on;
use pontoon_objects::{Stop, User};
use pontoon_wire::internal::pontoon::v1 as wire;
use std::collections::BTreeMap;

impl Restorer<'_> {
    /// Gives each volume its node, and each item that would fail its obstacle.
    pub(crate) async fn examine(
        &self,
        plan: &mut Plan,
        asked: &wire::RestoreRequest,
    ) -> Result<(), Error> {
        if plan.writes_host_paths() {
            return self.read_copies(plan, PREVIEW_BYTES).await;
        }
        let skip = |plan: &mut Plan| {
            if asked.partial {
                plan.skip_obstacles();
            }
        };
        // A restore reads everything anyway, but it must leave out what its preview has left out.
        let bytes = if asked.dry_run || asked.partial {
            PREVIEW_BYTES
        } else {
            0
        };
        self.read_copies(plan, bytes).await?;
        skip(plan);
        let usage = match self.crowded_node(plan) {
            Some(node) => self.server.volume_usage(&node).await,
            None => BTreeMap::new(),
        };
        let view = self.replica.read().await?;
        let disks = Disks {
            view: &view,
            usage: &usage,
            may_discard: asked.discard_current_data,
            may_wait: !asked.node.is_empty() || !asked.new_name.is_empty(),
            now: (self.request)()?.now.as_second(),
        };
        disks.assign(&mut plan.items);
        drop(view);
        self.admit(plan, None, Item::is_written).await?;
        if plan.has_lost_privileges {
            // The administrator's own rights would let these pass.
            let tenant = User {
                name: "system:restore".into(),
                ..User::default()
            };
            self.admit(plan, Some(tenant), |it| it.is_written() && it.is_workload())
                .await?;
        }
        skip(plan);
        Ok(())
    }

    /// Checks that the target has all parts of each copy, and reads so many bytes of them in all.
    pub(super) async fn read_copies(&self, plan: &mut Plan, bytes: u64) -> Result<(), Error> {
        let count = plan.items.iter().filter(|it| it.restore.is_some()).count();
        let (share, mut reads) = (bytes / count.max(1) as u64, Vec::new());
        for (at, item) in plan.items.iter().enumerate() {
            let Some(Restore { source, .. }) = item.restore.clone() else {
                continue;
            };
            let read = async move {
                let name = catalog::repository_of(&source.series);
                let repository = self
                    .repositories
                    .open(&self.setting.target, &name, &source.master_key)
                    .await?;
                repository.verify(source.copy.snapshot, share).await
            };
            reads.push(futures::FutureExt::boxed(async move { (at, read.await) }));
        }
        let mut reads = futures::stream::iter(reads).buffer_unordered(PREVIEW_COPIES);
        while let Some((at, read)) = reads.next().await {
            match read {
                Ok(bytes) => plan.items[at].disk_bytes = i64::try_from(bytes).unwrap_or(i64::MAX),
                Err(error) if error.is_general() => return Err(error),
                Err(error) => plan.items[at].block(Obstacle::Unreadable(stored(error))),
            }
        }
        Ok(())
    }

    /// The node of the volumes that are replaced, if the new ones do not fit beside them.
    fn crowded_node(&self, plan: &Plan) -> Option<String> {
        let mut restores = plan.items.iter().filter_map(|it| it.restore.as_ref());
        let node = &restores
            .find(|it| it.purpose == Purpose::Replace)?
            .former_node;
        let needed = plan
            .items
            .iter()
            .map(Item::needed_bytes)
            .fold(0, i64::saturating_add);
        let free = left_on(&self.replica.view(), node)?;
        (needed > free).then(|| node.clone())
    }

    /// Drafts the chosen items as one transaction, so that quotas count all of them.
    async fn admit(
        &self,
        plan: &mut Plan,
        user: Option<User>,
        is_chosen: fn(&Item) -> bool,
    ) -> Result<(), Error> {
        let chosen: Vec<usize> = (0..plan.items.len())
            .filter(|at| is_chosen(&plan.items[*at]))
            .collect();
        let batch = Batch::new(
            plan,
            plan.items.iter().filter(|it| it.is_written()).collect(),
        );
        let mut request = batch.prepare((self.request)()?);
        request.dry_run = true;
        if let Some(user) = user {
            request.user = user;
        }
        let (view, items) = (self.replica.read().await?, &plan.items);
        let drafted = self
            .writer
            .draft(&mut request, &view, &chosen, |draft, at| {
                match batch.draft(draft, &items[*at]) {
                    Ok(()) => Ok(None),
                    Err(Stop::Refused(error)) => Ok(Some((*at, stored(error)))),
                    Err(asks) => Err(asks),
                }
            });
        let (_, refusals) = drafted.await?;
        drop(batch);
        for (at, why) in refusals.into_iter().flatten() {
            plan.items[at].block(Obstacle::Admission(why));
        }
        Ok(())
    }
}

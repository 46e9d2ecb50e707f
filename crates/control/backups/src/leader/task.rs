//! Backups, checks and restores as three tasks of the runner.

use super::Leader;
use super::volumes::Memory;
use crate::context::Context;
use crate::records::{self, ONLY, Setting};
use crate::repositories::Repositories;
use futures::future::BoxFuture;
use pontoon_leader::internal::{Fenced, Next, Runner, StepError, Task, async_trait};
use pontoon_state::Replica as _;
use tokio::sync::watch;

#[derive(Clone, Copy)]
enum Kind {
    Backups,
    Checks,
    Restores,
}

struct TargetTask<'a> {
    kind: Kind,
    store: Fenced,
    changed: watch::Receiver<()>,
    /// Unset while the cluster has no target.
    leader: Option<Leader<'a>>,
    memory: Memory,
    /// The repository that a task of checks was made for. It ends when it loses that.
    checked: Option<String>,
}

pub(crate) async fn run(context: &Context, repositories: &dyn Repositories) {
    let runner = Runner::with_writer(context.replica.clone(), context.writer.clone());
    let run = |name, kind| {
        let mut began = None;
        runner.run(name, move |store| {
            began.take_if(|(term, _)| *term != store.term());
            let now = context.world.clock().monotonic();
            let (_, since) = *began.get_or_insert((store.term(), now));
            TargetTask {
                kind,
                changed: context.changed.subscribe(),
                leader: setting(&store).map(|setting| Leader {
                    store: store.clone(),
                    server: &*context.server,
                    repositories,
                    world: &context.world,
                    cluster: &context.cluster,
                    changed: &context.changed,
                    since,
                    setting,
                }),
                checked: checked(&store, kind),
                store,
                memory: Memory::default(),
            }
        })
    };
    tokio::join!(
        run("backups", Kind::Backups),
        run("backup-checks", Kind::Checks),
        run("restores", Kind::Restores)
    );
}

fn setting(store: &Fenced) -> Option<Setting> {
    records::get::<Setting>(&store.view(), ONLY).filter(|it| !it.is_importing)
}

fn checked(store: &Fenced, kind: Kind) -> Option<String> {
    match kind {
        Kind::Checks => records::state(&store.view()).check.running?.current,
        Kind::Backups | Kind::Restores => None,
    }
}

#[async_trait]
impl Task for TargetTask<'_> {
    async fn step(&mut self) -> Result<Next, StepError> {
        Ok(match (&self.leader, self.kind) {
            (None, _) => Next::ON_CHANGE,
            (Some(leader), Kind::Backups) => {
                let step = Box::pin(leader.take_turn(&mut self.memory));
                leader.showing_outage(|it| &mut it.backup, step).await?
            }
            (Some(leader), Kind::Checks) => {
                let step: BoxFuture<'_, _> = match &self.checked {
                    Some(path) if leader.setting.cluster == leader.cluster => {
                        Box::pin(leader.check(path))
                    }
                    _ => Box::pin(std::future::ready(Ok(()))),
                };
                leader.showing_outage(|it| &mut it.check, step).await?;
                Next::ON_CHANGE
            }
            (Some(leader), Kind::Restores) => leader.restore(&mut self.memory.stalls).await?,
        })
    }

    async fn changed(&mut self) {
        let _ = self.changed.changed().await;
    }

    fn outdated(&self) -> BoxFuture<'static, ()> {
        let (store, mut changed) = (self.store.clone(), self.changed.clone());
        let known = self.leader.as_ref().map(|leader| leader.setting.clone());
        let (kind, path) = (self.kind, self.checked.clone());
        let is_current = move || setting(&store) == known && checked(&store, kind) == path;
        Box::pin(async move { while changed.changed().await.is_ok() && is_current() {} })
    }
}

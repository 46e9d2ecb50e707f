//! The prune of one repository, which no backup or restore uses meanwhile.

use super::Leader;
use super::thinning::is_read;
use crate::Error;
use crate::error::{stored, unless_locked};
use crate::records::{self, ONLY, Run, State};
use crate::repositories::Repository;
use std::collections::BTreeSet;

impl Leader<'_> {
    /// What the target has locked is left to a later prune.
    pub(super) async fn prune(
        &self,
        repository: &dyn Repository,
        needed: &BTreeSet<String>,
        run: &Run,
    ) -> Result<(), Error> {
        // In this order: a restore either is seen here, or sees the mark and waits.
        self.set_pruning(true).await?;
        let view = self.confirmed_view().await?;
        let gives_way = run.current.as_ref().is_some_and(|it| is_read(&view, it));
        drop(view);
        if gives_way {
            return self.set_pruning(false).await;
        }
        unless_locked(self.remove_strays(repository, needed).await)?;
        match passes(repository, run).await {
            Err(error) if error.is_locked() && run.frees => {
                let why = stored(format!("locked files stay until a later prune: {error}"));
                self.change_check(|run| run.locked = Some(why.clone()))
                    .await?;
            }
            pruned => _ = unless_locked(pruned)?,
        }
        self.set_pruning(false).await
    }

    /// A prune that was cut off may have a removal in flight (ADR 43). Call this before the
    /// repository gets another prune or a backup.
    pub(super) async fn fence_last_prune(
        &self,
        repository: &dyn Repository,
        run: &Run,
    ) -> Result<(), Error> {
        if run.is_pruning {
            unless_locked(repository.rename_index().await)?;
            self.set_pruning(false).await?;
        }
        Ok(())
    }

    async fn set_pruning(&self, is_pruning: bool) -> Result<(), Error> {
        self.change_check(|run| run.is_pruning = is_pruning).await
    }

    async fn change_check(&self, change: impl Fn(&mut Run) + Send + Sync) -> Result<(), Error> {
        let written = self.write(|draft| {
            records::change(draft, ONLY, |state: &mut State| {
                if let Some(run) = &mut state.check.running {
                    change(run);
                }
            });
            Ok(())
        });
        written.await
    }
}

async fn passes(repository: &dyn Repository, run: &Run) -> Result<(), Error> {
    if !run.frees {
        return repository.prune().await;
    }
    // The second pass deletes what the first marks. A bucket with a lock may allow only the first.
    repository.delete_marked().await?;
    repository.delete_marked().await
}

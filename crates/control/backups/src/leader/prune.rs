//! The prune of one repository, which no backup uses meanwhile.

use super::Leader;
use crate::Error;
use crate::error::unless_locked;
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
        unless_locked(self.remove_strays(repository, needed).await)?;
        self.set_pruning(true).await?;
        unless_locked(passes(repository, run).await)?;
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
        let written = self.write(|draft| {
            records::change(draft, ONLY, |state: &mut State| {
                if let Some(run) = &mut state.check.running {
                    run.is_pruning = is_pruning;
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

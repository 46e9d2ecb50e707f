//! Stores the error for which a step waits, so that every server can show it.

use super::Leader;
use crate::Error;
use crate::error::stored;
use crate::limits::TICK;
use crate::records::{self, ONLY, State, Task};
use futures::future::BoxFuture;
use pontoon_repository::internal::target_error;

/// Picks the task that a step belongs to.
type Field = fn(&mut State) -> &mut Task;

impl Leader<'_> {
    pub(super) async fn showing_outage<T: Send>(
        &self,
        task: Field,
        step: BoxFuture<'_, Result<T, Error>>,
    ) -> Result<T, Error> {
        let showing = async {
            loop {
                tokio::time::sleep(TICK).await;
                // Without a quorum this fails, and the step goes on.
                let _ = self
                    .show(task, stored(target_error(&self.setting.target)))
                    .await;
            }
        };
        let done: T = tokio::select! {
            biased;
            done = step => done?,
            never = Box::pin(showing) => never,
        };
        self.show(task, String::new()).await?;
        Ok(done)
    }

    async fn show(&self, task: Field, error: String) -> Result<(), Error> {
        if task(&mut records::state(&self.view())).target_error == error {
            return Ok(());
        }
        let written = self.write(|draft| {
            records::change(draft, ONLY, |state: &mut State| {
                task(state).target_error.clone_from(&error);
            });
            Ok(())
        });
        written.await
    }
}

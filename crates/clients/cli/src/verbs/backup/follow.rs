//! Follows the progress of backups and restores, also through a change of leader.

use crate::limits::{BAR_CHARACTERS, FOLLOW_PATIENCE, FOLLOW_PAUSE};
use crate::{console::Console, error::CliError, progress::Progress};
use indicatif::HumanBytes;
use pontoon_client::internal::Backups;
use pontoon_client::internal::messages::{BackupProgress, FollowBackupsRequest};
use pontoon_operations::internal::Session;
use tokio::time::Instant;

pub(crate) struct Follower<'a> {
    session: &'a Session,
    request: FollowBackupsRequest,
    pub(crate) progress: Progress,
}

impl<'a> Follower<'a> {
    /// Restores are those of one namespace, or of all if it is empty.
    pub(crate) fn new(session: &'a Session, console: &Console, namespace: &str) -> Self {
        session.learn_servers();
        Self {
            session,
            request: FollowBackupsRequest {
                namespace: namespace.to_owned(),
                seen: None,
            },
            progress: Progress::new(console, String::new()),
        }
    }

    /// The progress at once the first time, and later when it has changed or after a while.
    pub(crate) async fn next(&mut self) -> Result<BackupProgress, CliError> {
        let end = Instant::now() + FOLLOW_PATIENCE;
        loop {
            match Backups(&self.session.client)
                .follow_backups(self.request.clone())
                .await
            {
                Ok(progress) => return Ok(self.request.seen.insert(progress).clone()),
                Err(error) if error.is_transient() && Instant::now() < end => {
                    tokio::time::sleep(FOLLOW_PAUSE).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    pub(crate) fn show(&self, done: u64, total: u64, words: &str) {
        let full = (u128::from(done.min(total)) * BAR_CHARACTERS as u128).checked_div(total.into());
        let bar = "=".repeat(full.and_then(|it| it.try_into().ok()).unwrap_or(0));
        self.progress
            .set(format!("[{bar:BAR_CHARACTERS$}] {words}"));
    }
}

pub(crate) fn share(done: u64, total: u64) -> String {
    format!("{} of {}", HumanBytes(done), HumanBytes(total))
}

//! Earlier copies that a backup relies on without a job: those of images, and of host paths that no
//! pod mounts. Once in a round, the leader sees that the target has their files. It reads no data.

use super::Leader;
use super::queue::Queue;
use crate::claims::Subject;
use crate::error::stored;
use crate::limits::EARLIER_COPIES;
use crate::records::{self, Outcome, Run, Series};
use crate::{Error, host_paths, images};
use futures::future::join_all;
use pontoon_repository::Error as RepositoryError;

/// What the target says of an outcome that needed no job.
enum Finding {
    Holds,
    /// A prune may be moving its files.
    Busy,
    Unreadable(String),
    Damaged(String),
}

impl Leader<'_> {
    /// Records the outcomes that need no job. Tells whether a damaged image needs a new queue.
    pub(super) async fn settle_verified(
        &self,
        run: &Run,
        queue: &mut Queue,
    ) -> Result<bool, Error> {
        let (all, mut settled, mut is_stale) =
            (std::mem::take(&mut queue.settled), Vec::new(), false);
        let mut findings = Vec::new();
        for batch in all.chunks(EARLIER_COPIES) {
            let looks = Vec::from_iter(batch.iter().map(|it| self.look_for_copy(&it.0, &it.1)));
            findings.extend(join_all(looks).await);
        }
        let failed =
            |why: &str| Outcome::Failed(stored(format!("its last copy cannot be read: {why}")));
        for ((subject, outcome), finding) in all.into_iter().zip(findings) {
            match finding? {
                Finding::Holds => settled.push((subject, outcome)),
                Finding::Busy => queue.settled.push((subject, outcome)),
                Finding::Unreadable(why) => settled.push((subject, failed(&why))),
                Finding::Damaged(why) => {
                    tracing::error!(
                        claim = subject.path,
                        damage = why,
                        "a repository is damaged"
                    );
                    let written = self.write_in(run, |draft, _| {
                        records::change(draft, &subject.path, |it: &mut Series| {
                            it.damage.clone_from(&why)
                        });
                    });
                    written.await?;
                    if images::is_image(&subject.path) {
                        is_stale = true;
                    } else {
                        settled.push((subject, failed(&why)));
                    }
                }
            }
        }
        self.settle(run, &settled).await?;
        Ok(is_stale)
    }

    async fn look_for_copy(&self, subject: &Subject, outcome: &Outcome) -> Result<Finding, Error> {
        let path = subject.path.as_str();
        let series: Series = records::get(&self.view(), path).unwrap_or_default();
        let copy = match outcome {
            Outcome::Copied(copy) => Some(copy),
            Outcome::NotCovered(_) if host_paths::name_of(path).is_some() => {
                series.newest_copy(&subject.uid).map(|it| it.1)
            }
            _ => None,
        };
        let Some(snapshot) = copy.map(|it| it.snapshot.clone()) else {
            return Ok(Finding::Holds);
        };
        if records::state(&self.view()).checked() == Some(path) {
            return Ok(Finding::Busy);
        }
        if !series.damage.is_empty() {
            return Ok(Finding::Damaged(series.damage));
        }
        let verified = async {
            let repository = self.open_series(path, &series.master_key).await?;
            repository.verify(snapshot, 0).await.map(drop)
        };
        match verified.await {
            Ok(()) => Ok(Finding::Holds),
            Err(error) if error.is_general() => Err(error),
            Err(Error::Target(RepositoryError::Store(error))) => {
                Ok(Finding::Unreadable(stored(error)))
            }
            Err(error) => Ok(Finding::Damaged(stored(error))),
        }
    }

    /// Has the repository of an image emptied before its upload, if it is still damaged. The upload
    /// would leave out whatever the index names.
    pub(super) async fn discard_damaged_image(&self, run: &Run, path: &str) -> Result<(), Error> {
        let series: Series = records::get(&self.view(), path).unwrap_or_default();
        if !images::is_image(path) || series.damage.is_empty() {
            return Ok(());
        }
        let checked = async {
            let repository = self.open_series(path, &series.master_key).await?;
            repository.check(100).await?;
            repository.list().await
        };
        let sound = match checked.await {
            Err(Error::Target(RepositoryError::Damaged(_) | RepositoryError::NoRepository(_))) => {
                Vec::new()
            }
            // Another repository has taken its place.
            Err(Error::Target(RepositoryError::WrongPassphrase(_))) => return Ok(()),
            listed => listed?,
        };
        let written = self.write_in(run, |draft, _| {
            records::change(draft, path, |it: &mut Series| {
                for entry in &mut it.entries {
                    if entry
                        .copy()
                        .is_some_and(|copy| sound.iter().all(|it| it.id != copy.snapshot))
                    {
                        entry.outcome = Outcome::Failed(
                            "it was damaged; a restore takes a later one, if any".into(),
                        );
                    }
                }
                it.is_removed = sound.is_empty();
                it.damage.clear();
            });
        });
        written.await
    }
}

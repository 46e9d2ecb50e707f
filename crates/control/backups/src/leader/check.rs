//! Checks the repositories, one at each call. A scheduled check also prunes those that are sound.

use super::thinning::{is_read, snapshots};
use super::{Leader, outcome};
use crate::error::stored;
use crate::limits::UPKEEP_PERCENT;
use crate::records::{self, ONLY, Run, Series, State};
use crate::repositories::Repository;
use crate::{Error, catalog, schedule};
use pontoon_state::View;
use pontoon_state::records::Record as _;
use std::collections::BTreeSet;

/// What is to be done with one repository.
struct Order {
    /// Of the series. Empty for the objects.
    path: String,
    /// Empty if there is no repository.
    master_key: String,
    /// The snapshots that backups rely on.
    needed: BTreeSet<String>,
    percent: u8,
    prunes: bool,
}

impl Leader<'_> {
    /// Checks the repository that was handed over, and gives it back. An empty path is the objects.
    pub(super) async fn check(&self, path: &str) -> Result<(), Error> {
        match outcome(Box::pin(self.check_one(path)).await)? {
            Ok(()) => Ok(()),
            Err(error) => self.end_check(Some(error)).await,
        }
    }

    pub(super) async fn begin_check(&self) -> Result<(), Error> {
        let started = self.now();
        let written = self.write(|draft| {
            let total = draft.view.count(Series::RESOURCE, None) as u64 + 1;
            records::change(draft, ONLY, |state: &mut State| {
                let prunes = schedule::is_prune_due(state, self.setting.since, started);
                let asked = std::mem::take(&mut state.check_percent);
                let frees = std::mem::take(&mut state.must_free);
                if prunes {
                    state.pruned = started;
                }
                state.check.running = Some(Run {
                    serves: state.check.requested,
                    started,
                    total,
                    percent: asked.max(if prunes { UPKEEP_PERCENT } else { 0 }),
                    prunes: prunes || frees,
                    frees,
                    ..Run::default()
                });
            });
            Ok(())
        });
        written.await
    }

    async fn check_one(&self, path: &str) -> Result<(), Error> {
        let view = self.confirmed_view().await?;
        let is_ours = |run: &Run| run.current.as_deref() == Some(path);
        let Some(run) = records::state(&view).check.running.filter(is_ours) else {
            return Ok(());
        };
        let order = self.order(&view, &run, path);
        drop(view);
        if path.is_empty() {
            self.ensure_access_to_objects().await?;
            self.own_objects().await?;
        }
        let damage = self.check_and_prune(&order, &run).await?;
        if !damage.is_empty() {
            tracing::error!(claim = path, damage, "a repository is damaged");
        }
        let written = self.write(|draft| {
            if !path.is_empty() {
                records::change(draft, path, |it: &mut Series| it.damage = damage.clone());
            }
            records::change(draft, ONLY, |state: &mut State| {
                if path.is_empty() {
                    state.damage = damage.clone();
                }
                if let Some(run) = state.check.running.as_mut().filter(|run| is_ours(run)) {
                    (run.current, run.done) = (None, run.done + 1);
                    run.cursor = run.cursor.take().max(Some(path.to_owned()));
                }
            });
            Ok(())
        });
        written.await
    }

    /// Gives the damage of the repository, or nothing.
    async fn check_and_prune(&self, order: &Order, run: &Run) -> Result<String, Error> {
        if order.master_key.is_empty() {
            return Ok(String::new());
        }
        let repository = match self.open_checked(order).await {
            Err(error) if !error.is_general() => return Ok(stored(error)),
            checked => checked?,
        };
        self.fence_last_prune(&*repository, run).await?;
        if order.prunes {
            self.prune(&*repository, &order.needed, run).await?;
        }
        Ok(String::new())
    }

    async fn open_checked(&self, order: &Order) -> Result<Box<dyn Repository>, Error> {
        let repository = match order.path.as_str() {
            "" => self.open(catalog::OBJECTS, &order.master_key).await?,
            path => self.open_series(path, &order.master_key).await?,
        };
        let found = repository.list().await?.into_iter().map(|it| it.id);
        if let Some(missing) = order.needed.difference(&found.collect()).next() {
            return Err(Error::Refused(format!("snapshot {missing} is missing")));
        }
        repository.check(order.percent).await?;
        Ok(repository)
    }

    fn order(&self, view: &View, run: &Run, path: &str) -> Order {
        // Only a look at all data can show that known damage is gone.
        let percent = |damage: &str| if damage.is_empty() { run.percent } else { 100 };
        if path.is_empty() {
            let backups = records::backups(view).into_iter();
            return Order {
                path: String::new(),
                master_key: self.setting.master_key.clone(),
                needed: backups.map(|(_, backup)| backup.snapshot).collect(),
                percent: percent(&records::state(view).damage),
                prunes: run.prunes,
            };
        }
        let series: Series = records::get(view, path).unwrap_or_default();
        Order {
            path: path.to_owned(),
            needed: snapshots(&series.entries),
            percent: percent(&series.damage),
            prunes: run.prunes && !is_read(view, path),
            master_key: match series.is_removed {
                true => Default::default(),
                false => series.master_key,
            },
        }
    }

    pub(super) async fn end_check(&self, error: Option<String>) -> Result<(), Error> {
        let written = self.write(|draft| {
            let error = error.clone().unwrap_or_else(|| damage(draft.view));
            records::change(draft, ONLY, |state: &mut State| {
                let run = state.check.running.take().unwrap_or_default();
                state.check.served = run.serves;
                state.check.last = Some(Run { error, ..run });
            });
            Ok(())
        });
        written.await
    }
}

/// All known damage in one sentence, or nothing.
fn damage(view: &View) -> String {
    let objects = (catalog::OBJECTS.to_owned(), records::state(view).damage);
    let volumes = Series::all(view).map(|(path, it)| (catalog::repository_of(&path), it.damage));
    let mut damaged = (std::iter::once(objects).chain(volumes)).filter(|(_, why)| !why.is_empty());
    match (damaged.next(), damaged.count()) {
        (None, _) => String::new(),
        (Some((name, why)), 0) => format!("repository {name} is damaged: {why}"),
        (Some((name, why)), more) => {
            format!("repository {name} and {more} more are damaged: {why}")
        }
    }
}

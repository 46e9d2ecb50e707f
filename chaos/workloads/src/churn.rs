//! Objects that come, change and go, several in one transaction; watchers that follow them through
//! cut streams; lists read page by page.

mod follow;
mod pages;
mod rest;

use crate::limits::{
    CATCH_UP_PATIENCE, CHURNED_AT_ONCE, CHURNING, PACE_OF_FAILURE, STREAMS_WITH_CUTS,
};
use crate::objects::{Servers, Stop, body, options, outcome, target};
use crate::{Dot, DotEnd, Result};
use anyhow::Context as _;
use bytes::Bytes;
use follow::Front;
use pontoon_client::api::DeleteOptions;
use pontoon_client::messages::applied::Action;
use pontoon_client::{Client, ClientError};
use pontoon_history::ledger::{Change, Ledger, Unplaced};
use pontoon_history::paging::{self, List};
use pontoon_history::watch::{self, Scope, Stream};
use pontoon_history::{Anomaly, Moment, Outcome, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::time::Instant;

/// The namespace that is churned.
const NAMESPACE: &str = "churn";

/// Labels divide the objects by this.
const DIVISOR: u64 = 3;

/// The workload while it runs.
#[derive(Debug)]
pub struct Churn {
    start: Instant,
    count: AtomicU64,
    /// The greatest revision that a write was acknowledged with.
    latest: AtomicU64,
    /// The revision of the last write, which every watcher has to see, and when it was
    /// acknowledged.
    last: OnceLock<(u64, Instant)>,
    seen: Mutex<Seen>,
}

#[derive(Debug, Default)]
struct Seen {
    attempts: Vec<(u64, u64)>,
    changes: Vec<Change>,
    unplaced: Vec<Unplaced>,
    acknowledged: Vec<(Moment, u64)>,
    /// Revisions that a list of the past can ask for, each with the revision whose state it must show.
    pasts: Vec<(u64, u64)>,
    /// The revisions of changes that another of their transaction follows.
    inside: BTreeSet<u64>,
    streams: Vec<Stream>,
    lists: Vec<List>,
    writes: Vec<Dot>,
    reads: Vec<Dot>,
}

impl Seen {
    /// Takes in an acknowledged transaction, and the own revisions of its changes.
    fn committed(&mut self, revision: u64, own: &[u64]) {
        self.pasts.extend(own.iter().map(|at| (*at, revision)));
        let inside = own.iter().copied().filter(|at| *at < revision);
        self.inside.extend(inside.clone());
        // The revision before the last change stands for the state before the first.
        if let Some(first) = inside.min() {
            self.pasts.push((revision - 1, first - 1));
        }
    }
}

fn name(key: u64) -> String {
    format!("churn-{key}")
}

fn key(name: &str) -> Option<u64> {
    name.strip_prefix("churn-")?.parse().ok()
}

fn label(key: u64) -> String {
    format!("churn-{}", key % DIVISOR)
}

impl Churn {
    /// Nothing has happened yet.
    #[must_use]
    pub fn new(start: Instant) -> Self {
        Self {
            start,
            count: AtomicU64::new(1),
            latest: AtomicU64::new(0),
            last: OnceLock::new(),
            seen: Mutex::default(),
        }
    }

    /// Makes the namespace.
    ///
    /// # Errors
    /// When the servers do not.
    pub async fn prepare(servers: &Servers) -> anyhow::Result<()> {
        let namespace = format!(
            r#"{{"apiVersion": "v1", "kind": "Namespace", "metadata": {{"name": "{NAMESPACE}"}}}}"#
        );
        servers
            .client(0)?
            .apply(vec![Bytes::from(namespace)], "default", options())
            .await?;
        Ok(())
    }

    fn now(&self) -> Moment {
        Moment(u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// One client that writes, until told to stop.
    ///
    /// # Errors
    /// When it cannot be made.
    pub async fn writer(
        &self,
        servers: &Servers,
        process: u32,
        seed: u64,
        stop: &Stop,
    ) -> anyhow::Result<()> {
        let client = servers.client(process as usize)?;
        let mut random = StdRng::seed_from_u64(seed);
        while !stop.said() {
            let since = Instant::now();
            let from = self.now();
            let result = if random.random_ratio(1, 5) {
                self.delete(&client, random.random_range(0..CHURNING)).await
            } else {
                let keys: BTreeSet<u64> = (0..random.random_range(1..=CHURNED_AT_ONCE))
                    .map(|_| random.random_range(0..CHURNING))
                    .collect();
                self.write(&client, &keys).await.map(|_| ())
            };
            let end = match &result {
                Ok(()) => DotEnd::Done,
                Err(error) if error.is_not_found() || error.is_conflict() => DotEnd::Done,
                Err(error) => match outcome::<()>(error) {
                    Outcome::Failed(_) => DotEnd::Failed,
                    _ => DotEnd::Indeterminate,
                },
            };
            let to = self.now();
            self.seen().writes.push(Dot { from, to, end });
            stop.rest(since, result.is_err()).await;
        }
        Ok(())
    }

    /// Writes to all objects, when all is quiet again, until that is acknowledged: watchers end
    /// when they have seen it.
    ///
    /// # Errors
    /// When a client cannot be made, or no server acknowledges it.
    pub async fn close(&self, servers: &Servers) -> anyhow::Result<()> {
        let client = servers.moving_client(0)?;
        let since = Instant::now();
        loop {
            match self.write(&client, &(0..CHURNING).collect()).await {
                Ok(revision) => {
                    let _ = self.last.set((revision, Instant::now()));
                    return Ok(());
                }
                Err(error) if since.elapsed() > CATCH_UP_PATIENCE => {
                    let latest = self.latest.load(Ordering::SeqCst);
                    let _ = self.last.set((latest, Instant::now()));
                    return Err(error).context("the last write for watchers to see");
                }
                Err(_) => tokio::time::sleep(PACE_OF_FAILURE).await,
            }
        }
    }

    /// Deletes an object. The answer says which version that ended, not at which revision; a lost
    /// one nothing.
    async fn delete(&self, client: &Client, key: u64) -> std::result::Result<(), ClientError> {
        let after = self.latest.load(Ordering::SeqCst);
        let named = target(NAMESPACE, &name(key));
        let deleted = client.delete(named, DeleteOptions::default()).await;
        let unplaced = |after, exactly| Unplaced {
            key,
            value: None,
            after,
            exactly,
        };
        match deleted {
            Ok(objects) => {
                let ended = objects.iter().map(|object| unplaced(object.revision, true));
                self.seen().unplaced.extend(ended);
                Ok(())
            }
            Err(error) => {
                if is_unknown(&error) {
                    self.seen().unplaced.push(unplaced(after, false));
                }
                Err(error)
            }
        }
    }

    /// Writes to objects in one transaction; gives its revision.
    async fn write(
        &self,
        client: &Client,
        keys: &BTreeSet<u64>,
    ) -> std::result::Result<u64, ClientError> {
        let after = self.latest.load(Ordering::SeqCst);
        let value = self.count.fetch_add(1, Ordering::Relaxed);
        self.seen()
            .attempts
            .extend(keys.iter().map(|key| (*key, value)));
        let objects = keys.iter().map(|key| {
            body(
                NAMESPACE,
                &name(*key),
                &label(*key),
                &value.to_string(),
                None,
            )
        });
        let written = client.apply(objects.collect(), NAMESPACE, options()).await;
        let ended = self.now();
        let mut seen = self.seen();
        let response = match written {
            Ok(response) => response,
            Err(error) => {
                if is_unknown(&error) {
                    seen.unplaced.extend(keys.iter().map(|key| Unplaced {
                        key: *key,
                        value: Some(value),
                        after,
                        exactly: false,
                    }));
                }
                return Err(error);
            }
        };
        seen.acknowledged.push((ended, response.revision));
        let mut own = Vec::new();
        for applied in &response.results {
            let written = matches!(applied.action(), Action::Created | Action::Configured);
            if let Some(object) = applied.object.as_ref().filter(|_| written)
                && let Some(key) = key(&object.name)
            {
                own.push(object.revision);
                seen.changes.push(Change {
                    revision: object.revision,
                    key,
                    value: Some(value),
                });
            }
        }
        seen.committed(response.revision, &own);
        self.latest.fetch_max(response.revision, Ordering::SeqCst);
        Ok(response.revision)
    }

    /// One watcher of `scope`, until it has seen the last write.
    ///
    /// # Errors
    /// When it cannot be made.
    pub async fn watcher(
        &self,
        servers: &Servers,
        number: u32,
        scope: Scope,
        seed: u64,
    ) -> anyhow::Result<()> {
        follow::follow(self, servers, Front::Grpc, number, scope, seed).await
    }

    /// The same over REST, without bookmarks.
    ///
    /// # Errors
    /// When it cannot be made.
    #[doc(hidden)]
    pub async fn rest_watcher(
        &self,
        servers: &Servers,
        number: u32,
        scope: Scope,
        seed: u64,
    ) -> anyhow::Result<()> {
        follow::follow(self, servers, Front::Rest, number, scope, seed).await
    }

    /// One client that reads lists in pages, until told to stop.
    ///
    /// # Errors
    /// When it cannot be made.
    pub async fn lister(
        &self,
        servers: &Servers,
        number: u32,
        seed: u64,
        stop: &Stop,
    ) -> anyhow::Result<()> {
        pages::list(self, servers, number, seed, stop).await
    }

    /// The judgement on streams, and the one on lists.
    #[must_use]
    pub fn judge(self) -> [Result; 2] {
        let seen = self
            .seen
            .into_inner()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        let mut ledger = Ledger::default();
        for (key, value) in &seen.attempts {
            ledger.attempt(*key, *value);
        }
        for change in &seen.changes {
            ledger.learn(*change, "an acknowledged write");
        }
        for change in &seen.unplaced {
            ledger.learn_unplaced(*change);
        }
        // Both judgements rest on all that anybody saw.
        paging::learn(&mut ledger, &seen.lists);
        let mut followed = watch::check(&mut ledger, &seen.streams);
        let resumed_inside = |stream: &&Stream| seen.inside.contains(&stream.from);
        let cuts = seen.streams.iter().filter(resumed_inside).count();
        if cuts == 0 && seen.streams.len() >= STREAMS_WITH_CUTS {
            let story = "no stream resumed inside a transaction";
            followed = followed.and(Verdict::of(vec![Anomaly::new("watch-never-cut", story)]));
        }
        let events: usize = seen.streams.iter().map(|stream| stream.items.len()).sum();
        let listed = paging::check(&mut ledger, &seen.acknowledged, &seen.lists);
        let of = |end| seen.lists.iter().filter(|list| list.end == end).count();
        [
            Result {
                name: "watch",
                verdict: followed,
                figures: format!(
                    "{} streams, {cuts} of them resumed inside a transaction; {events} events and bookmarks",
                    seen.streams.len()
                ),
                dots: seen.writes,
                edn: None,
            },
            Result {
                name: "paging",
                verdict: listed,
                figures: format!(
                    "{} lists, {} complete, {} expired",
                    seen.lists.len(),
                    of(paging::End::Complete),
                    of(paging::End::Expired)
                ),
                dots: seen.reads,
                edn: None,
            },
        ]
    }
}

fn is_unknown(error: &ClientError) -> bool {
    matches!(outcome::<()>(error), Outcome::Indeterminate(_))
}

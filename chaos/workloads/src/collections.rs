//! Collections that only grow: the clients and the judgement of [`set`](crate::set) and
//! [`once`](crate::once). When one is full, all clients go on to the next.

use crate::objects::{Servers, Worker};
use crate::{Result, by_key, dots, record};
use pontoon_client::Client;
use pontoon_history::edn::{self, Edn};
use pontoon_history::set::Figures;
use pontoon_history::{Operation, Outcome, Recorder, Verdict};
use rand::RngExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// The calls of one kind of collection.
pub trait Collection: Edn + Copy {
    /// The workload's name.
    const NAME: &str;
    /// What the figures call the acknowledged elements.
    const ADDED: &str;
    /// The first element.
    const FIRST: u64;
    /// The elements of one collection.
    const SIZE: u64;
    /// Reads a whole collection.
    const READ: Self;
    /// Whether clients move between servers.
    const MOVES: bool;

    /// Adds an element.
    fn add(element: u64) -> Self;

    /// Sends the request for one collection.
    fn ask(self, client: &Client, key: u64) -> impl Future<Output = Outcome<Self::Answer>> + Send;

    /// Judges one collection.
    fn check(history: &[Operation<Self, Self::Answer>]) -> (Verdict, Figures);
}

/// The workload while it runs.
#[derive(Debug)]
pub struct Collections<C: Collection> {
    recorder: Recorder<C, C::Answer>,
    next: AtomicU64,
}

impl<C: Collection> Collections<C> {
    /// Nothing has happened yet.
    #[must_use]
    pub fn new(start: Instant) -> Self {
        Self {
            recorder: Recorder::new(start),
            next: AtomicU64::new(C::FIRST),
        }
    }

    /// One client, until told to stop.
    ///
    /// # Errors
    /// When it cannot be made, or the history is full.
    pub async fn client(self: Arc<Self>, worker: Worker) -> anyhow::Result<()> {
        let client = match C::MOVES {
            true => worker.moving_client()?,
            false => worker.client()?,
        };
        let mut random = worker.random();
        while !worker.stop.said() {
            let since = Instant::now();
            let (key, call) = if random.random_ratio(1, 5) {
                (self.next.load(Ordering::Relaxed) / C::SIZE, C::READ)
            } else {
                let element = self.next.fetch_add(1, Ordering::Relaxed);
                (element / C::SIZE, C::add(element))
            };
            let request = Box::pin(call.ask(&client, key));
            let failed = record(&self.recorder, worker.number, key, call, request).await?;
            worker.stop.rest(since, failed).await;
        }
        Ok(())
    }

    /// Reads every collection once through each server, when all is quiet again.
    ///
    /// # Errors
    /// As [`client`](Self::client).
    pub async fn read_all(&self, servers: &Servers) -> anyhow::Result<()> {
        for number in 0..servers.count() {
            let (client, process) = (servers.client(number)?, 1_000 + u32::try_from(number)?);
            for key in 0..=self.next.load(Ordering::Relaxed) / C::SIZE {
                let request = Box::pin(C::READ.ask(&client, key));
                record(&self.recorder, process, key, C::READ, request).await?;
            }
        }
        Ok(())
    }

    /// The judgement.
    #[must_use]
    pub fn judge(self) -> Result {
        let history = self.recorder.finish();
        let (shown, text) = (dots(&history), edn::write(&history));
        let mut verdict = Verdict::Valid;
        let (mut acknowledged, mut recovered, mut vanished) = (0, 0, 0);
        for own in by_key(history) {
            let (own, figures) = C::check(&own);
            verdict = verdict.and(own);
            acknowledged += figures.acknowledged;
            recovered += figures.recovered;
            vanished += figures.vanished;
        }
        Result {
            name: C::NAME,
            verdict,
            figures: format!(
                "{acknowledged} {}; of those with unknown outcome {recovered} are there and {vanished} are not",
                C::ADDED
            ),
            dots: shown,
            edn: Some(text),
        }
    }
}

//! ConfigMaps under names that the cluster chooses, made by clients that move between servers: a
//! request that reaches the store twice makes two of them.

use crate::limits::MADE_PER_BATCH;
use crate::objects::{Servers, Stop, number, options, outcome, target};
use crate::{Result, dots};
use bytes::Bytes;
use pontoon_client::Client;
use pontoon_client::api::Selection;
use pontoon_history::once::{Answer, Call, check};
use pontoon_history::{Operation, Outcome, Recorder, Verdict, edn};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

const NAMESPACE: &str = "default";

/// The workload while it runs.
#[derive(Debug)]
pub struct Once {
    recorder: Recorder<Call, Answer>,
    count: AtomicU64,
}

impl Once {
    /// Nothing has happened yet.
    #[must_use]
    pub fn new(start: Instant) -> Self {
        Self {
            recorder: Recorder::new(start),
            count: AtomicU64::new(1),
        }
    }

    /// One client, until told to stop.
    ///
    /// # Errors
    /// When it cannot be made, or the history is full.
    pub async fn client(
        &self,
        servers: &Servers,
        process: u32,
        seed: u64,
        stop: &Stop,
    ) -> anyhow::Result<()> {
        let client = servers.moving_client(process as usize)?;
        let mut random = StdRng::seed_from_u64(seed);
        while !stop.said() {
            let since = Instant::now();
            let (batch, call) = if random.random_ratio(1, 5) {
                let batch = self.count.load(Ordering::Relaxed) / MADE_PER_BATCH;
                (batch, Call::Read)
            } else {
                let token = self.count.fetch_add(1, Ordering::Relaxed);
                (token / MADE_PER_BATCH, Call::Make(token))
            };
            let failed = self.step(&client, process, batch, call).await?;
            stop.rest(since, failed).await;
        }
        Ok(())
    }

    /// Reads every batch once through each server, when all is quiet again.
    ///
    /// # Errors
    /// As [`client`](Self::client).
    pub async fn read_all(&self, servers: &Servers) -> anyhow::Result<()> {
        for number in 0..servers.count() {
            let client = servers.client(number)?;
            for batch in 0..=self.count.load(Ordering::Relaxed) / MADE_PER_BATCH {
                let process = 1_000 + u32::try_from(number)?;
                let _ = self.step(&client, process, batch, Call::Read).await?;
            }
        }
        Ok(())
    }

    async fn step(
        &self,
        client: &Client,
        process: u32,
        batch: u64,
        call: Call,
    ) -> anyhow::Result<bool> {
        let ticket = self.recorder.begin(process, batch, call)?;
        let result = ask(client, batch, call).await;
        let failed = !matches!(result, Outcome::Done(_));
        self.recorder.end(ticket, result);
        Ok(failed)
    }

    /// The judgement.
    #[must_use]
    pub fn judge(self) -> Result {
        let history = self.recorder.finish();
        let (shown, text) = (dots(&history), edn::write(&history));
        let mut batches: BTreeMap<u64, Vec<Operation<Call, Answer>>> = BTreeMap::new();
        for one in history {
            batches.entry(one.key).or_default().push(one);
        }
        let mut verdict = Verdict::Valid;
        let (mut acknowledged, mut recovered, mut vanished) = (0, 0, 0);
        for own in batches.values() {
            let (own, figures) = check(own);
            verdict = verdict.and(own);
            acknowledged += figures.acknowledged;
            recovered += figures.recovered;
            vanished += figures.vanished;
        }
        Result {
            name: "once",
            verdict,
            figures: format!(
                "{acknowledged} made; of those with unknown outcome {recovered} are there and {vanished} are not"
            ),
            dots: shown,
            edn: Some(text),
        }
    }
}

async fn ask(client: &Client, batch: u64, call: Call) -> Outcome<Answer> {
    let label = format!("once-{batch}");
    match call {
        Call::Read => {
            let selection = Selection {
                labels: format!("chaos={label}"),
                ..Selection::default()
            };
            match client.list(&target(NAMESPACE, ""), &selection).await {
                Ok(listing) => {
                    let mut tokens: Vec<u64> = listing.items.iter().map(number).collect();
                    tokens.sort_unstable();
                    Outcome::Done(Answer::Holds(tokens))
                }
                Err(error) => Outcome::Failed(error.to_string()),
            }
        }
        Call::Make(token) => {
            let json = json!({
                "apiVersion": "v1", "kind": "ConfigMap",
                "metadata": {"generateName": "once-", "labels": {"chaos": label}},
                "data": {"text": token.to_string()}
            });
            let json = Bytes::from(json.to_string());
            match client.create(target(NAMESPACE, ""), json, options()).await {
                Ok(_) => Outcome::Done(Answer::Made),
                Err(error) => outcome(&error),
            }
        }
    }
}

//! ConfigMaps under names that the cluster chooses, made by clients that move between servers: a
//! request that reaches the store twice makes two of them.

use crate::collections::{Collection, Collections};
use crate::limits::MADE_PER_BATCH;
use crate::objects::{labelled, number, options, outcome, target};
use bytes::Bytes;
use pontoon_client::Client;
use pontoon_history::once::{Answer, Call, History, check};
use pontoon_history::set::Figures;
use pontoon_history::{Outcome, Verdict};
use serde_json::json;

const NAMESPACE: &str = "default";

/// The workload while it runs.
pub type Once = Collections<Call>;

impl Collection for Call {
    const NAME: &str = "once";
    const ADDED: &str = "made";
    const FIRST: u64 = 1;
    const SIZE: u64 = MADE_PER_BATCH;
    const READ: Self = Self::Read;
    const MOVES: bool = true;

    fn add(element: u64) -> Self {
        Self::Make(element)
    }

    fn check(history: &History) -> (Verdict, Figures) {
        check(history)
    }

    async fn ask(self, client: &Client, batch: u64) -> Outcome<Answer> {
        let label = format!("once-{batch}");
        match self {
            Self::Read => match client.list(&target(NAMESPACE, ""), &labelled(&label)).await {
                Ok(listing) => {
                    let mut tokens: Vec<u64> = listing.items.iter().map(number).collect();
                    tokens.sort_unstable();
                    Outcome::Done(Answer::Holds(tokens))
                }
                Err(error) => Outcome::Failed(error.to_string()),
            },
            Self::Make(token) => {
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
}

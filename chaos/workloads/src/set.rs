//! Sets: each element a key of a ConfigMap, added by a patch.

use crate::collections::{Collection, Collections};
use crate::limits::ELEMENTS_PER_SET;
use crate::objects::{options, outcome, target};
use bytes::Bytes;
use pontoon_client::api::Patch;
use pontoon_client::{Client, ClientError};
use pontoon_history::set::{Answer, Call, Figures, History, check};
use pontoon_history::{Outcome, Verdict};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const NAMESPACE: &str = "default";

/// The workload while it runs.
pub type Set = Collections<Call>;

impl Collection for Call {
    const NAME: &str = "set";
    const ADDED: &str = "elements acknowledged";
    const FIRST: u64 = 0;
    const SIZE: u64 = ELEMENTS_PER_SET;
    const READ: Self = Self::Read;
    const MOVES: bool = false;

    fn add(element: u64) -> Self {
        Self::Add(element)
    }

    fn check(history: &History) -> (Verdict, Figures) {
        check(history)
    }

    async fn ask(self, client: &Client, set: u64) -> Outcome<Answer> {
        let name = format!("set-{set}");
        match self {
            Self::Read => match client.get(target(NAMESPACE, &name), 0).await {
                Ok(object) => {
                    let value: Value = serde_json::from_slice(&object.json).unwrap_or_default();
                    let names = value["data"]
                        .as_object()
                        .into_iter()
                        .flat_map(|data| data.keys());
                    let elements =
                        names.filter_map(|name| name.strip_prefix("element-")?.parse().ok());
                    Outcome::Done(Answer::Holds(elements.collect()))
                }
                Err(error) if error.is_not_found() => Outcome::Done(Answer::Holds(BTreeSet::new())),
                Err(error) => Outcome::Failed(error.to_string()),
            },
            Self::Add(element) => {
                let data = json!({format!("element-{element}"): ""});
                let patch = Patch::Merge(Bytes::from(json!({"data": data}).to_string()));
                let (named, all) = (target(NAMESPACE, &name), target(NAMESPACE, ""));
                let mut written = client.patch(named, patch, options()).await;
                if written.as_ref().is_err_and(ClientError::is_not_found) {
                    let json = json!({
                        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name},
                        "data": data
                    });
                    written = client.create(all, json.to_string().into(), options()).await;
                }
                match written {
                    Ok(_) => Outcome::Done(Answer::Added),
                    Err(error) => outcome(&error),
                }
            }
        }
    }
}

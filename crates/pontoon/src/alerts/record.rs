//! The ConfigMap that tells the next leader what was sent, and `why` what could not be.

use super::Alerts;
use k8s_openapi::api::core::v1::ConfigMap;
use pontoon_api::Part;
use pontoon_diagnosis::alerts::{FAILURE, Key, NAME, NAMESPACE};
use pontoon_objects::{Catalogue, Origin, Request, Start, Target, User};
use pontoon_state::Replica as _;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const OPEN: &str = "open";
const REACHED: &str = "reached";

pub(super) struct Record {
    server: Alerts,
    /// The faults that were told, and whose end was not.
    pub(super) open: BTreeSet<Key>,
    /// The version of the settings with which a message last arrived.
    reached: String,
    failure: String,
}

impl Record {
    pub(super) fn read(server: Alerts) -> Self {
        let stored = server.stored("configmaps");
        let data = stored.and_then(|it| serde_json::from_value::<ConfigMap>(it).ok()?.data);
        let mut data = data.unwrap_or_default();
        let [open, reached, failure] =
            [OPEN, REACHED, FAILURE].map(|key| data.remove(key).unwrap_or_default());
        // If somebody has spoiled the list, its faults are told again.
        let open = serde_json::from_str(&open).unwrap_or_default();
        Self {
            server,
            open,
            reached,
            failure,
        }
    }

    pub(super) fn has_reached(&self, version: &str) -> bool {
        self.reached == version
    }

    pub(super) async fn reached(&mut self, version: &str) {
        version.clone_into(&mut self.reached);
        self.save().await;
    }

    pub(super) async fn told(&mut self, key: &Key, is_firing: bool) {
        match is_firing {
            true => self.open.insert(key.clone()),
            false => self.open.remove(key),
        };
        self.save().await;
    }

    pub(super) async fn fail(&mut self, error: &anyhow::Error) {
        let failure = error.to_string();
        if failure != self.failure {
            tracing::warn!(%failure, "alerts are not delivered");
            self.failure = failure;
            self.save().await;
        }
    }

    pub(super) async fn recover(&mut self) {
        if !std::mem::take(&mut self.failure).is_empty() {
            self.save().await;
        }
    }

    pub(super) async fn remove(&self) {
        self.write(None).await;
    }

    async fn save(&self) {
        let data = json!({OPEN: json!(self.open).to_string(), REACHED: self.reached, FAILURE: self.failure});
        let metadata = json!({"namespace": NAMESPACE, "name": NAME});
        let object =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
        self.write(Some(object)).await;
    }

    /// A store that takes no write, as with a full disk, must not hold up the alert about it.
    async fn write(&self, object: Option<Value>) {
        let Alerts { replica, world, .. } = &self.server;
        let kind = Catalogue::of(&replica.view()).by_kind("v1", "ConfigMap");
        let target = Target::new(kind.expect("the kind is built in"), NAMESPACE, NAME);
        let request = Request::new(User::controller("alerts"), Origin::Controller, world);
        let written = replica.write(request, Start::Local, |draft| {
            let is_stored = draft.view.get(&target.key()).is_some();
            let current = is_stored.then(|| draft.current(&target)).transpose()?;
            match (current, object.clone()) {
                (None, Some(object)) => _ = draft.create(&target, object)?,
                (Some(current), Some(object)) => {
                    _ = draft.update(&target, &current, object, Part::Main)?
                }
                (Some(current), None) => draft.remove(current.object),
                (None, None) => {}
            }
            Ok(())
        });
        if let Err(error) = written.await {
            tracing::warn!(%error, "what alerts were sent is not recorded");
        }
    }
}

//! Jobs, a CronJob, a DaemonSet and a StatefulSet with volumes, changed while servers die.
//!
//! Never two pods where there must be one, no work done again that had succeeded, no claim bound
//! twice, and no claim or volume deleted in use. When the faults are over, everything completes.

mod holds;
mod manifests;

use crate::limits::{DEPLOYMENT_PACE, PACE_OF_FAILURE, SETTLE_LOOK, SETTLE_PATIENCE};
use crate::objects::{Servers, Stop, options, outcome};
use crate::{Result, dots, witness};
use holds::Holds;
use manifests::{COMPLETIONS, template};
use pontoon_client::api::{Patch, Selection};
use pontoon_client::messages::Target;
use pontoon_client::{Client, ClientError, DeleteOptions};
use pontoon_history::{Anomaly, Outcome, Recorder, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

const NAMESPACE: &str = "controlled";

/// The workload while it runs.
#[derive(Debug)]
pub struct Controllers {
    calls: Recorder<(), ()>,
    found: Mutex<Found>,
}

#[derive(Debug, Default)]
struct Found {
    holds: Holds,
    anomalies: Vec<Anomaly>,
}

fn target(group: &str, resource: &str, name: &str) -> Target {
    let namespace = if matches!(resource, "nodes" | "persistentvolumes") {
        ""
    } else {
        NAMESPACE
    };
    Target {
        group: group.to_owned(),
        resource: resource.to_owned(),
        ..crate::objects::target(namespace, name)
    }
}

impl Controllers {
    /// Nothing has happened yet.
    #[must_use]
    pub fn new(start: Instant) -> Self {
        Self {
            calls: Recorder::new(start),
            found: Mutex::default(),
        }
    }

    fn found(&self) -> MutexGuard<'_, Found> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the namespace and what stays in it.
    ///
    /// # Errors
    /// When the servers do not.
    pub async fn prepare(servers: &Servers) -> anyhow::Result<()> {
        let client = servers.client(0)?;
        // Hollow nodes can make volumes, but do not offer it.
        let label = json!({"metadata": {"labels": {"pontoon/local-volumes": "true"}}});
        for node in client
            .list(&target("", "nodes", ""), &Selection::default())
            .await?
            .items
        {
            let patch = Patch::Merge(label.to_string().into());
            client
                .patch(target("", "nodes", &node.name), patch, options())
                .await?;
        }
        client
            .apply(manifests::standing(), NAMESPACE, options())
            .await?;
        Ok(())
    }

    /// Changes something now and then, and checks the counts of Jobs in between, until told to stop.
    ///
    /// # Errors
    /// When its client cannot be made, or the history is full.
    pub async fn operator(&self, servers: &Servers, seed: u64, stop: &Stop) -> anyhow::Result<()> {
        let client = servers.moving_client(0)?;
        let mut random = StdRng::seed_from_u64(seed);
        let (mut due, mut number) = (Instant::now(), 0);
        while !stop.said() {
            let ticket = self.calls.begin(0, 0, ())?;
            let done = if due <= Instant::now() {
                number += 1;
                let since = Instant::now();
                let done = change(&client, number, &mut random).await;
                // A change causes dozens of writes. Slow servers must have time for other workloads.
                let pause = (since.elapsed() * 30).clamp(DEPLOYMENT_PACE, DEPLOYMENT_PACE * 4);
                due = Instant::now() + pause.mul_f64(random.random_range(0.1..1.0));
                done
            } else {
                self.check_counts(&client).await
            };
            self.calls.end(
                ticket,
                done.map_or_else(|error| outcome(&error), Outcome::Done),
            );
            tokio::time::sleep(PACE_OF_FAILURE / 2).await;
        }
        Ok(())
    }

    async fn check_counts(&self, client: &Client) -> std::result::Result<(), ClientError> {
        for job in list(client, "batch", "jobs").await? {
            let (name, status) = (&job["metadata"]["name"], &job["status"]);
            let succeeded = status["succeeded"].as_u64().unwrap_or(0);
            let too_few = succeeded < COMPLETIONS && !status["completionTime"].is_null();
            if succeeded > COMPLETIONS || too_few {
                self.found()
                    .anomalies
                    .push(Anomaly::new("miscounted", format!("{name}: {status}")));
            }
        }
        Ok(())
    }

    /// Watches pods, claims and volumes, until told to stop.
    ///
    /// # Errors
    /// When its clients cannot be made, or it has seen too much.
    pub async fn witness(&self, servers: &Servers, seed: u64, stop: &Stop) -> anyhow::Result<()> {
        let watch = |resource: &str| {
            witness::watch(target("", resource, ""), servers, seed, stop, |seen| {
                self.found().holds.take(&seen)
            })
        };
        tokio::try_join!(
            watch("pods"),
            watch("persistentvolumeclaims"),
            watch("persistentvolumes")
        )?;
        Ok(())
    }

    /// Waits until all Jobs are complete and both sets are rolled out.
    ///
    /// # Errors
    /// When a client cannot be made.
    pub async fn await_completion(&self, servers: &Servers) -> anyhow::Result<()> {
        let (client, since) = (servers.moving_client(0)?, Instant::now());
        while let Err(error) = is_complete(&client).await {
            if since.elapsed() > SETTLE_PATIENCE {
                self.found()
                    .anomalies
                    .push(Anomaly::new("unsettled", format!("{error:#}")));
                break;
            }
            tokio::time::sleep(SETTLE_LOOK).await;
        }
        Ok(())
    }

    /// The judgement.
    #[must_use]
    pub fn judge(self) -> Result {
        let found = self
            .found
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner);
        let holdings = found.holds.holdings;
        let [jobs, cron, daemons, volumes] =
            ["job ", "cron ", "daemon ", "volume "].map(|kind| holdings.holders(kind));
        let figures = format!(
            "{jobs} pods of Jobs, {cron} of the CronJob, {daemons} of the DaemonSet; {volumes} volumes"
        );
        let mut verdict = holdings.check().and(Verdict::of(found.anomalies));
        if daemons == 0 || volumes == 0 {
            verdict = verdict.and(Verdict::Unknown(format!("too little was seen: {figures}")));
        }
        Result {
            name: "controllers",
            verdict,
            figures,
            dots: dots(&self.calls.finish()),
            edn: None,
        }
    }
}

/// One thing that people do.
async fn change(
    client: &Client,
    number: u64,
    random: &mut StdRng,
) -> std::result::Result<(), ClientError> {
    let (resource, name, spec) = match random.random_range(0..8) {
        0 => (
            "daemonsets",
            "daemon",
            json!({"template": template("daemon", number)}),
        ),
        1 => (
            "statefulsets",
            "db",
            json!({"template": template("db", number)}),
        ),
        2 | 3 => (
            "statefulsets",
            "db",
            json!({"replicas": random.random_range(1..=4)}),
        ),
        4 => {
            let claim = target("", "persistentvolumeclaims", "data-db-1");
            return client
                .delete(claim, DeleteOptions::default())
                .await
                .map(drop);
        }
        _ => {
            let jobs = target("batch", "jobs", "");
            return client
                .create(jobs, manifests::job(number), options())
                .await
                .map(drop);
        }
    };
    let patch = Patch::Merge(json!({"spec": spec}).to_string().into());
    client
        .patch(target("apps", resource, name), patch, options())
        .await
        .map(drop)
}

async fn list(
    client: &Client,
    group: &str,
    resource: &str,
) -> std::result::Result<Vec<Value>, ClientError> {
    let listing = client
        .list(&target(group, resource, ""), &Selection::default())
        .await?;
    let values = listing
        .items
        .iter()
        .map(|object| serde_json::from_slice(&object.json).unwrap_or_default());
    Ok(values.collect())
}

async fn is_complete(client: &Client) -> anyhow::Result<()> {
    let counts = [
        ("batch", "jobs", "/spec/completions", &["succeeded"][..]),
        (
            "apps",
            "statefulsets",
            "/spec/replicas",
            &["replicas", "readyReplicas", "updatedReplicas"],
        ),
        (
            "apps",
            "daemonsets",
            "/status/desiredNumberScheduled",
            &["numberReady", "updatedNumberScheduled"],
        ),
    ];
    for (group, resource, wanted, fields) in counts {
        for object in list(client, group, resource).await? {
            let (metadata, status) = (&object["metadata"], &object["status"]);
            let is_seen =
                group == "batch" || status["observedGeneration"] == metadata["generation"];
            let is_reached = fields
                .iter()
                .all(|field| object.pointer(wanted) == Some(&status[field]));
            anyhow::ensure!(is_seen && is_reached, "{}: {status}", metadata["name"]);
        }
    }
    Ok(())
}

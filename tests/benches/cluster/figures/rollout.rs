//! Three servers and 1,000 hollow nodes, on which all Deployments of [`scale`](super::scale) get new pods.

use super::hollow::{Hollow, PATIENCE};
use super::scale::{NAMESPACES, REPLICAS, fill};
use crate::figures::Effort;
use crate::report::{Figure, Report, Unit};
use crate::server::Server;
use crate::usage::megabytes;
use anyhow::{Result, ensure};
use http::Method;
use k8s_openapi::api::apps::v1::Deployment;
use pontoon_client::target;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const SERVERS: usize = 3;

/// A write that takes longer waits for the dead leader, and the client sends another.
const WRITE_TIMEOUT: Duration = Duration::from_millis(500);

/// The leader dies when all Deployments have their new template.
pub async fn fail_over(effort: Effort, report: &mut Report) -> Result<()> {
    let nodes = effort.of(1_000);
    let mut hollow = Hollow::start_with(SERVERS, nodes).await?;
    fill(&hollow, nodes).await?;
    let began = Instant::now();
    change_all(hollow.server(), nodes, 2).await?;
    let leader = hollow.members.leader().await?;
    hollow.asked = (leader + 1) % SERVERS;
    hollow.members.servers[leader].kill();
    let pause = first_write(hollow.server()).await?;
    let name = |what: &str| format!("{nodes} nodes, the leader killed in a rollout: {what}");
    report.add(&Figure::once(name("writes again"), pause).aim(2_000.0));
    rolled_out(&hollow, nodes, 2).await?;
    report.add(&Figure::once(name("the rollout"), began.elapsed()));
    Ok(())
}

/// Rollouts follow each other for an hour. Memory is read after each.
pub async fn churn(effort: Effort, report: &mut Report) -> Result<()> {
    let nodes = effort.of(1_000);
    let hollow = Hollow::start_with(SERVERS, nodes).await?;
    fill(&hollow, nodes).await?;
    let (began, mut generation) = (Instant::now(), 1);
    while began.elapsed() < 12 * effort.overload {
        generation += 1;
        change_all(hollow.server(), nodes, generation).await?;
        rolled_out(&hollow, nodes, generation).await?;
        let mut largest = 0.0_f64;
        for pid in hollow.members.pids() {
            largest = largest.max(megabytes(pid, "VmRSS")?);
        }
        let seconds = began.elapsed().as_secs();
        let name = format!("{nodes} nodes, {seconds} s of rollouts: the largest server");
        report.add(&Figure::one(name, Unit::Megabytes, largest));
    }
    Ok(())
}

async fn change_all(server: &Server, count: usize, generation: u64) -> Result<()> {
    let mut rest = server.rest().await?;
    for number in 0..count {
        let team = number % NAMESPACES;
        let path = format!("/apis/apps/v1/namespaces/team-{team}/deployments/app-{number}");
        let mut deployment: Value = serde_json::from_slice(&rest.get(&path).await?)?;
        deployment["metadata"]["resourceVersion"].take();
        // Old ReplicaSets are objects that users ask for, and no leak.
        deployment["spec"]["revisionHistoryLimit"] = 1.into();
        let annotations = json!({"generation": generation.to_string()});
        deployment["spec"]["template"]["metadata"]["annotations"] = annotations;
        (rest.call(Method::PUT, &path, deployment.to_string().into())).await?;
    }
    Ok(())
}

async fn rolled_out(hollow: &Hollow, count: usize, generation: u64) -> Result<()> {
    let is_done = |it: &Value| {
        let counts = ["replicas", "updatedReplicas", "availableReplicas"];
        let spec = &it["spec"]["template"]["metadata"]["annotations"];
        spec["generation"].as_str() == Some(&generation.to_string())
            && it["status"]["observedGeneration"] == it["metadata"]["generation"]
            && counts.iter().all(|count| it["status"][count] == REPLICAS)
    };
    (hollow.wait(&target::collection::<Deployment>(""), count, is_done)).await
}

async fn first_write(server: &Server) -> Result<Duration> {
    let began = Instant::now();
    let map = json!({"metadata": {"generateName": "first-"}}).to_string();
    loop {
        let mut rest = server.rest().await?;
        let write = rest.post("/api/v1/namespaces/default/configmaps", map.clone().into());
        if let Ok(Ok(_)) = tokio::time::timeout(WRITE_TIMEOUT, write).await {
            return Ok(began.elapsed());
        }
        ensure!(began.elapsed() < PATIENCE, "no write succeeds");
    }
}

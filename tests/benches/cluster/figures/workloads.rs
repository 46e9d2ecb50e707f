//! Jobs, StatefulSets and a DaemonSet beside Deployments of as many pods, on hollow nodes with agents.
//!
//! Time runs from sending the objects until a watcher has seen each of them complete or ready.

use super::hollow::Hollow;
use super::objects;
use crate::figures::Effort;
use crate::report::{Figure, Report};
use anyhow::Result;
use k8s_openapi::api::{apps::v1 as apps, batch::v1::Job};
use pontoon_client::target;
use serde_json::{Value, json};

/// Pods of one StatefulSet, which start one after the other, and of the Deployment beside it.
const REPLICAS: usize = 10;

pub async fn measure(effort: Effort, report: &mut Report) -> Result<()> {
    let (sets, jobs, nodes) = (effort.of(100), effort.of(10_000), effort.of(120));
    let hollow = Hollow::start(nodes).await?;
    for (kind, target) in [
        (
            "StatefulSet",
            target::collection::<apps::StatefulSet>(objects::NAMESPACE),
        ),
        (
            "Deployment",
            target::collection::<apps::Deployment>(objects::NAMESPACE),
        ),
    ] {
        let all = (0..sets).map(|at| set(kind, at, Some(REPLICAS))).collect();
        let took = hollow.run(all, &target, "readyReplicas", REPLICAS).await?;
        let name = format!("{sets} {kind}s of {REPLICAS} pods, until ready");
        report.add(&Figure::once(name, took));
    }
    let target = target::collection::<Job>(objects::NAMESPACE);
    let all = (0..jobs).map(|at| batch("Job", at, &job_spec())).collect();
    let took = hollow.run(all, &target, "succeeded", 1).await?;
    let name = format!("{jobs} Jobs, until complete");
    report.add(&Figure::once(name, took));
    drop(hollow);

    let hollow = Hollow::start(nodes).await?;
    let all = (0..jobs).map(|at| set("Deployment", at, Some(1))).collect();
    let deployments = target::collection::<apps::Deployment>(objects::NAMESPACE);
    let took = hollow.run(all, &deployments, "readyReplicas", 1).await?;
    let name = format!("{jobs} Deployments of one pod, until ready");
    report.add(&Figure::once(name, took));
    drop(hollow);

    let (hollow, crons) = (Hollow::start(nodes).await?, effort.of(1_000));
    let minute = (jiff::Timestamp::now().as_second() + 65) / 60;
    let spec = json!({"schedule": format!("{} * * * *", minute % 60), "jobTemplate": {"spec": job_spec()}});
    let all = (0..crons).map(|at| batch("CronJob", at, &spec)).collect();
    hollow.run(all, &target, "succeeded", 1).await?;
    let took = jiff::Timestamp::now().duration_since(jiff::Timestamp::from_second(minute * 60)?);
    let name = format!("{crons} CronJobs, from their minute until complete");
    report.add(&Figure::once(name, took.try_into()?));
    Ok(())
}

pub async fn daemons(effort: Effort, report: &mut Report) -> Result<()> {
    let nodes = effort.of(5_000);
    let hollow = Hollow::start(nodes).await?;
    let target = target::collection::<apps::DaemonSet>(objects::NAMESPACE);
    let all = vec![set("DaemonSet", 0, None)];
    let took = hollow.run(all, &target, "numberReady", nodes).await?;
    let name = format!("a DaemonSet on {nodes} nodes, until ready");
    report.add(&Figure::once(name, took));
    let target = target::collection::<apps::Deployment>(objects::NAMESPACE);
    let all = vec![set("Deployment", 0, Some(nodes))];
    let took = hollow.run(all, &target, "readyReplicas", nodes).await?;
    let name = format!("a Deployment of {nodes} pods on them, until ready");
    report.add(&Figure::once(name, took));
    Ok(())
}

fn set(kind: &str, number: usize, replicas: Option<usize>) -> Value {
    let name = format!("{}-{number}", kind.to_lowercase());
    let mut spec = json!({
        "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "main", "image": "played"}]}}
    });
    if let Some(replicas) = replicas {
        spec["replicas"] = replicas.into();
    }
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn job_spec() -> Value {
    let containers = json!([{"name": "main", "image": "played", "command": ["exit", "0"]}]);
    json!({"template": {"spec": {"restartPolicy": "Never", "containers": containers}}})
}

fn batch(kind: &str, number: usize, spec: &Value) -> Value {
    json!({"apiVersion": "batch/v1", "kind": kind, "metadata": {"name": format!("work-{number}")}, "spec": spec})
}

//! The objects of the workload.

use super::NAMESPACE;
use bytes::Bytes;
use serde_json::{Value, json};

/// The indexes of each Job.
pub(super) const COMPLETIONS: u64 = 3;

pub(super) fn template(app: &str, version: u64) -> Value {
    json!({
        "metadata": {"labels": {"app": app}},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [{"name": "main", "image": format!("played:{version}")}]}
    })
}

fn job_spec(app: &str) -> Value {
    let mut template = template(app, 0);
    template["spec"]["restartPolicy"] = json!("Never");
    template["spec"]["containers"][0]["command"] = json!(["exit", "0", "1"]);
    json!({
        "completionMode": "Indexed", "completions": COMPLETIONS, "parallelism": 2,
        "podReplacementPolicy": "Failed", "backoffLimit": 100, "ttlSecondsAfterFinished": 3,
        "template": template
    })
}

pub(super) fn job(number: u64) -> Bytes {
    let job = json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": format!("job-{number}"), "labels": {"app": "job"}},
        "spec": job_spec("job")
    });
    job.to_string().into()
}

/// What exists from the beginning.
pub(super) fn standing() -> Vec<Bytes> {
    let objects = [
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}),
        json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "plain"},
            "provisioner": "local.pontoon", "volumeBindingMode": "WaitForFirstConsumer",
            "parameters": {"enforceSize": "false"}
        }),
        json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"},
            "spec": {
                "replicas": 2, "selector": {"matchLabels": {"app": "db"}}, "template": template("db", 0),
                "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"},
                "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {
                    "storageClassName": "plain", "accessModes": ["ReadWriteOnce"],
                    "resources": {"requests": {"storage": "1Mi"}}
                }}]
            }
        }),
        json!({
            "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "daemon"},
            "spec": {"selector": {"matchLabels": {"app": "daemon"}}, "template": template("daemon", 0)}
        }),
        json!({
            "apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "cron"},
            "spec": {"schedule": "* * * * *", "jobTemplate": {"spec": job_spec("cron")}}
        }),
    ];
    objects
        .iter()
        .map(|object| object.to_string().into())
        .collect()
}

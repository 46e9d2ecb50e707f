//! What a project's workloads in the cluster mean for its next version.

use crate::Manifests;
use crate::node::Result;
use crate::render::{HOSTNAME_LABEL, SERVICE_LABEL};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Begins the names of built images. No registry can have this host (RFC 6761).
pub(crate) const BUILT: &str = "compose.invalid/";

fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object
        .pointer(pointer)
        .and_then(Value::as_str)
        .unwrap_or_default()
}

fn list<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object
        .pointer(pointer)
        .and_then(Value::as_array)
        .map_or(&[], Vec::as_slice)
}

fn service(workload: &Value) -> Option<&str> {
    workload.pointer("/spec/template/metadata/labels")?[SERVICE_LABEL].as_str()
}

/// The built images that workloads run, for [`crate::Target::images`] where nothing is built.
#[must_use]
pub fn built_images(running: &[Value]) -> BTreeMap<String, String> {
    let mut running = Vec::from_iter(running);
    running.sort_by_key(|it| text(it, "/metadata/creationTimestamp"));
    let built = |it: &Value| {
        let image = text(it, "/spec/template/spec/containers/0/image");
        image
            .starts_with(BUILT)
            .then_some((service(it)?.to_owned(), image.to_owned()))
    };
    running.into_iter().filter_map(built).collect()
}

/// Where each volume of a workload keeps its data; `None` for one that keeps none.
fn homes(workload: &Value) -> BTreeMap<&str, Option<String>> {
    let selector = workload.pointer("/spec/template/spec/nodeSelector");
    let node = selector.and_then(|it| it[HOSTNAME_LABEL].as_str());
    let mounts = list(workload, "/spec/template/spec/containers/0/volumeMounts");
    let home = |volume: &Value| match (
        text(volume, "/hostPath/path"),
        text(volume, "/persistentVolumeClaim/claimName"),
    ) {
        ("", "") => None,
        ("", claim) => Some(format!("the claim {claim}")),
        (path, _) => Some(format!("{path} on the node {}", node?)),
    };
    let is_written = |volume: &&Value| {
        mounts
            .iter()
            .any(|it| it["name"] == volume["name"] && it["readOnly"] != true)
    };
    let volumes = list(workload, "/spec/template/spec/volumes").iter();
    volumes
        .filter(is_written)
        .map(|it| (text(it, "/name"), home(it)))
        .collect()
}

impl Manifests {
    /// Makes these objects the successors of the project's workloads. An earlier Job that has not
    /// ended is suspended, because it would run beside the new one or keep it from starting.
    ///
    /// # Errors
    /// When the same mount would lead to other data, as from another directory or machine.
    pub fn succeed(&mut self, running: &[Value]) -> Result<()> {
        for old in running {
            let same = |it: &&(Value, _)| service(old).is_some() && service(&it.0) == service(old);
            let Some((new, at)) = self.objects.iter().find(same) else {
                continue;
            };
            let [kind, name, namespace] =
                ["/kind", "/metadata/name", "/metadata/namespace"].map(|it| text(old, it));
            let next = homes(new);
            for (volume, home) in homes(old) {
                if next.get(volume).is_some_and(|it| *it != home)
                    && let Some(home) = home
                {
                    return Err(at.says(format!(
                        "{name} has its data in {home}, and would start without it. Apply the file from where it was applied before, \
                         or move the data and run: pontoon delete -n {namespace} {}/{name}", kind.to_lowercase())));
                }
            }
            let has_stopped = list(old, "/status/conditions")
                .iter()
                .any(|it| it["status"] == "True");
            if kind == "Job" && !has_stopped && self.find(kind, name).is_none() {
                let metadata = json!({"name": name, "namespace": namespace, "labels": old.pointer("/metadata/labels")});
                let mut job = json!({"apiVersion": "batch/v1", "kind": kind, "metadata": metadata, "spec": old["spec"]});
                job["spec"]["suspend"] = json!(true);
                without_generated(&mut job["spec"]);
                self.objects.push((job, at.clone()));
            }
        }
        Ok(())
    }
}

/// Leaves to the server what it has added to a Job. A later apply would try to remove it.
fn without_generated(spec: &mut Value) {
    if let Some(Value::Object(labels)) = spec.pointer_mut("/template/metadata/labels") {
        labels.retain(|key, _| key.contains("compose.pontoon/"));
    }
    if let Value::Object(spec) = spec {
        spec.retain(|key, _| {
            matches!(
                key.as_str(),
                "template" | "suspend" | "backoffLimit" | "completions" | "parallelism"
            )
        });
    }
}

//! Warns of fields that the built-in runtime of a pod cannot honour, before the pod is placed.
//!
//! The runtime of a pod without a RuntimeClass depends on its node, which then reports the same.

use super::pod_security::pod_in;
use crate::json::items;
use crate::{Review, Stop};
use k8s_openapi::api::node::v1::RuntimeClass;
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) fn validate(review: &Review<'_>, object: Option<&Value>) -> Result<(), Stop> {
    if let Some(pod) = object.and_then(|object| pod_in(review, object))
        && let Some(name) = pod["spec"]["runtimeClassName"].as_str()
        && let Some(class) = super::pods::settings::<RuntimeClass>(review, "", name)?
        && let Some(runtime) = class["handler"].as_str()
    {
        let spec = &pod["spec"];
        let devices = devices(spec);
        let lists = ["initContainers", "containers", "ephemeralContainers"];
        for container in lists.iter().flat_map(|list| items(&spec[list])) {
            for (field, outcome) in unheeded(runtime, spec, &devices, container) {
                review.warn(format!(
                    "container {}: the {runtime} runtime cannot honour {field}; {outcome}",
                    container["name"]
                ));
            }
        }
    }
    Ok(())
}

/// Each field with what happens instead.
fn unheeded(
    runtime: &str,
    spec: &Value,
    devices: &BTreeSet<Option<&str>>,
    container: &Value,
) -> impl Iterator<Item = (&'static str, &'static str)> + use<> {
    let (is_process, is_host) = (runtime == "process", container["image"] == "host");
    let is_daemon = matches!(runtime, "containerd" | "docker");
    let is_recursive = |mount: &Value| mount["recursiveReadOnly"] == "Enabled";
    let is_read_only_device =
        |mount: &Value| mount["readOnly"] == true && devices.contains(&mount["name"].as_str());
    [
        (
            is_host && is_daemon,
            "image: host",
            "the container does not start. Use runtimeClassName: process",
        ),
        (
            spec["hostUsers"] == false && (is_daemon || (is_process && is_host)),
            "hostUsers: false",
            "the container does not start. Use an image with runtimeClassName: process",
        ),
        (
            runtime == "docker" && items(&container["volumeMounts"]).any(is_recursive),
            "recursiveReadOnly: Enabled",
            "the container does not start. Use another runtime",
        ),
        (
            is_process && is_host && items(&container["volumeMounts"]).any(is_read_only_device),
            "readOnly in the mount of a device",
            "the container can write to the device",
        ),
    ]
    .into_iter()
    .filter_map(|(applies, field, outcome)| applies.then_some((field, outcome)))
}

/// The names of the volumes that are devices.
fn devices(spec: &Value) -> BTreeSet<Option<&str>> {
    let is_device = |volume: &&Value| {
        matches!(
            volume["hostPath"]["type"].as_str(),
            Some("CharDevice" | "BlockDevice")
        )
    };
    let devices = items(&spec["volumes"]).filter(is_device);
    devices.map(|device| device["name"].as_str()).collect()
}

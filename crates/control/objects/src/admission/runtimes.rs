//! Warns of fields that the built-in runtime of a pod cannot honour, before the pod is placed.
//!
//! The runtime of a pod without a RuntimeClass depends on its node, which then reports the same.

use super::pod_view::{ContainerView, PodView};
use crate::{Review, Stop};
use k8s_openapi::api::core::v1::{PodSpec, Volume, VolumeMount};
use k8s_openapi::api::node::v1::RuntimeClass;
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    if let Some(pod) = PodView::written(review)?
        && let Some(name) = &pod.spec.runtime_class_name
        && let Some(class) = review.find_as::<RuntimeClass>("", name)?
    {
        let (runtime, devices) = (&class.handler, devices(pod.spec));
        for container in pod.containers() {
            for (field, outcome) in unheeded(runtime, pod.spec, &devices, &container) {
                review.warn(format!(
                    "container {:?}: the {runtime} runtime cannot honour {field}; {outcome}",
                    container.name
                ));
            }
        }
    }
    Ok(())
}

/// Each field with what happens instead.
fn unheeded(
    runtime: &str,
    spec: &PodSpec,
    devices: &BTreeSet<&str>,
    container: &ContainerView<'_>,
) -> impl Iterator<Item = (&'static str, &'static str)> + use<> {
    let (is_process, is_host) = (runtime == "process", container.image == Some("host"));
    let is_daemon = matches!(runtime, "containerd" | "docker");
    let is_recursive =
        |mount: &VolumeMount| mount.recursive_read_only.as_deref() == Some("Enabled");
    let is_read_only_device = |mount: &VolumeMount| {
        mount.read_only == Some(true) && devices.contains(mount.name.as_str())
    };
    [
        (
            is_host && is_daemon,
            "image: host",
            "the container does not start. Use runtimeClassName: process",
        ),
        (
            spec.host_users == Some(false) && (is_daemon || (is_process && is_host)),
            "hostUsers: false",
            "the container does not start. Use an image with runtimeClassName: process",
        ),
        (
            runtime == "docker" && container.volume_mounts.iter().any(is_recursive),
            "recursiveReadOnly: Enabled",
            "the container does not start. Use another runtime",
        ),
        (
            is_process && is_host && container.volume_mounts.iter().any(is_read_only_device),
            "readOnly in the mount of a device",
            "the container can write to the device",
        ),
    ]
    .into_iter()
    .filter_map(|(applies, field, outcome)| applies.then_some((field, outcome)))
}

/// The names of the volumes that are devices.
fn devices(spec: &PodSpec) -> BTreeSet<&str> {
    let is_device = |volume: &&Volume| {
        matches!(
            volume.host_path.as_ref().and_then(|it| it.type_.as_deref()),
            Some("CharDevice" | "BlockDevice")
        )
    };
    let devices = spec.volumes.iter().flatten().filter(is_device);
    devices.map(|device| device.name.as_str()).collect()
}

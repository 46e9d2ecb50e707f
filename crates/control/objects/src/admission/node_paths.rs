//! Warns of pods that mount a path of the node for a part of Kubernetes that Pontoon does not have.
//! Such a pod often starts and looks well.

use super::pod_view::PodView;
use crate::{Review, Stop};
use k8s_openapi::api::core::v1::PodSpec;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;

/// Where CNI plug-ins install themselves: by default, in k3s, and in OpenShift.
const CNI: &[&str] = &[
    "/etc/cni",
    "/opt/cni",
    "/var/lib/rancher/k3s/agent/etc/cni",
    "/var/lib/rancher/k3s/data/cni",
    "/etc/kubernetes/cni",
    "/var/lib/cni/bin",
];

/// The sockets of runtimes that only a kubelet uses.
const CRI: &[&str] = &[
    "/run/crio",
    "/var/run/crio",
    "/run/k3s/containerd",
    "/var/run/k3s/containerd",
];

/// The files of a control plane that kubeadm has set up.
const KUBEADM: &[&str] = &[
    "/etc/kubernetes/manifests",
    "/etc/kubernetes/pki",
    "/var/lib/etcd",
];

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    let Some(pod) = PodView::written(review)?.map(|it| it.spec) else {
        return Ok(());
    };
    let mut written = None;
    for volume in pod.volumes.iter().flatten() {
        let Some(path) = volume.host_path.as_ref().map(|it| &it.path) else {
            continue;
        };
        let is_in = |places: &[&str]| places.iter().any(|it| Path::new(path).starts_with(it));
        let name = volume.name.as_str();
        // Scanners read the directories of CNI, and work without them.
        let outcome = if is_in(CNI) && written.get_or_insert_with(|| writable(pod)).contains(name) {
            "Pontoon calls no CNI plug-in. One that is installed here does not network pods, and its rules can break the network that they have"
        } else if is_in(CRI) {
            "Pontoon does not run pods through CRI, so this socket is missing or shows none of them"
        } else if is_in(KUBEADM) {
            "Pontoon has no static pods, no etcd and no files of kubeadm"
        } else {
            continue;
        };
        review.warn(format!("volume {name:?} (hostPath {path:?}): {outcome}"));
    }
    Ok(())
}

/// The names of the volumes that a container can write to.
fn writable(pod: &PodSpec) -> BTreeSet<&str> {
    let containers = pod.init_containers.iter().flatten().chain(&pod.containers);
    let mounts = containers.flat_map(|it| &it.volume_mounts).flatten();
    let mounts = mounts.filter(|mount| mount.read_only != Some(true));
    mounts.map(|mount| mount.name.as_str()).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Operation, Origin, Request, Target, User};
    use pontoon_api::kinds;
    use pontoon_state::{Replica as _, Solo};
    use pontoon_world::World;
    use serde_json::json;

    #[test]
    fn a_daemon_set_that_needs_a_missing_part_of_kubernetes_is_warned_of() {
        for (path, read_only, words) in [
            ("/opt/cni/bin", false, "no CNI plug-in"),
            ("/etc//cni/net.d/", false, "no CNI plug-in"),
            ("/etc/cni/net.d", true, ""),
            ("/opt/cnidaria", false, ""),
            ("/var/run/crio/crio.sock", true, "CRI"),
            ("/etc/kubernetes/pki/etcd", true, "no etcd"),
            ("/var/log/pods", false, ""),
        ] {
            let set = json!({"spec": {"template": {"spec": {
                "initContainers": [{"volumeMounts": [{"name": "v", "readOnly": read_only}]}],
                "volumes": [{"name": "v", "hostPath": {"path": path}}],
            }}}});
            let request = Request::new(User::default(), Origin::Client, &World::real());
            let kind = kinds::by_plural("apps", "v1", "daemonsets").unwrap();
            let (view, target) = (Solo::new().view(), Target::new(kind, "shop", "agent"));
            let review = Review::new(&view, &request, Operation::Create, &target, None);
            let review = review.with_object(&set, None, None);
            validate(&review, Some(&set)).unwrap();
            let told = review.into_warnings().concat();
            assert!(
                told.contains(words) && told.is_empty() == words.is_empty(),
                "{path}: {told}"
            );
        }
    }
}

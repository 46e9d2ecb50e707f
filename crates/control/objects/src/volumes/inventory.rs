//! The data that only one node has. A drain and the deletion of a node both go by this list.

use super::owner;
use super::replication::ReplicatedVolume;
use super::retention::Retention;
use crate::summaries::PodSummary;
use crate::unreadable::readable;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use pontoon_api::volume::local;
use pontoon_state::{Key, View};
use std::path::Path;

/// What lies below these does not outlast a reboot either.
const VOLATILE: [&str; 5] = ["/dev", "/proc", "/run", "/sys", "/var/run"];

const HOST_NAME: &str = "kubernetes.io/hostname";

/// Data on a node. PVCs are named as `NAMESPACE/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Data {
    /// A volume of the built-in provisioner, or the only current replica of one.
    #[error("the volume of PVC {}", .0.path())]
    Volume(Key),
    /// A `local` or `hostPath` PersistentVolume that somebody made by hand.
    #[error("the path or disk of PVC {}", .0.path())]
    Disk(Key),
    /// A directory to which a pod may write.
    #[error("the host path {path} of pod {}", .pod.path())]
    HostPath {
        /// The pod.
        pod: Key,
        /// The directory.
        path: String,
    },
    /// A Released volume that is not the source of a move.
    #[error("volume {volume}, with former data of PVC {claim}")]
    Former {
        /// Its name.
        volume: String,
        /// The PVC that had it.
        claim: String,
    },
}

/// All but what belongs to one pod or to a DaemonSet.
#[must_use]
pub fn data_on(view: &View, node: &str) -> Vec<Data> {
    let volumes = view.of::<PersistentVolume>().list(None);
    let volumes = volumes.filter(|it| {
        let own = it.meta().labels.get(local::NODE);
        own.is_none_or(|it| **it == *node)
    });
    let volumes = volumes.filter_map(|it| readable(it.content()));
    let mut all = Vec::from_iter(volumes.filter_map(|it| of_volume(view, node, &it)));
    for stored in view.of::<Pod>().on_node(node) {
        let is_daemon = stored
            .controller()
            .is_some_and(|it| &*it.kind == "DaemonSet");
        let has_ended = stored
            .summary::<PodSummary>()
            .is_ok_and(|it| it.is_terminal());
        if let Some(pod) = readable(stored.content()).filter(|_| !is_daemon && !has_ended) {
            all.extend(written_paths(&pod).map(|path| Data::HostPath {
                pod: stored.key().clone(),
                path,
            }));
        }
    }
    all
}

fn of_volume(view: &View, node: &str, volume: &PersistentVolume) -> Option<Data> {
    let name = volume.metadata.name.as_deref()?;
    let Some(claim) = owner(view, volume) else {
        let former = volume.spec.as_ref()?.claim_ref.as_ref()?;
        let (namespace, claim) = (former.namespace.as_ref()?, former.name.as_ref()?);
        let present = view.of::<PersistentVolumeClaim>().find(namespace, claim);
        let has_moved = present.is_some_and(|it| former.uid.as_deref() == Some(&it.meta().uid));
        let is_needed = match Retention::of(view, volume) {
            Retention::Kept(_) => !has_moved,
            retention => retention == Retention::Retained && former.uid.is_some(),
        };
        return (local::is_local(volume) && is_needed).then(|| Data::Former {
            volume: name.to_owned(),
            claim: format!("{namespace}/{claim}"),
        });
    };
    let is_of_pod = view
        .get(&claim)?
        .controller()
        .is_some_and(|it| &*it.kind == "Pod");
    if !local::is_local(volume) {
        let is_here = disk_of(view, volume).is_some_and(|(own, _)| own == node);
        return is_here.then_some(Data::Disk(claim));
    }
    let has_replica =
        ReplicatedVolume::get(view, name).is_some_and(|it| it.config().current.len() > 1);
    (!is_of_pod && !has_replica).then_some(Data::Volume(claim))
}

/// The node and the path of a `local` or `hostPath` volume that only one node reaches.
pub(crate) fn disk_of<'v>(view: &View, volume: &'v PersistentVolume) -> Option<(String, &'v Path)> {
    let spec = volume.spec.as_ref()?;
    let local = spec.local.as_ref().map(|it| &it.path);
    let path = local.or(spec.host_path.as_ref().map(|it| &it.path))?;
    let [term] = &spec
        .node_affinity
        .as_ref()?
        .required
        .as_ref()?
        .node_selector_terms[..]
    else {
        return None;
    };
    let mut rules = term
        .match_fields
        .iter()
        .chain(&term.match_expressions)
        .flatten();
    let node = rules.find_map(|rule| match (rule.key.as_str(), rule.values.as_deref()?) {
        _ if rule.operator != "In" => None,
        ("metadata.name", [name]) => Some(name.clone()),
        (HOST_NAME, [name]) => {
            let labelled = view.of::<Node>().labelled(None, HOST_NAME, name).next();
            Some(labelled.map_or(name.clone(), |it| it.key().name.to_string()))
        }
        _ => None,
    })?;
    Some((node, Path::new(path)))
}

fn written_paths(pod: &Pod) -> impl Iterator<Item = String> {
    pod.spec.iter().flat_map(|spec| {
        spec.volumes.iter().flatten().filter_map(move |volume| {
            let source = volume.host_path.as_ref()?;
            let containers = spec
                .init_containers
                .iter()
                .flatten()
                .chain(&spec.containers);
            let mut mounts = containers.flat_map(|it| it.volume_mounts.iter().flatten());
            let is_written = mounts.any(|it| it.name == volume.name && it.read_only != Some(true));
            let kind = source.type_.as_deref().unwrap_or_default();
            let has_data = !matches!(kind, "Socket" | "CharDevice" | "BlockDevice")
                && !VOLATILE
                    .iter()
                    .any(|it| Path::new(&source.path).starts_with(it));
            (is_written && has_data).then(|| source.path.clone())
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use pontoon_fixtures::{Edit as _, Store as _, object, pod, pvc};
    use pontoon_state::{Replica as _, Solo};
    use serde_json::json;

    #[test]
    fn only_a_writable_host_path_with_data_counts() {
        for (path, kind, is_read_only, counts) in [
            ("/srv/uploads", "", false, true),
            ("/runner", "Directory", false, true),
            ("/srv/uploads", "", true, false),
            ("/srv/socket", "Socket", false, false),
            ("/var/run/docker.sock", "", false, false),
        ] {
            let store = Solo::new();
            let mounts = json!([{"name": "v", "mountPath": "/v", "readOnly": is_read_only}]);
            store.put(pod("n/p").with(json!({"spec": {
                "nodeName": "a", "containers": [{"name": "c", "volumeMounts": mounts}],
                "volumes": [{"name": "v", "hostPath": {"path": path, "type": kind}}],
            }})));
            assert_eq!(
                data_on(&store.view(), "a").len(),
                usize::from(counts),
                "{path}"
            );
        }
    }

    #[test]
    fn the_source_of_a_move_is_not_needed_but_the_data_of_a_deleted_pvc_is() {
        let store = Solo::new();
        store.put(
            pvc("n/data")
                .set("/metadata/uid", "now")
                .set("/spec/volumeName", "bound"),
        );
        for (name, uid) in [("bound", "now"), ("deleted", "then"), ("source", "now")] {
            store.put(object("v1", "PersistentVolume", name).with(json!({
                "metadata": {"labels": {local::NODE: "a"}},
                "spec": {
                    "csi": {"driver": local::DRIVER, "volumeHandle": name},
                    "persistentVolumeReclaimPolicy": "Delete",
                    "claimRef": {"namespace": "n", "name": "data", "uid": uid},
                },
                "status": {"phase": "Released", "reason": "Kept", "lastPhaseTransitionTime": "2026-01-01T00:00:00Z"},
            })));
        }
        let listed = Vec::from_iter(data_on(&store.view(), "a").iter().map(Data::to_string));
        let former = "volume deleted, with former data of PVC n/data";
        assert_eq!(listed, ["the volume of PVC n/data", former]);
        assert_eq!(data_on(&store.view(), "b"), []);
    }
}

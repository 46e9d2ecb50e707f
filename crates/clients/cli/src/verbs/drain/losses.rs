//! The data that an evicted pod would not find again, although `--move-volumes` moves its PVCs.

use crate::error::CliError;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use pontoon_api::internal::lenient;
use pontoon_api::volume::CLAIMS;
use pontoon_operations::internal::{Found, Session};
use std::collections::BTreeSet;
use std::path::Path;

/// What lies below these does not outlast a reboot either.
const VOLATILE: [&str; 5] = ["/dev", "/proc", "/run", "/sys", "/var/run"];

/// PVCs by their namespace and name.
type Claims = BTreeSet<(String, String)>;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Loss {
    #[error(
        "holds the deleted PVC {0}, which goes with it (`pontoon undo` of that deletion keeps the PVC)"
    )]
    DeletedClaim(String),
    #[error("can write to the host path {0}, which stays on the node")]
    HostPath(String),
}

/// A sentence for each loss. Host paths count only for a drain that is to take the data along.
pub(super) async fn of_evictions(
    session: &Session,
    pods: &[Found],
    moves_volumes: bool,
) -> Result<Vec<String>, CliError> {
    let typed: Vec<Pod> = pods.iter().map(|it| lenient(&it.value)).collect();
    let users = typed.iter().filter(|it| claims(it).next().is_some());
    let namespaces: BTreeSet<&str> = users.map(namespace).collect();
    let mut deleted = Claims::new();
    for namespace in namespaces {
        for claim in session.visible(CLAIMS, namespace, "", "").await? {
            let metadata = lenient::<PersistentVolumeClaim>(&claim.value).metadata;
            let name = metadata.deletion_timestamp.and(metadata.name);
            deleted.extend(name.map(|name| (namespace.to_owned(), name)));
        }
    }
    let mut sentences = Vec::new();
    for (found, pod) in pods.iter().zip(&typed) {
        for loss in losses(pod, &deleted) {
            if moves_volumes || matches!(loss, Loss::DeletedClaim(_)) {
                sentences.push(format!("pod {} {loss}", found.namespaced_name()));
            }
        }
    }
    Ok(sentences)
}

fn namespace(pod: &Pod) -> &str {
    pod.metadata.namespace.as_deref().unwrap_or_default()
}

fn claims(pod: &Pod) -> impl Iterator<Item = &String> {
    let volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
    volumes.filter_map(|it| Some(&it.persistent_volume_claim.as_ref()?.claim_name))
}

fn losses(pod: &Pod, deleted: &Claims) -> Vec<Loss> {
    let going = claims(pod).filter(|it| deleted.contains(&(namespace(pod).into(), (*it).clone())));
    let going = going.cloned().map(Loss::DeletedClaim);
    going
        .chain(written_paths(pod).map(Loss::HostPath))
        .collect()
}

fn written_paths(pod: &Pod) -> impl Iterator<Item = String> {
    let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
    let is_over = matches!(phase, Some("Succeeded" | "Failed"));
    let specs = pod.spec.iter().filter(move |_| !is_over);
    specs.flat_map(|spec| {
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
    use serde_json::json;

    #[test]
    fn a_deleted_claim_and_a_writable_host_path_with_data_are_losses() {
        let deleted = Claims::from([("n".into(), "gone".into()), ("m".into(), "data".into())]);
        let claim = |name| json!({"name": "v", "persistentVolumeClaim": {"claimName": name}});
        let path = |path, kind| json!({"name": "v", "hostPath": {"path": path, "type": kind}});
        let stays = |path: &str| Some(Loss::HostPath(path.into()));
        for (volume, is_read_only, loss) in [
            (claim("data"), false, None),
            (claim("gone"), true, Some(Loss::DeletedClaim("gone".into()))),
            (path("/srv/uploads", ""), false, stays("/srv/uploads")),
            (path("/runner", "Directory"), false, stays("/runner")),
            (path("/srv/uploads", ""), true, None),
            (path("/srv/socket", "Socket"), false, None),
            (path("/var/run/docker.sock", ""), false, None),
        ] {
            let mounts = json!([{"name": "v", "mountPath": "/v", "readOnly": is_read_only}]);
            let spec =
                json!({"volumes": [volume], "containers": [{"name": "c", "volumeMounts": mounts}]});
            let pod = lenient(&json!({"metadata": {"namespace": "n"}, "spec": spec}));
            assert_eq!(losses(&pod, &deleted), Vec::from_iter(loss), "{volume}");
        }
    }
}

//! After a deletion by force, the cluster replaces a pod that still runs. Only its node knows that, so
//! the node keeps the new pod from the old one's data.

use super::Driver;
use crate::pods::view::{PodView, Stage};
use k8s_openapi::api::core::v1::{Pod, Volume};
use pontoon_lifecycle::internal::containers;
use pontoon_types::volume;
use pontoon_volumes::internal::{VolumeError, mounts};
use std::path::Path;
use std::sync::{Arc, Weak};

/// A pod that must end before a volume is prepared.
pub(crate) struct Predecessor {
    view: Weak<PodView>,
    volume: String,
}

#[derive(Debug, PartialEq, Eq)]
enum Data<'a> {
    Claim(Option<&'a str>, String),
    HostPath(&'a Path),
}

impl Driver {
    /// This pod, if it and `new` write to the same data.
    pub(crate) fn as_predecessor_of(&self, new: &Pod) -> Option<Predecessor> {
        Some(Predecessor {
            volume: shared_volume(&self.snapshot().pod, new)?.name.clone(),
            view: Arc::downgrade(&self.view),
        })
    }

    pub(super) fn check_predecessors(&self) -> Result<(), VolumeError> {
        for Predecessor { view, volume } in self.predecessors.lock().iter() {
            if let Some(view) = view
                .upgrade()
                .filter(|it| *it.stage.borrow() != Stage::AtRest)
            {
                let (namespace, name) = (&view.pod.namespace, &view.pod.name);
                return Err(VolumeError {
                    volume: volume.clone(),
                    message: format!(
                        "the deleted pod {namespace}/{name} writes to it until it has stopped"
                    ),
                });
            }
        }
        Ok(())
    }
}

fn shared_volume<'a>(old: &Pod, new: &'a Pod) -> Option<&'a Volume> {
    let (volume, _) = written(new).find(|(_, data)| written(old).any(|it| it.1 == *data))?;
    Some(volume)
}

fn written(pod: &Pod) -> impl Iterator<Item = (&Volume, Data<'_>)> {
    let namespace = pod.metadata.namespace.as_deref();
    let claims = volume::claims_of(pod)
        .filter(|(volume, _)| !mounts::is_read_only(volume))
        .map(move |(volume, name)| (volume, Data::Claim(namespace, name)));
    let paths = containers(pod)
        .flat_map(|container| mounts::mounted(pod, container))
        .filter(|(mount, _)| mount.read_only != Some(true))
        .filter_map(|(_, it)| Some((it, Data::HostPath(it.host_path.as_ref()?.path.as_ref()))));
    claims.chain(paths)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_claim_is_shared_by_its_writers_in_one_namespace() {
        let pod = |namespace: &str, claim: &str, is_read_only: bool| -> Pod {
            let source = json!({"claimName": claim, "readOnly": is_read_only});
            let spec = json!({"containers": [], "volumes": [{"name": "v", "persistentVolumeClaim": source}]});
            serde_json::from_value(
                json!({"metadata": {"name": "p", "namespace": namespace}, "spec": spec}),
            )
            .expect("a pod")
        };
        let old = pod("a", "data", false);
        assert!(shared_volume(&old, &old).is_some());
        for new in [
            pod("b", "data", false),
            pod("a", "other", false),
            pod("a", "data", true),
        ] {
            assert!(shared_volume(&old, &new).is_none());
        }
    }
}

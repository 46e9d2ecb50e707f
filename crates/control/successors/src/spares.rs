//! Prepares the drain of a node: a spare for each pod of which two may run, and the images for all
//! others. The successor controller ends what a spare begins.

use crate::admission::{controller_request, is_transient};
use crate::placement::{controller_reference, pod_of};
use crate::pods::serving;
use crate::pods::{is_active, is_starting};
use crate::prefetch::{Departure, Holdup};
use k8s_openapi::api::apps::v1::{Deployment, ReplicaSet};
use k8s_openapi::api::core::v1::{Pod, PodSpec};
use pontoon_api::Resource as _;
use pontoon_api::internal::surge::{self, may_run_twice};
use pontoon_api::pod_metadata::SUCCESSOR;
use pontoon_objects::internal::readable;
use pontoon_objects::internal::{OwnStore, core_target};
use pontoon_objects::{Draft, Start, Stop, VerbError};
use pontoon_state::{Key, Stored, View};
use serde_json::json;

/// A pod that is to leave its node, and what must be ready first.
#[derive(Debug, Clone)]
pub struct Leaving {
    /// Its uid.
    pub uid: String,
    /// A spare, if two may run.
    pub wants_spare: bool,
    /// Without a spare, its images on the node that its replacement will get.
    pub wants_images: bool,
}

/// Gives those pods of a cordoned node that must not stop yet. Call it until there are none. Without
/// a list, all pods leave.
pub async fn prepare_drain(
    store: &OwnStore,
    node: &str,
    leaving: Option<&[Leaving]>,
) -> Result<Vec<Holdup>, VerbError> {
    let request = || {
        let mut request = controller_request(&store.world);
        request.fence = (store.request)().fence;
        request
    };
    let (mut holdups, mut pods) = (Vec::new(), Vec::new());
    let serving = keys_and_uids(&store.replica.view(), node);
    for (key, uid) in serving {
        let (wants_spare, wants_images) =
            match leaving.map(|all| all.iter().find(|it| it.uid == uid)) {
                None => (true, true),
                Some(Some(it)) => (it.wants_spare, it.wants_images),
                Some(None) => continue,
            };
        let step = |draft: &mut Draft<'_>| ensure_spare(draft, &key);
        let spare = match wants_spare {
            true => store
                .writer
                .write(request(), Start::Newest, step)
                .await
                .map(|it| it.result),
            false => Ok(None),
        };
        match spare {
            Ok(Some(holdup)) => holdups.push(holdup),
            Err(error) if is_transient(&error) => return Err(error),
            // A quota or a policy may refuse the spare.
            Ok(None) | Err(_) => pods.extend(wants_images.then_some(uid)),
        }
    }
    let to = None;
    let departure = Departure { node, pods, to };
    let step = |draft: &mut Draft<'_>| Ok(departure.request(draft));
    holdups.extend(
        store
            .writer
            .write(request(), Start::Newest, step)
            .await?
            .result,
    );
    Ok(holdups)
}

/// The spare that waits to take the place of a pod.
#[must_use]
pub fn spare_of<'v>(view: &'v View, pod: Stored<'_, Pod>) -> Option<Stored<'v, Pod>> {
    let mut owned = view.of::<Pod>().owned_by(&pod.meta().uid).filter(is_active);
    owned.find(|it| it.meta().labels.contains_key(SUCCESSOR))
}

/// Whether [`prepare_drain`] would create a spare for this pod.
#[must_use]
pub fn may_have_spare(view: &View, pod: Stored<'_, Pod>) -> bool {
    manifest(view, pod).is_some()
}

fn keys_and_uids(view: &View, node: &str) -> Vec<(Key, String)> {
    let pods = serving(view, node).into_iter();
    pods.map(|it| (it.key().clone(), it.meta().uid.to_string()))
        .collect()
}

/// `None` if the pod gets no spare, or no node takes it.
fn ensure_spare(draft: &mut Draft<'_>, key: &Key) -> Result<Option<Holdup>, Stop> {
    let view = draft.view;
    let pod = view.of::<Pod>().get(key).filter(is_active);
    let Some((pod, manifest)) = pod.and_then(|it| Some((it, manifest(view, it)?))) else {
        return Ok(None);
    };
    let (name, failure) = match spare_of(view, pod) {
        Some(spare) if spare.meta().node.is_none() && !is_starting(&spare) => return Ok(None),
        Some(spare) => (spare.key().name.clone(), pull_failure(spare)),
        None => {
            let target = core_target(Pod::RESOURCE, &key.namespace, "");
            (draft.create(&target, json!(manifest))?.key.name, None)
        }
    };
    let message = match &failure {
        Some(why) => format!("its spare {name} lacks an image: {why}"),
        None => format!("its spare {name} has not taken over yet"),
    };
    Ok(Some(Holdup {
        spare: name.to_string(),
        ..Holdup::new(pod, message, failure.is_some())
    }))
}

fn pull_failure(pod: Stored<'_, Pod>) -> Option<String> {
    let status = readable(pod.content())?.status?;
    let containers = [status.init_container_statuses, status.container_statuses];
    let mut waiting = containers
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|it| it.state?.waiting);
    let failed = waiting.find(|it| {
        matches!(
            it.reason.as_deref(),
            Some("ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull")
        )
    });
    failed?.message
}

/// The spare of a pod, if it may have one.
pub(crate) fn manifest(view: &View, pod: Stored<'_, Pod>) -> Option<Pod> {
    let namespace = &pod.key().namespace;
    let owner = pod.controller()?;
    let set = view.of::<ReplicaSet>().find(namespace, &owner.name);
    let set = set.filter(|it| it.meta().uid == owner.uid)?;
    if let Some(owner) = set.controller() {
        let deployment = view.of::<Deployment>().find(namespace, &owner.name);
        let deployment = deployment.filter(|it| it.meta().uid == owner.uid)?;
        if !surge::allows_spares(&readable(deployment.content())?) {
            return None;
        }
    }
    let mut spare = pod_of(set, readable(set.content())?.spec?.template?);
    spare.metadata.owner_references = Some(vec![controller_reference(pod)]);
    let labels = spare.metadata.labels.get_or_insert_default();
    labels.insert(SUCCESSOR.to_owned(), "true".to_owned());
    let spec = spare.spec.as_ref()?;
    let is_allowed =
        leaves(spec) && may_run_twice(spec) && may_run_twice(&readable(pod.content())?.spec?);
    is_allowed.then_some(spare)
}

/// Whether a cordon keeps such a pod away. Else its spare could need a spare in turn.
fn leaves(spec: &PodSpec) -> bool {
    let tolerates = spec.tolerations.iter().flatten().any(|it| {
        matches!(
            it.key.as_deref(),
            None | Some("" | "node.kubernetes.io/unschedulable")
        ) && matches!(it.effect.as_deref(), None | Some("" | "NoSchedule"))
    });
    !tolerates && spec.node_name.as_ref().is_none_or(String::is_empty)
}

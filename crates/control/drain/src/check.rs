//! Which pods of a node have to go, and which forbid the drain. It is pure.

use crate::data;
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_api::selector::LabelSelector;
use pontoon_api::volume::annotation;
use pontoon_objects::VerbError;
use pontoon_objects::internal::{Data, label, readable};
use pontoon_objects::summaries::{Phase, PodSummary};
use pontoon_state::{Stored, View};
use pontoon_types::internal::container_options::KEEP_WRITABLE_LAYER;
use pontoon_types::internal::restart::RESTART;
use pontoon_wire::internal::pontoon::v1::drained_pod::State;
use pontoon_wire::internal::pontoon::v1::{DrainProgress, DrainRequest, DrainedPod};

/// The pods of a node, or those without one, that the drain's selector takes.
pub(crate) fn selected<'v>(
    view: &'v View,
    asked: &DrainRequest,
    node: Option<&str>,
) -> Result<Vec<Stored<'v, Pod>>, VerbError> {
    let selector = LabelSelector::parse(&asked.pod_selector);
    let selector = selector.map_err(|error| VerbError::BadRequest(error.to_string()))?;
    let mut pods: Vec<_> = match node {
        Some(node) => view.of::<Pod>().on_node(node).collect(),
        None => view
            .of::<Pod>()
            .list(None)
            .filter(|it| it.meta().node.is_none())
            .collect(),
    };
    pods.retain(|pod| selector.matches(|name| label(pod.meta(), name)));
    Ok(pods)
}

/// The pods with their first states, and the warnings about them.
pub(crate) fn pods(
    view: &View,
    asked: &DrainRequest,
    data: &[Data],
) -> Result<DrainProgress, VerbError> {
    let (mut progress, mut forgetful) = (DrainProgress::default(), Vec::new());
    for stored in selected(view, asked, Some(&asked.node))? {
        let (pod, summary) = (stored.content()?, stored.summary::<PodSummary>()?);
        let (path, owner) = (stored.key().path(), stored.controller().map(|it| &*it.kind));
        let tie = data::tie(view, data, stored);
        let state = match owner {
            Some("DaemonSet") if asked.ignore_daemonsets => continue,
            Some("DaemonSet") => State::OfDaemonSet,
            _ if summary.is_terminal() => State::Waiting,
            _ if !asked.force
                && let Some(why) = reason_to_stay(view, asked, (&pod, &summary), tie.is_some()) =>
            {
                progress
                    .warnings
                    .push(format!("pod {path} {why} (--force evicts it)"));
                continue;
            }
            None if !asked.force => State::WithoutController,
            _ if has_empty_dir(&pod) && !asked.delete_emptydir_data => State::WithEmptyDir,
            _ => State::Waiting,
        };
        if let Some(claim) = tie.filter(|_| !asked.move_volumes) {
            progress.warnings.push(format!(
                "pod {path} cannot run elsewhere: its PVC {claim} is on node {} (--move-volumes takes it along)",
                asked.node
            ));
        }
        forgetful.extend(
            (annotation(&pod.metadata, KEEP_WRITABLE_LAYER) == Some("true")).then_some(path),
        );
        progress.pods.push(DrainedPod {
            namespace: stored.key().namespace.to_string(),
            name: stored.key().name.to_string(),
            uid: stored.meta().uid.to_string(),
            state: state.into(),
            spare: String::new(),
        });
    }
    if !forgetful.is_empty() {
        let names = forgetful.join(", ");
        progress.warnings.push(format!(
            "these pods lose their files outside volumes: {names}"
        ));
    }
    Ok(progress)
}

pub(crate) fn has_empty_dir(pod: &Pod) -> bool {
    let mut volumes = pod.spec.iter().flat_map(|it| it.volumes.iter().flatten());
    volumes.any(|it| it.empty_dir.is_some())
}

/// Whether a node is ready, not cordoned, and not about to be.
pub(crate) fn is_open(view: &View, asked: &DrainRequest, name: &str) -> bool {
    use pontoon_api::internal::conditions::Conditions as _;
    let node = view
        .of::<Node>()
        .find("", name)
        .and_then(|it| readable(it.content()));
    name != asked.node
        && asked.avoid.iter().all(|it| it != name)
        && node.is_some_and(|it| {
            it.is_true("Ready") && it.spec.is_none_or(|it| it.unschedulable != Some(true))
        })
}

/// An eviction would cost a pod with Docker's life cycle its files, though it has exited or no other
/// node can take it.
fn reason_to_stay(
    view: &View,
    asked: &DrainRequest,
    (pod, summary): (&Pod, &PodSummary),
    is_tied: bool,
) -> Option<&'static str> {
    let is_concerned = annotation(&pod.metadata, RESTART).is_some()
        && pod.metadata.deletion_timestamp.is_none()
        && matches!(summary.phase, Phase::Running);
    let selector = pod.spec.as_ref().and_then(|it| it.node_selector.as_ref());
    // A volume moves only with all its pods.
    if !is_concerned || (is_tied && asked.move_volumes) {
        None
    } else if summary.outcome.is_some() {
        Some("stays: it has exited, and a replacement would lack its files and log")
    } else if view.of::<Node>().count(None) == 1
        || selector.is_some_and(|it| it.contains_key("kubernetes.io/hostname"))
    {
        Some("keeps running: no other node can take it")
    } else {
        is_tied.then_some("keeps running: only --move-volumes takes its volume along")
    }
}

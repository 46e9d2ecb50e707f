//! The pods that must let go of their volumes for a conversion or a switchover.

use super::eviction::{self, lost_files};
use super::{RequestArgs, bound::BoundVolume};
use crate::{console::Console, error::CliError, verbs::written};
use pontoon_api::volume::local;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session};
use tokio::time::Instant;

/// The pods that have these volumes, on the nodes where the volumes were when they were read.
pub(super) async fn users(
    session: &Session,
    volumes: &[&BoundVolume],
) -> Result<Vec<Found>, CliError> {
    let mut pods = Box::pin(session.all("pods", &session.namespace)).await?;
    pods.retain(|pod| {
        let node = fields::text(&pod.value, "/spec/nodeName");
        volumes
            .iter()
            .any(|it| it.node() == node && it.is_used_by(&pod.value))
    });
    Ok(pods)
}

/// The local volumes that the pods have beside the named ones.
pub(super) async fn other_volumes(
    session: &Session,
    pods: &[Found],
    named: &[BoundVolume],
) -> Result<Vec<BoundVolume>, CliError> {
    let mut all = BoundVolume::select(session, local::NODE).await?;
    all.retain(|it| {
        pods.iter().any(|pod| it.is_used_by(&pod.value))
            && named.iter().all(|own| own.claim() != it.claim())
    });
    Ok(all)
}

/// Says what a restart costs, and asks. It refuses a pod that would not come back.
pub(super) async fn confirm(
    request: &RequestArgs,
    console: &mut Console,
    pods: &[Found],
) -> Result<(), CliError> {
    if pods.is_empty() {
        return Ok(());
    }
    let mut warnings = Vec::from_iter(lost_files(pods));
    for pod in pods.iter().map(|it| &it.value) {
        let name = fields::name(pod);
        if fields::controller(pod).is_none() {
            return Err(CliError::hinted(
                format!("pod {name} must restart, and has no controller that replaces it"),
                "delete it first, and create it again afterwards",
            ));
        }
        console.note(&format!("pod {name} restarts"));
        if fields::list(pod, "/spec/volumes")
            .iter()
            .any(|it| it.get("emptyDir").is_some())
        {
            warnings.push(format!("pod {name} loses the data of its emptyDir volumes"));
        }
    }
    written::warn(console, &warnings);
    request.confirm(console, "Go on?").await
}

/// Call it after the request is stored. It lists the pods again, because one may have started since.
pub(super) async fn evict(
    session: &Session,
    console: &mut Console,
    volumes: &[&BoundVolume],
    end: Option<Instant>,
) -> Result<(), CliError> {
    let mut pods = users(session, volumes).await?;
    pods.retain(|it| fields::controller(&it.value).is_some());
    Box::pin(eviction::evict(session, console, &pods, end)).await
}

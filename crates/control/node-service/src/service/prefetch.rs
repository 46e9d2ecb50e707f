//! Gives the crate `successors` its port to the nodes.

use super::{Inner, NodeService};
use pontoon_identity::places::Holder;
use pontoon_leader::internal::{Runner, async_trait};
use pontoon_objects::VerbError;
use pontoon_successors::internal::limits::PREFETCH_ERROR_CHARS;
use pontoon_successors::internal::{self as successors, PullError, Puller};
use pontoon_wire::internal::node::v1::{Assign, open_tunnel, tunnel_frame::Frame};
use pontoon_wire::internal::pontoon::v1::{PrefetchRequest, WaitingPod};

#[async_trait]
impl Puller for Inner {
    async fn pull(&self, node: &str, holder: Holder, pod: Assign) -> Result<(), PullError> {
        let request = open_tunnel::Request::Prefetch(pod);
        let opened = Box::pin(self.tunnels.open_tunnel(node, request, holder)).await;
        let mut tunnel = opened.map_err(|error| PullError::Node(error.to_string()))?;
        match tunnel.receive.recv().await.and_then(|it| it.frame) {
            Some(Frame::ExitCode(0)) => Ok(()),
            Some(Frame::Error(why) | Frame::Lost(why)) => Err(PullError::Node(
                why.chars().take(PREFETCH_ERROR_CHARS).collect(),
            )),
            _ => Err(PullError::NoAnswer),
        }
    }
}

impl Inner {
    pub(super) fn runner(&self) -> Runner {
        Runner::with_writer(self.replica.clone(), self.reporter.store().writer)
    }
}

/// Requests the images for a drain, and gives the pods that must wait.
pub async fn prefetch_for_drain(
    service: &NodeService,
    asked: PrefetchRequest,
) -> Result<Vec<WaitingPod>, VerbError> {
    successors::prefetch_for_drain(&service.inner.reporter.store(), asked).await
}

/// Answers prefetches while this server leads. It runs until the server stops.
pub async fn drive_prefetches(NodeService { inner, .. }: NodeService) {
    let task = successors::run_prefetches(inner.runner(), inner.world.clone(), inner.clone());
    inner.stopping.run_until_cancelled(task).await;
}

//! The gRPC services `Relay` and `Witnesses`, which other servers call.

use super::{Inner, NodeService};
use crate::calls::Answer;
use pontoon_wire::internal::CAPABILITIES;
use pontoon_wire::internal::node::v1 as wire;
use pontoon_wire::internal::node::v1::relay_server::{Relay, RelayServer};
use pontoon_wire::internal::node::v1::witnesses_server::{Witnesses, WitnessesServer};
use std::sync::Arc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

struct RelayFront(Arc<Inner>);

impl NodeService {
    /// What other servers ask of this one: to be served on the peers' port, and nowhere else.
    #[must_use]
    pub fn relay(&self) -> Routes {
        Routes::new(RelayServer::new(RelayFront(self.inner.clone())))
            .add_service(WitnessesServer::new(RelayFront(self.inner.clone())))
            .prepare()
    }
}

#[tonic::async_trait]
impl Witnesses for RelayFront {
    async fn paths(&self, request: Request<wire::PathsRequest>) -> Answer<wire::PathsResponse> {
        self.0.health.take_relayed_paths(request.get_ref())?;
        Ok(Response::new(wire::PathsResponse {}))
    }
}

#[tonic::async_trait]
impl Relay for RelayFront {
    type TunnelStream = ReceiverStream<Result<wire::TunnelFrame, Status>>;

    async fn heard(&self, request: Request<wire::HeardRequest>) -> Answer<wire::HeardResponse> {
        self.0.health.take_signs(&request.into_inner().signs)?;
        Ok(Response::new(wire::HeardResponse {}))
    }

    async fn usage(&self, request: Request<wire::UsageRequest>) -> Answer<wire::UsageResponse> {
        self.0.usage.take_relayed(request.into_inner());
        Ok(Response::new(wire::UsageResponse {}))
    }

    async fn locate(&self, request: Request<wire::LocateRequest>) -> Answer<wire::LocateResponse> {
        let here = self.0.tunnels.has_session(&request.into_inner().node);
        Ok(Response::new(wire::LocateResponse {
            here,
            capabilities: Some(CAPABILITIES),
        }))
    }

    async fn probe_session(
        &self,
        request: Request<wire::SessionProbe>,
    ) -> Answer<wire::CloneVerdict> {
        let probe = request.into_inner();
        let is_clone = self
            .0
            .health
            .probe_session(&probe.node, &probe.boot_id)
            .await?;
        Ok(Response::new(wire::CloneVerdict { is_clone }))
    }

    async fn nodes_settled(
        &self,
        request: Request<wire::NodesSettledRequest>,
    ) -> Answer<wire::NodesSettledResponse> {
        self.0
            .sessions
            .nodes_here(request.into_inner().revision)
            .await;
        Ok(Response::new(wire::NodesSettledResponse {}))
    }

    async fn tunnel(
        &self,
        request: Request<Streaming<wire::RelayFrame>>,
    ) -> Answer<Self::TunnelStream> {
        self.0
            .tunnels
            .accept_relayed(request)
            .await
            .map(Response::new)
    }
}

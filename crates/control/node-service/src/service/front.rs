//! The gRPC service `Nodes`. Each call acts for the node that its certificate names.

use super::{NodeService, compat};
use crate::calls::{Answer, node_of};
use crate::past::origins::origins;
use crate::reports::claims::Source;
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use pontoon_administration::accounts::OfPod;
use pontoon_administration::authorities;
use pontoon_objects::{VerbError, respond};
use pontoon_successors::internal::shutdown;
use pontoon_wire::internal::node::v1::{self as wire, nodes_server::Nodes};
use std::sync::Arc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// Decides who may read a node's kubelet port.
#[tonic::async_trait]
pub trait AccessReviewer: Send + Sync + 'static {
    /// # Errors
    /// 401, 403, 503.
    async fn permit(&self, node: &str, review: wire::AccessReview) -> Result<(), VerbError>;
}

/// Serves agents.
pub struct NodesFront {
    /// Their sessions.
    pub service: NodeService,
    /// Without one, `ReviewAccess` is not implemented.
    pub reviewer: Option<Arc<dyn AccessReviewer>>,
}

#[tonic::async_trait]
impl Nodes for NodesFront {
    type SessionStream = BoxStream<'static, Result<wire::Down, Status>>;
    type TunnelStream = ReceiverStream<Result<wire::TunnelFrame, Status>>;

    async fn session(&self, request: Request<Streaming<wire::Up>>) -> Answer<Self::SessionStream> {
        let messages = super::open_session(&self.service, request.map(|up| up.boxed())).await?;
        Ok(Response::new(
            ReceiverStream::new(messages).map_ok(|it| *it).boxed(),
        ))
    }

    async fn tunnel(
        &self,
        request: Request<Streaming<wire::TunnelFrame>>,
    ) -> Answer<Self::TunnelStream> {
        let (node, tunnels) = (node_of(&request)?, self.service.inner.tunnels.clone());
        tunnels
            .accept_tunnel(node, request)
            .await
            .map(Response::new)
    }

    async fn account_token(
        &self,
        request: Request<wire::AccountTokenRequest>,
    ) -> Answer<wire::AccountToken> {
        let node = node_of(&request)?;
        let (accounts, asked) = (
            &self.service.inner.reporter.accounts,
            OfPod::from(request.into_inner()),
        );
        let token = accounts.issue_to_node(&node, &asked).await?.token;
        Ok(Response::new(wire::AccountToken { token }))
    }

    async fn check_clone(&self, request: Request<wire::CloneCheck>) -> Answer<wire::CloneVerdict> {
        let node = node_of(&request)?;
        let source = request.extensions().get::<Source>().copied();
        let (inner, asked) = (&self.service.inner, request.into_inner());
        let is_clone = asked.was_refused || inner.health.is_clone(&node, &asked.boot_id).await?;
        if is_clone {
            inner.health.report_clone(&node, source);
        }
        Ok(Response::new(wire::CloneVerdict { is_clone }))
    }

    async fn compare_clocks(
        &self,
        request: Request<wire::ClockReport>,
    ) -> Answer<wire::ServerTime> {
        let node = node_of(&request)?;
        let (inner, ahead) = (&self.service.inner, request.get_ref().ahead_seconds);
        // Every agent calls this once a minute.
        inner.health.forget_clone(&node).await;
        let unix_seconds = inner.reporter.compare_clocks(&node, ahead).await?;
        Ok(Response::new(wire::ServerTime { unix_seconds }))
    }

    async fn confirm_trust(&self, request: Request<wire::TrustReport>) -> Answer<wire::Accepted> {
        let node = node_of(&request)?;
        let replica = &*self.service.inner.replica;
        authorities::take_note(replica, &node, &request.get_ref().digest).await?;
        Ok(Response::new(wire::Accepted {}))
    }

    async fn report_devices(&self, request: Request<wire::DeviceReport>) -> Answer<wire::Accepted> {
        let node = node_of(&request)?;
        let report = request.into_inner();
        self.service
            .inner
            .reporter
            .count_devices(&node, &report)
            .await?;
        Ok(Response::new(wire::Accepted {}))
    }

    async fn report_paths(&self, request: Request<wire::PathReport>) -> Answer<wire::Accepted> {
        let node = node_of(&request)?;
        let report = request.into_inner();
        self.service.inner.health.take_paths(&node, report).await?;
        Ok(Response::new(wire::Accepted {}))
    }

    async fn report_sleep(&self, request: Request<wire::SleepReport>) -> Answer<wire::Accepted> {
        let node = node_of(&request)?;
        let report = request.into_inner();
        self.service
            .inner
            .reporter
            .take_sleep_report(&node, &report)
            .await?;
        Ok(Response::new(wire::Accepted {}))
    }

    async fn get_spares(
        &self,
        request: Request<wire::ShutdownRequest>,
    ) -> Answer<wire::SpareProgress> {
        let (node, view) = (node_of(&request)?, self.service.inner.replica.view());
        let mut progress = shutdown::spares(&view, &node);
        match shutdown::prefetch_for_shutdown(&self.service.inner.reporter.store(), &node).await {
            Ok(is_pulling) => progress.starting |= is_pulling,
            Err(error) => tracing::warn!(node, %error, "no images are prefetched for a shutdown"),
        }
        Ok(Response::new(progress))
    }

    async fn get_replaceable_pods(
        &self,
        request: Request<wire::ShutdownRequest>,
    ) -> Answer<wire::ReplaceablePods> {
        let (node, view) = (node_of(&request)?, self.service.inner.replica.view());
        // It reads all pods of the cluster.
        let uids = tokio::task::spawn_blocking(move || shutdown::replaceable(&view, &node)).await;
        let uids = uids.map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(wire::ReplaceablePods { uids }))
    }

    async fn get_origins(
        &self,
        request: Request<wire::OriginsRequest>,
    ) -> Answer<wire::PodOrigins> {
        let node = node_of(&request)?;
        let pods = request.into_inner().pods;
        Ok(Response::new(origins(
            &self.service.inner.replica.view(),
            &node,
            pods,
        )))
    }

    async fn review_access(
        &self,
        request: Request<wire::AccessReview>,
    ) -> Answer<wire::AccessDecision> {
        let node = node_of(&request)?;
        let Some(reviewer) = &self.reviewer else {
            return Err(Status::unimplemented("this server reviews no access"));
        };
        let (code, message) = match reviewer.permit(&node, request.into_inner()).await {
            Ok(()) => (200, String::new()),
            Err(error) => (respond::http_code(&error).into(), error.to_string()),
        };
        Ok(Response::new(wire::AccessDecision { code, message }))
    }

    async fn tell(&self, request: Request<wire::Note>) -> Answer<wire::Note> {
        let node = node_of(&request)?;
        let (inner, wire::Note { topic, body }) = (&self.service.inner, request.get_ref().clone());
        let body = match topic.as_str() {
            pontoon_api::reservations::TOPIC => {
                Box::pin(inner.reporter.take_claim_note(&node, &body)).await?
            }
            pontoon_policy::encryption::TOPIC => inner.reporter.take_key(&node, &body).await?,
            pontoon_csi::notes::TOPIC => {
                Box::pin(inner.reporter.take_csi_note(&node, &body)).await?
            }
            pontoon_csi::local::TOPIC => {
                Box::pin(inner.reporter.take_volume_note(&node, &body)).await?
            }
            pontoon_replication::internal::TOPIC => {
                Box::pin(inner.reporter.take_replica_note(&node, &body)).await?
            }
            _ => compat::answer_note(self, request).await?,
        };
        Ok(Response::new(wire::Note { topic, body }))
    }
}

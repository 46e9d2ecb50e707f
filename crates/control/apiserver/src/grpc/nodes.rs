//! The service of agents. It is the node service, but for the one note that needs this server's
//! knowledge of users: who may read a node's port.
//!
//! A node learns only whether a caller may `get` one of four subresources of its own Node. It gets
//! no right to review tokens or access.

use crate::authenticate::Identity;
use crate::error::VerbError;
use crate::respond;
use crate::server::ApiServer;
use k8s_openapi::api::core::v1::Node;
use pontoon_administration::accounts::Unrecognized;
use pontoon_api::Resource as _;
use pontoon_identity::CertificateSummary;
use pontoon_node_service::NodeService;
use pontoon_objects::rbac;
use pontoon_wire::node::v1 as wire;
use pontoon_wire::node::v1::nodes_server::Nodes;
use rustls::pki_types::CertificateDer;
use serde::Deserialize;
use serde_json::json;
use std::sync::Arc;
use tonic::{Request, Response, Status, Streaming};

/// The topic of the note. The answer has the `code` of HTTP, and a `message` for the caller.
const TOPIC: &str = "access";

/// A request at a node's port.
#[derive(Deserialize)]
struct Question {
    /// In DER. The node has verified it, and that the caller has its key.
    certificate: Option<Vec<u8>>,
    token: Option<String>,
    path: String,
}

pub(super) struct NodesFront(pub(super) Arc<ApiServer>);

/// The subresources of a Node that open a path, as `pkg/kubelet/server/auth.go` has them. One is
/// enough.
fn subresources(path: &str) -> &'static [&'static str] {
    match path.split('/').nth(1) {
        Some("metrics") => &["metrics"],
        Some("stats") => &["stats"],
        Some("healthz") => &["healthz", "proxy"],
        _ => &["proxy"],
    }
}

impl NodesFront {
    /// # Errors
    /// 401, 403, 503.
    async fn permit(&self, node: &str, question: Question) -> Result<(), VerbError> {
        let caller = match (question.certificate, question.token) {
            (Some(der), _) => self.holder(&der.into()).ok_or(VerbError::Unauthorized)?,
            (None, Some(token)) => match self.0.bearer(&token, &[]).await {
                Ok(bearer) => bearer.identity,
                Err(Unrecognized::Refused(_)) => return Err(VerbError::Unauthorized),
                Err(Unrecognized::Store(error)) => return Err(error),
            },
            (None, None) => return Err(VerbError::Unauthorized),
        };
        let mut decided = Err(VerbError::Unauthorized);
        for subresource in subresources(&question.path) {
            let right = rbac::Request {
                verb: "get",
                resource: Node::RESOURCE,
                subresource,
                name: node,
                ..rbac::Request::default()
            };
            decided = self.0.verbs.permit(&caller, &right).await;
            if decided.is_ok() {
                break;
            }
        }
        decided
    }

    /// Nodes do not know what is revoked, and a connection may outlast its certificate.
    fn holder(&self, certificate: &CertificateDer<'_>) -> Option<Identity> {
        let summary = CertificateSummary::of(certificate).ok()?;
        let has_expired = summary.validity.not_after < self.0.verbs.world.now();
        if has_expired || self.0.sessions.revocations().has(&summary) {
            return None;
        }
        Identity::of_certificate(certificate).ok()
    }
}

#[tonic::async_trait]
impl Nodes for NodesFront {
    type SessionStream = <NodeService as Nodes>::SessionStream;
    type TunnelStream = <NodeService as Nodes>::TunnelStream;

    async fn session(
        &self,
        request: Request<Streaming<wire::Up>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        Nodes::session(&self.0.nodes, request).await
    }

    async fn tunnel(
        &self,
        request: Request<Streaming<wire::TunnelFrame>>,
    ) -> Result<Response<Self::TunnelStream>, Status> {
        Nodes::tunnel(&self.0.nodes, request).await
    }

    async fn account_token(
        &self,
        request: Request<wire::AccountTokenRequest>,
    ) -> Result<Response<wire::AccountToken>, Status> {
        Nodes::account_token(&self.0.nodes, request).await
    }

    async fn tell(&self, request: Request<wire::Note>) -> Result<Response<wire::Note>, Status> {
        let node = request.extensions().get().and_then(Identity::node);
        let Some(node) = node.filter(|_| request.get_ref().topic == TOPIC) else {
            return Nodes::tell(&self.0.nodes, request).await;
        };
        let mut note = request.into_inner();
        let question = serde_json::from_slice(&note.body)
            .map_err(|_| Status::invalid_argument("the note is not a question about access"))?;
        let answer = match self.permit(node.as_str(), question).await {
            Ok(()) => json!({"code": 200, "message": ""}),
            Err(error) => json!({"code": respond::http_code(&error), "message": error.to_string()}),
        };
        note.body = answer.to_string().into();
        Ok(Response::new(note))
    }
}

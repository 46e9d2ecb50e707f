//! The gRPC front: `pontoon.v1` for programs, `node.v1` for agents, health and reflection.
//!
//! It turns messages into the verb layer's requests and back, and nothing else.

mod applied;
mod authorities;
mod backup;
mod cluster;
mod convert;
mod demand;
pub(crate) mod door;
mod drains;
mod exchange;
mod front;
mod health;
mod history;
mod image_lookups;
mod images;
mod join;
mod keys_only;
mod listeners;
mod messages;
mod moves;
mod nodes;
mod objects;
mod past;
mod pods;
mod recovery;
mod session;
mod sets;
mod signals;

use crate::limits::HEALTH_REQUEST_BYTES;
use crate::server::ApiServer;
use axum::body::Body;
use front::{Answer, Front};
use http::{Request, Response};
use pontoon_wire::MAX_MESSAGE_BYTES;
use pontoon_wire::internal::node::v1::nodes_server::NodesServer;
use pontoon_wire::internal::pontoon::v1::authorities_server::AuthoritiesServer;
use pontoon_wire::internal::pontoon::v1::cluster_server::ClusterServer;
use pontoon_wire::internal::pontoon::v1::history_server::HistoryServer;
use pontoon_wire::internal::pontoon::v1::image_transfers_server::ImageTransfersServer;
use pontoon_wire::internal::pontoon::v1::images_server::ImagesServer;
use pontoon_wire::internal::pontoon::v1::join_server::JoinServer;
use pontoon_wire::internal::pontoon::v1::objects_server::ObjectsServer;
use pontoon_wire::internal::pontoon::v1::past_server::PastServer;
use pontoon_wire::internal::pontoon::v1::peer_authorities_server::PeerAuthoritiesServer;
use pontoon_wire::internal::pontoon::v1::peer_recovery_server::PeerRecoveryServer;
use pontoon_wire::internal::pontoon::v1::pods_server::PodsServer;
use pontoon_wire::internal::pontoon::v1::recovery_server::RecoveryServer;
use pontoon_wire::internal::pontoon::v1::replacement_server::ReplacementServer;
use pontoon_wire::internal::pontoon::v1::sets_server::SetsServer;
use pontoon_wire::internal::pontoon::v1::volume_moves_server::VolumeMovesServer;
use std::sync::Arc;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;
use tower::{Service as _, ServiceExt as _};

/// What answers without a certificate: health, and joining, for which a token or a node's key stands.
const OPEN: [&str; 5] = [
    "/grpc.health.v1.Health/",
    "/pontoon.v1.Join/Server",
    "/pontoon.v1.Join/Agent",
    "/pontoon.v1.Join/ReportStray",
    "/pontoon.v1.Join/RenewWithKey",
];

/// Whether a path answers without a certificate.
pub(crate) fn is_open(path: &str) -> bool {
    OPEN.iter().any(|open| {
        path.strip_prefix(open)
            .is_some_and(|rest| open.ends_with('/') || rest.is_empty())
    })
}

/// What the other servers ask of this one beside Raft's messages: to be served on the peers' port, and nowhere else.
#[must_use]
pub fn peer_routes(server: &Arc<ApiServer>) -> Routes {
    server
        .nodes
        .relay()
        .add_service(ReplacementServer::new(Front::of(server)))
        .add_service(PeerAuthoritiesServer::new(Front::of(server)))
        .add_service(PeerRecoveryServer::new(Front::of(server)))
        .prepare()
}

/// Every gRPC service of a server.
#[derive(Clone)]
pub(crate) struct Services {
    /// Beside the router: nearly all calls are its, and the router costs a call several allocations.
    objects: ObjectsServer<Front>,
    others: Routes,
    nodes: pontoon_node_service::NodeService,
}

/// Of paths of the calls of `Objects`.
const OBJECTS: &str = "/pontoon.v1.Objects/";

impl Services {
    pub(crate) fn new(server: &Arc<ApiServer>) -> Self {
        Self {
            objects: ObjectsServer::new(Front::of(server))
                .max_decoding_message_size(MAX_MESSAGE_BYTES),
            others: routes(server),
            nodes: server.nodes.clone(),
        }
    }

    pub(crate) async fn answer(&self, request: Request<Body>) -> Response<Body> {
        if request.uri().path() == session::PATH {
            return session::answer(&self.nodes, request).await;
        }
        let answered = if request.uri().path().starts_with(OBJECTS) {
            self.objects.clone().call(request).await
        } else {
            self.others.clone().oneshot(request).await
        };
        match answered {
            Ok(response) => response.map(Body::new),
            Err(never) => match never {},
        }
    }
}

/// Every service but `Objects`.
fn routes(server: &Arc<ApiServer>) -> Routes {
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(pontoon_wire::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let v1 = reflection()
        .build_v1()
        .expect("the descriptors were compiled with this program");
    let v1alpha = reflection()
        .build_v1alpha()
        .expect("the descriptors were compiled with this program");
    let beside = server.beside.get().cloned().unwrap_or_default();
    Routes::add_service(
        beside,
        PodsServer::new(Front::of(server)).max_decoding_message_size(MAX_MESSAGE_BYTES),
    )
    .add_service(ClusterServer::new(Front::of(server)))
    .add_service(ImagesServer::new(Front::of(server)).max_decoding_message_size(MAX_MESSAGE_BYTES))
    .add_service(
        ImageTransfersServer::new(Front::of(server)).max_decoding_message_size(MAX_MESSAGE_BYTES),
    )
    .add_service(image_lookups::service(Front::of(server)))
    .add_service(PastServer::new(Front::of(server)))
    .add_service(VolumeMovesServer::new(Front::of(server)))
    .add_service(drains::service(Front::of(server)))
    .add_service(signals::service(Front::of(server)))
    .add_service(HistoryServer::new(Front::of(server)))
    .add_service(AuthoritiesServer::new(Front::of(server)))
    .add_service(RecoveryServer::new(Front::of(server)))
    .add_service(SetsServer::new(Front::of(server)).max_decoding_message_size(MAX_MESSAGE_BYTES))
    .add_service(JoinServer::new(Front::of(server)))
    .add_service(
        NodesServer::new(nodes::front(server)).max_decoding_message_size(MAX_MESSAGE_BYTES),
    )
    .add_service(nodes::images(server))
    .add_service(
        HealthServer::new(Front::of(server)).max_decoding_message_size(HEALTH_REQUEST_BYTES),
    )
    .add_service(v1)
    .add_service(v1alpha)
    .prepare()
}

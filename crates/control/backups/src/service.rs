//! The gRPC services: for clients, for nodes and for other servers.

mod clients;
mod images;
mod nodes;
mod peers;

pub(crate) use peers::probe;
pub(crate) use {clients::ForClients, images::ForImages, nodes::ForNodes};

use crate::context::Context;
use pontoon_identity::Identity;
use pontoon_wire::MAX_MESSAGE_BYTES;
use pontoon_wire::internal::node::v1::backups_server::BackupsServer as NodesServer;
use pontoon_wire::internal::node::v1::image_backups_server::ImageBackupsServer;
use pontoon_wire::internal::pontoon::v1::backup_probes_server::BackupProbesServer;
use pontoon_wire::internal::pontoon::v1::backups_server::BackupsServer;
use std::sync::Arc;
use tonic::service::Routes;
use tonic::{Request, Status};

pub(crate) fn of_api(context: &Arc<Context>, routes: Routes) -> Routes {
    let clients = BackupsServer::new(ForClients(context.clone()));
    let nodes = NodesServer::new(ForNodes::new(context.clone()));
    routes
        .add_service(clients.max_decoding_message_size(MAX_MESSAGE_BYTES))
        .add_service(ImageBackupsServer::new(ForImages(context.clone())))
        .add_service(nodes.max_decoding_message_size(MAX_MESSAGE_BYTES))
}

pub(crate) fn of_peers(routes: Routes) -> Routes {
    routes.add_service(BackupProbesServer::new(peers::ForPeers))
}

fn identity<T>(request: &Request<T>) -> Result<Identity, Status> {
    let identity = request.extensions().get::<Identity>().cloned();
    identity.ok_or_else(|| Status::unauthenticated("Unauthorized"))
}

/// The service that clients call.
pub fn for_clients(
    backups: crate::Backups,
) -> impl pontoon_wire::internal::pontoon::v1::backups_server::Backups {
    ForClients(backups.0)
}

/// The service that nodes call.
pub fn for_nodes(
    backups: crate::Backups,
) -> impl pontoon_wire::internal::node::v1::backups_server::Backups {
    ForNodes::new(backups.0)
}

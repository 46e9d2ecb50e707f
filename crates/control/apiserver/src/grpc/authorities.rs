//! `pontoon.v1.Authorities` and `pontoon.v1.PeerAuthorities`.

use super::convert::caller;
use crate::server::ApiServer;
use pontoon_identity::authority::Handed;
use pontoon_wire::pontoon::v1 as wire;
use pontoon_wire::pontoon::v1::authorities_server::Authorities;
use pontoon_wire::pontoon::v1::peer_authorities_server::PeerAuthorities;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// The resource whose administrators may ask.
const RESOURCE: &str = "certificates";

pub(super) struct AuthoritiesFront(pub(super) Arc<ApiServer>);

#[tonic::async_trait]
impl Authorities for AuthoritiesFront {
    async fn replace(
        &self,
        request: Request<wire::ReplaceAuthoritiesRequest>,
    ) -> Result<Response<wire::AuthoritiesStatus>, Status> {
        let (by, registrar) = (caller(&request)?.identity, &self.0.registrar);
        self.0.verbs.permit_administration(&by, RESOURCE).await?;
        registrar
            .replace_authorities(request.get_ref(), &by)
            .await?;
        Ok(Response::new(registrar.authorities_status().await?))
    }

    async fn progress(
        &self,
        request: Request<wire::AuthoritiesStatusRequest>,
    ) -> Result<Response<wire::AuthoritiesStatus>, Status> {
        let by = caller(&request)?.identity;
        self.0.verbs.permit_administration(&by, RESOURCE).await?;
        Ok(Response::new(self.0.registrar.authorities_status().await?))
    }
}

#[tonic::async_trait]
impl PeerAuthorities for AuthoritiesFront {
    async fn follow(
        &self,
        request: Request<wire::FollowAuthoritiesRequest>,
    ) -> Result<Response<wire::FollowAuthoritiesResponse>, Status> {
        let sent = request.into_inner();
        let handed = |wire::Authority { certificate, key }| Handed { certificate, key };
        let offered = sent.cluster.zip(sent.peers).map(|(cluster, peers)| {
            pontoon_identity::Authorities::take_over(
                &handed(cluster),
                &handed(peers),
                &self.0.verbs.world,
            )
        });
        let offered = offered.transpose();
        let offered = offered.map_err(|error| Status::invalid_argument(error.to_string()))?;
        self.0.registrar.follow_newest(offered).await?;
        Ok(Response::new(wire::FollowAuthoritiesResponse {}))
    }
}

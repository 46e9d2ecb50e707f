//! `pontoon.v1.Authorities` and `pontoon.v1.PeerAuthorities`.

use super::convert::caller;
use super::{Answer, Front};
use pontoon_identity::authority::Handed;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::authorities_server::Authorities;
use pontoon_wire::internal::pontoon::v1::peer_authorities_server::PeerAuthorities;
use tonic::{Request, Response, Status};

/// The resource whose administrators may ask.
const RESOURCE: &str = "certificates";

#[tonic::async_trait]
impl Authorities for Front {
    async fn replace(
        &self,
        request: Request<wire::ReplaceAuthoritiesRequest>,
    ) -> Answer<wire::AuthoritiesStatus> {
        let (by, registrar) = (caller(&request)?.identity, &self.server.registrar);
        self.server.permit_administration(&by, RESOURCE).await?;
        registrar
            .replace_authorities(request.get_ref(), &by)
            .await?;
        Ok(Response::new(registrar.authorities_status().await?))
    }

    async fn progress(
        &self,
        request: Request<wire::AuthoritiesStatusRequest>,
    ) -> Answer<wire::AuthoritiesStatus> {
        self.permitted(request, RESOURCE).await?;
        Ok(Response::new(
            self.server.registrar.authorities_status().await?,
        ))
    }
}

#[tonic::async_trait]
impl PeerAuthorities for Front {
    async fn follow(
        &self,
        request: Request<wire::FollowAuthoritiesRequest>,
    ) -> Answer<wire::FollowAuthoritiesResponse> {
        let sent = request.into_inner();
        let handed = |wire::Authority { certificate, key }| Handed { certificate, key };
        let offered = sent.cluster.zip(sent.peers).map(|(cluster, peers)| {
            pontoon_identity::Authorities::take_over(
                &handed(cluster),
                &handed(peers),
                &self.server.verbs.world,
            )
        });
        let offered = offered.transpose();
        let offered = offered.map_err(|error| Status::invalid_argument(error.to_string()))?;
        self.server.registrar.follow_newest(offered).await?;
        Ok(Response::new(wire::FollowAuthoritiesResponse {}))
    }
}

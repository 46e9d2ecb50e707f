//! `pontoon.v1.Join` serves callers that have a token and no certificate yet.
//! `pontoon.v1.Replacement` serves a member that lost its data.

use super::cluster::member;
use super::convert::caller;
use super::{Answer, Front};
use pontoon_administration::{
    AgentPlace, AgentRequest, MemberView, RegistrarError, ReplaceRequest, ServerPlace,
    ServerRequest,
};
use pontoon_identity::authority::Handed;
use pontoon_identity::internal::KeyProof;
use pontoon_identity::{Caller, CertificateSummary};
use pontoon_state::Progress;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::join_server::Join;
use pontoon_wire::internal::pontoon::v1::replacement_server::Replacement;
use std::sync::Arc;
use tonic::{Request, Response, Status};

fn authority(handed: Handed) -> wire::Authority {
    wire::Authority {
        certificate: handed.certificate,
        key: handed.key,
    }
}

fn message(place: ServerPlace, keyring: Vec<u8>) -> wire::JoinServerResponse {
    let members = place.members.into_iter().map(|(id, found)| {
        member(MemberView {
            id,
            address: found.peer_address,
            api_address: found.api_address,
            version: found.version,
            progress: Progress::default(),
            digest: None,
            replaces: None,
        })
    });
    wire::JoinServerResponse {
        cluster_id: place.cluster,
        member_id: place.member,
        cluster_authority: Some(authority(place.cluster_authority)),
        peer_authority: Some(authority(place.peer_authority)),
        members: members.collect(),
        service_cidr: place.settings.service_cidr,
        pod_cidr: place.settings.pod_cidr,
        cluster_domain: place.settings.cluster_domain,
        keyring: keyring.into(),
    }
}

/// For a damaged member, on the peers' port alone.
#[tonic::async_trait]
impl Replacement for Front {
    async fn replace(
        &self,
        request: Request<wire::ReplaceRequest>,
    ) -> Answer<wire::JoinServerResponse> {
        // Not refused to who was removed: a repeated request finds its place again.
        let caller = request.extensions().get::<Caller>().cloned();
        let Some(Caller(Some(caller))) = caller else {
            return Err(Status::unauthenticated(
                "a member must show its certificate to be replaced",
            ));
        };
        let sent = request.into_inner();
        let request = ReplaceRequest {
            member: caller.id,
            attempt: sent.attempt,
            peer_address: sent.peer_address,
            api_address: sent.api_address,
            version: sent.version,
            level: sent.level.max(1),
            reason: sent.reason,
        };
        let place = self.server.registrar.replace(&request).await?;
        let keyring = self.server.registrar.keys.keyring();
        Ok(Response::new(message(place, keyring)))
    }
}

#[tonic::async_trait]
impl Join for Front {
    async fn server(
        &self,
        request: Request<wire::JoinServerRequest>,
    ) -> Answer<wire::JoinServerResponse> {
        let sent = request.into_inner();
        let request = ServerRequest {
            token: sent.token,
            attempt: sent.attempt,
            peer_address: sent.peer_address,
            api_address: sent.api_address,
            version: sent.version,
            level: sent.level.max(1),
        };
        let place = self.server.registrar.join_server(&request).await?;
        let keyring = self.server.registrar.keys.keyring();
        Ok(Response::new(message(place, keyring)))
    }

    async fn agent(
        &self,
        request: Request<wire::JoinAgentRequest>,
    ) -> Answer<wire::JoinAgentResponse> {
        let sent = request.into_inner();
        let request = AgentRequest {
            token: sent.token,
            attempt: sent.attempt,
            node_name: sent.node_name,
            csr: sent.csr,
        };
        let AgentPlace {
            certificate,
            authority,
            servers,
            settings,
        } = self.server.registrar.join_agent(&request).await?;
        Ok(Response::new(wire::JoinAgentResponse {
            certificate,
            cluster_certificate: authority,
            servers,
            service_cidr: settings.service_cidr,
            pod_cidr: settings.pod_cidr,
            cluster_domain: settings.cluster_domain,
        }))
    }

    async fn report_stray(
        &self,
        request: Request<wire::ReportStrayRequest>,
    ) -> Answer<wire::ReportStrayResponse> {
        let sent = request.into_inner();
        self.server
            .registrar
            .check_applicant(&sent.token, &sent.node_name)?;
        if let Some(local) = self.server.local.get() {
            local.hear_of_stray(&sent.node_name, None, None);
        }
        Ok(Response::new(wire::ReportStrayResponse {}))
    }

    async fn renew(&self, request: Request<wire::RenewRequest>) -> Answer<wire::RenewResponse> {
        let caller = caller(&request)?;
        let (registrar, csr) = (&self.server.registrar, &request.get_ref().csr);
        let place = match request.extensions().get::<Arc<CertificateSummary>>() {
            Some(shown) => registrar.renew_shown(&caller.identity, shown, csr).await?,
            None => registrar.renew(&caller.identity, csr)?,
        };
        Ok(renewed(place))
    }

    async fn renew_with_key(
        &self,
        request: Request<wire::RenewWithKeyRequest>,
    ) -> Answer<wire::RenewResponse> {
        let sent = request.into_inner();
        let proof = KeyProof {
            certificate: sent.certificate,
            csr: sent.csr,
            signature: sent.signature.to_vec(),
        };
        let place = self.server.registrar.renew_with_key(&proof).await;
        if let Err(RegistrarError::Denied(why) | RegistrarError::Refused(why)) = &place
            && let Some(node) = self.server.registrar.signer_of(&proof)
        {
            self.server.nodes().report_refused_renewal(&node, why).await;
        }
        Ok(renewed(place?))
    }
}

fn renewed(place: AgentPlace) -> Response<wire::RenewResponse> {
    Response::new(wire::RenewResponse {
        certificate: place.certificate,
        cluster_certificate: place.authority,
        servers: place.servers,
    })
}

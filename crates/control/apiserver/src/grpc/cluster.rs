//! `pontoon.v1.Cluster`.

use super::backup;
use super::convert::caller;
use super::{Answer, Front};
use crate::rest::KUBERNETES;
use jiff::Timestamp;
use pontoon_administration::{Issued, MemberView, RegistrarError, Revoke, Wanted};
use pontoon_identity::{Authorities, CertificateSummary, Role, Target};
use pontoon_state::internal::{ServerName, quota::used_bytes};
use pontoon_state::keys::MemberKeys;
use pontoon_state::records::{Revocation, Token};
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::cluster_server::Cluster;
use pontoon_wire::internal::{STORE_QUOTA_METADATA, STORE_USED_METADATA};
use std::time::Duration;
use tonic::{Request, Response};

impl Front {
    async fn members(&self) -> Vec<wire::Member> {
        let members = self.server.registrar.members().await;
        let view = self.server.verbs.replica.view();
        let named = |found: MemberView| wire::Member {
            name: ServerName::of(&view, found.id).unwrap_or_default(),
            ..member(found)
        };
        members.into_iter().map(named).collect()
    }

    async fn membership(&self) -> Response<wire::MembershipResponse> {
        let members = self.members().await;
        let leader = self.server.verbs.replica.leadership().leader;
        Response::new(wire::MembershipResponse {
            leader_id: leader.unwrap_or(0),
            members,
        })
    }
}

/// A member as a message.
pub(super) fn member(found: MemberView) -> wire::Member {
    let api = match found.api_address.as_str() {
        "" => String::new(),
        address => format!("https://{address}"),
    };
    wire::Member {
        id: found.id,
        address: found.address,
        voter: found.progress.voter,
        api,
        matched_index: found.progress.matched,
        version: found.version,
        digest: found
            .digest
            .map(|(_, digest)| digest.to_string())
            .unwrap_or_default(),
        digest_revision: found.digest.map_or(0, |(revision, _)| revision.0),
        heard_ms: found.progress.heard_ms,
        replaces: found.replaces.unwrap_or(0),
        name: String::new(),
    }
}

fn keys_of(found: MemberKeys) -> wire::MemberKeys {
    let state = found.state.map(|state| wire::KeyState {
        newest: state.newest,
        oldest: state.oldest,
        held: state.held,
        rewriting: state.rewriting,
        rewritten: state.rewritten,
    });
    wire::MemberKeys {
        id: found.member,
        state,
    }
}

fn token((id, record): (String, Token)) -> wire::TokenInfo {
    let role = match Role::parse(&record.role) {
        Some(Role::Server) => wire::Role::Server,
        Some(Role::Agent) => wire::Role::Agent,
        None => wire::Role::Unspecified,
    };
    wire::TokenInfo {
        id,
        role: role.into(),
        expires: record.expires,
        node_name: record.node_name,
        used_by: record.used_by,
    }
}

fn revocation((target, record): (String, Revocation)) -> wire::Revocation {
    wire::Revocation {
        target,
        revoked: record.before,
        reason: record.reason,
        until: record.until,
        by: record.by,
    }
}

fn known(authorities: &Authorities, now: Timestamp) -> Vec<wire::AuthorityInfo> {
    authorities
        .certificates()
        .into_iter()
        .filter_map(|(name, certificate)| {
            let summary = CertificateSummary::of(certificate).ok()?;
            Some(wire::AuthorityInfo {
                name: name.to_owned(),
                fingerprint: summary.fingerprint,
                expires: summary.validity.not_after.to_string(),
                due: summary.validity.needs_rotation(now),
            })
        })
        .collect()
}

#[tonic::async_trait]
impl Cluster for Front {
    async fn status(&self, request: Request<wire::StatusRequest>) -> Answer<wire::StatusResponse> {
        caller(&request)?;
        let registrar = &self.server.registrar;
        let members = self.members().await;
        let replica = &self.server.verbs.replica;
        let leadership = replica.leadership();
        // Raft names the last leader until there is another.
        let is_alone = self.server.is_alone();
        let mut response = Response::new(wire::StatusResponse {
            cluster_id: self.server.cluster_id.clone(),
            version: self.server.version.clone(),
            kubernetes_version: KUBERNETES.to_owned(),
            leader_id: leadership.leader.filter(|_| !is_alone).unwrap_or(0),
            term: leadership.term.0,
            revision: replica.view().revision().0,
            applied_index: replica.applied_index(),
            members,
            answered_by: registrar.membership.me(),
        });
        let view = replica.view();
        if let Some(limit) = replica.quota().and_then(|it| it.limit(&view)) {
            let metadata = response.metadata_mut();
            metadata.insert(STORE_USED_METADATA, used_bytes(&view).into());
            metadata.insert(STORE_QUOTA_METADATA, limit.capacity.bytes.into());
        }
        Ok(response)
    }

    async fn create_token(
        &self,
        request: Request<wire::CreateTokenRequest>,
    ) -> Answer<wire::CreateTokenResponse> {
        let sent = self.permitted(request, "tokens").await?;
        let role = match sent.role() {
            wire::Role::Server => Role::Server,
            wire::Role::Agent => Role::Agent,
            wire::Role::Unspecified => {
                let why = "role: say whether a server or an agent is to join";
                return Err(RegistrarError::Invalid(why.into()).into());
            }
        };
        let wanted = Wanted {
            role,
            ttl: Duration::from_secs(sent.ttl_seconds),
            node_name: sent.node_name,
        };
        let Issued {
            token: made,
            record,
        } = self.server.registrar.create_token(&wanted).await?;
        Ok(Response::new(wire::CreateTokenResponse {
            token: made.reveal(),
            info: Some(token((made.id, record))),
        }))
    }

    async fn list_tokens(
        &self,
        request: Request<wire::ListTokensRequest>,
    ) -> Answer<wire::ListTokensResponse> {
        self.permitted(request, "tokens").await?;
        let tokens = self.server.registrar.list_tokens().await?;
        Ok(Response::new(wire::ListTokensResponse {
            tokens: tokens.into_iter().map(token).collect(),
        }))
    }

    async fn revoke_token(
        &self,
        request: Request<wire::RevokeTokenRequest>,
    ) -> Answer<wire::RevokeTokenResponse> {
        let sent = self.permitted(request, "tokens").await?;
        self.server.registrar.revoke_token(&sent.id).await?;
        Ok(Response::new(wire::RevokeTokenResponse {}))
    }

    async fn promote(
        &self,
        request: Request<wire::PromoteRequest>,
    ) -> Answer<wire::MembershipResponse> {
        let sent = self.permitted(request, "members").await?;
        self.server.registrar.promote(sent.id).await?;
        Ok(self.membership().await)
    }

    async fn remove(
        &self,
        request: Request<wire::RemoveRequest>,
    ) -> Answer<wire::MembershipResponse> {
        let sent = self.permitted(request, "members").await?;
        self.server.registrar.remove(sent.id, sent.force).await?;
        Ok(self.membership().await)
    }

    async fn transfer(
        &self,
        request: Request<wire::TransferRequest>,
    ) -> Answer<wire::MembershipResponse> {
        let sent = self.permitted(request, "members").await?;
        let to = Some(sent.id).filter(|id| *id != 0);
        let registrar = &self.server.registrar;
        registrar
            .membership
            .transfer(to)
            .await
            .map_err(RegistrarError::from)?;
        Ok(self.membership().await)
    }

    async fn revoke_certificates(
        &self,
        request: Request<wire::RevokeCertificatesRequest>,
    ) -> Answer<wire::RevokeCertificatesResponse> {
        let by = caller(&request)?.identity;
        let sent = self.permitted(request, "certificates").await?;
        let invalid = |field: &str, why: String| RegistrarError::Invalid(format!("{field}: {why}"));
        let target =
            Target::parse(&sent.target).map_err(|error| invalid("target", error.to_string()))?;
        let expires = match sent.expires.as_str() {
            "" => None,
            text => Some(text.parse().map_err(|_| {
                invalid(
                    "expires",
                    format!("{text:?} is not a time such as 2026-11-23T12:00:00Z"),
                )
            })?),
        };
        let wanted = Revoke {
            target,
            reason: sent.reason,
            expires,
        };
        let revoked = self.server.registrar.revoke(&wanted, &by).await?;
        Ok(Response::new(wire::RevokeCertificatesResponse {
            revocation: Some(revocation(revoked)),
        }))
    }

    async fn list_certificates(
        &self,
        request: Request<wire::ListCertificatesRequest>,
    ) -> Answer<wire::ListCertificatesResponse> {
        self.permitted(request, "certificates").await?;
        let registrar = &self.server.registrar;
        let revoked = registrar.list_revocations().await?;
        let (authorities, now) = (registrar.authorities()?, self.server.verbs.world.now());
        Ok(Response::new(wire::ListCertificatesResponse {
            authorities: known(&authorities, now),
            revocations: revoked.into_iter().map(revocation).collect(),
        }))
    }

    async fn rotate_key(
        &self,
        request: Request<wire::RotateKeyRequest>,
    ) -> Answer<wire::RotateKeyResponse> {
        let sent = self.permitted(request, "keys").await?;
        let keys = &self.server.registrar.keys;
        let rotated = keys.rotate(sent.known).await;
        Ok(Response::new(wire::RotateKeyResponse {
            key_id: rotated.map_err(RegistrarError::from)?,
        }))
    }

    async fn rotate_token_key(
        &self,
        request: Request<wire::RotateTokenKeyRequest>,
    ) -> Answer<wire::RotateTokenKeyResponse> {
        let sent = self.permitted(request, "keys").await?;
        let keys = self.server.accounts.rotate(sent.retire).await? as u64;
        Ok(Response::new(wire::RotateTokenKeyResponse { keys }))
    }

    async fn keys(&self, request: Request<wire::KeysRequest>) -> Answer<wire::KeysResponse> {
        self.permitted(request, "keys").await?;
        let members = self.server.registrar.keys.states().await;
        Ok(Response::new(wire::KeysResponse {
            members: members.into_iter().map(keys_of).collect(),
        }))
    }

    type BackupStream = backup::Chunks;

    async fn backup(&self, request: Request<wire::BackupRequest>) -> Answer<Self::BackupStream> {
        self.permitted(request, "backups").await?;
        let server = &self.server;
        let confirmed = async { Ok(server.registrar.backup(&server.version).await?) };
        Ok(Response::new(backup::send(server, confirmed).await?))
    }
}

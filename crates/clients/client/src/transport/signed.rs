//! Transports whose calls carry a token or an impersonation.

use super::{Config, ConfigError, DEFAULT_PORT, Line, Transport};
use crate::{
    error::ClientError,
    http_proxy::ProxySettings,
    sign_in::{SignIn, Signed},
    target,
};
use futures::{FutureExt as _, future::BoxFuture};
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use pontoon_identity::{kubeconfig::Profile, tls};
use pontoon_wire::internal::pontoon::v1::{CreateRequest, objects_client::ObjectsClient};
use std::sync::Arc;
use tokio::time::{Instant, timeout_at};
use tonic::{Status, transport::Uri};

/// The URLs of a profile's servers. Without a port, kubectl means 443 and Pontoon's own files mean
/// 6443, so both are tried.
#[must_use]
pub fn urls_of(profile: &Profile) -> Vec<String> {
    let server = &profile.base.server;
    let portless = server.parse::<Uri>().ok();
    let portless = portless.filter(|it| it.scheme_str() == Some("https") && it.port().is_none());
    let mut urls = match portless.as_ref().and_then(Uri::host) {
        Some(host) => Vec::from([443, DEFAULT_PORT].map(|port| format!("https://{host}:{port}"))),
        None => vec![server.clone()],
    };
    urls.extend_from_slice(&profile.base.others);
    urls
}

impl Transport {
    /// As [`Transport::new`], and every call of a [`Client`](crate::Client) carries a bearer token.
    /// A client certificate of `config` is not shown, because a server would prefer it to the token.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn with_token(mut config: Config, token: &str) -> Result<Self, ConfigError> {
        let sign_in = SignIn::with_token(token)?;
        config.tls = sign_in.shown_in(Arc::unwrap_or_clone(config.tls));
        let proxy = ProxySettings::from_env().direct_first();
        Self::build(&config, proxy, Some(sign_in))
    }

    /// To the servers of a profile. `sign_in` is of the same profile, and may be shared.
    ///
    /// # Errors
    /// See [`ConfigError`].
    pub fn from_profile(
        profile: &Profile,
        sign_in: Arc<SignIn>,
        user_agent: &str,
    ) -> Result<Self, ConfigError> {
        let config = Config {
            servers: urls_of(profile),
            server_name: profile.base.server_name.clone(),
            tls: sign_in.tls(profile, tls::GRPC_PROTOCOLS)?,
            user_agent: user_agent.to_owned(),
        };
        let sign_in = (!sign_in.is_plain()).then_some(sign_in);
        Self::build(&config, ProxySettings::of_profile(profile)?, sign_in)
    }

    /// Sees to it that the shared line has good credentials. Open streams go on with the old ones.
    pub(crate) async fn sign_in(&self) -> Result<(), ClientError> {
        let Some(sign_in) = &self.0.servers.sign_in else {
            return Ok(());
        };
        let refreshed = sign_in.refresh().boxed().await;
        refreshed.map_err(|error| ClientError::Refused(error.to_string()))?;
        let mut current = self.0.current.write();
        if current.generation != sign_in.generation() {
            *current = Line::new(&self.0.endpoint, &self.0.servers, current.number + 1);
        }
        Ok(())
    }

    /// After a server has refused the credentials of a line: whether there are others to try.
    pub(crate) async fn sign_in_again(&self, line: &Line) -> Result<bool, ClientError> {
        let Some(sign_in) = &self.0.servers.sign_in else {
            return Ok(false);
        };
        sign_in.refused(line.generation);
        self.sign_in().await?;
        Ok(sign_in.generation() != line.generation)
    }

    /// The check that must pass before a line carries impersonated calls, if it is still due. A
    /// server that does not get or know the headers would act with the sender's own rights.
    pub(crate) fn impersonation_check<'a>(
        &'a self,
        line: &'a Line,
        end: Instant,
    ) -> Option<BoxFuture<'a, Result<(), Status>>> {
        let user = self.0.servers.sign_in.as_ref()?.impersonated()?;
        if line.impersonates.get().is_some() {
            return None;
        }
        Some(Box::pin(async move {
            let answer = timeout_at(end, who_am_i(line.signed.clone())).await;
            let seen = answer.map_err(|_| Status::unavailable("the server does not answer"))??;
            if seen.as_deref() != Some(user) {
                return Err(Status::permission_denied(format!(
                    "nothing was done: the server, or a proxy before it, ignores the request to act as {user:?}"
                )));
            }
            let _ = line.impersonates.set(());
            Ok(())
        }))
    }
}

async fn who_am_i(connection: Signed) -> Result<Option<String>, Status> {
    let request = CreateRequest {
        target: Some(target::collection::<SelfSubjectReview>("")),
        json: "{}".into(),
        options: None,
    };
    let answer = match ObjectsClient::new(connection).create(request).await {
        // Callers would take this for the absence of their own object.
        Err(status) if status.code() == tonic::Code::NotFound => return Ok(None),
        answer => answer?.into_inner().object.unwrap_or_default(),
    };
    let review = serde_json::from_slice::<SelfSubjectReview>(&answer.json).ok();
    Ok(review.and_then(|review| review.status?.user_info?.username))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Client, sign_in::Signer, transport::lazy};
    use pontoon_identity::Kubeconfig;
    use pontoon_test_cluster::{Cluster, Server};
    use pontoon_world::World;

    async fn administrator() -> (Cluster, Server, Profile) {
        let cluster = Cluster::new(World::real());
        let server = cluster.serve().await;
        let profile = Profile::from(Kubeconfig {
            server: format!("https://{}", server.address),
            others: Vec::new(),
            server_name: None,
            authorities: vec![cluster.authorities.cluster.certificate().clone()],
            credentials: cluster
                .authorities
                .cluster
                .administrator(World::real().now())
                .ok(),
            namespace: "default".to_owned(),
        });
        (cluster, server, profile)
    }

    #[tokio::test]
    async fn no_call_is_made_where_the_impersonation_gets_lost() {
        let (_cluster, _server, mut profile) = administrator().await;
        profile.impersonation.user = Some("ann".to_owned());
        let sign_in = SignIn::new(&profile).unwrap();
        let transport = Transport::from_profile(&profile, sign_in, "test").unwrap();
        let bare = Signed::new(transport.channel(), Signer(None));
        assert!(who_am_i(bare).await.is_err());

        let without_headers = lazy(
            &transport.0.endpoint,
            &transport.0.servers,
            Arc::default(),
            Arc::default(),
        );
        transport.0.current.write().signed = Signed::new(without_headers, Signer(None));
        let error = Client::new(&transport).kinds().await.unwrap_err();
        assert!(error.to_string().contains("ignores the request"), "{error}");
    }

    #[tokio::test]
    async fn a_certificate_does_not_take_the_place_of_a_token() {
        let (_cluster, _server, profile) = administrator().await;
        let config = Config {
            servers: urls_of(&profile),
            server_name: None,
            tls: profile.base.client_config(tls::GRPC_PROTOCOLS).unwrap(),
            user_agent: "test".to_owned(),
        };
        let client = Client::new(&Transport::with_token(config, "wrong").unwrap());
        // This server takes nobody without a certificate.
        let error = client.kinds().await.unwrap_err();
        assert!(matches!(error, ClientError::Refused(_)), "{error:?}");
    }
}

//! Gets the tokens of a pod's service account from a server, and renews them for as long as the pod lives.

use super::Driver;
use super::token_files::{self, Wanted};
use crate::limits::{TOKEN_LOOK_PERIOD, TOKEN_RETRY, TOKEN_TIMEOUT};
use k8s_openapi::api::core::v1::Pod;
use pontoon_identity::account_token::key_id;
use pontoon_identity::authority::generations::Announcement;
use pontoon_lifecycle::Input;
use pontoon_volumes::internal::{TokenFile, Tokens, VolumeError};
use pontoon_wire::internal::node::v1::AccountTokenRequest;
use pontoon_wire::internal::node::v1::nodes_client::NodesClient;
use std::path::Path;
use std::time::Duration;
use tonic::Code;

/// Why a server gave no token.
#[derive(Debug, thiserror::Error)]
enum TokenError {
    #[error("there is no session with a server")]
    NoSession,
    #[error(
        "the server issues no tokens of service accounts: upgrade it, or leave the serviceAccountToken source out"
    )]
    Unsupported,
    #[error("the server did not answer in time")]
    Timeout,
    #[error("{}", pontoon_client::error::words(.0))]
    Server(Box<tonic::Status>),
}

impl Driver {
    /// Every token that the pod asks for: the one in its file, or another when that is due. A token that cannot be renewed stays
    /// as it is: a pod outlives its servers.
    pub(super) async fn tokens(&self, pod: &Pod, directory: &Path) -> Result<Tokens, VolumeError> {
        let mut found = Tokens::new();
        for wanted in token_files::wanted(pod) {
            let present = token_files::present(directory, &wanted.place);
            let token = match present {
                Some(token) if !self.until_renewal(&wanted.place, &token).is_zero() => token,
                Some(token) => match self.ask(&wanted, Duration::ZERO).await {
                    Ok(newer) => newer,
                    Err(error) => {
                        let pod = &self.view.pod;
                        tracing::warn!(pod = %pod.name, message = error.to_string(), "a token cannot be renewed yet");
                        token
                    }
                },
                None => {
                    let asked = self.ask(&wanted, TOKEN_TIMEOUT).await;
                    asked.map_err(|error| VolumeError {
                        volume: wanted.place.0.clone(),
                        message: format!("failed to fetch token: {error}"),
                    })?
                }
            };
            // The age of a new token counts from here.
            self.until_renewal(&wanted.place, &token);
            found.insert(wanted.place, token);
        }
        Ok(found)
    }

    fn until_renewal(&self, place: &TokenFile, token: &str) -> Duration {
        if self.is_of_old_key(token) {
            return Duration::ZERO;
        }
        let clock = self.node.host.world.clock();
        self.renewals.lock().left(place, token, clock)
    }

    fn is_of_old_key(&self, token: &str) -> bool {
        let old = self.node.cluster.old_token_keys.borrow();
        !old.is_empty() && key_id(token).is_some_and(|id| old.contains(&id))
    }

    /// Whether the pod has the announced `ca.crt`, and no token of an old key.
    pub(crate) async fn follows(&self, announced: &Announcement) -> bool {
        let references = self.snapshot().references;
        let root = references.config_maps.get("kube-root-ca.crt");
        let root = root.and_then(|map| map.data.as_ref()?.get("ca.crt"));
        root.is_none_or(|root| *root == announced.certificates)
            && !self
                .present_tokens()
                .await
                .values()
                .any(|token| self.is_of_old_key(token))
    }

    async fn present_tokens(&self) -> Tokens {
        let (directory, pod) = (self.volumes.directory(), self.snapshot().pod);
        let read = move || -> Tokens {
            let places = token_files::wanted(&pod)
                .into_iter()
                .map(|wanted| wanted.place);
            let token =
                |place| token_files::present(&directory, &place).map(|token| (place, token));
            places.filter_map(token).collect()
        };
        // An error means that the function panicked. Then the next look decides.
        tokio::task::spawn_blocking(read).await.unwrap_or_default()
    }

    /// Asks the server of the session. Waits at most `patience` for a session.
    async fn ask(&self, wanted: &Wanted, patience: Duration) -> Result<String, TokenError> {
        let mut line = self.node.cluster.line.subscribe();
        let server = tokio::time::timeout(patience, line.wait_for(Option::is_some)).await;
        let server = server.ok().and_then(Result::ok);
        let server = server.and_then(|server| server.clone());
        let server = server.ok_or(TokenError::NoSession)?;
        let pod = &self.view.pod;
        let request = AccountTokenRequest {
            namespace: pod.namespace.clone(),
            pod: pod.name.clone(),
            uid: pod.uid.clone(),
            audience: wanted.audience.clone(),
            expiration_seconds: wanted.seconds,
        };
        let mut client = NodesClient::new(server);
        let answer = tokio::time::timeout(TOKEN_TIMEOUT, client.account_token(request)).await;
        match answer {
            Ok(Ok(answer)) => Ok(answer.into_inner().token),
            Ok(Err(status)) if status.code() == Code::Unimplemented => Err(TokenError::Unsupported),
            Ok(Err(status)) => Err(TokenError::Server(Box::new(status))),
            Err(_) => Err(TokenError::Timeout),
        }
    }

    /// Renews the tokens of the pod whenever they are due. Never ends.
    pub(crate) async fn keep_tokens(&self) {
        let mut old_keys = self.node.cluster.old_token_keys.subscribe();
        loop {
            let present = self.present_tokens().await;
            let waits = present
                .iter()
                .map(|(place, token)| self.until_renewal(place, token));
            let next = waits.min();
            let pause = match next {
                // The pod has not come that far, or waits for its first token.
                None => TOKEN_LOOK_PERIOD,
                Some(left) if !left.is_zero() => left.min(TOKEN_LOOK_PERIOD),
                Some(_) => {
                    if let Input::VolumesFailed { volume, message } = self.prepare_volumes().await {
                        let pod = &self.view.pod;
                        tracing::warn!(pod = %pod.name, volume, message, "a volume cannot be renewed yet");
                    }
                    self.node.host.world.entropy().jitter(TOKEN_RETRY)
                }
            };
            // The node has the sender, so only a change ends the pause early.
            let _ = tokio::time::timeout(pause, old_keys.changed()).await;
        }
    }
}

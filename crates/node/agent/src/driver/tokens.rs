//! Gets the tokens of a pod's service account from a server, and renews them for as long as the pod lives.

use super::Driver;
use crate::limits::{TOKEN_LOOK_PERIOD, TOKEN_RETRY, TOKEN_TIMEOUT};
use crate::volumes::VolumeError;
use crate::volumes::tokens::{self, TokenFile, Tokens, Wanted};
use k8s_openapi::api::core::v1::Pod;
use pontoon_lifecycle::Input;
use pontoon_wire::node::v1::AccountTokenRequest;
use pontoon_wire::node::v1::nodes_client::NodesClient;
use std::path::Path;
use std::time::Duration;
use tonic::Code;

impl Driver {
    /// Every token that the pod asks for: the one in its file, or another when that is due. A token that cannot be renewed stays
    /// as it is: a pod outlives its servers.
    pub(super) async fn tokens(&self, pod: &Pod, directory: &Path) -> Result<Tokens, VolumeError> {
        let mut found = Tokens::new();
        for wanted in tokens::wanted(pod) {
            let present = tokens::present(directory, &wanted.place);
            let token = match present {
                Some(token) if !self.until_renewal(&wanted.place, &token).is_zero() => token,
                Some(token) => match self.ask(&wanted, Duration::ZERO).await {
                    Ok(newer) => newer,
                    Err(message) => {
                        let pod = &self.view.pod;
                        tracing::warn!(pod = %pod.name, message, "a token cannot be renewed yet");
                        token
                    }
                },
                None => {
                    let asked = self.ask(&wanted, TOKEN_TIMEOUT).await;
                    asked.map_err(|message| VolumeError {
                        volume: wanted.place.0.clone(),
                        message: format!("failed to fetch token: {message}"),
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
        let clock = self.context.world.clock();
        self.renewals.lock().left(place, token, clock)
    }

    /// Asks the server of the session. Waits at most `patience` for a session.
    async fn ask(&self, wanted: &Wanted, patience: Duration) -> Result<String, String> {
        let mut line = self.context.line.subscribe();
        let server = tokio::time::timeout(patience, line.wait_for(Option::is_some)).await;
        let server = server.ok().and_then(Result::ok);
        let server = server.and_then(|server| server.clone());
        let server = server.ok_or_else(|| "there is no session with a server".to_owned())?;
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
            Ok(Err(status)) if status.code() == Code::Unimplemented => Err(
                "the server issues no tokens of service accounts: upgrade it, or leave the serviceAccountToken source out"
                    .to_owned(),
            ),
            Ok(Err(status)) => Err(pontoon_client::error::words(&status).to_string()),
            Err(_) => Err("the server did not answer in time".to_owned()),
        }
    }

    /// Renews the tokens of the pod whenever they are due. Never ends.
    pub(crate) async fn keep_tokens(&self) {
        loop {
            let (directory, pod) = (self.volumes_directory(), self.snapshot().pod);
            let read = move || -> Tokens {
                let places = tokens::wanted(&pod).into_iter().map(|wanted| wanted.place);
                let token = |place| tokens::present(&directory, &place).map(|token| (place, token));
                places.filter_map(token).collect()
            };
            // An error means that the function panicked. Then the next look decides.
            let present = tokio::task::spawn_blocking(read).await.unwrap_or_default();
            let waits = present
                .iter()
                .map(|(place, token)| self.until_renewal(place, token));
            let next = waits.min();
            match next {
                // The pod has not come that far, or waits for its first token.
                None => tokio::time::sleep(TOKEN_LOOK_PERIOD).await,
                Some(left) if !left.is_zero() => {
                    tokio::time::sleep(left.min(TOKEN_LOOK_PERIOD)).await;
                }
                Some(_) => {
                    if let Input::VolumesFailed { volume, message } = self.prepare_volumes().await {
                        let pod = &self.view.pod;
                        tracing::warn!(pod = %pod.name, volume, message, "a volume cannot be renewed yet");
                    }
                    let pause = self.context.world.entropy().jitter(TOKEN_RETRY);
                    tokio::time::sleep(pause).await;
                }
            }
        }
    }
}

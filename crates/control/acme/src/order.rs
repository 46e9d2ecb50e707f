//! One attempt to get a certificate (RFC 8555, section 7.4). It continues the order of an earlier
//! attempt where it can, so a certificate that was signed is not ordered twice.

use crate::certificate::{self, Life};
use crate::driver::Context;
use crate::failure::Failure;
use crate::limits::POLL_TIMEOUT;
use crate::progress::{OpenOrder, Progress};
use crate::proof::{self, Proof};
use crate::secret::meta;
use crate::transport::Transport;
use crate::wishes::Wish;
use crate::{StoreError, account};
use instant_acme::{
    Account, AuthorizationState, AuthorizationStatus, ChallengeStatus, ChallengeType, Error,
    Identifier, NewOrder, Order, OrderStatus, RetryPolicy,
};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use std::collections::BTreeSet;
use std::sync::Arc;

const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(POLL_TIMEOUT);

pub(crate) struct Attempt {
    pub(crate) context: Arc<Context>,
    pub(crate) wish: Wish,
    /// Stored, with this attempt begun.
    pub(crate) progress: Progress,
}

impl Attempt {
    /// Makes the attempt, and stores how it ended.
    pub(crate) async fn run(mut self) -> Result<(), StoreError> {
        let (outcome, transport) = match Transport::new(&self.wish.authority) {
            Ok(transport) => (self.obtain(transport.clone()).await, Some(transport)),
            Err(failure) => (Err(failure), None),
        };
        let Self {
            context,
            wish,
            mut progress,
        } = self;
        let (namespace, secret, now) = (&wish.namespace, &wish.secret, context.world.now());
        match outcome {
            Ok(life) => {
                tracing::info!(namespace, secret, until = %life.end, "a certificate was issued");
                progress.succeed(life.renewal, now);
            }
            Err(Failure(problem)) => {
                tracing::warn!(namespace, secret, problem, "a certificate was not issued");
                if problem.contains(account::UNKNOWN) {
                    // Another attempt may have removed it already.
                    let _ = context
                        .store
                        .remove(account::secret_of(&context, &wish.authority))
                        .await;
                }
                progress.fail(
                    problem,
                    transport.and_then(|transport| transport.retry_at(now)),
                    now,
                );
            }
        }
        progress.save(&*context.store, &wish).await
    }

    async fn obtain(&mut self, transport: Transport) -> Result<Life, Failure> {
        let askers = self.askers();
        let account = account::open(&self.context, &self.wish.authority, transport).await?;
        let (mut order, key) = self.order(&account).await?;
        let proofs = self.proofs(&mut order).await?;
        let validated = self.validate(&mut order, &proofs).await;
        proof::withdraw(&self.context, &self.wish, &proofs).await;
        validated?;
        if order.state().status == OrderStatus::Ready {
            let mut params = CertificateParams::new(Vec::from_iter(self.wish.hosts.clone()))?;
            params.distinguished_name = DistinguishedName::new();
            let request = params.serialize_request(&KeyPair::from_pem(&key)?)?;
            order.finalize_csr(request.der()).await?;
        }
        let chain = order.poll_certificate(&POLLING).await?;
        let Some(life) = certificate::life(&chain, &key, &self.wish.hosts) else {
            self.progress.order = None;
            return Err(Failure::new(
                "the ACME server sent a certificate for other hosts or another key",
            ));
        };
        // An order takes long enough for another team to get a namespace of this name.
        if self.askers().is_disjoint(&askers) {
            return Err(Failure::new("the objects that asked for it were deleted"));
        }
        certificate::keep(&*self.context.store, &self.wish, &chain, &key).await?;
        self.progress.order = None;
        if life.renewal <= self.context.world.now() {
            return Err(Failure::new(
                "the new certificate is due for renewal already; a clock may be wrong",
            ));
        }
        Ok(life)
    }

    /// The uids of the objects that ask for certificates in the namespace.
    fn askers(&self) -> BTreeSet<String> {
        let mut askers = self.context.store.askers();
        askers.retain(|it| meta(it, "namespace") == self.wish.namespace);
        askers.iter().map(|it| meta(it, "uid").to_owned()).collect()
    }

    /// The open order or a new one, with the private key of its certificate.
    async fn order(&mut self, account: &Account) -> Result<(Order, String), Failure> {
        if let Some(open) = self.progress.order.clone() {
            match account
                .order(open.url)
                .await
                .map(|mut order| (order.state().status, order))
            {
                // The order has failed, or the authority has forgotten it.
                Ok((OrderStatus::Invalid, _)) | Err(Error::Api(_)) => {}
                Ok((_, order)) => return Ok((order, open.key)),
                Err(error) => {
                    self.progress.order = None;
                    return Err(error.into());
                }
            }
        }
        let names: Vec<_> = self
            .wish
            .hosts
            .iter()
            .cloned()
            .map(Identifier::Dns)
            .collect();
        let order = account.new_order(&NewOrder::new(&names)).await?;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?.serialize_pem();
        self.progress.order = Some(OpenOrder {
            url: order.url().to_owned(),
            key: key.clone(),
        });
        self.progress.save(&*self.context.store, &self.wish).await?;
        Ok((order, key))
    }

    fn kind(&self, authorization: &AuthorizationState) -> ChallengeType {
        let mut challenges = authorization.challenges.iter();
        match challenges.find(|challenge| challenge.status != ChallengeStatus::Pending) {
            Some(begun) => begun.r#type.clone(),
            None if authorization.wildcard => ChallengeType::Dns01,
            None => self.wish.authority.challenge(self.progress.failures),
        }
    }

    async fn proofs(&self, order: &mut Order) -> Result<Vec<Proof>, Failure> {
        let mut proofs = Vec::new();
        let mut authorizations = order.authorizations();
        while let Some(mut authorization) = authorizations.next().await.transpose()? {
            let (name, kind) = (
                authorization.identifier().to_string(),
                self.kind(&authorization),
            );
            let is_needed = authorization.status == AuthorizationStatus::Pending;
            if is_needed && !self.wish.hosts.contains(&name) {
                return Err(Failure::new(format!(
                    "the ACME server asks about {name}, which was not ordered"
                )));
            }
            match authorization.challenge(kind.clone()) {
                Some(challenge) => proofs.push(Proof {
                    kind,
                    host: name.trim_start_matches("*.").to_owned(),
                    token: challenge.token.clone(),
                    answer: challenge.key_authorization(),
                    is_needed,
                }),
                None if is_needed => {
                    return Err(Failure::new(format!(
                        "the ACME server does not offer {kind:?} for {name}"
                    )));
                }
                None => {}
            }
        }
        Ok(proofs)
    }

    async fn validate(&self, order: &mut Order, proofs: &[Proof]) -> Result<(), Failure> {
        if order.state().status != OrderStatus::Pending {
            return Ok(());
        }
        proof::publish(&self.context, &self.wish, proofs).await?;
        let mut authorizations = order.authorizations();
        while let Some(mut authorization) = authorizations.next().await.transpose()? {
            let kind = self.kind(&authorization);
            if authorization.status == AuthorizationStatus::Pending
                && let Some(mut challenge) = authorization.challenge(kind)
                && challenge.status == ChallengeStatus::Pending
            {
                challenge.set_ready().await?;
            }
        }
        let general = match order.poll_ready(&POLLING).await {
            Ok(OrderStatus::Ready) => return Ok(()),
            Ok(_) => Failure::new("the ACME server refused the order"),
            Err(error) => error.into(),
        };
        Err(failed_challenge(order).await.unwrap_or(general))
    }
}

/// What the authority says of the first challenge that failed, and what to look at.
async fn failed_challenge(order: &mut Order) -> Option<Failure> {
    let mut authorizations = order.authorizations();
    loop {
        let mut authorization = authorizations.next().await?.ok()?;
        let state = authorization.refresh().await.ok()?;
        for challenge in &state.challenges {
            let Some(problem) = challenge.error.clone() else {
                continue;
            };
            let need = match challenge.r#type {
                ChallengeType::Http01 => "must lead to port 80 of the nodes",
                ChallengeType::TlsAlpn01 => "must lead to port 443 of the nodes",
                _ => "must get its TXT record to all DNS servers within dns-wait-seconds",
            };
            return Some(Failure::from(problem).within(&format!("{} {need}", state.identifier())));
        }
    }
}

//! The answers to challenges: in Secrets that reach the nodes, or in DNS.

use crate::dns::{Dns, Update};
use crate::driver::Context;
use crate::failure::Failure;
use crate::limits::{PAUSE, PROBE_TIMEOUT, PROBED_NODES_COUNT};
use crate::wishes::Wish;
use crate::{secret, transport};
use instant_acme::{ChallengeType, KeyAuthorization};
use serde_json::json;
use std::net::SocketAddr;

/// The label of the Secrets that nodes get.
pub(crate) const LABEL: &str = "acme.pontoon/challenge";
/// Their key with the id of the wish. The driver removes them when no attempt for it runs.
pub(crate) const ORDER: &str = "order";

pub(crate) struct Proof {
    pub(crate) kind: ChallengeType,
    /// Without `*.`.
    pub(crate) host: String,
    pub(crate) token: String,
    pub(crate) answer: KeyAuthorization,
    /// False when the authority has accepted it already.
    pub(crate) is_needed: bool,
}

/// Publishes the proofs, and waits until the authority can be expected to find them.
pub(crate) async fn publish(
    context: &Context,
    wish: &Wish,
    proofs: &[Proof],
) -> Result<(), Failure> {
    let (mut last_on_nodes, mut dns_wait) = (None, None);
    for proof in proofs {
        match &wish.authority.dns {
            _ if !proof.is_needed => {}
            Some(dns) if proof.kind == ChallengeType::Dns01 => {
                update_dns(context, dns, Update::Add, proof).await?;
                dns_wait = Some(dns.wait);
            }
            _ => {
                // One for each host, because TLS-ALPN-01 has no token to choose by.
                let name = format!("acme-challenge-{}", secret::digest(&json!(proof.host)));
                let mut object = secret::own(&*context.store, &name, LABEL);
                secret::set(&mut object, "host", &proof.host);
                secret::set(&mut object, "token", &proof.token);
                secret::set(&mut object, "keyAuthorization", proof.answer.as_str());
                secret::set(&mut object, ORDER, &wish.id());
                context.store.put(object).await?;
                last_on_nodes = Some(proof);
            }
        }
    }
    if let Some(proof) = last_on_nodes {
        await_nodes(context, proof).await?;
    }
    tokio::time::sleep(dns_wait.unwrap_or_default()).await;
    Ok(())
}

/// Removes the records from DNS, also those of an earlier leader.
pub(crate) async fn withdraw(context: &Context, wish: &Wish, proofs: &[Proof]) {
    for proof in proofs {
        if let Some(dns) = &wish.authority.dns
            && proof.kind == ChallengeType::Dns01
            && let Err(failure) = update_dns(context, dns, Update::Remove, proof).await
        {
            tracing::warn!(
                error = failure.0,
                "records of ACME challenges may be left in DNS"
            );
            return;
        }
    }
}

async fn await_nodes(context: &Context, proof: &Proof) -> Result<(), Failure> {
    let client = transport::client().no_proxy().tls_certs_only([]).build()?;
    let answered = async {
        for node in context.store.nodes(PROBED_NODES_COUNT) {
            let url = format!(
                "http://{}/.well-known/acme-challenge/{}",
                SocketAddr::new(node, 80),
                proof.token
            );
            while !serves(client.get(&url), proof).await {
                tokio::time::sleep(PAUSE).await;
            }
        }
    };
    // What the authority reaches counts, and this server may not reach the same.
    let _ = tokio::time::timeout(PROBE_TIMEOUT, answered).await;
    Ok(())
}

async fn serves(request: reqwest::RequestBuilder, proof: &Proof) -> bool {
    let Ok(mut answer) = request.header(http::header::HOST, &proof.host).send().await else {
        return false;
    };
    matches!(answer.chunk().await, Ok(Some(body)) if body == proof.answer.as_str())
}

async fn update_dns(context: &Context, dns: &Dns, how: Update, of: &Proof) -> Result<(), Failure> {
    let value = of.answer.dns_value();
    dns.update(how, &of.host, &value, context.world.now()).await
}

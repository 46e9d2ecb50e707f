//! `pontoon server --join`: how a server gets its place from a cluster that exists.
//!
//! It may be interrupted at any point, and goes on where it was: the attempt is kept before it is
//! told to anybody, and what the cluster answered before it is acted on.

use crate::limits::{JOIN_PATIENCE, JOIN_PAUSE};
use crate::sealing;
use crate::server_record::{self, ServerRecord, Settings};
use anyhow::{Context as _, anyhow, bail};
use pontoon_client::{ClientError, Transport, transport};
use pontoon_identity::authority::Handed;
use pontoon_identity::authority::generations::Generations;
use pontoon_identity::{JoinToken, Role, Wrapping, tls};
use pontoon_state::level::LEVEL;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::join_client::JoinClient;
use pontoon_world::World;
use std::path::Path;
use std::time::Instant;

/// Where a server is to be reached.
#[derive(Debug, Clone)]
pub(crate) struct Addresses {
    /// By the other servers: `HOST:PORT`.
    pub(crate) peer: String,
    /// By clients: `HOST:PORT`.
    pub(crate) api: String,
}

/// Asks the server at `url` for a place, and keeps it.
pub(crate) async fn join(
    directory: &Path,
    url: &str,
    token: &str,
    attempt: Option<String>,
    addresses: &Addresses,
    wrapping: &Wrapping,
    world: &World,
) -> anyhow::Result<ServerRecord> {
    let parsed = JoinToken::parse(token)?;
    if parsed.role != Role::Server {
        bail!(
            "this join token is for an agent: make one with `pontoon cluster token create --role server`"
        );
    }
    // Before the token is used up.
    wrapping.check()?;
    let attempt = match attempt {
        Some(attempt) => attempt,
        None => server_record::begin(directory, world)?,
    };
    let transport = Transport::new(&transport::Config {
        servers: vec![url.to_owned()],
        server_name: None,
        tls: tls::pinned_client(parsed.pin, tls::GRPC_PROTOCOLS, world)?,
        user_agent: concat!("pontoon-server/", env!("CARGO_PKG_VERSION")).into(),
    })?;
    let request = wire::JoinServerRequest {
        token: parsed.reveal(),
        attempt,
        peer_address: addresses.peer.clone(),
        api_address: addresses.api.clone(),
        version: crate::VERSION.into(),
        level: LEVEL,
    };
    let answer = ask(JoinClient::new(transport.channel()), &request, url).await?;
    keep(directory, answer, wrapping, server_record::JOINING)
}

type Client = JoinClient<
    tonic::service::interceptor::InterceptedService<tonic::transport::Channel, transport::Trace>,
>;

/// Asks until there is an answer: the cluster may be without a leader for a moment.
async fn ask(
    mut client: Client,
    request: &wire::JoinServerRequest,
    url: &str,
) -> anyhow::Result<wire::JoinServerResponse> {
    let begun = Instant::now();
    loop {
        let status = match client.server(request.clone()).await {
            Ok(answer) => return Ok(answer.into_inner()),
            Err(status) => status,
        };
        let passes = matches!(
            status.code(),
            tonic::Code::Unavailable | tonic::Code::DeadlineExceeded | tonic::Code::Unknown
        );
        let why = described(&status);
        let hopeless = !passes || matches!(status.into(), ClientError::Refused(_));
        if hopeless || begun.elapsed() > JOIN_PATIENCE {
            return Err(anyhow!("{why}"))
                .with_context(|| format!("{url} did not let this server join its cluster"));
        }
        tracing::info!(why, "asking the cluster again to join");
        tokio::time::sleep(JOIN_PAUSE).await;
    }
}

/// The reason at the bottom: what is above it says only that a call failed.
pub(crate) fn described(status: &tonic::Status) -> String {
    let causes = std::iter::successors(std::error::Error::source(status), |&it| it.source());
    let last = causes.last().map(|it| it.to_string());
    last.unwrap_or_else(|| status.message().to_owned())
}

/// Makes the answer durable, and ends what the file `ends` says is under way.
pub(crate) fn keep(
    directory: &Path,
    answer: wire::JoinServerResponse,
    wrapping: &Wrapping,
    ends: &str,
) -> anyhow::Result<ServerRecord> {
    let handed = |authority: Option<wire::Authority>| {
        authority
            .map(|authority| Handed {
                certificate: authority.certificate,
                key: authority.key,
            })
            .context("the cluster's answer has no CAs in it")
    };
    let (cluster, peers) = (
        handed(answer.cluster_authority)?,
        handed(answer.peer_authority)?,
    );
    Generations::install(&directory.join("pki"), &cluster, &peers)?;
    sealing::take(directory, &answer.cluster_id, wrapping, &answer.keyring)?;
    let settings = Settings {
        service_cidr: answer.service_cidr,
        pod_cidr: answer.pod_cidr,
        cluster_domain: answer.cluster_domain,
    };
    let members = answer.members.into_iter();
    let others = members
        .filter(|member| member.id != answer.member_id)
        .map(|member| (member.id, member.address));
    ServerRecord::given(
        directory,
        &answer.cluster_id,
        answer.member_id,
        others.collect(),
        &settings,
        ends,
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_identity::{Authorities, Presented, Roots, ServerNames};

    #[tokio::test]
    async fn a_server_of_another_cluster_is_not_asked_again() {
        let (pki, world) = (tempfile::tempdir().unwrap(), World::real());
        let authorities = Authorities::open(pki.path(), &world).unwrap();
        let names = ServerNames::of_cluster("cluster.local");
        let own = authorities.cluster.server(&names, world.now()).unwrap();
        let roots = Roots::new([authorities.cluster.certificate()]).unwrap();
        let (own, demand) = (
            Presented::new(&own).unwrap(),
            tls::ClientCertificate::Required,
        );
        let server = tls::server(own, &roots, demand, tls::GRPC_PROTOCOLS, &world).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        let other_pki = tempfile::tempdir().unwrap();
        let other = Authorities::open(other_pki.path(), &world).unwrap();
        let config = transport::Config {
            servers: vec![url.clone()],
            server_name: None,
            tls: tls::pinned_client(other.cluster.pin(), tls::GRPC_PROTOCOLS, &world).unwrap(),
            user_agent: "test".into(),
        };
        let second_connection = async {
            let acceptor = tokio_rustls::TlsAcceptor::from(server.handshake().config);
            let _ = acceptor.accept(listener.accept().await.unwrap().0).await;
            listener.accept().await
        };
        let client = JoinClient::new(Transport::new(&config).unwrap().channel());
        let request = wire::JoinServerRequest::default();
        tokio::select! {
            answer = ask(client, &request, &url) => {
                assert!(format!("{:#}", answer.unwrap_err()).contains("not of the cluster"));
            }
            _ = second_connection => panic!("it asked again"),
        }
    }
}

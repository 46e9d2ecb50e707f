//! Mutual TLS between replicas: each side demands that the other is the member it says it is.

use crate::limits::{REFUSALS_LOGGED, REFUSALS_PERIOD};
use crate::metrics;
use crate::transport::Stream;
use pontoon_identity::roots::Guarded;
use pontoon_identity::tls::{self, ClientCertificate, TlsError};
use pontoon_identity::told::{Telling, farewell};
use pontoon_identity::{Member, Port, Presented, Refusal, Roots, Told};
use pontoon_telemetry::Seldom;
use pontoon_world::World;
use rustls_pki_types::ServerName;
use std::io;
use std::sync::Arc;
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};

/// HTTP/2 and nothing else.
const PROTOCOLS: &[&[u8]] = &[b"h2"];

/// Both sides of TLS between replicas.
#[derive(Clone)]
pub struct TlsParts {
    connector: TlsConnector,
    telling: Telling,
    server: tls::Server,
    world: World,
    refusals: Arc<Seldom>,
}

impl std::fmt::Debug for TlsParts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsParts").finish_non_exhaustive()
    }
}

impl TlsParts {
    /// Shows `presented`, this member's certificate, and trusts the peers' authority.
    ///
    /// # Errors
    /// [`TlsError`] when no configuration can be made of them.
    pub fn new(presented: &Arc<Presented>, roots: &Roots, world: &World) -> Result<Self, TlsError> {
        let config = tls::client(roots, Some(presented.clone()), PROTOCOLS, world)?;
        let server = tls::server(
            presented.clone(),
            roots,
            ClientCertificate::Required,
            PROTOCOLS,
            world,
        )?;
        Ok(Self {
            connector: config.clone().into(),
            telling: Telling::new(config, Port::Peers),
            server,
            world: world.clone(),
            refusals: Arc::new(Seldom::new(REFUSALS_LOGGED, REFUSALS_PERIOD)),
        })
    }

    /// Dials `member`, which must show its certificate.
    pub(crate) async fn connect(
        &self,
        stream: Stream,
        member: &Member,
    ) -> io::Result<Guarded<Told<client::TlsStream<Stream>>>> {
        let name = ServerName::try_from(member.server_name()).map_err(io::Error::other)?;
        let guard = self.server.guard();
        let connected = self.connector.connect(name, stream).await;
        let stream = connected.map_err(|error| self.telling.words(error))?;
        demand(stream.get_ref().1.peer_certificates(), |found| {
            found == member
        })?;
        let chain = stream
            .get_ref()
            .1
            .peer_certificates()
            .unwrap_or_default()
            .to_vec();
        Ok(guard.around(Told::new(stream, self.telling.clone()), chain))
    }

    /// Accepts a member of `cluster`; says which.
    pub(crate) async fn accept(
        &self,
        stream: Stream,
        cluster: &str,
    ) -> io::Result<(Guarded<server::TlsStream<Stream>>, Member)> {
        let handshake = self.server.handshake();
        let acceptor = TlsAcceptor::from(handshake.config.clone());
        let stream = match acceptor.accept(stream).into_fallible().await {
            Ok(stream) => stream,
            Err((error, stream)) => {
                let refusal = handshake.refusal(&error, Port::Peers);
                metrics::refused(refusal.label);
                farewell(stream).await;
                return Err(refusal.into());
            }
        };
        let member = demand(stream.get_ref().1.peer_certificates(), |found| {
            found.cluster == cluster
        })?;
        let chain = stream
            .get_ref()
            .1
            .peer_certificates()
            .unwrap_or_default()
            .to_vec();
        Ok((handshake.guard.around(stream, chain), member))
    }

    /// Says in the log why a connection is refused, unless much of that is said already.
    pub(crate) fn log(&self, address: &str, error: &io::Error) {
        let refusal = error
            .get_ref()
            .and_then(|why| why.downcast_ref::<Refusal>());
        let reason = refusal.map_or("other", |refusal| refusal.label);
        if reason == "gone" {
            // A peer that was slow to be answered, or whoever looks whether the port is open.
            tracing::debug!(from = address, %error, "a TLS handshake failed");
            return;
        }
        let now = self.world.clock().monotonic();
        if let Some(held_back) = self.refusals.admit(reason, now) {
            tracing::warn!(
                from = address,
                reason,
                %error,
                held_back,
                "a connection to the peers' port is refused"
            );
        }
    }
}

fn demand(
    certificates: Option<&[rustls_pki_types::CertificateDer<'_>]>,
    wanted: impl Fn(&Member) -> bool,
) -> io::Result<Member> {
    let refused = |detail: String| io::Error::new(io::ErrorKind::PermissionDenied, detail);
    let certificate = certificates
        .and_then(<[_]>::first)
        .ok_or_else(|| refused("the peer showed no certificate".into()))?;
    let member = Member::of_certificate(certificate).map_err(|error| refused(error.to_string()))?;
    if wanted(&member) {
        return Ok(member);
    }
    Err(refused(format!(
        "member {} of cluster {} is at the other end, which is not whom this is for",
        member.id, member.cluster
    )))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_identity::{Authorities, Credentials};
    use pontoon_types::NodeName;
    use tokio::net::{TcpListener, TcpStream};

    fn member(cluster: &str, id: u64) -> Member {
        Member {
            cluster: cluster.into(),
            id,
        }
    }

    fn parts(authorities: &Authorities, credentials: &Credentials) -> TlsParts {
        let roots = Roots::new([authorities.peers.certificate()]).unwrap();
        TlsParts::new(
            &Presented::new(credentials).unwrap(),
            &roots,
            &World::real(),
        )
        .unwrap()
    }

    fn issue(authorities: &Authorities, member: &Member) -> TlsParts {
        let credentials = authorities.peers.member(member, World::real().now());
        parts(authorities, &credentials.unwrap())
    }

    /// A handshake of `dialler` with `answerer`, who is dialled as `wanted` and serves cluster `c`: what
    /// either side says.
    async fn handshake(
        dialler: TlsParts,
        answerer: TlsParts,
        wanted: Member,
    ) -> (bool, Option<Member>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let served = tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            Some(answerer.accept(Box::pin(stream), "c").await.ok()?.1)
        });
        let stream = TcpStream::connect(address).await.unwrap();
        let dialled = dialler.connect(Box::pin(stream), &wanted).await.is_ok();
        (dialled, served.await.unwrap())
    }

    #[tokio::test]
    async fn each_side_learns_who_the_other_is() {
        let authorities = Authorities::generate(&World::real()).unwrap();
        let issue = |id| issue(&authorities, &member("c", id));
        let (dialled, served) = handshake(issue(1), issue(2), member("c", 2)).await;
        assert!(dialled);
        assert_eq!(served, Some(member("c", 1)));
    }

    #[tokio::test]
    async fn another_member_than_the_dialled_one_is_refused() {
        let authorities = Authorities::generate(&World::real()).unwrap();
        let issue = |id| issue(&authorities, &member("c", id));
        assert!(!handshake(issue(1), issue(3), member("c", 2)).await.0);
    }

    #[tokio::test]
    async fn members_of_another_cluster_and_clients_are_refused() {
        let world = World::real();
        let authorities = Authorities::generate(&world).unwrap();
        let good = issue(&authorities, &member("c", 2));
        let foreign = issue(&authorities, &member("other", 1));
        let node = authorities.cluster.node(&NodeName::new("n"), world.now());
        for intruder in [foreign, parts(&authorities, &node.unwrap())] {
            assert_eq!(
                handshake(intruder, good.clone(), member("c", 2)).await.1,
                None
            );
        }
    }
}

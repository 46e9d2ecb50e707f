//! Real handshakes over an in-memory pair.
#![allow(clippy::unwrap_used)]
use super::*;
use crate::{
    Authorities, Identity, Member, ServerNames, Told, lifetime,
    told::{Telling, farewell},
};
use ClientCertificate::{Optional, Required};
use jiff::Timestamp;
use pontoon_world::manual::{self, ManualClock};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::{TlsAcceptor, TlsConnector};

struct Cluster {
    world: World,
    clock: Arc<ManualClock>,
    authorities: Authorities,
}

impl Cluster {
    fn new() -> Self {
        Self::seeded(7)
    }

    fn stranger() -> Self {
        Self::seeded(8)
    }

    fn seeded(seed: u64) -> Self {
        let start: Timestamp = "2026-11-23T12:00:00Z".parse().unwrap();
        let (world, clock) = manual::world(start, seed);
        let authorities = Authorities::generate(&world).unwrap();
        Self {
            world,
            clock,
            authorities,
        }
    }

    fn roots(&self) -> Roots {
        Roots::new([self.authorities.cluster.certificate()]).unwrap()
    }

    fn server_presented(&self) -> Arc<Presented> {
        let names = ServerNames::of_cluster("cluster.local").with("10.0.0.1");
        let issued = self.authorities.cluster.server(&names, self.world.now());
        Presented::new(&issued.unwrap()).unwrap()
    }

    fn server(&self, demand: ClientCertificate) -> Server {
        self.server_with(self.server_presented(), demand)
    }

    fn server_with(&self, presented: Arc<Presented>, demand: ClientCertificate) -> Server {
        server(presented, &self.roots(), demand, API_PROTOCOLS, &self.world).unwrap()
    }

    fn peer_roots(&self) -> Roots {
        Roots::new([self.authorities.peers.certificate()]).unwrap()
    }

    fn peer(&self, id: u64) -> Arc<Presented> {
        let peers = &self.authorities.peers;
        Presented::new(&peers.member(&member("c", id), self.world.now()).unwrap()).unwrap()
    }

    fn peer_server(&self, id: u64) -> Server {
        let roots = self.peer_roots();
        server(self.peer(id), &roots, Required, GRPC_PROTOCOLS, &self.world).unwrap()
    }

    fn peer_client(&self, presented: Arc<Presented>) -> Arc<ClientConfig> {
        let roots = self.peer_roots();
        client(&roots, Some(presented), GRPC_PROTOCOLS, &self.world).unwrap()
    }

    fn admin(&self) -> Arc<Presented> {
        let issued = self.authorities.cluster.administrator(self.world.now());
        Presented::new(&issued.unwrap()).unwrap()
    }

    fn client(&self, presented: Option<Arc<Presented>>) -> Arc<ClientConfig> {
        client(&self.roots(), presented, API_PROTOCOLS, &self.world).unwrap()
    }
}

fn member(cluster: &str, id: u64) -> Member {
    let cluster = cluster.to_owned();
    Member { cluster, id }
}

/// What the server learnt of the client, after bytes went both ways.
struct Met {
    certificate: Option<CertificateDer<'static>>,
    protocol: Option<Vec<u8>>,
}

/// In TLS 1.3 a client learns only after its own handshake that its certificate was refused, so
/// both sides exchange a byte.
async fn meet(server: Server, client: Arc<ClientConfig>, name: &str) -> Result<Met, String> {
    let (near, far) = tokio::io::duplex(64 << 10);
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let serving = async {
        let acceptor = TlsAcceptor::from(server.handshake().config);
        let mut stream = acceptor.accept(far).await?;
        let asked = stream.read_u8().await?;
        stream.write_u8(asked).await?;
        let (_, session) = stream.get_ref();
        let certificate = session
            .peer_certificates()
            .map(|chain| chain[0].clone().into_owned());
        io::Result::Ok(Met {
            certificate,
            protocol: session.alpn_protocol().map(<[u8]>::to_vec),
        })
    };
    let asking = async {
        let mut stream = TlsConnector::from(client).connect(name, near).await?;
        stream.write_u8(7).await?;
        stream.read_u8().await
    };
    let (served, asked) = tokio::join!(serving, asking);
    match (served, asked) {
        (Ok(met), Ok(7)) => Ok(met),
        (Err(server), _) => Err(server.to_string()),
        (Ok(_), wrong) => Err(format!("{wrong:?}")),
    }
}

fn refused(result: Result<Met, String>, why: &str) {
    let error = result.err().expect("the handshake must fail");
    assert!(error.contains(why), "{error:?} does not speak of {why:?}");
}

#[tokio::test]
async fn a_good_certificate_is_let_in_and_says_who_it_is() {
    let cluster = Cluster::new();
    for demand in [Optional, Required] {
        for name in [
            "localhost",
            "10.0.0.1",
            "kubernetes.default.svc.cluster.local",
            "::1",
        ] {
            let admin = cluster.client(Some(cluster.admin()));
            let met = meet(cluster.server(demand), admin, name).await.unwrap();
            let identity = Identity::of_certificate(&met.certificate.unwrap()).unwrap();
            assert!(identity.in_group("system:masters"));
            assert_eq!(met.protocol.unwrap(), b"h2");
        }
    }
}

#[tokio::test]
async fn without_a_certificate_the_lenient_server_talks_and_the_strict_one_does_not() {
    let cluster = Cluster::new();
    let meet = |demand| meet(cluster.server(demand), cluster.client(None), "localhost");
    assert!(meet(Optional).await.unwrap().certificate.is_none());
    refused(meet(Required).await, "peer sent no certificates");
}

#[tokio::test]
async fn a_strangers_certificate_is_refused_even_where_none_would_do() {
    let (cluster, stranger) = (Cluster::new(), Cluster::stranger());
    for demand in [Optional, Required] {
        let client = cluster.client(Some(stranger.admin()));
        let met = meet(cluster.server(demand), client, "localhost").await;
        refused(met, "invalid peer certificate");
    }
}

#[tokio::test]
async fn a_strangers_server_is_not_believed() {
    let (cluster, stranger) = (Cluster::new(), Cluster::stranger());
    let met = meet(stranger.server(Optional), cluster.client(None), "localhost").await;
    refused(met, "UnknownCA");
}

#[tokio::test]
async fn a_clients_certificate_opens_no_door_between_replicas() {
    let cluster = Cluster::new();
    let (strict, name) = (cluster.peer_server(1), member("c", 1).server_name());
    let met = meet(strict.clone(), cluster.peer_client(cluster.peer(1)), &name).await;
    let shown = Member::of_certificate(&met.unwrap().certificate.unwrap());
    assert_eq!(shown.unwrap(), member("c", 1));
    let met = meet(strict, cluster.peer_client(cluster.admin()), &name).await;
    refused(met, "invalid peer certificate");
}

#[tokio::test]
async fn another_member_does_not_answer_in_ones_place() {
    let cluster = Cluster::new();
    let dial = cluster.peer_client(cluster.peer(2));
    let met = meet(cluster.peer_server(2), dial, &member("c", 1).server_name()).await;
    refused(met, "BadCertificate");
}

#[tokio::test]
async fn an_expired_certificate_is_refused_on_both_sides() {
    let cluster = Cluster::new();
    let (server, admin) = (cluster.server(Optional), cluster.admin());
    cluster
        .clock
        .advance(lifetime::MACHINE + Duration::from_secs(1));
    refused(
        meet(server, cluster.client(None), "localhost").await,
        "CertificateExpired",
    );
    cluster.clock.advance(lifetime::ADMINISTRATOR);
    let server = cluster.server(Optional);
    refused(
        meet(server, cluster.client(Some(admin)), "localhost").await,
        "expired",
    );
}

#[tokio::test]
async fn a_name_the_server_does_not_have_is_refused() {
    let cluster = Cluster::new();
    for name in ["example.com", "10.0.0.2"] {
        let met = meet(cluster.server(Optional), cluster.client(None), name).await;
        refused(met, "BadCertificate");
    }
}

#[tokio::test]
async fn tls_1_2_is_refused() {
    let cluster = Cluster::new();
    let old = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS12])
        .unwrap()
        .with_root_certificates(cluster.roots().store())
        .with_no_client_auth();
    let met = meet(cluster.server(Optional), Arc::new(old), "localhost").await;
    refused(met, "peer is incompatible");
}

#[tokio::test]
async fn a_replaced_certificate_is_shown_to_the_next_and_the_last_keeps_talking() {
    let cluster = Cluster::new();
    let presented = cluster.server_presented();
    let config = cluster.server_with(Arc::clone(&presented), Optional);
    let connect = async || {
        let (near, far) = tokio::io::duplex(64 << 10);
        let name = ServerName::try_from("localhost").unwrap();
        let (server, client) = tokio::join!(
            TlsAcceptor::from(config.handshake().config).accept(far),
            TlsConnector::from(cluster.client(None)).connect(name, near)
        );
        let client = client.unwrap();
        let shown = client.get_ref().1.peer_certificates().unwrap()[0]
            .clone()
            .into_owned();
        (server.unwrap(), client, shown)
    };
    let (mut server_side, mut client_side, before) = connect().await;

    cluster.clock.advance(lifetime::MACHINE / 3 * 2);
    assert!(presented.validity().needs_rotation(cluster.world.now()));
    let names = ServerNames::of_cluster("cluster.local");
    let authority = &cluster.authorities.cluster;
    let renewed = authority.server(&names, cluster.world.now()).unwrap();
    presented.replace(&renewed).unwrap();
    assert!(!presented.validity().needs_rotation(cluster.world.now()));

    let (_, _, after) = connect().await;
    assert_ne!(before, after);
    client_side.write_u8(9).await.unwrap();
    client_side.flush().await.unwrap();
    assert_eq!(server_side.read_u8().await.unwrap(), 9);
}

#[test]
fn a_key_of_another_certificate_is_refused_and_the_old_one_stays() {
    let cluster = Cluster::new();
    let now = cluster.world.now();
    let (one, other) = (
        cluster.authorities.cluster.administrator(now).unwrap(),
        cluster.authorities.cluster.administrator(now).unwrap(),
    );
    let mixed = Credentials::from_pem(
        "mixed",
        one.certificate_pem().to_owned(),
        other.key_pem().to_owned(),
    )
    .unwrap();
    let presented = Presented::new(&one).unwrap();
    assert!(matches!(presented.replace(&mixed), Err(TlsError::Key(_))));
    assert_eq!(presented.certified_key().cert, one.chain());
}

/// What the server and the client say of a handshake that comes to nothing.
async fn quarrel(
    server: &Server,
    client: Arc<ClientConfig>,
    name: &str,
    port: Port,
) -> (Refusal, String) {
    let (near, far) = tokio::io::duplex(64 << 10);
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let telling = Telling::new(Arc::clone(&client), port);
    let serving = async {
        let handshake = server.handshake();
        let accept = TlsAcceptor::from(Arc::clone(&handshake.config)).accept(far);
        let (error, stream) = accept.into_fallible().await.err().unwrap();
        let refusal = handshake.refusal(&error, port);
        farewell(stream).await;
        refusal
    };
    let asking = async {
        let error = match TlsConnector::from(client).connect(name, near).await {
            Ok(stream) => {
                let mut stream = Told::new(stream, telling);
                stream.write_u8(7).await.unwrap();
                stream.read_u8().await.unwrap_err()
            }
            Err(error) => telling.words(error),
        };
        assert!(Refusal::is(&error), "{error:?}");
        error.to_string()
    };
    tokio::join!(serving, asking)
}

#[tokio::test]
async fn both_sides_are_told_why_a_clients_certificate_is_refused_and_what_to_do() {
    let (cluster, stranger) = (Cluster::new(), Cluster::stranger());
    let now = cluster.world.now();
    let day = Duration::from_secs(86_400);
    let authority = &cluster.authorities.cluster;
    let member = |cluster| member(cluster, 2);
    let names = ServerNames::of_cluster("cluster.local");
    let node = pontoon_types::NodeName::new("edge-1");
    let peers = &cluster.authorities.peers;
    let revoked = authority.administrator(now).unwrap();
    let revoke = Revocations::default();
    let serial = CertificateSummary::of(&revoked.chain()[0]).unwrap().serial;
    revoke.replace(crate::Revoked::new([(crate::Target::Serial(serial), now)]));
    let api = cluster.server(Optional).refusing(revoke.clone());
    let (between, roots) = (cluster.peer_server(2), cluster.peer_roots());
    let at = |port: Port| match port {
        Port::Api => (&api, "localhost".to_owned(), cluster.roots()),
        Port::Peers => (&between, member("c").server_name(), roots.clone()),
    };
    for (port, shown, label, server_says, client_says) in [
        (
            Port::Api,
            authority.node(&node, now - day * 200).unwrap(),
            "expired",
            "--node edge-1",
            "join the node again",
        ),
        (
            Port::Api,
            authority.administrator(now - day * 400).unwrap(),
            "expired",
            "expired at 2026-",
            "expired at 2026-",
        ),
        (
            Port::Api,
            authority.administrator(now + day).unwrap(),
            "not-valid-yet",
            "compare the machines' clocks",
            "compare the machines' clocks",
        ),
        (
            Port::Api,
            stranger.authorities.cluster.administrator(now).unwrap(),
            "unknown-authority",
            "pontoon-cluster-ca-",
            "another cluster's",
        ),
        (
            Port::Api,
            peers.member(&member("c"), now).unwrap(),
            "peer-as-client",
            "member 2 of cluster c",
            "admin.kubeconfig",
        ),
        (
            Port::Api,
            authority.server(&names, now).unwrap(),
            "wrong-purpose",
            "cannot identify a client",
            "use a kubeconfig",
        ),
        (
            Port::Api,
            revoked,
            "revoked",
            "user \"pontoon-admin\" (serial ",
            "ask an administrator",
        ),
        (
            Port::Peers,
            authority.administrator(now).unwrap(),
            "client-as-peer",
            "dial the API's port",
            "dial the API's port",
        ),
        (
            Port::Peers,
            peers.member(&member("c"), now - day * 200).unwrap(),
            "expired",
            "member 2 of cluster c",
            "restart that server",
        ),
        (
            Port::Peers,
            stranger
                .authorities
                .peers
                .member(&member("d"), now)
                .unwrap(),
            "unknown-authority",
            "member 2 of cluster d",
            "another cluster's",
        ),
    ] {
        let (server, name, roots) = at(port);
        let presented = Some(Presented::new(&shown).unwrap());
        let dialler = client(&roots, presented, API_PROTOCOLS, &cluster.world).unwrap();
        let (refusal, told) = quarrel(server, dialler, &name, port).await;
        assert_eq!(refusal.label, label, "{refusal}");
        assert!(refusal.detail.contains(server_says), "{label}: {refusal}");
        assert!(told.contains(client_says), "{label}: {told}");
    }
    let dialler = client(&roots, None, API_PROTOCOLS, &cluster.world).unwrap();
    let name = member("c").server_name();
    let (refusal, told) = quarrel(&between, dialler, &name, Port::Peers).await;
    assert_eq!(refusal.label, "no-certificate");
    assert!(told.contains("demands a certificate"), "{told}");
    let dialler = client(&roots, Some(cluster.peer(2)), API_PROTOCOLS, &cluster.world).unwrap();
    let (refusal, told) = quarrel(&between, dialler, "member-9.pontoon.alt", Port::Peers).await;
    assert!(refusal.detail.contains("--peer-advertise"), "{refusal}");
    assert!(
        told.contains("another member answers there: member-2.pontoon.alt"),
        "{told}"
    );
}

#[tokio::test]
async fn both_sides_are_told_why_a_servers_certificate_is_refused_and_what_to_do() {
    let (cluster, stranger) = (Cluster::new(), Cluster::stranger());
    let lenient = Optional;
    let anybody = || cluster.client(None);
    let (refusal, told) =
        quarrel(&stranger.server(lenient), anybody(), "localhost", Port::Api).await;
    assert!(
        refusal.detail.contains("trusts a CA other than"),
        "{refusal}"
    );
    assert!(told.contains("this kubeconfig"), "{told}");
    let server = cluster.server(lenient);
    let (refusal, told) = quarrel(&server, anybody(), "10.0.0.2", Port::Api).await;
    assert!(refusal.detail.contains("--tls-san"), "{refusal}");
    assert!(
        told.contains("is not for 10.0.0.2: it is for ")
            && told.contains("10.0.0.1")
            && told.contains("localhost"),
        "{told}"
    );
    cluster
        .clock
        .advance(lifetime::MACHINE + Duration::from_secs(1));
    let (refusal, told) = quarrel(&server, anybody(), "localhost", Port::Api).await;
    assert!(refusal.detail.contains("clocks"), "{refusal}");
    assert!(told.contains("expired at 2027-"), "{told}");
    cluster.clock.set("2026-01-01T00:00:00Z".parse().unwrap());
    let (_, told) = quarrel(&server, anybody(), "localhost", Port::Api).await;
    assert!(told.contains("is not valid before 2026-11-23"), "{told}");
}

#[tokio::test]
async fn what_is_no_tls_is_told_so() {
    let cluster = Cluster::new();
    let (mut near, far) = tokio::io::duplex(64 << 10);
    let handshake = cluster.server(Optional).handshake();
    near.write_all(b"GET /api HTTP/1.1\r\nhost: localhost\r\n\r\n")
        .await
        .unwrap();
    let accept = TlsAcceptor::from(Arc::clone(&handshake.config)).accept(far);
    let (error, _) = accept.into_fallible().await.err().unwrap();
    let refusal = handshake.refusal(&error, Port::Api);
    assert_eq!(refusal.label, "not-tls", "{refusal}");
}

#[tokio::test]
async fn a_revocation_holds_from_the_next_handshake_on() {
    let cluster = Cluster::new();
    let revocations = Revocations::default();
    let server = cluster.server(Optional).refusing(revocations.clone());
    let admin = cluster.admin();
    let dial = || cluster.client(Some(Arc::clone(&admin)));
    meet(server.clone(), dial(), "localhost").await.unwrap();
    let user = crate::Target::User("pontoon-admin".to_owned());
    revocations.replace(crate::Revoked::new([(user, cluster.world.now())]));
    refused(meet(server.clone(), dial(), "localhost").await, "Revoked");
    cluster.clock.advance(Duration::from_secs(2));
    let again = cluster.client(Some(cluster.admin()));
    meet(server, again, "localhost").await.unwrap();
}

#[tokio::test]
async fn a_replaced_machine_is_told_so_and_one_that_is_only_revoked_is_not() {
    use crate::{Port, Revocations, Revoked, Target, Told, told::Telling};
    let cluster = Cluster::new();
    let (name, now) = (pontoon_types::NodeName::new("n1"), cluster.world.now());
    let revoked = Revoked::new([(Target::Node("n1".into()), now)]);
    let replaced = revoked.clone().with_replaced(["n1".to_owned()]);
    let later = now + Duration::from_secs(1);
    for (revoked, issued, words, is_replaced) in [
        (&revoked, now, "ask an administrator", false),
        (
            &replaced,
            now,
            "another machine has joined as node n1",
            true,
        ),
        (&replaced, later, "let in", false),
        (
            &replaced,
            now - Duration::from_hours(400 * 24),
            "another machine has joined as node n1",
            true,
        ),
    ] {
        let revocations = Revocations::default();
        revocations.replace(revoked.clone());
        let server = cluster.server(Optional);
        let acceptor = TlsAcceptor::from(server.refusing(revocations).handshake().config);
        let shown = cluster.authorities.cluster.node(&name, issued).unwrap();
        let client = cluster.client(Some(Presented::new(&shown).unwrap()));
        let telling = Telling::new(client.clone(), Port::Api);
        let (near, far) = tokio::io::duplex(64 << 10);
        let serving = async { acceptor.accept(far).await?.write_u8(1).await };
        let asking = async {
            let host = ServerName::try_from("localhost").unwrap();
            let stream = TlsConnector::from(client).connect(host, near).await?;
            Told::new(stream, telling.clone()).read_u8().await
        };
        let (_, heard) = tokio::join!(serving, asking);
        let heard = heard.map_or_else(|error| error.to_string(), |_| "let in".to_owned());
        assert!(heard.contains(words), "{heard}");
        let told = tokio::time::timeout(Duration::ZERO, telling.replaced()).await;
        assert_eq!(told.is_ok(), is_replaced, "{words}");
    }
}

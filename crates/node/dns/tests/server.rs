//! The name server over real sockets.
#![allow(clippy::unwrap_used)]

use hickory_proto::op::ResponseCode::NXDomain;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hickory_proto::op::{Edns, Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::A;
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use pontoon_dns::entry::{Address, Endpoint, Entry, Port};
use pontoon_dns::forward::Forwarder;
use pontoon_dns::handler::Dns;
use pontoon_dns::limits::{UDP_ANSWER_BYTES, UPSTREAM_TIMEOUT, WALK_TIMEOUT};
use pontoon_dns::server::DnsServer;
use pontoon_dns::zone::{Origin, Zone};
use proptest::prelude::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

const PATIENCE: Duration = Duration::from_secs(10);
const WEB: &str = "web.shop.svc.cluster.local.";
const DB: &str = "db.shop.svc.cluster.local.";

struct Fixture {
    dns: Arc<Dns>,
    server: DnsServer,
}

async fn serve(upstreams: Vec<SocketAddr>) -> Fixture {
    let zone = Zone::new(&Origin {
        domain: "cluster.local".to_owned(),
        server: "10.96.0.10".parse().unwrap(),
        networks: vec![("10.96.0.0".parse().unwrap(), 16)],
    });
    let dns = Arc::new(Dns::new(zone.unwrap(), Forwarder::new(upstreams)));
    let server = DnsServer::start(Arc::clone(&dns), "127.0.0.1:0".parse().unwrap())
        .await
        .unwrap();
    let fixture = Fixture { dns, server };
    fixture.put(
        "web",
        Address::Cluster(vec!["10.96.0.20".parse().unwrap()]),
        0,
    );
    fixture
}

#[tokio::test]
async fn a_probe_gets_the_addresses_of_a_name() {
    let fixture = serve(Vec::new()).await;
    let probe = |name| pontoon_dns::probe::addresses(fixture.server.local_addr(), name);
    let found = probe(WEB).await.unwrap();
    assert_eq!(found, [IpAddr::from([10, 96, 0, 20])]);
    let missing = probe("none.shop.svc.cluster.local.").await.unwrap();
    assert!(missing.is_empty());
}

fn entry(name: &str, address: Address, endpoints: u8) -> Entry {
    let endpoint = |index| Endpoint {
        addresses: vec![IpAddr::from([10, 244, 0, index])],
        hostname: Some(format!("{name}-{index}")),
        ports: vec![Port {
            name: "http".to_owned(),
            protocol: "tcp".to_owned(),
            number: 80,
        }],
    };
    Entry {
        namespace: "shop".to_owned(),
        name: name.to_owned(),
        address,
        ports: Vec::new(),
        endpoints: (0..endpoints).map(endpoint).collect(),
    }
}

fn query(name: &str, kind: RecordType) -> Message {
    let mut message = Message::new(7, MessageType::Query, OpCode::Query);
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
    message
}

impl Fixture {
    async fn udp(&self, question: &Message) -> Message {
        Message::from_vec(&self.udp_bytes(&question.to_vec().unwrap()).await).unwrap()
    }

    async fn udp_bytes(&self, bytes: &[u8]) -> Vec<u8> {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket.connect(self.server.local_addr()).await.unwrap();
        socket.send(bytes).await.unwrap();
        let mut buffer = vec![0; 65_535];
        let length = tokio::time::timeout(PATIENCE, socket.recv(&mut buffer))
            .await
            .unwrap()
            .unwrap();
        buffer.truncate(length);
        buffer
    }

    async fn tcp(&self, question: &Message) -> Message {
        let mut stream = TcpStream::connect(self.server.local_addr()).await.unwrap();
        let bytes = question.to_vec().unwrap();
        stream
            .write_all(&u16::try_from(bytes.len()).unwrap().to_be_bytes())
            .await
            .unwrap();
        stream.write_all(&bytes).await.unwrap();
        let length = stream.read_u16().await.unwrap();
        let mut buffer = vec![0; usize::from(length)];
        stream.read_exact(&mut buffer).await.unwrap();
        Message::from_vec(&buffer).unwrap()
    }

    async fn ask(&self, name: &str, kind: RecordType) -> Message {
        self.udp(&query(name, kind)).await
    }

    /// The answers to a question for the addresses of a name, with the aliases on the way.
    async fn addresses(&self, name: &str) -> Vec<String> {
        texts(&self.ask(name, RecordType::A).await)
    }

    /// How a question for the addresses of a name ends.
    async fn code(&self, name: &str) -> ResponseCode {
        self.ask(name, RecordType::A).await.metadata.response_code
    }

    fn put(&self, name: &str, address: Address, endpoints: u8) {
        self.dns.upsert(&entry(name, address, endpoints)).unwrap();
    }
}

fn texts(message: &Message) -> Vec<String> {
    message
        .answers
        .iter()
        .map(|record| record.data.to_string())
        .collect()
}

/// An upstream server that knows `www.example.com`, and has no data for any name in `signed.test`.
async fn upstream() -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut buffer = [0; 2_048];
        while let Ok((length, peer)) = socket.recv_from(&mut buffer).await {
            let question = Message::from_vec(&buffer[..length]).unwrap();
            let mut answer =
                Message::new(question.metadata.id, MessageType::Response, OpCode::Query);
            let asked = question.queries[0].clone();
            answer.add_query(asked.clone());
            if asked
                .name()
                .to_string()
                .eq_ignore_ascii_case("www.example.com.")
            {
                if asked.query_type() == RecordType::A {
                    let data = RData::A(A::new(192, 0, 2, 7));
                    answer.add_answer(Record::from_rdata(asked.name().clone(), 60, data));
                }
            } else if !asked.name().to_string().ends_with(".signed.test.") {
                answer.metadata.response_code = NXDomain;
            }
            socket
                .send_to(&answer.to_vec().unwrap(), peer)
                .await
                .unwrap();
        }
    });
    address
}

#[tokio::test]
async fn a_service_answers_over_udp_and_tcp() {
    let fixture = serve(Vec::new()).await;
    let question = query(WEB, RecordType::A);
    for answer in [fixture.udp(&question).await, fixture.tcp(&question).await] {
        assert_eq!(texts(&answer), ["10.96.0.20"]);
        assert_eq!(answer.metadata.id, 7);
        assert!(answer.metadata.authoritative && answer.metadata.recursion_available);
        assert_eq!(answer.queries, question.queries);
    }
    fixture.server.shutdown().await;
}

#[tokio::test]
async fn the_question_comes_back_in_the_case_it_was_asked() {
    let fixture = serve(Vec::new()).await;
    let answer = fixture
        .ask("wEb.SHOP.svc.Cluster.local.", RecordType::A)
        .await;
    assert_eq!(texts(&answer), ["10.96.0.20"]);
    assert_eq!(
        answer.queries[0].name().to_string(),
        "wEb.SHOP.svc.Cluster.local."
    );
}

#[tokio::test]
async fn what_is_not_there_comes_with_the_zones_soa() {
    let fixture = serve(Vec::new()).await;
    for (name, kind, code) in [
        (WEB, RecordType::AAAA, ResponseCode::NoError),
        ("none.shop.svc.cluster.local.", RecordType::A, NXDomain),
    ] {
        let answer = fixture.ask(name, kind).await;
        assert_eq!(answer.metadata.response_code, code);
        assert!(answer.answers.is_empty());
        assert_eq!(answer.authorities.len(), 1);
        assert_eq!(answer.authorities[0].record_type(), RecordType::SOA);
    }
}

#[tokio::test]
async fn the_next_query_sees_a_change() {
    let fixture = serve(Vec::new()).await;
    fixture.put("db", Address::Headless, 2);
    let mut found = fixture.addresses(DB).await;
    found.sort();
    assert_eq!(found, ["10.244.0.0", "10.244.0.1"]);
    fixture.dns.replace(&[entry("db", Address::Headless, 1)]);
    assert_eq!(fixture.addresses(DB).await, ["10.244.0.0"]);
    assert_eq!(fixture.code(WEB).await, NXDomain);
    fixture.dns.remove("shop", "db");
    assert_eq!(fixture.code(DB).await, NXDomain);
}

#[tokio::test]
async fn endpoints_take_turns_in_being_the_first() {
    let fixture = serve(Vec::new()).await;
    fixture.put("db", Address::Headless, 3);
    let mut firsts = Vec::new();
    for _ in 0..3 {
        firsts.push(fixture.addresses(DB).await[0].clone());
    }
    firsts.sort();
    assert_eq!(firsts, ["10.244.0.0", "10.244.0.1", "10.244.0.2"]);
}

#[tokio::test]
async fn an_answer_that_does_not_fit_is_cut_and_whole_over_tcp() {
    let fixture = serve(Vec::new()).await;
    fixture.put("db", Address::Headless, 200);
    let mut question = query(DB, RecordType::A);
    let plain = question.to_vec().unwrap();
    let bytes = fixture.udp_bytes(&plain).await;
    assert!(bytes.len() <= 512 && Message::from_vec(&bytes).unwrap().metadata.truncation);
    let mut edns = Edns::new();
    edns.set_max_payload(4_096).set_version(0);
    question.set_edns(edns);
    let bytes = fixture.udp_bytes(&question.to_vec().unwrap()).await;
    assert!(
        bytes.len() > 512 && bytes.len() <= usize::from(UDP_ANSWER_BYTES),
        "{}",
        bytes.len()
    );
    assert!(Message::from_vec(&bytes).unwrap().metadata.truncation);
    let whole = fixture.tcp(&question).await;
    assert!(!whole.metadata.truncation);
    assert_eq!(whole.answers.len(), 200);
}

#[tokio::test]
async fn other_names_are_forwarded_and_without_an_upstream_fail() {
    let fixture = serve(vec![upstream().await]).await;
    let answer = fixture.ask("www.example.com.", RecordType::A).await;
    assert_eq!(texts(&answer), ["192.0.2.7"]);
    assert!(!answer.metadata.authoritative);
    assert_eq!(fixture.code("no.example.com.").await, NXDomain);
    let alone = serve(Vec::new()).await;
    assert_eq!(alone.code("www.example.com.").await, ResponseCode::ServFail);
}

#[tokio::test]
async fn an_external_name_leads_to_what_it_names() {
    let fixture = serve(vec![upstream().await]).await;
    for (name, target) in [
        ("out", "www.example.com"),
        ("in", "web.shop.svc.cluster.local"),
        ("loop", "loop.shop.svc.cluster.local"),
    ] {
        fixture.put(name, Address::External(target.to_owned()), 0);
    }
    let out = fixture.addresses("out.shop.svc.cluster.local.").await;
    assert_eq!(out, ["www.example.com.", "192.0.2.7"]);
    let inside = fixture.addresses("in.shop.svc.cluster.local.").await;
    assert_eq!(inside, [WEB, "10.96.0.20"]);
    assert_eq!(
        fixture.code("loop.shop.svc.cluster.local.").await,
        ResponseCode::ServFail
    );
}

#[tokio::test]
async fn a_known_pods_search_list_is_walked_in_one_round_trip() {
    let fixture = serve(vec![upstream().await]).await;
    let searches = [
        "shop.svc.cluster.local",
        "svc.cluster.local",
        "cluster.local",
        "corp.example",
    ]
    .map(str::to_owned);
    let first = |name: &str| format!("{name}.shop.svc.cluster.local.");
    // A stranger has to walk by itself.
    assert_eq!(fixture.code(&first("www.example.com")).await, NXDomain);
    fixture
        .dns
        .set_client("127.0.0.1".parse().unwrap(), &searches);
    let outside = fixture.ask(&first("www.example.com"), RecordType::A).await;
    assert_eq!(texts(&outside), ["www.example.com.", "192.0.2.7"]);
    assert_eq!(
        outside.answers[0].name.to_string(),
        first("www.example.com")
    );
    let empty = fixture
        .ask(&first("www.example.com"), RecordType::AAAA)
        .await;
    assert_eq!(
        (empty.metadata.response_code, texts(&empty)),
        (ResponseCode::NoError, vec!["www.example.com.".to_owned()])
    );
    let inside = fixture.addresses(&first("web.shop")).await;
    assert_eq!(inside, [WEB, "10.96.0.20"]);
    for none in ["nowhere", "no.example.com"] {
        assert_eq!(fixture.code(&first(none)).await, NXDomain, "{none}");
    }
    fixture.dns.remove_client("127.0.0.1".parse().unwrap());
    assert_eq!(fixture.code(&first("www.example.com")).await, NXDomain);
}

#[tokio::test]
async fn a_pod_of_a_rehearsal_gets_no_outside_name_and_finds_copies_by_their_original_names() {
    let fixture = serve(vec![upstream().await]).await;
    let pod = pontoon_dns::internal::ConfinedPod {
        ips: vec!["127.0.0.1".parse().unwrap()],
        namespace: "shop".into(),
        original: "live".into(),
    };
    fixture.dns.confine("uid".into(), Some(pod));
    assert_eq!(fixture.code("www.example.com.").await, NXDomain);
    let copy = fixture.addresses("web.live.svc.cluster.local.").await;
    assert_eq!(copy, [WEB, "10.96.0.20"]);
    fixture.dns.confine("uid".into(), None);
    assert_eq!(fixture.addresses("www.example.com.").await, ["192.0.2.7"]);
}

#[tokio::test]
async fn a_search_that_meets_a_name_without_an_address_is_left_to_the_pod() {
    let fixture = serve(vec![upstream().await]).await;
    let searches = ["shop.svc.cluster.local", "svc.cluster.local", "signed.test"];
    let client = "127.0.0.1".parse().unwrap();
    fixture.dns.set_client(client, &searches.map(str::to_owned));
    // The second is also the name of a namespace.
    for name in ["www.example.com", "shop"] {
        for kind in [RecordType::A, RecordType::AAAA, RecordType::SRV] {
            let first = format!("{name}.shop.svc.cluster.local.");
            let answer = fixture.ask(&first, kind).await;
            let said = (answer.metadata.response_code, texts(&answer));
            assert_eq!(said, (NXDomain, vec![]), "{name} {kind}");
        }
    }
    let service = "web.shop.shop.svc.cluster.local.";
    let answer = fixture.ask(service, RecordType::AAAA).await;
    assert_eq!(texts(&answer), [WEB]);
}

#[tokio::test]
async fn a_name_that_is_not_there_is_told_soon_though_no_upstream_answers() {
    let deaf = [(); 3].map(|()| std::net::UdpSocket::bind("127.0.0.1:0").unwrap());
    let fixture = serve(deaf.iter().map(|it| it.local_addr().unwrap()).collect()).await;
    let searches = ["shop.svc.cluster.local".to_owned()];
    fixture
        .dns
        .set_client("127.0.0.1".parse().unwrap(), &searches);
    assert_eq!(
        fixture.code("web-0.peers.shop.svc.cluster.local.").await,
        NXDomain
    );
    // The search ends before the first server's time-out. After a stall both are due at once, and
    // the second server is asked.
    const { assert!(WALK_TIMEOUT.as_millis() < UPSTREAM_TIMEOUT.as_millis()) };
    deaf[2].set_nonblocking(true).unwrap();
    assert!(deaf[2].recv(&mut [0]).is_err(), "it waited for two servers");
}

#[tokio::test]
async fn what_is_not_a_plain_question_is_refused() {
    let fixture = serve(Vec::new()).await;
    let asking = |kind| query(WEB, kind);
    let mut chaos = asking(RecordType::TXT);
    chaos.queries[0].set_query_class(DNSClass::CH);
    let mut update = asking(RecordType::A);
    update.metadata.op_code = OpCode::Notify;
    let mut later = asking(RecordType::A);
    let mut edns = Edns::new();
    edns.set_max_payload(1_232).set_version(1);
    later.set_edns(edns);
    let mut two = asking(RecordType::A);
    two.queries.extend(asking(RecordType::AAAA).queries);
    for (question, code) in [
        (asking(RecordType::AXFR), ResponseCode::Refused),
        (asking(RecordType::ANY), ResponseCode::NotImp),
        (chaos, ResponseCode::Refused),
        (update, ResponseCode::NotImp),
        (later, ResponseCode::BADVERS),
        (two, ResponseCode::FormErr),
    ] {
        let found = fixture.udp(&question).await.metadata.response_code;
        // BADVERS and BADSIG share the number 16.
        assert_eq!(u16::from(found), u16::from(code), "{question:?}");
    }
}

#[tokio::test]
async fn an_address_in_use_is_an_error() {
    let fixture = serve(Vec::new()).await;
    let error = DnsServer::start(Arc::clone(&fixture.dns), fixture.server.local_addr())
        .await
        .unwrap_err();
    assert!(error.to_string().contains("cannot serve DNS"), "{error}");
}

/// A question with some of its bytes changed, or bytes of no sense at all.
fn packet() -> impl Strategy<Value = Vec<u8>> {
    let question = query(WEB, RecordType::A).to_vec().unwrap();
    let changed = proptest::collection::vec((0..question.len(), any::<u8>()), 1..6).prop_map(
        move |changes| {
            let mut bytes = question.clone();
            changes.into_iter().for_each(|(at, byte)| bytes[at] = byte);
            bytes
        },
    );
    prop_oneof![changed, proptest::collection::vec(any::<u8>(), 0..600)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Whatever comes, the server goes on serving.
    #[test]
    fn no_packet_ends_the_server(packets in proptest::collection::vec(packet(), 1..20)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let fixture = serve(Vec::new()).await;
            let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            for packet in &packets {
                socket.send_to(packet, fixture.server.local_addr()).await.unwrap();
            }
            let mut stream = TcpStream::connect(fixture.server.local_addr()).await.unwrap();
            let _ = stream.write_all(&packets.concat()).await;
            let answer = fixture.ask(WEB, RecordType::A).await;
            assert_eq!(texts(&answer), ["10.96.0.20"]);
        });
    }
}

//! TLS, HTTP/2, trailers and upgrades.

use super::*;
use crate::limits::ALL_GATHERED_COUNT;
use crate::tls;
use pontoon_routes::steps::{PodTls, Step};
use pontoon_routes::{Certificate, Challenge, Protocol, Tls};
use rustls::pki_types::{CertificateDer, ServerName, pem::PemObject as _};
use rustls::server::WebPkiClientVerifier;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion, version};
use tokio_rustls::{TlsAcceptor, TlsConnector, client::TlsStream};

fn certificate(name: &str) -> Certificate {
    let made = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
    Certificate {
        chain: made.cert.pem(),
        key: made.signing_key.serialize_pem(),
    }
}

fn roots(certificate: &Certificate) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_slice(certificate.chain.as_bytes()).unwrap())
        .unwrap();
    roots
}

fn secure(host: &str, tls: Tls) -> Entry {
    Entry::Site(Site {
        port: 443,
        host: host.into(),
        tls,
        ..site(vec![rule("/", vec![])])
    })
}

async fn dial_as(
    gateway: &Gateway,
    name: &'static str,
    trusted: &Certificate,
    version: &'static SupportedProtocolVersion,
    protocol: &str,
) -> std::io::Result<TlsStream<TcpStream>> {
    let mut config = ClientConfig::builder_with_provider(tls::provider().into())
        .with_protocol_versions(&[version])
        .unwrap()
        .with_root_certificates(roots(trusted))
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.into()];
    let name = ServerName::try_from(name).unwrap();
    TlsConnector::from(Arc::new(config))
        .connect(name, gateway.dial(443).await)
        .await
}

async fn dial(
    gateway: &Gateway,
    name: &'static str,
    trusted: &Certificate,
) -> TlsStream<TcpStream> {
    dial_as(gateway, name, trusted, &version::TLS13, "http/1.1")
        .await
        .unwrap()
}

fn acceptor(certificate: &Certificate) -> TlsAcceptor {
    let configs = tls::Configs::new(&trusting(RootCertStore::empty())).unwrap();
    TlsAcceptor::from(configs.serving(Some(&tls::read(certificate).unwrap())))
}

fn speaking(protocol: Protocol) -> Rule {
    let mut rule = rule("/", vec![]);
    rule.backends[0].protocol = protocol;
    rule
}

fn serving_by(protocol: Protocol, trusted: &Certificate, pod: &Pod) -> Gateway {
    let shared = shared(&Settings::default(), roots(trusted));
    serving_with(shared, vec![speaking(protocol)], &[pod.address])
}

/// Its pod speaks HTTP/2, checks the headers of each request, and answers with its body and trailers.
pub(super) async fn grpc_mirror(check: fn(&http::HeaderMap)) -> Gateway {
    let mirror = pod(move |stream| async move {
        let service = service_fn(move |request: Request<Incoming>| async move {
            check(request.headers());
            hyper::Result::Ok(Response::new(request.into_body()))
        });
        let builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
        let _ = builder
            .serve_connection(TokioIo::new(stream), service)
            .await;
    });
    serving(vec![speaking(Protocol::Http2)], &[mirror.await.address])
}

/// The answer to [`GET`] on a new connection with this server name.
async fn get_from(gateway: &Gateway, name: &'static str, trusted: &Certificate) -> String {
    talk(dial(gateway, name, trusted).await, GET).await
}

async fn secure_echo(certificate: &Certificate) -> Pod {
    let acceptor = acceptor(certificate);
    pod(move |stream| {
        let accepted = acceptor.accept(stream);
        async { echo_on(Box::new(accepted.await.unwrap()), "secure").await }
    })
    .await
}

const GET: &str = "GET / HTTP/1.0\nHost: a.test\n\n";

#[tokio::test]
async fn the_server_name_chooses_a_certificate_or_a_pod_that_does_tls() {
    let [a, b, passed] = ["a.test", "b.test", "passed.test"].map(certificate);
    let gateway = echoing(vec![rule("/", vec![])]).await;
    gateway.put("a", Entry::Certificate(a.clone()));
    gateway.put("b", Entry::Certificate(b.clone()));
    gateway.put(
        "all",
        secure("*.test", Tls::Terminate(vec!["a".into(), "b".into()])),
    );
    gateway.put(
        "passed",
        secure("passed.test", Tls::Pass(vec![backend("own", 1)])),
    );
    gateway.point("own", &[secure_echo(&passed).await.address]);
    has(
        &get_from(&gateway, "b.test", &b).await,
        "x-forwarded-proto: https",
    );
    has(
        &get_from(&gateway, "passed.test", &passed).await,
        "<secure>",
    );
    has(
        &talk(gateway.dial(443).await, GET).await,
        "this port serves HTTPS",
    );

    let stream = dial_as(&gateway, "a.test", &a, &version::TLS12, "h2")
        .await
        .unwrap();
    let request = Request::get("https://a.test/x")
        .header("cookie", "a=1")
        .header("cookie", "b=2");
    let (answer, _) = send_http2(stream, request.body(()).unwrap(), true).await;
    let body = answer
        .await
        .unwrap()
        .into_body()
        .data()
        .await
        .unwrap()
        .unwrap();
    has(
        &format!("{body:?}"),
        "GET /x HTTP/1.1 {cookie: a=1; b=2, host: a.test",
    );
}

#[tokio::test]
async fn only_gateway_api_needs_the_server_name_to_fit_the_host() {
    let own = certificate("b.test");
    let gateway = echoing(vec![rule("/", vec![])]).await;
    gateway.put("b", Entry::Certificate(own.clone()));
    gateway.put("other", secure("b.test", Tls::Terminate(vec!["b".into()])));
    for (sources, wanted) in [
        (["Ingress/a/b", "Ingress/a/b"], "200 OK"),
        (["HTTPRoute/a/b", "HTTPRoute/a/b"], "421 Misdirected"),
        (["HTTPRoute/a/b", "Ingress/a/b"], "421 Misdirected"),
    ] {
        let rules = sources.map(|source| Rule {
            source: source.into(),
            ..rule("/", vec![])
        });
        let site = Site {
            port: 443,
            host: "a.test".into(),
            tls: Tls::Terminate(vec![]),
            ..site(rules.into())
        };
        gateway.put("own", Entry::Site(site));
        has(&get_from(&gateway, "b.test", &own).await, wanted);
    }
}

#[tokio::test]
async fn a_rule_names_its_pods_checks_them_and_shows_its_certificate() {
    let [server, client] = ["pod.test", "gateway.test"].map(certificate);
    let provider = Arc::new(tls::provider());
    let verifier =
        WebPkiClientVerifier::builder_with_provider(roots(&client).into(), provider.clone());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(verifier.build().unwrap())
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(
            tls::read(&server).unwrap(),
        )));
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let strict = pod(move |stream| {
        let accepted = acceptor.accept(stream);
        async {
            if let Ok(stream) = accepted.await {
                let is_named = stream.get_ref().1.server_name() == Some("pod.test");
                echo_on(Box::new(stream), if is_named { "named" } else { "unnamed" }).await;
            }
        }
    });
    let gateway = serving(Vec::new(), &[strict.await.address]);
    // The first connection stays open, and no other settings may use it.
    for (name, sends_name, trusted, shown, wanted) in [
        ("pod.test", true, &server, Some(&client), "<named>"),
        ("pod.test", false, &server, Some(&client), "<unnamed>"),
        ("other.test", true, &server, Some(&client), "502 Bad"),
        ("pod.test", true, &client, Some(&client), "502 Bad"),
        ("pod.test", true, &server, None, "502 Bad"),
    ] {
        let mut tls = PodTls::default();
        (tls.name, tls.sends_name) = (Some(name.into()), sends_name);
        (tls.roots, tls.certificate) = (Some(trusted.chain.clone()), shown.cloned());
        let mut rule = speaking(Protocol::Https);
        rule.set_steps(&[Step::PodTls(tls)]);
        gateway.put_rules(vec![rule]);
        has(&gateway.get("/").await, wanted);
    }
}

#[tokio::test]
async fn a_pod_may_end_an_answer_by_closing_without_a_word_in_tls() {
    let own = certificate("127.0.0.1");
    let acceptor = acceptor(&own);
    let abrupt = pod(move |stream| {
        let accepted = acceptor.accept(stream);
        async {
            let mut stream = accepted.await.unwrap();
            hear(&mut stream, "\r\n\r\n").await;
            say(&mut stream, "HTTP/1.0 200 OK\n\nwhole").await;
            stream.flush().await.unwrap();
        }
    });
    let gateway = serving_by(Protocol::Https, &own, &abrupt.await);
    has(&gateway.get("/").await, "whole\r\n0\r\n\r\n");
}

#[tokio::test]
async fn a_body_of_unknown_length_gets_one_while_there_is_room() {
    let mut buffering = rule("/", vec![]);
    buffering.options.body_bytes = Some(300_000);
    buffering.set_steps(&[Step::BufferBody]);
    let shared = plain_shared();
    let room = Arc::clone(&shared.gathering);
    let gateway = serving_with(shared, vec![buffering], &[echo("a").await.address]);
    let post = async |count: usize| {
        let parts = Vec::from_iter((0..count).map(|it| format!("{it:01000}")));
        let chunks = parts
            .iter()
            .fold(String::new(), |all, it| all + "3e8\n" + it + "\n");
        let more = format!("Transfer-Encoding: chunked\n\n{chunks}0\n\n");
        let answer = gateway.ask("POST /", &more).await;
        assert!(count > 300 || answer.ends_with(&format!("[{}]", parts.concat())));
        answer
    };
    has(&post(1).await, "content-length: 1000}");
    has(&post(200).await, "content-length: 200000}");
    has(&post(301).await, "413 ");
    let _all = room.acquire_many(ALL_GATHERED_COUNT as u32).await.unwrap();
    has(&post(1).await, "content-length: 1000}");
    has(&post(200).await, "transfer-encoding: chunked}");
}

#[tokio::test]
async fn an_answer_may_have_hundreds_of_headers() {
    let cookies = "Set-Cookie: a=b\n".repeat(300);
    let answer = format!("HTTP/1.1 204 No Content\n{cookies}\n");
    let wordy = replying(&answer);
    let gateway = routing_to(&[wordy.await.address]);
    assert_eq!(gateway.get("/").await.matches("set-cookie").count(), 300);
}

#[tokio::test]
async fn a_certificate_is_replaced_only_by_one_that_fits_its_key() {
    let [old, new] = ["a.test"; 2].map(certificate);
    let gateway = echoing(vec![rule("/", vec![])]).await;
    gateway.put("all", secure("", Tls::Terminate(vec!["a".into()])));
    gateway.put("a", Entry::Certificate(old.clone()));
    let problems = gateway.put(
        "a",
        Entry::Certificate(Certificate {
            key: old.key.clone(),
            ..new.clone()
        }),
    );
    assert_eq!(
        problems,
        ["a is not used: the certificate does not fit its key"]
    );
    let open = dial(&gateway, "a.test", &old).await;
    assert!(gateway.put("a", Entry::Certificate(new.clone())).is_empty());
    has(&talk(open, GET).await, "<a>");
    has(&get_from(&gateway, "a.test", &new).await, "<a>");
}

#[tokio::test]
async fn a_challenge_is_answered_without_any_site() {
    let gateway = Gateway::on_loopback();
    let challenge = Challenge {
        host: "a.test".into(),
        token: "t".into(),
        key_authorization: "t.key".into(),
    };
    gateway.put("challenge", Entry::Challenge(challenge));
    assert!(
        gateway
            .get("/.well-known/acme-challenge/t")
            .await
            .ends_with("\r\n\r\nt.key")
    );
    has(
        &gateway.get("/.well-known/acme-challenge/u").await,
        "404 Not",
    );
    // Only an authority knows the extension with the proof.
    let refused = dial_as(
        &gateway,
        "a.test",
        &certificate("a.test"),
        &version::TLS13,
        "acme-tls/1",
    )
    .await;
    has(&refused.unwrap_err().to_string(), "CriticalExtension");
}

#[tokio::test]
async fn pods_are_asked_in_their_protocol() {
    let own = certificate("127.0.0.1");
    for (protocol, pod, wanted) in [
        (
            Protocol::Http2,
            echo("a").await,
            "POST http://a.test/x HTTP/2.0",
        ),
        (Protocol::Https, secure_echo(&own).await, "POST /x HTTP/1.1"),
        (
            Protocol::Https2,
            secure_echo(&own).await,
            "POST https://a.test/x HTTP/2.0",
        ),
    ] {
        let gateway = serving_by(protocol, &own, &pod);
        let body = "0123456789".repeat(50_000);
        let answer = gateway
            .ask("POST /x", &format!("Content-Length: 500000\n\n{body}"))
            .await;
        has(&answer, wanted);
        assert!(answer.ends_with(&format!("[{body}]")));
    }
}

#[tokio::test]
async fn a_grpc_stream_flows_both_ways_and_ends_with_trailers() {
    let gateway = grpc_mirror(|headers| assert_eq!(headers["te"], "trailers")).await;
    let request = Request::post("http://a.test/Chat/Talk")
        .header("te", "trailers")
        .body(())
        .unwrap();
    let (answer, mut up) = send_http2(gateway.dial(80).await, request, false).await;
    let mut down = answer.await.unwrap().into_body();
    for word in ["one", "two"] {
        up.send_data(word.into(), false).unwrap();
        assert_eq!(down.data().await.unwrap().unwrap(), word);
    }
    let mut trailers = http::HeaderMap::new();
    trailers.insert("grpc-status", 0.into());
    up.send_trailers(trailers.clone()).unwrap();
    assert_eq!(down.trailers().await.unwrap(), Some(trailers));
}

#[tokio::test]
async fn a_websocket_outlives_its_route_and_other_switches_are_refused() {
    let mirror = pod(|mut stream| async move {
        hear(&mut stream, "\r\n\r\n").await;
        say(
            &mut stream,
            "HTTP/1.1 101 OK\nConnection: upgrade\nUpgrade: websocket\n\nhello",
        )
        .await;
        let (mut from, mut to) = stream.split();
        let _ = tokio::io::copy(&mut from, &mut to).await;
    });
    let gateway = routing_to(&[mirror.await.address]);
    has(
        &gateway
            .ask("GET /", "Connection: upgrade\nUpgrade: h2c\n\n")
            .await,
        "502 Bad",
    );
    let mut stream = gateway.dial(80).await;
    say(
        &mut stream,
        "GET / HTTP/1.1\nHost: a.test\nConnection: keep-alive, Upgrade\nUpgrade: websocket\n\n",
    )
    .await;
    has(&hear(&mut stream, "hello").await, "upgrade: websocket");
    gateway.clear();
    say(&mut stream, "ping").await;
    assert_eq!(hear(&mut stream, "ping").await, "ping");
    until(async || gateway.connections() == 1).await;
}

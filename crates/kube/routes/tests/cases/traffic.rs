//! A gateway on the loopback interface, a pod for each service, and curl.

use hyper::body::Incoming;
use hyper::{Request, Response, Uri};
use hyper_util::rt::{TokioExecutor, TokioIo};
use pontoon_gateway::{Change, Gateway};
use pontoon_routes::{Compiled, Entry, internal};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

/// Only this port of a service has a pod.
const PORT_NAME: &str = "web";

/// The first byte of a TLS handshake.
const HANDSHAKE: u8 = 22;

pub struct Traffic {
    /// The address that 127.0.0.1 stands for.
    pub address: Option<IpAddr>,
    /// Whether the gateway is of a version that knows no steps.
    pub is_older: bool,
    gateway: Gateway,
    pods: BTreeMap<String, SocketAddr>,
    /// The certificates of the pods.
    chains: BTreeMap<String, String>,
    trusted: tempfile::NamedTempFile,
    runtime: tokio::runtime::Runtime,
}

impl Traffic {
    pub fn start() -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let gateway = runtime.block_on(async { Gateway::on_loopback() });
        Self {
            address: None,
            is_older: false,
            gateway,
            pods: BTreeMap::new(),
            chains: BTreeMap::new(),
            trusted: tempfile::NamedTempFile::new().unwrap(),
            runtime,
        }
    }

    /// A certificate that curl trusts, and its key.
    pub fn certify(&mut self, hosts: &[&str]) -> (String, String) {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params =
            rcgen::CertificateParams::new(Vec::from_iter(hosts.iter().map(ToString::to_string)))
                .unwrap();
        let unique = self.trusted.as_file().metadata().unwrap().len().to_string();
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, unique);
        let chain = params.self_signed(&key).unwrap().pem();
        self.trusted.write_all(chain.as_bytes()).unwrap();
        (chain, key.serialize_pem())
    }

    pub fn serve(&mut self, compiled: &Compiled) -> &Self {
        let mut change = Change {
            all: true,
            ..Change::default()
        };
        for (key, mut entry) in compiled.entries.clone() {
            // The gateway gets the same from either form of the table.
            let sent = serde_json::to_vec(&internal::table(compiled)[&key]).unwrap();
            let read: internal::Entry = serde_json::from_slice(&sent).unwrap();
            assert_eq!(read, entry.clone().into());
            if let Entry::Site(site) = &mut entry {
                if site.address.is_some() && site.address == self.address {
                    site.address = Some(Ipv4Addr::LOCALHOST.into());
                }
                for rule in site.hosts.values_mut().flatten().filter(|_| self.is_older) {
                    rule.backends.retain(|backend| backend.weight > 0);
                }
                for target in site.targets().filter(|target| target.port == PORT_NAME) {
                    let name =
                        format!("{}/{}", target.namespace, target.service).replace("default/", "");
                    change
                        .endpoints
                        .push((target.clone(), vec![self.pod(name)]));
                }
            }
            change.entries.push((key, Some(entry)));
        }
        let problems = self.runtime.block_on(async { self.gateway.apply(change) });
        assert!(problems.is_empty(), "{problems:?}");
        self
    }

    /// The lines of head and body, the status, and `exit` with the code of curl.
    pub fn request(&self, method: &str, url: &str, headers: &[&str]) -> Vec<String> {
        let uri: Uri = url.parse().unwrap();
        let port = uri
            .port_u16()
            .unwrap_or(if url.starts_with("https") { 443 } else { 80 });
        let Some(address) = self.gateway.address(port) else {
            return vec!["closed".to_owned()];
        };
        let output = std::process::Command::new("curl")
            .args(["-qsi", "--noproxy", "*", "-m", "60", "-X", method, url])
            .args(["-w", "\n%{http_code}\nexit %{exitcode}\n"])
            .args(["--connect-to", &format!("::{address}"), "--cacert"])
            .arg(self.trusted.path())
            .args(headers.iter().map(|word| {
                if word.starts_with('-') {
                    word.to_string()
                } else {
                    format!("-H{word}")
                }
            }))
            .output()
            .expect("these tests need curl");
        String::from_utf8_lossy(&output.stdout)
            .lines()
            .map(str::to_owned)
            .collect()
    }

    pub fn shares(&self, url: &str, headers: &[&str]) -> Vec<String> {
        let lines = self.request("GET", &format!("{url}?[1-100]"), headers);
        let count = |name| lines.iter().filter(|line| *line == name).count();
        let asked = self.pods.keys().filter(|name| count(*name) > 0);
        asked
            .map(|name| format!("{name}={}", (count(name) + 5) / 10))
            .collect()
    }

    /// The self-signed certificate of a service's pod.
    pub fn authority(&mut self, service: &str) -> String {
        self.pod(service.to_owned());
        self.chains[service].clone()
    }

    fn pod(&mut self, name: String) -> SocketAddr {
        if let Some(address) = self.pods.get(&name) {
            return *address;
        }
        let (chain, key) = self.certify(&["*.pod.test"]);
        #[expect(deprecated, reason = "ring has no post-quantum key exchange")]
        let provider = rustls::crypto::ring::default_provider().into();
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![CertificateDer::from_pem_slice(chain.as_bytes()).unwrap()],
                PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap(),
            );
        let tls = TlsAcceptor::from(Arc::new(config.unwrap()));
        let listener = self
            .runtime
            .block_on(TcpListener::bind("127.0.0.1:0"))
            .unwrap();
        let address = listener.local_addr().unwrap();
        self.pods.insert(name.clone(), address);
        self.chains.insert(name.clone(), chain);
        self.runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(talk(stream, tls.clone(), name.clone()));
            }
        });
        address
    }
}

async fn talk(stream: TcpStream, tls: TlsAcceptor, name: String) -> Option<()> {
    let mut first = [0];
    stream.peek(&mut first).await.ok()?;
    let server = hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
    let head = if first == [HANDSHAKE] {
        format!("{name}\ntls")
    } else {
        name
    };
    let service = hyper::service::service_fn(move |request| echo(head.clone(), request));
    if first == [HANDSHAKE] {
        let stream = tls.accept(stream).await.ok()?;
        server
            .serve_connection(TokioIo::new(stream), service)
            .await
            .ok()
    } else {
        server
            .serve_connection(TokioIo::new(stream), service)
            .await
            .ok()
    }
}

/// Answers with its name, and with what it was sent.
async fn echo(head: String, request: Request<Incoming>) -> std::io::Result<Response<String>> {
    if request.uri().path() == "/hang" {
        std::future::pending::<()>().await;
    }
    if request.uri().path() == "/auth" {
        return Ok(authenticate(&head, &request));
    }
    let mut body = format!(
        "{head}\n> {:?}\n> {}\n",
        request.version(),
        request.uri().path_and_query().unwrap()
    );
    for name in request.headers().keys() {
        let values: Vec<&str> = request
            .headers()
            .get_all(name)
            .iter()
            .map(|value| value.to_str().unwrap())
            .collect();
        body += &format!("> {name}: {}\n", values.join(","));
    }
    Ok(Response::new(body))
}

/// Goes by the cookie `user`, and tells in `Asked` what it was told.
fn authenticate(name: &str, request: &Request<Incoming>) -> Response<String> {
    let header = |name| {
        request
            .headers()
            .get(name)
            .map_or("-", |it| it.to_str().unwrap())
    };
    let told = [
        "host",
        "x-original-method",
        "x-original-url",
        "x-forwarded-uri",
        "x-extra",
    ];
    let asked = format!("{name} {} {}", request.method(), told.map(header).join(" "));
    let answer = Response::builder()
        .header("asked", asked)
        .header("set-cookie", "session=new");
    let answer = match header("cookie") {
        "user=ann" => answer.status(202).header("remote-user", "ann"),
        "user=bob" => answer.status(403),
        "user=new" => answer.status(302).header("location", "https://login.test/"),
        _ => answer.status(401).header("www-authenticate", "Bearer"),
    };
    answer.body("verdict".to_owned()).unwrap()
}

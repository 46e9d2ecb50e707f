//! Certificates are renewed while everything runs: two servers with real TLS, a clock that is moved
//! by months, and nothing that is open breaks.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::{config, joining, server_record};
use jiff::Timestamp;
use parking_lot::Mutex;
use pontoon_apiserver::registrar::Wanted;
use pontoon_client::messages::{CreateRequest, Target, WatchRequest};
use pontoon_client::{Transport, transport};
use pontoon_identity::lifetime::MACHINE;
use pontoon_identity::{CertificateSummary, Presented, Role, Roots};
use pontoon_wire::internal::pontoon::v1::objects_client::ObjectsClient;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;

/// Longer than anything here takes on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

fn loopback() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

fn settings(directory: &Path) -> Config {
    let command = clap::Command::new("server").args(config::settings::arguments(None));
    let matches =
        command.get_matches_from(["server", "--listen", "127.0.0.1:0", "--node-name", "n"]);
    Config::read(None, &matches, |_| None, directory).unwrap()
}

/// Stands before a server's port for the others, and counts who comes.
struct Counter {
    address: String,
    count: Arc<AtomicUsize>,
    relays: Arc<Mutex<Vec<AbortOnDropHandle<()>>>>,
    _accepting: AbortOnDropHandle<()>,
}

impl Counter {
    fn before(target: String) -> Self {
        let (listener, address) = loopback();
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        let count = Arc::new(AtomicUsize::new(0));
        let relays: Arc<Mutex<Vec<AbortOnDropHandle<()>>>> = Arc::default();
        let (counted, kept) = (count.clone(), relays.clone());
        let accepting = tokio::spawn(async move {
            loop {
                let (mut from, _) = listener.accept().await.unwrap();
                counted.fetch_add(1, Ordering::SeqCst);
                let target = target.clone();
                kept.lock()
                    .push(AbortOnDropHandle::new(tokio::spawn(async move {
                        if let Ok(mut to) = TcpStream::connect(target).await {
                            let _ = tokio::io::copy_bidirectional(&mut from, &mut to).await;
                        }
                    })));
            }
        });
        Self {
            address,
            count,
            relays,
            _accepting: AbortOnDropHandle::new(accepting),
        }
    }

    fn count(&self) -> usize {
        self.count.load(Ordering::SeqCst)
    }
}

/// One server of the cluster, and what the others reach it through.
struct At {
    control: ControlPlane,
    counter: Counter,
    api: String,
}

async fn start(process: &Process, directory: &Path, join: Option<(&str, &str)>) -> At {
    let ((api_listener, api), (peer_listener, peer)) = (loopback(), loopback());
    let counter = Counter::before(peer);
    let addresses = Addresses {
        peer: counter.address.clone(),
        api: api.clone(),
    };
    let mut config = settings(directory);
    let server = directory.join("server");
    let place = match join {
        None => server_record::found_or_open(&server, &process.world).unwrap(),
        Some((url, token)) => joining::join(
            &server,
            url,
            token,
            None,
            &addresses,
            &config.wrapping,
            &process.world,
        )
        .await
        .unwrap(),
    };
    place.adopt_settings(&mut config).unwrap();
    let reached = Reached {
        inside: None,
        addresses: Some(addresses),
    };
    let control = ControlPlane::start(&config, process, directory.to_owned(), place, reached);
    let mut control = Box::pin(control).await.unwrap();
    control.serve_peers(peer_listener).await.unwrap();
    control.serve(api_listener).unwrap();
    control.bootstrap().await.unwrap();
    At {
        control,
        counter,
        api,
    }
}

fn dial(at: &At, world: &World) -> ObjectsClient<transport::Connection> {
    let held = at.control.authorities.held();
    let authority = &held.current().cluster;
    let presented = Presented::new(&authority.administrator(world.now()).unwrap()).unwrap();
    let roots = Roots::new([authority.certificate()]).unwrap();
    let tls = tls::client(&roots, Some(presented), tls::GRPC_PROTOCOLS, world).unwrap();
    let transport = Transport::new(&transport::Config {
        servers: vec![format!("https://{}", at.api)],
        server_name: None,
        tls,
        user_agent: "test".into(),
    });
    ObjectsClient::new(transport.unwrap().separate())
}

fn configmaps() -> Option<Target> {
    Some(Target {
        version: "v1".into(),
        resource: "configmaps".into(),
        namespace: "default".into(),
        ..Target::default()
    })
}

/// The certificate that a server shows to whoever comes.
async fn shown(at: &At, world: &World) -> CertificateSummary {
    let roots = at.control.authorities.client_roots();
    let config = tls::client(roots, None, tls::GRPC_PROTOCOLS, world).unwrap();
    let stream = TcpStream::connect(&at.api).await.unwrap();
    let name = "127.0.0.1".try_into().unwrap();
    let stream = tokio_rustls::TlsConnector::from(config)
        .connect(name, stream)
        .await
        .unwrap();
    CertificateSummary::of(&stream.get_ref().1.peer_certificates().unwrap()[0]).unwrap()
}

/// Waits until both servers vote and speak on connections that are all made.
async fn settled(servers: &[At; 2]) {
    let voters = async {
        while servers[0]
            .control
            .consensus
            .members()
            .iter()
            .filter(|member| member.voter)
            .count()
            < 2
        {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(PATIENCE, voters).await.unwrap();
    let mut counts = Vec::new();
    loop {
        counts.push(servers.each_ref().map(|at| at.counter.count()));
        // Every lane speaks many times in two seconds.
        if counts.len() > 20 && counts[counts.len() - 20] == counts[counts.len() - 1] {
            return;
        }
        assert!(
            counts.len() < 600,
            "connections are made all the time: {counts:?}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_and_servers_streams_outlive_every_certificate_they_began_with() {
    let (world, clock) = pontoon_world::manual::world(Timestamp::now(), 1);
    let roots = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let mut process = Process::start(&settings(roots[0].path()), "pontoon-server").unwrap();
    process.world = world.clone();
    let first = start(&process, roots[0].path(), None).await;
    let wanted = Wanted {
        role: Role::Server,
        ttl: Duration::ZERO,
        node_name: String::new(),
    };
    let token = first
        .control
        .api
        .registrar()
        .create_token(&wanted)
        .await
        .unwrap();
    let url = format!("https://{}", first.api);
    let second = start(
        &process,
        roots[1].path(),
        Some((&url, &token.token.reveal())),
    )
    .await;
    let servers = [first, second];
    let mut watches = Vec::new();
    for at in &servers {
        let request = WatchRequest {
            target: configmaps(),
            ..WatchRequest::default()
        };
        watches.push(dial(at, &world).watch(request).await.unwrap().into_inner());
    }
    let mut writer = dial(&servers[1], &world);
    settled(&servers).await;
    let before = servers.each_ref().map(|at| at.counter.count());
    let mut certificates = vec![shown(&servers[0], &world).await.serial];
    for rotation in 0..5 {
        clock.advance(MACHINE / 10 * 7);
        for at in &servers {
            at.control.certificates.renew();
        }
        let summary = shown(&servers[0], &world).await;
        assert!(!summary.validity.needs_rotation(world.now()), "{summary:?}");
        certificates.push(summary.serial);
        let name = format!("after-{rotation}");
        let object = serde_json::json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        let request = CreateRequest {
            target: configmaps(),
            json: object.to_string().into(),
            ..CreateRequest::default()
        };
        writer.create(request).await.unwrap();
        for watch in &mut watches {
            let seen = async {
                while watch
                    .message()
                    .await
                    .unwrap()
                    .unwrap()
                    .object
                    .is_none_or(|seen| seen.name != name)
                {}
            };
            tokio::time::timeout(PATIENCE, seen).await.unwrap();
        }
    }
    let after = servers.each_ref().map(|at| at.counter.count());
    assert_eq!(
        before, after,
        "no connection between the servers was made again"
    );
    certificates.dedup();
    assert_eq!(certificates.len(), 6);
    // What the connections began with expired long ago: new ones are made with what is shown at
    // present.
    for at in &servers {
        at.counter.relays.lock().clear();
    }
    let object =
        serde_json::json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "anew"}});
    let request = CreateRequest {
        target: configmaps(),
        json: object.to_string().into(),
        ..CreateRequest::default()
    };
    let written = async {
        loop {
            match dial(&servers[1], &world).create(request.clone()).await {
                Ok(_) => return,
                Err(status) if status.message().contains("already exists") => return,
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    };
    tokio::time::timeout(PATIENCE, written).await.unwrap();
    assert!(
        servers
            .iter()
            .any(|at| at.counter.count() > after[0].min(after[1]))
    );
    for at in servers {
        at.control.stop().await;
    }
}

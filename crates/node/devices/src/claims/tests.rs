#![allow(clippy::unwrap_used)]

use super::*;
use crate::proto::dra::dra_plugin_server::{DraPlugin, DraPluginServer};
use crate::proto::dra::{self, Order, Preparation, Preparations, Release, Releases};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use tonic::{Request, Response, Status};

/// A driver that does what the name of a claim says.
#[derive(Clone, Default)]
struct Script(watch::Sender<String>);

impl Script {
    fn note(&self, sign: char, order: Request<Order>) -> dra::Claim {
        let claim = order.into_inner().claims.remove(0);
        self.0
            .send_modify(|calls| *calls = format!("{calls}{sign}{}", claim.name));
        claim
    }
}

#[tonic::async_trait]
impl DraPlugin for Script {
    async fn node_prepare_resources(
        &self,
        order: Request<Order>,
    ) -> Result<Response<Preparations>, Status> {
        let (mut claim, mut own) = (self.note('+', order), Preparation::default());
        match &*claim.name {
            "hangs" => std::future::pending().await,
            "fails" => own.error = "too hot ".repeat(1_000),
            "floods" => own.devices = vec![dra::Device::default(); 200_000],
            "skips" => claim.uid.clear(),
            _ => own.devices.push(dra::Device {
                requests: vec!["gpu/large".into()],
                cdi: vec!["a/b=c".into()],
            }),
        }
        Ok(Response::new(Preparations {
            by_uid: [(claim.uid, own)].into(),
        }))
    }

    async fn node_unprepare_resources(
        &self,
        order: Request<Order>,
    ) -> Result<Response<Releases>, Status> {
        let claim = self.note('-', order);
        let error = if claim.name == "sticks" { "busy" } else { "" }.to_owned();
        Ok(Response::new(Releases {
            by_uid: [(claim.uid, Release { error })].into(),
        }))
    }
}

struct Node(tempfile::TempDir, Script);

impl Node {
    fn new() -> Self {
        let node = Self(tempfile::tempdir().unwrap(), Script::default());
        let listener = tokio::net::UnixListener::bind(node.0.path().join("live")).unwrap();
        let service = TowerToHyperService::new(DraPluginServer::new(node.1.clone()));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
                tokio::spawn(server.serve_connection(TokioIo::new(stream), service.clone()));
            }
        });
        node
    }

    fn agent(&self, boot: &str, sockets: &[&str]) -> Claims {
        let claims = Claims::open(self.0.path().join("claims"), boot.into()).unwrap();
        let services = ["v1beta1.DRAPlugin".into(), "v1.DRAPlugin".into()];
        let driver = |it| Driver::new("d".into(), self.0.path().join(it), &services).unwrap();
        claims
            .drivers
            .send_replace(sockets.iter().map(driver).collect());
        claims
    }

    fn calls(&self) -> String {
        self.1.0.send_replace(String::new())
    }
}

fn claim(name: &str, device: &str) -> Claim {
    Claim {
        namespace: "n".into(),
        name: name.into(),
        uid: format!("uid-{name}"),
        driver: "d".into(),
        devices: [device.into()].into(),
    }
}

#[tokio::test]
async fn a_shared_claim_is_prepared_once_in_a_boot_and_released_after_its_last_pod() {
    let (node, a) = (Node::new(), claim("a", "0"));
    let agent = node.agent("1", &["live", "dead"]);
    let (first, _) = tokio::try_join!(agent.prepare("p", &a), agent.prepare("q", &a)).unwrap();
    assert_eq!(
        ["", "gpu", "nic"].map(|it| first[0].serves(it)),
        [true, true, false]
    );
    assert_eq!(node.calls(), "+a");

    let agent = node.agent("1", &[]);
    assert_eq!(agent.prepare("q", &a).await.unwrap()[0].cdi, ["a/b=c"]);
    agent.release("p").await.unwrap();
    assert!(
        agent
            .release("q")
            .await
            .unwrap_err()
            .contains("not registered")
    );

    let agent = node.agent("2", &["live"]);
    agent.prepare("q", &a).await.unwrap();
    tokio::try_join!(agent.release("q"), agent.release("q")).unwrap();
    assert_eq!(node.calls(), "+a-a");
    assert_eq!(fs::read_dir(&agent.directory).unwrap().count(), 0);
}

#[tokio::test]
async fn devices_wait_for_the_release_of_their_last_allocation() {
    let node = Node::new();
    let agent = node.agent("1", &["live"]);
    agent.prepare("p", &claim("sticks", "0")).await.unwrap();
    assert!(agent.release("p").await.unwrap_err().ends_with("busy"));
    for next in [claim("b", "0"), claim("sticks", "1")] {
        assert!(
            agent
                .prepare("q", &next)
                .await
                .unwrap_err()
                .contains("yet to release")
        );
    }
    agent.prepare("q", &claim("sticks", "0")).await.unwrap();
    assert_eq!(node.calls(), "+sticks-sticks+sticks");
}

#[tokio::test]
async fn a_failed_preparation_is_undone_if_the_driver_was_called() {
    let node = Node::new();
    let agent = node.agent("1", &["live"]);
    for (name, words) in [
        ("fails", "too hot"),
        ("floods", "too large"),
        ("skips", "leaves the claim out"),
    ] {
        let error = agent.prepare("p", &claim(name, "0")).await.unwrap_err();
        assert!(error.contains(words) && error.len() < 600, "{error}");
        agent.release("p").await.unwrap();
        assert_eq!(node.calls(), format!("+{name}-{name}"));
    }
    let agent = node.agent("1", &["dead"]);
    agent.prepare("p", &claim("a", "0")).await.unwrap_err();
    agent.release("p").await.unwrap();
}

#[tokio::test]
async fn a_call_that_hangs_is_given_up_and_holds_up_no_other_claim() {
    let (node, hangs) = (Node::new(), claim("hangs", "0"));
    let (agent, mut calls) = (node.agent("1", &["live"]), node.1.0.subscribe());
    let (outcome, ()) = tokio::join!(agent.prepare("p", &hangs), async {
        calls.changed().await.unwrap();
        agent.prepare("q", &claim("a", "1")).await.unwrap();
        tokio::time::pause();
    });
    assert!(outcome.unwrap_err().ends_with("no answer in 45s"));
}

#[test]
fn a_driver_needs_a_plain_name_and_a_known_version() {
    let is_taken = |name: &str, service: &str| {
        Driver::new(name.into(), PathBuf::new(), &[service.into()]).is_ok()
    };
    assert!(is_taken("gpu.example.com", "v1beta1.DRAPlugin"));
    assert!(!is_taken("../a", "v1.DRAPlugin") && !is_taken("a", "v1alpha3.NodeServer"));
}

//! What the data plane finds reaches the server, and the pods that it concerns.

use crate::stage::{Session, Stage, pod, uid};
use ipnet::Ipv4Net;
use parking_lot::Mutex;
use pontoon_agent::{Agent, Config};
use pontoon_network::dataplane::{
    Attached, Dataplane, DataplaneError, Description, PodAttachment, ServiceDelta, ServiceRule,
};
use pontoon_network::fake::FakeDataplane;
use pontoon_network::upkeep::{Faults, Upkeep};
use pontoon_types::name::PodUid;
use serde_json::{Value, json};
use std::net::IpAddr;
use std::sync::Arc;

/// The fake, with findings that a test makes up.
#[derive(Debug)]
struct Kept {
    fake: Arc<FakeDataplane>,
    range: Ipv4Net,
    faults: Faults,
    upkeep: Mutex<Upkeep>,
}

#[tonic::async_trait]
impl Dataplane for Kept {
    async fn attach(&self, pod: &PodAttachment) -> Result<Attached, DataplaneError> {
        self.fake.attach(pod).await
    }
    async fn detach(&self, uid: &PodUid) -> Result<(), DataplaneError> {
        self.fake.detach(uid).await
    }
    fn attached(&self) -> Vec<Attached> {
        self.fake.attached()
    }
    async fn apply_services(&self, delta: ServiceDelta) -> Result<(), DataplaneError> {
        self.fake.apply_services(delta).await
    }
    async fn replace_services(&self, all: Vec<ServiceRule>) -> Result<(), DataplaneError> {
        self.fake.replace_services(all).await
    }
    fn node_address(&self) -> IpAddr {
        self.fake.node_address()
    }
    fn dns_address(&self) -> IpAddr {
        self.fake.dns_address()
    }
    fn describe(&self) -> Description {
        self.fake.describe()
    }
    async fn teardown(&self) -> Result<(), DataplaneError> {
        self.fake.teardown().await
    }
    fn pod_range(&self) -> Option<Ipv4Net> {
        Some(self.range)
    }
    async fn keep(&self) -> Option<Upkeep> {
        Some(std::mem::take(&mut self.upkeep.lock()))
    }
    fn faults(&self) -> Option<Faults> {
        Some(self.faults.clone())
    }
}

async fn start(stage: &Stage, range: &str, faults: Faults) -> (Agent, Arc<Kept>) {
    let kept = Arc::new(Kept {
        fake: stage.dataplane.clone(),
        range: range.parse().unwrap(),
        faults,
        upkeep: Mutex::default(),
    });
    let config = Config {
        dataplane: kept.clone(),
        ..stage.config()
    };
    (Agent::start(config).await.unwrap(), kept)
}

/// A condition of the node in its first message.
fn condition(session: &Session, type_: &str) -> Value {
    let node = session.node();
    let mut all = node["status"]["conditions"].as_array().unwrap().iter();
    all.find(|it| it["type"] == type_).unwrap().clone()
}

#[tokio::test(start_paused = true)]
async fn a_node_without_a_network_for_pods_is_not_ready_from_its_first_message() {
    let mut stage = Stage::new();
    let mut faults = Faults::default();
    faults.unavailable = Some("No nft.".to_owned());
    let _running = start(&stage, "10.1.0.0/24", faults).await;
    let session = stage.session().await;
    assert_eq!(condition(&session, "Ready")["status"], "False");
    let unavailable = condition(&session, "NetworkUnavailable");
    assert_eq!(unavailable["message"], "No nft.");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_given_another_range_leaves_its_session_and_is_not_ready() {
    let mut stage = Stage::new();
    let _running = start(&stage, "10.1.7.0/24", Faults::default()).await;
    let first = stage.session().await;
    assert_eq!(condition(&first, "Ready")["status"], "True");
    let second = stage.session().await;
    assert_eq!(condition(&second, "Ready")["status"], "False");
    let unavailable = condition(&second, "NetworkUnavailable");
    assert_eq!(unavailable["reason"], "PodRangeChanged");
}

#[tokio::test(start_paused = true)]
async fn a_repair_is_an_event_and_a_pod_without_its_namespace_starts_again() {
    let mut stage = Stage::new();
    let mut faults = Faults::default();
    faults.drifted = Some("A firewall.".to_owned());
    let (_agent, kept) = start(&stage, "10.1.0.0/24", faults).await;
    let mut session = stage.session().await;
    assert_eq!(condition(&session, "MachineDrifted")["status"], "True");
    assert_eq!(condition(&session, "Ready")["status"], "True");
    session.synced().await;
    session.run(&pod("web", json!({}))).await;
    let mut upkeep = Upkeep::default();
    upkeep.repaired.push("It was removed.".to_owned());
    upkeep.lost.push(PodUid::new(&uid("web")));
    *kept.upkeep.lock() = upkeep;
    session.until_ready_after("web", 1).await;
    let mut events = session.events.iter();
    let repair = events.find(|it| it.reason.as_deref() == Some("Repaired"));
    let kind = &repair.unwrap().involved_object.kind;
    assert_eq!(kind.as_deref(), Some("Node"));
}

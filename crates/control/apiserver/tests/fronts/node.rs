//! An agent that tests play, and the tests of its session.

mod isolation;
mod reports;
mod sessions;
pub mod tunnels;

use crate::suite::grpc::channel;
use crate::suite::stage::Stage;
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::authenticate::agent;
use pontoon_wire::node::v1 as wire;
use pontoon_wire::node::v1::nodes_client::NodesClient;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;
use wire::down::Message as Down;
use wire::up::Message as Up;

pub struct Agent {
    pub nodes: NodesClient<Channel>,
    pub up: mpsc::Sender<wire::Up>,
    pub down: Streaming<wire::Down>,
    welcome: wire::Welcome,
}

pub fn node(name: &str) -> Value {
    // n1 has 192.0.2.10, and each other node an address of its own.
    let host = name
        .bytes()
        .last()
        .unwrap()
        .wrapping_sub(b'1')
        .wrapping_add(10);
    json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
        "status": {
            "capacity": {"cpu": "2", "memory": "1Gi", "pods": "110"}, "allocatable": {"cpu": "2", "memory": "1Gi", "pods": "110"},
            "addresses": [{"type": "InternalIP", "address": format!("192.0.2.{host}")}],
            "conditions": [{"type": "Ready", "status": "True", "reason": "AgentReady", "message": "", "lastHeartbeatTime": null, "lastTransitionTime": null}],
        },
    })
}

fn hello_of(name: &str, node: &Value) -> wire::Up {
    let hello = wire::Hello {
        node_name: name.into(),
        node: node.to_string().into(),
        handlers: vec!["process".into()],
        routes: true,
        settles: true,
        tokens: false,
        topics: Vec::new(),
    };
    wire::Up {
        message: Some(Up::Hello(hello)),
    }
}

impl Agent {
    pub async fn start(server: &Arc<ApiServer>, name: &str) -> Self {
        Self::try_start(server, name).await.unwrap()
    }

    /// Starts, and reads everything that is present.
    pub async fn ready(server: &Arc<ApiServer>, name: &str) -> Self {
        let mut agent = Self::start(server, name).await;
        agent.synced().await;
        agent
    }

    pub async fn try_start(server: &Arc<ApiServer>, name: &str) -> Result<Self, tonic::Status> {
        Self::describing(server, name, &node(name)).await
    }

    pub async fn describing(
        server: &Arc<ApiServer>,
        name: &str,
        node: &Value,
    ) -> Result<Self, tonic::Status> {
        let mut nodes = NodesClient::new(channel(server.clone(), Some(agent(name))));
        let (up, receiver) = mpsc::channel(16);
        up.send(hello_of(name, node)).await.unwrap();
        let answer = nodes.session(ReceiverStream::new(receiver)).await?;
        let mut down = answer.into_inner();
        let Some(Down::Welcome(welcome)) = down.message().await?.unwrap().message else {
            panic!("no Welcome")
        };
        Ok(Self {
            nodes,
            up,
            down,
            welcome,
        })
    }

    /// The next message that is not about where the pods of other nodes are.
    pub async fn next(&mut self) -> Down {
        loop {
            let next = tokio::time::timeout(Duration::from_secs(10), self.down.message()).await;
            let next = next.expect("a message comes").unwrap();
            let message = next.expect("the session goes on").message.unwrap();
            if !matches!(message, Down::Nodes(_)) {
                return message;
            }
        }
    }

    /// Reads until everything present was sent; gives the assigned pods and the services.
    pub async fn synced(&mut self) -> (Vec<Value>, Vec<String>) {
        let (mut pods, mut services) = (Vec::new(), Vec::new());
        loop {
            match self.next().await {
                Down::Synced(_) => return (pods, services),
                Down::Assign(assign) => pods.push(serde_json::from_slice(&assign.pod).unwrap()),
                Down::Service(service) => {
                    services.push(format!("{}/{}", service.namespace, service.name))
                }
                other => panic!("{other:?}"),
            }
        }
    }

    pub async fn send(&self, message: Up) {
        let message = Some(message);
        self.up.send(wire::Up { message }).await.unwrap();
    }

    pub async fn send_conditions(&self, conditions: Value) {
        let conditions = conditions.to_string().into();
        self.send(Up::Heartbeat(wire::Heartbeat { conditions }))
            .await;
    }

    pub async fn send_events(&self, events: &[Value]) {
        let events = events.iter().map(|it| it.to_string().into()).collect();
        self.send(Up::Events(wire::EventBatch { events })).await;
    }

    /// Reads until the server ends the session.
    pub async fn ended(&mut self) -> tonic::Status {
        loop {
            match self.down.message().await {
                Ok(Some(_)) => {}
                Ok(None) => panic!("it ended without a reason"),
                Err(status) => return status,
            }
        }
    }

    /// The message that reports on a pod.
    pub fn report_of(pod: &Value, status: Value, removed: bool) -> wire::Up {
        let text = |member: &str| pod["metadata"][member].as_str().unwrap().to_owned();
        let report = wire::PodReport {
            namespace: text("namespace"),
            name: text("name"),
            uid: text("uid"),
            status: status.to_string().into(),
            removed,
            sequence: 7,
        };
        let reports = vec![report];
        wire::Up {
            message: Some(Up::Statuses(wire::StatusBatch { reports })),
        }
    }

    /// Returns when the report is acknowledged.
    pub async fn report(&mut self, pod: &Value, status: Value, removed: bool) {
        let report = Self::report_of(pod, status, removed);
        self.up.send(report).await.unwrap();
        loop {
            if let Down::StatusAck(ack) = self.next().await {
                assert_eq!(ack.sequence, 7);
                return;
            }
        }
    }

    /// Messages are taken in order: the ack of this report says that the earlier ones are done.
    pub async fn report_running(&mut self, pod: &Value) {
        self.report(pod, json!({"phase": "Running"}), false).await;
    }
}

pub fn pod(name: &str, node: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {
            "nodeName": node,
            "containers": [{"name": "c", "image": "host", "command": ["true"], "envFrom": [{"configMapRef": {"name": "settings"}}]}],
        },
    })
}

/// A server, the pod `p` as it was created, and the agent of its node `n1`.
pub async fn with_pod() -> (Stage, Value, Agent) {
    let stage = Stage::new().await;
    let created = stage.pods().made(pod("p", "n1")).await;
    let agent = Agent::ready(&stage.server, "n1").await;
    (stage, created, agent)
}

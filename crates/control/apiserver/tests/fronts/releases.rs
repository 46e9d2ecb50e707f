//! What each peer is sent, by the capabilities that it declares.

use crate::servers::{peer_channel, three};
use crate::suite::{admin, grpc::channel, rest::Rest, server, server_among};
use pontoon_api::sleep::internal::{read_state, write_state};
use pontoon_api::sleep::{Stage, State};
use pontoon_apiserver::authenticate::agent;
use pontoon_apiserver::{ApiServer, Others, PeerPath};
use pontoon_fixtures::Store as _;
use pontoon_state::{Key, Replica as _, Solo};
use pontoon_wire::internal::CAPABILITIES;
use pontoon_wire::internal::node::v1 as wire;
use pontoon_wire::node::v1 as released;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio_stream::{StreamExt as _, once, pending};
use tonic::service::Routes;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};
use wire::down::Message as Down;
use wire::nodes_client::NodesClient;
use wire::open_tunnel::Request as TunnelRequest;

/// The agent of `n1`.
struct Agent {
    nodes: NodesClient<Channel>,
    down: Streaming<wire::Down>,
    topics: BTreeMap<String, wire::Facts>,
}

fn node() -> Value {
    let mut node = crate::node::node("n1");
    node["status"]["nodeInfo"] = json!({"kubeletVersion": "v1.36.0-pontoon"});
    node
}

impl Agent {
    async fn start(server: &Arc<ApiServer>, capabilities: Option<wire::Capabilities>) -> Self {
        let message = Some(wire::up::Message::Hello(wire::Hello {
            node_name: "n1".into(),
            node: node().to_string().into(),
            routes: true,
            topics: vec!["routes".into()],
            capabilities,
            service_digests: capabilities.map(|_| vec![0; 2048].into()),
            ..Default::default()
        }));
        let mut call = Request::new(once(wire::Up { message }).chain(pending()));
        if capabilities.is_none() {
            let digests = tonic::metadata::MetadataValue::from_bytes(&[0; 2048]);
            call.metadata_mut()
                .insert_bin("pontoon-services-2-bin", digests);
            call.metadata_mut().insert("pontoon-pod-routes", 0.into());
        }
        let mut nodes = NodesClient::new(channel(server.clone(), Some(agent("n1"))));
        let mut down = nodes.session(call).await.unwrap().into_inner();
        let mut topics = BTreeMap::new();
        loop {
            match down.message().await.unwrap().unwrap().message.unwrap() {
                Down::Welcome(welcome) => assert_eq!(welcome.capabilities, Some(CAPABILITIES)),
                Down::Facts(facts) => drop(topics.insert(facts.topic.clone(), facts)),
                Down::Synced(_) => {
                    return Self {
                        nodes,
                        down,
                        topics,
                    };
                }
                other => panic!("{other:?}"),
            }
        }
    }

    async fn next_tunnel(&mut self) -> wire::OpenTunnel {
        loop {
            let next = tokio::time::timeout(Duration::from_secs(60), self.down.message()).await;
            if let Some(Down::OpenTunnel(open)) = next.unwrap().unwrap().unwrap().message {
                return open;
            }
        }
    }
}

/// Gives the gaps of the answer.
fn ask_for_usage(server: &Arc<ApiServer>, store: &Solo) -> JoinHandle<String> {
    let node = store
        .view()
        .get(&Key::new("nodes", "", "n1"))
        .unwrap()
        .clone();
    let nodes = server.nodes().clone();
    tokio::spawn(async move {
        nodes
            .usage_history("Node", &node, 0)
            .await
            .unwrap()
            .gaps
            .concat()
    })
}

fn forward(uid: &str) -> wire::ForwardTunnel {
    wire::ForwardTunnel {
        pod_uid: uid.into(),
        port: 0,
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_older_agent_gets_a_call_as_a_uid() {
    for (capabilities, expected) in [
        (Some(CAPABILITIES), TunnelRequest::Past(wire::PastTunnel {})),
        (None, TunnelRequest::Forward(forward("/past"))),
    ] {
        let (store, [relaying, _, own], _) = three().await;
        let mut agent = Agent::start(&own, capabilities).await;
        for server in [&own, &relaying] {
            let gaps = ask_for_usage(server, &store);
            let open = agent.next_tunnel().await;
            assert_eq!(open.request.unwrap(), expected);
            // Hello has promised a last frame, and none comes.
            let frame = Some(wire::tunnel_frame::Frame::Open(open.tunnel_id));
            let _open = agent
                .nodes
                .tunnel(once(wire::TunnelFrame { frame }))
                .await
                .unwrap();
            assert_eq!(
                gaps.await.unwrap().contains("before its end"),
                capabilities.is_some()
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_older_server_relays_moves_and_paths_to_a_current_one() {
    let (_store, [leader, ..], _) = three().await;
    let mut agent = Agent::start(&leader, Some(CAPABILITIES)).await;
    let peer = peer_channel(leader.nodes().relay());
    let frame = Some(released::relay_frame::Frame::Open(released::RelayOpen {
        node: "n1".into(),
        request: Some(released::OpenTunnel {
            tunnel_id: String::new(),
            request: Some(released::open_tunnel::Request::Forward(forward("/move"))),
        }),
    }));
    let mut relay = released::relay_client::RelayClient::new(peer.clone());
    tokio::spawn(async move { relay.tunnel(once(released::RelayFrame { frame })).await });
    let request = agent.next_tunnel().await.request;
    assert_eq!(request, Some(TunnelRequest::Move(wire::MoveTunnel {})));

    let paths = released::PathsRequest {
        node: "n2".into(),
        report: r#"{"n1": "machine"}"#.into(),
    };
    released::witnesses_client::WitnessesClient::new(peer)
        .paths(paths)
        .await
        .unwrap();
    let seen = leader.liveness().testimony("n1", Duration::ZERO);
    assert_eq!(seen, [("n2".into(), PeerPath::Machine)]);
}

/// It has every node, and refuses a tunnel with the request that it has read.
struct OlderServer;

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl released::relay_server::Relay for OlderServer {
    type TunnelStream = tokio_stream::Empty<Result<wire::TunnelFrame, Status>>;

    async fn locate(&self, _: Request<wire::LocateRequest>) -> Answer<released::LocateResponse> {
        Ok(Response::new(released::LocateResponse { here: true }))
    }
    async fn tunnel(
        &self,
        call: Request<Streaming<released::RelayFrame>>,
    ) -> Answer<Self::TunnelStream> {
        assert!(call.metadata().contains_key("pontoon-tunnel-holder"));
        let first = call.into_inner().message().await?;
        Err(Status::aborted(format!("{first:?}")))
    }
    async fn heard(&self, _: Request<wire::HeardRequest>) -> Answer<wire::HeardResponse> {
        unreachable!()
    }
    async fn nodes_settled(
        &self,
        _: Request<wire::NodesSettledRequest>,
    ) -> Answer<wire::NodesSettledResponse> {
        unreachable!()
    }
    async fn usage(&self, _: Request<released::UsageRequest>) -> Answer<wire::UsageResponse> {
        unreachable!()
    }
}

#[tonic::async_trait]
impl Others for OlderServer {
    fn me(&self) -> u64 {
        1
    }
    fn ids(&self) -> Vec<u64> {
        vec![2]
    }
    async fn channel(&self, _: u64) -> Result<Channel, Status> {
        Ok(peer_channel(Routes::new(
            released::relay_server::RelayServer::new(Self),
        )))
    }
    fn forget(&self, _: u64) {}
}

#[tokio::test(start_paused = true)]
async fn an_older_server_is_asked_in_its_own_form() {
    let (store, world) = (Solo::new(), pontoon_world::World::real());
    let server = server_among(store.clone(), world, Arc::new(OlderServer)).await;
    store.put(node());
    let gaps = ask_for_usage(&server, &store).await.unwrap();
    assert!(gaps.contains(r#"pod_uid: "/past""#), "{gaps}");
}

#[tokio::test]
async fn only_an_older_agent_gets_authentication_inside_a_deny_list() {
    let server = server().await;
    let path = json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}});
    let ingress = json!({
        "metadata": {"name": "web", "annotations": {"nginx.ingress.kubernetes.io/auth-url": "http://auth.test/"}},
        "spec": {"rules": [{"host": "web.test", "http": {"paths": [path]}}]},
    });
    let ingresses = "/apis/networking.k8s.io/v1/namespaces/default/ingresses";
    let made = Rest::new(server.clone(), admin())
        .post(ingresses, &ingress)
        .await;
    assert_eq!(made.code, 201, "{}", made.text);
    for capabilities in [None, Some(CAPABILITIES)] {
        let topics = Agent::start(&server, capabilities).await.topics;
        assert_eq!(
            Vec::from_iter(topics.keys()),
            ["pontoon-pod-routes", "routes", "services"]
        );
        let table = format!("{:?}", topics["routes"]);
        assert!(table.contains("ForwardAuth"), "{table}");
        assert_eq!(table.contains("DenySources"), capabilities.is_none());
    }
}

#[tokio::test]
async fn a_call_and_a_note_both_confirm_sleep_whatever_the_message_says() {
    let (store, [server, ..], _) = three().await;
    let asking = |nodes: &[&str]| {
        State::new(
            Stage::Asking(nodes.iter().map(|&it| it.into()).collect()),
            100,
        )
    };
    let mut conditions = Vec::new();
    write_state(&mut conditions, Some(&asking(&["n1", "n2", "n3"])));
    conditions[0].message = Some("reworded".into());
    let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let deployment = json!({
        "metadata": {"name": "web", "annotations": {"pontoon/sleep-after": "1m"}},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template},
    });
    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    let mut made = Rest::new(server.clone(), admin())
        .post(deployments, &deployment)
        .await
        .json();
    made["status"] = json!({"conditions": conditions});
    let key = Key::new("deployments.apps", "default", "web");
    store.put_at(key.clone(), made);

    let client = |identity| NodesClient::new(channel(server.clone(), Some(identity)));
    let report = wire::SleepReport {
        deployments: vec![wire::DeploymentActivity {
            key: "default/web".into(),
            activity: Some(wire::deployment_activity::Activity::IdleInRound(100)),
        }],
    };
    let refused = client(admin())
        .report_sleep(report.clone())
        .await
        .unwrap_err();
    assert_eq!(refused.code(), tonic::Code::PermissionDenied);
    client(agent("n1")).report_sleep(report).await.unwrap();
    let note = wire::Note {
        topic: "sleep".into(),
        body: r#"[["default/web", {"Idle": 100}]]"#.into(),
    };
    client(agent("n3")).tell(note).await.unwrap();

    let mut stored = store.value(&key).unwrap();
    conditions = serde_json::from_value(stored["status"]["conditions"].take()).unwrap();
    conditions[0].message = None;
    assert_eq!(read_state(&conditions), Some(asking(&["n2"])));
}

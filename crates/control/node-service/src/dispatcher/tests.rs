#![allow(clippy::unwrap_used)]

mod scratch;
mod trial;

use super::*;
use crate::feed::{Capabilities, NodeFeed};
use crate::limits::{FLOOD_PAUSES, FLOOD_SERVICES, TOPIC_LOG_BYTES};
use crate::topics::Topics;
use crate::topics::encryption::Standing;
use futures::FutureExt as _;
use pontoon_fixtures::Store as _;
use pontoon_services::{Incoming, Table};
use pontoon_state::limits::FEED_REVISIONS;
use pontoon_state::{Key, Solo};
use pontoon_wire::internal::CAPABILITIES;
use pontoon_wire::internal::node::v1::{self as wire, down::Message};
use serde_json::{Value, json};

struct Cluster {
    store: Arc<Solo>,
    dispatcher: Dispatcher,
}

/// A session, and the services that its agent has.
struct Node {
    feed: NodeFeed,
    services: Arc<Table>,
    /// Where the bytes of the last difference are.
    last_difference: usize,
}

impl Cluster {
    fn new() -> Self {
        let store = Solo::new();
        let dispatcher = Dispatcher::new(store.clone(), CancellationToken::new());
        let cluster = Self { store, dispatcher };
        cluster.put("configmaps", "first", json!({}));
        cluster
    }

    /// It never lets another task run, so a test says when the dispatcher does.
    fn put(&self, resource: &str, name: &str, object: Value) {
        self.store.put_at(Key::new(resource, "shop", name), object);
    }

    fn pod(&self, name: &str, uid: &str, node: &str, phase: &str) {
        let pod = json!({
            "metadata": {"uid": uid}, "status": {"phase": phase},
            "spec": {"nodeName": node, "volumes": [{"secret": {"secretName": format!("of-{name}")}}]},
        });
        self.put("pods", name, pod);
    }

    fn service(&self, name: &str) {
        self.put(SERVICES, name, json!({"spec": {"clusterIP": "10.96.0.9"}}));
    }

    async fn connect(&self, name: &str, topics: &[String], services: Arc<Table>) -> (Node, String) {
        let capabilities = Capabilities {
            routes: None,
            tokens: true,
            claims: true,
            rehearsals: false,
            encryption: Standing::Follows,
        };
        let (topics, revision) = (
            Topics::new(name, topics, CAPABILITIES),
            self.store.view().revision(),
        );
        let subscribed = self.dispatcher.subscribe(name, topics.names(), revision);
        let (subscription, news) = subscribed.await.unwrap();
        let asked = (
            capabilities,
            topics,
            Some(services.digests().clone().into()),
        );
        let (feed, messages) = NodeFeed::begin(name, asked, subscription, news);
        let mut node = Node {
            feed,
            services,
            last_difference: 0,
        };
        let told = node.take(messages);
        (node, told)
    }

    async fn node(&self, name: &str) -> Node {
        self.connect(name, &[], Arc::default()).await.0
    }

    /// Waits until everything is routed and published.
    async fn settle(&self) {
        let through = self
            .dispatcher
            .services_through(self.store.view().revision());
        through.await.unwrap();
    }
}

impl Node {
    /// What it is told; `None` when it was not even woken.
    fn told(&mut self) -> Option<String> {
        self.feed.subscription.woken().now_or_never()?;
        let news = self.feed.subscription.news().unwrap();
        let messages = self.feed.changes(news);
        Some(self.take(messages))
    }

    fn take(&mut self, messages: Vec<wire::Down>) -> String {
        let words = messages.into_iter().map(|it| match it.message.unwrap() {
            Message::Assign(assign) => {
                let pod: Value = serde_json::from_slice(&assign.pod).unwrap();
                let uid = pod["metadata"]["uid"].as_str().unwrap();
                format!("+{uid}{}", "&".repeat(assign.references.len()))
            }
            Message::Unassign(unassign) => format!("-{}", unassign.uid),
            Message::Facts(facts) if facts.topic == pontoon_services::TOPIC => {
                self.last_difference = facts.entries[0].value.as_ptr().addr();
                let next = Incoming::default().take(&self.services, &facts);
                self.services = next.unwrap().unwrap();
                format!("services={}", self.services.iter().len())
            }
            Message::Facts(facts) => format!("{}={}", facts.topic, facts.entries.len()),
            Message::Synced(_) => "synced".to_owned(),
            other => panic!("{other:?}"),
        });
        words.collect::<Vec<_>>().join(" ")
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_wakes_only_the_sessions_that_it_concerns() {
    let cluster = Cluster::new();
    let mut nodes = [cluster.node("a").await, cluster.node("b").await];
    let mut told = async || {
        cluster.settle().await;
        nodes.each_mut().map(Node::told)
    };
    cluster.pod("web", "1", "a", "Pending");
    assert_eq!(told().await, [Some("+1".into()), None]);
    cluster.pod("web", "1", "a", "Running");
    cluster.put("secrets", "other", json!({}));
    assert_eq!(told().await, [None, None]);
    cluster.put("secrets", "of-web", json!({}));
    assert_eq!(told().await, [Some("+1&".into()), None]);
    cluster.pod("web", "2", "a", "Pending");
    assert_eq!(told().await, [Some("-1 +2&".into()), None]);
    cluster.pod("web", "3", "b", "Pending");
    assert_eq!(told().await, [Some("-2".into()), Some("+3&".into())]);
    cluster.put("secrets", "of-web", json!({"type": "new"}));
    assert_eq!(told().await, [None, Some("+3&".into())]);
}

#[tokio::test(start_paused = true)]
async fn a_slice_with_the_headless_label_is_not_behind_a_cluster_ip() {
    use pontoon_types::internal::traffic::{HEADLESS, SLICE_MANAGER};
    let (cluster, (label, controller)) = (Cluster::new(), SLICE_MANAGER);
    let name = pontoon_services::Name::new("shop", "web");
    for (address, manager, slices) in [
        ("10.96.0.9", "me", 0),
        ("None", "me", 1),
        ("10.96.0.9", controller, 1),
    ] {
        let labels = json!({"kubernetes.io/service-name": "web", HEADLESS: "", label: manager});
        cluster.put(SERVICES, "web", json!({"spec": {"clusterIP": address}}));
        cluster.put(
            "endpointslices.discovery.k8s.io",
            "web-1",
            json!({"metadata": {"labels": labels}}),
        );
        let sent = crate::services::objects_of(&cluster.store.view(), &name).unwrap();
        assert_eq!(sent.len() - 1, slices, "{address} {manager}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_is_told_its_own_zone() {
    let (cluster, topics) = (Cluster::new(), [pontoon_services::ZONE_TOPIC.to_owned()]);
    let (mut node, _) = cluster.connect("a", &topics, Arc::default()).await;
    let west = json!({pontoon_services::ZONE_LABEL: "west"});
    for (name, labels, told) in [
        ("b", &west, ""),
        ("a", &west, "zone=1"),
        ("a", &json!({}), "zone=0"),
    ] {
        let object = json!({"metadata": {"labels": labels}});
        cluster.store.put_at(Key::new("nodes", "", name), object);
        cluster.settle().await;
        assert_eq!(node.told().unwrap_or_default(), told);
    }
}

#[tokio::test(start_paused = true)]
async fn sessions_share_the_bytes_of_a_round_and_a_slow_one_gets_one_larger_difference() {
    let cluster = Cluster::new();
    let (mut a, mut b) = (cluster.node("a").await, cluster.node("b").await);
    let mut slow = cluster.node("slow").await;
    for count in 1..=3 {
        cluster.service(&format!("s{count}"));
        cluster.settle().await;
        assert_eq!(a.told().unwrap(), format!("services={count}"));
        assert_eq!(b.told().unwrap(), format!("services={count}"));
        assert_eq!(a.last_difference, b.last_difference);
    }
    assert_eq!(slow.told().unwrap(), "services=3");
    cluster.store.remove(Key::new(SERVICES, "shop", "s2"));
    let (_, told) = cluster.connect("a", &[], a.services).await;
    assert_eq!(told, "services=2 synced");
}

#[tokio::test(start_paused = true)]
async fn in_a_pause_a_pod_waits_only_for_a_new_service_of_its_namespace() {
    let cluster = Cluster::new();
    let mut node = cluster.node("a").await;
    cluster.service("first");
    cluster.settle().await;
    assert_eq!(node.told().unwrap(), "services=1");
    let paused = Instant::now();
    cluster.pod("early", "1", "a", "Pending");
    cluster.service("second");
    cluster.pod("late", "2", "a", "Pending");
    let hub = &cluster.dispatcher.started.get().unwrap().hub;
    while hub.lock().view.revision() < cluster.store.view().revision() {
        tokio::task::yield_now().await;
    }
    assert_eq!(node.told().unwrap(), "+1");
    cluster.settle().await;
    assert_eq!(node.told().unwrap(), "services=2 +2");
    assert!(paused.elapsed() >= ROUND_PAUSE_PER_SESSION);
}

#[tokio::test(start_paused = true)]
async fn a_reference_that_changes_while_its_pod_is_being_sent_is_sent_again() {
    let cluster = Cluster::new();
    let mut node = cluster.node("a").await;
    cluster.pod("web", "1", "a", "Pending");
    cluster.settle().await;
    node.feed.subscription.woken().await;
    let news = node.feed.subscription.news().unwrap();
    cluster.put("secrets", "of-web", json!({}));
    cluster.settle().await;
    let messages = node.feed.changes(news);
    assert_eq!(node.take(messages), "+1");
    assert_eq!(node.told().unwrap(), "+1&");
}

#[tokio::test(start_paused = true)]
async fn nothing_is_lost_when_the_feed_and_a_topic_have_forgotten_changes() {
    let cluster = Cluster::new();
    cluster.pod("old", "1", "a", "Running");
    let (mut node, told) = cluster
        .connect("a", &["backups".into()], Arc::default())
        .await;
    assert_eq!(told, "backups=0 services=0 +1 synced");
    cluster.store.remove(Key::new("pods", "shop", "old"));
    cluster.service("web");
    cluster.pod("new", "2", "a", "Pending");
    for number in 0..9 {
        let job = json!({"record": {"node": "a"}, "padding": "x".repeat(TOPIC_LOG_BYTES / 8)});
        cluster.put("backupjobs.pontoon", &number.to_string(), job);
    }
    for number in 0..FEED_REVISIONS {
        cluster.put("configmaps", "busy", json!({"data": number}));
    }
    cluster.settle().await;
    assert_eq!(node.told().unwrap(), "backups=9 services=1 -1 +2");
}

#[tokio::test(start_paused = true)]
async fn the_facts_of_policies_come_before_their_pod_and_only_to_nodes_that_need_them() {
    let cluster = Cluster::new();
    let namespace = Key::new("namespaces", "", "shop");
    cluster.store.put_at(namespace, json!({}));
    let spec = json!({"policyTypes": ["Ingress"], "ingress": [{"from": [{"podSelector": {}}]}]});
    cluster.put(pontoon_policy::RESOURCE, "peers", json!({"spec": spec}));
    let pod = |name: &str, node: &str, status: Value| {
        let pod = json!({"metadata": {"uid": name}, "spec": {"nodeName": node}, "status": status});
        cluster.put("pods", name, pod);
    };
    pod("1", "a", json!({"podIP": "10.0.0.1"}));
    let topics = [pontoon_policy::TOPIC.to_owned()];
    let connect = |node| cluster.connect(node, &topics, Arc::default());
    let (a, told) = connect("a").await;
    assert_eq!(told, "policy=4 services=0 +1 synced");
    let mut nodes = [a, connect("b").await.0, connect("c").await.0];
    let mut told = async || {
        cluster.settle().await;
        nodes
            .each_mut()
            .map(|it| it.told().unwrap_or("asleep".into()))
    };
    pod("2", "b", json!({}));
    assert_eq!(told().await, ["", "policy=3 +2", ""]);
    pod("2", "b", json!({"podIP": "10.0.0.2"}));
    assert_eq!(told().await, ["policy=1", "policy=2", ""]);
    pod("2", "b", json!({"podIP": "10.0.0.2", "phase": "Running"}));
    assert_eq!(told().await, ["asleep"; 3]);
    let policy = Key::new(pontoon_policy::RESOURCE, "shop", "peers");
    cluster.store.remove(policy);
    assert_eq!(told().await, ["policy=0"; 3]);
}

#[tokio::test(start_paused = true)]
async fn sessions_end_with_the_dispatcher() {
    let cluster = Cluster::new();
    let mut node = cluster.node("a").await;
    cluster.dispatcher.stopping.cancel();
    node.feed.subscription.woken().await;
    assert!(node.feed.subscription.news().is_none());
}

#[tokio::test(start_paused = true)]
async fn only_a_flood_of_added_endpoints_that_nobody_awaits_waits_longer() {
    let cluster = Cluster::new();
    let node = cluster.node("a").await;
    let put = |services: usize, count: u8| {
        for name in (0..services).map(|it| it.to_string()) {
            let endpoints: Value = (0..count)
                .map(|it| json!({"addresses": [format!("10.0.0.{it}")]}))
                .collect();
            let metadata = json!({"labels": {"kubernetes.io/service-name": name}});
            cluster.put(
                SLICES,
                &name,
                json!({"metadata": metadata, "addressType": "IPv4", "endpoints": endpoints}),
            );
        }
    };
    let (usual, longer) = (
        ROUND_PAUSE_PER_SESSION,
        ROUND_PAUSE_PER_SESSION * FLOOD_PAUSES,
    );
    cluster.service("0");
    node.feed.subscription.woken().await;
    for (services, count, pause) in [
        (1, 1, usual),
        (FLOOD_SERVICES, 3, longer),
        (FLOOD_SERVICES, 2, usual),
    ] {
        let began = Instant::now();
        put(services, count);
        node.feed.subscription.woken().await;
        assert_eq!(began.elapsed(), pause, "{services} services of {count}");
    }
    let began = Instant::now();
    put(FLOOD_SERVICES, 4);
    cluster.settle().await;
    assert_eq!(began.elapsed(), usual);
}

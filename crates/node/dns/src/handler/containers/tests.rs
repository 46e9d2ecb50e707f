#![allow(clippy::unwrap_used)]

use super::*;
use crate::process::Feed;
use crate::zone::tests::zone_of;
use pontoon_fixtures::typed;
use serde_json::{Value, json};

const CLIENT: [u8; 4] = [10, 244, 0, 9];

/// A server without an upstream one, and its feed.
fn server() -> (Dns, Feed) {
    let dns = Dns::new(zone_of(&[("10.0.0.0", 8)]), Forwarder::new(Vec::new()));
    (dns, Feed::default())
}

fn pod(annotations: &Value) -> NetworkPod {
    let metadata = json!({"namespace": "shop", "annotations": annotations, "labels": {
        "compose.pontoon/service": "web",
        "network.compose.pontoon/front": "shop",
        "network.compose.pontoon/proxy": "all.projects",
    }});
    NetworkPod::read(&typed(metadata), CLIENT.into()).unwrap()
}

async fn ask(dns: &Dns, name: &str, kind: RecordType) -> Option<String> {
    let name = LowerName::new(&Name::from_ascii(name).unwrap());
    let Answers::Shared(set) = dns.answer(&name, kind, CLIENT.into()).await.answers else {
        return None;
    };
    Some(set.records.iter().map(|it| it.data.to_string()).collect())
}

#[tokio::test]
async fn a_pod_sees_the_names_of_its_networks_and_no_others() {
    let (dns, feed) = server();
    for (number, namespace, home, network, scope, names) in [
        (
            1,
            "shop",
            "shop",
            "front",
            "shop",
            "app,a.b_c,shop-app-1,hidden@back",
        ),
        (2, "shop", "shop", "back", "shop", "db"),
        (3, "blog", "blog", "proxy", "all.projects", "blog,app"),
        (4, "copy", "blog", "proxy", "all.projects", "blog"),
        (5, "team", "team", "proxy", "this.namespace", "blog"),
        (6, "team", "team", "front", "shop", "db"),
    ] {
        let label = format!("network.compose.pontoon/{network}");
        let metadata = json!({
            "namespace": namespace, "name": format!("s{number}"), "labels": {label: scope},
            "annotations": {"pontoon/dns-names": names, "pontoon/dns-namespace": home},
        });
        let service =
            json!({"metadata": metadata, "spec": {"clusterIP": format!("10.96.0.{number}")}});
        feed.observe(&typed(service), &[]);
    }
    let annotations = json!({"pontoon/dns-names": "web", "pontoon/dns-links": "old=app"});
    feed.set_container("new", Some(pod(&annotations)));
    feed.set_container("previous", None);
    feed.take(false).apply(&dns);
    for (name, expected) in [
        ("App.", Some("10.96.0.1")),
        ("a.b_c.shop.svc.cluster.local.", Some("10.96.0.1")),
        ("shop_app_1.", Some("10.96.0.1")),
        ("old.", Some("10.96.0.1")),
        ("blog.", Some("10.96.0.3")),
        ("web.", Some("10.244.0.9")),
        ("app.proxy.", Some("10.96.0.3")),
        ("db.", None),
        ("hidden.", None),
    ] {
        assert_eq!(
            ask(&dns, name, RecordType::A).await.as_deref(),
            expected,
            "{name}"
        );
    }
    assert_eq!(
        ask(&dns, "app.", RecordType::AAAA).await.as_deref(),
        Some("")
    );
    feed.remove("blog", "s3");
    feed.take(false).apply(&dns);
    assert_eq!(ask(&dns, "blog.", RecordType::A).await, None);
    feed.set_container("new", None);
    feed.take(false).apply(&dns);
    assert_eq!(ask(&dns, "app.", RecordType::A).await, None);
}

#[tokio::test]
async fn a_shared_name_leads_to_a_stopped_service_only_if_none_runs() {
    let (dns, feed) = server();
    feed.set_container("new", Some(pod(&json!({"pontoon/dns-names": "web"}))));
    for (number, runs, expected) in [
        (1, false, "10.96.0.1"),
        (2, true, "10.96.0.2"),
        (1, true, "10.96.0.110.96.0.2"),
        (2, false, "10.96.0.1"),
        (1, false, "10.96.0.110.96.0.2"),
    ] {
        let metadata = json!({
            "namespace": "shop", "name": format!("s{number}"),
            "labels": {"network.compose.pontoon/front": "shop"},
            "annotations": {"pontoon/dns-names": "app,web"},
        });
        let service =
            json!({"metadata": metadata, "spec": {"clusterIP": format!("10.96.0.{number}")}});
        let endpoints =
            Vec::from_iter(runs.then(|| json!({"addresses": [format!("10.244.0.{number}")]})));
        let slice = json!({"metadata": {}, "addressType": "IPv4", "endpoints": endpoints});
        feed.observe(&typed(service), &[typed(slice)]);
        feed.take(false).apply(&dns);
        assert_eq!(ask(&dns, "app.", RecordType::A).await.unwrap(), expected);
    }
    assert_eq!(
        ask(&dns, "web.", RecordType::A).await.unwrap(),
        "10.244.0.9"
    );
}

#[test]
fn a_pods_servers_are_asked_only_through_the_pod() {
    let servers = "127.0.0.1,192.0.2.1";
    let pod = pod(&json!({"pontoon/dns-names": "", "pontoon/dns-servers": servers}));
    let asked = Vec::from_iter(upstreams(&pod).iter().map(ToString::to_string));
    assert_eq!(asked, ["10.244.0.9:65351", "10.244.0.9:65352"]);
}

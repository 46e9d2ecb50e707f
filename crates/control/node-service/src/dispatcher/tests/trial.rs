//! What the nodes of a trial restore are told.

use super::Cluster;
use crate::policies::Policies;
use pontoon_api::pool;
use pontoon_fixtures::Store as _;
use pontoon_objects::internal::trial::Trial;
use pontoon_policy::{Addresses, Fact, Snapshot};
use pontoon_state::{Key, Replica as _};
use serde_json::{Value, json};
use std::sync::Arc;

fn trial(host_paths: bool) -> Cluster {
    let (cluster, mut record) = (Cluster::new(), Trial::default());
    record.egress.push("198.51.100.0/24".parse().unwrap());
    record.host_paths = host_paths;
    cluster.store.put_record(Trial::NAME, &record);
    cluster
}

fn pod(cluster: &Cluster, name: &str, mut spec: Value) {
    (spec["nodeName"], spec["containers"]) = (json!("a"), json!([]));
    let pod = json!({"metadata": {"uid": name}, "spec": spec, "status": {"phase": "Pending"}});
    cluster.put("pods", name, pod);
}

#[tokio::test(start_paused = true)]
async fn a_node_gets_no_pool_and_no_pod_with_shared_storage_or_the_hosts_network() {
    let nfs = json!({"server": "filer", "path": "/"});
    for (cluster, pools, pods) in [
        (Cluster::new(), 1, "+csi&& +host +inline +nfs&& +path&&"),
        (trial(true), 0, "+path&&"),
        (trial(false), 0, ""),
    ] {
        let declared = json!({"data": {"default": "192.0.2.10-192.0.2.11"}});
        let source = pontoon_objects::pools::source();
        cluster.store.put_at(source, declared);
        for (name, spec) in [
            (
                "csi",
                json!({"csi": {"driver": "san", "volumeHandle": "1"}}),
            ),
            ("nfs", json!({"nfs": nfs})),
            ("path", json!({"hostPath": {"path": "/data"}})),
        ] {
            let key = Key::new("persistentvolumes", "", name);
            cluster.store.put_at(key, json!({"spec": spec}));
            cluster.put(
                "persistentvolumeclaims",
                name,
                json!({"spec": {"volumeName": name}}),
            );
            let volume = json!({"name": "v", "persistentVolumeClaim": {"claimName": name}});
            pod(&cluster, name, json!({"volumes": [volume]}));
        }
        pod(&cluster, "host", json!({"hostNetwork": true}));
        pod(
            &cluster,
            "inline",
            json!({"volumes": [{"name": "v", "nfs": nfs}]}),
        );
        let topics = [pool::NAME.to_owned()];
        let (_, told) = cluster.connect("a", &topics, Arc::default()).await;
        assert!(
            told.split(' ').next() == Some(&*format!("{}={pools}", pool::NAME)),
            "{told}"
        );
        let mut assigned = Vec::from_iter(told.split(' ').filter(|it| it.starts_with('+')));
        assigned.sort_unstable();
        assert_eq!(assigned.join(" "), pods);
    }
}

/// The peers in all permits of node `a`.
fn peers(facts: &Snapshot) -> String {
    let mut words = Vec::new();
    for (_, json) in facts.changes_since(&Snapshot::default(), "a") {
        if let Fact::Permits(permits) = serde_json::from_slice(&json.unwrap()).unwrap() {
            let all = permits.list.into_iter().flat_map(|it| it.peers.unwrap());
            words.extend(all.map(|peer| match peer {
                Addresses::Block(cidr, except) if except.is_empty() => cidr.to_string(),
                Addresses::Block(cidr, except) => format!("{cidr}-{}", except[0]),
                Addresses::Group(_) => "dns".to_owned(),
            }));
        }
    }
    words.join(" ")
}

#[tokio::test(start_paused = true)]
async fn no_policy_lets_a_pod_out_and_a_stricter_one_stays_as_strict() {
    let (cluster, mut policies) = (trial(false), Policies::default());
    pod(&cluster, "web", json!({}));
    let first = policies.present(&cluster.store.view());
    assert_eq!(peers(&first), "198.51.100.0/24 dns");
    let node = json!({"spec": {"podCIDR": "10.244.1.0/24", "podCIDRs": ["10.244.1.0/24"]}});
    cluster.store.put_at(Key::new("nodes", "", "a"), node);
    let joined = policies.changed(&cluster.store.view(), &[]).unwrap();
    let all = "10.244.1.0/24 198.51.100.0/24 dns";
    assert_eq!(peers(&joined), all);
    let to = |cidr: &str, except: &[&str]| json!([{"to": [{"ipBlock": {"cidr": cidr, "except": except}}]}]);
    for (egress, left) in [
        (json!([{}]), all),
        (json!([]), ""),
        (to("203.0.113.0/24", &[]), ""),
        (to("198.51.100.7/32", &[]), "198.51.100.7/32"),
        (
            to("0.0.0.0/0", &["10.0.0.0/8", "198.51.100.0/28"]),
            "198.51.100.0/24-198.51.100.0/28 dns",
        ),
    ] {
        let spec = json!({"podSelector": {}, "policyTypes": ["Egress"], "egress": egress});
        cluster.put(pontoon_policy::RESOURCE, "own", json!({"spec": spec}));
        assert_eq!(peers(&policies.present(&cluster.store.view())), left);
    }
}

//! What nodes are told about the pods of a rehearsal.

use super::Cluster;
use crate::policies::Policies;
use pontoon_fixtures::Store as _;
use pontoon_objects::internal::scratch::scratch_name;
use pontoon_policy::{Fact, Snapshot};
use pontoon_state::{Key, Replica as _};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

#[tokio::test(start_paused = true)]
async fn they_reach_only_each_other_and_dns_and_an_older_agent_gets_none() {
    let (cluster, scratch) = (Cluster::new(), scratch_name(1));
    let put = |resource: &str, namespace: &str, name: &str, mut object: Value| {
        let labels = json!({"k8s-app": "kube-dns", "pod-template-hash": "1"});
        object["metadata"] =
            json!({"namespace": namespace, "name": name, "uid": name, "labels": labels});
        let key = Key::new(resource, namespace, name);
        cluster.store.put_at(key, object);
    };
    for (namespace, name, ip) in [
        (&*scratch, "copy", "10.244.0.2"),
        ("kube-system", "coredns", "10.244.0.3"),
    ] {
        put("namespaces", "", namespace, json!({}));
        put(
            "pods",
            namespace,
            name,
            json!({"spec": {"nodeName": "a", "containers": []}, "status": {"podIP": ip}}),
        );
    }
    let facts = || {
        Policies::default()
            .present(&cluster.store.view())
            .changes_since(&Snapshot::default(), "a")
    };
    let (isolated, mut peers) = (facts(), BTreeSet::new());
    for (_, json) in &isolated {
        match serde_json::from_slice::<Fact>(json.as_ref().unwrap()).unwrap() {
            Fact::Member(it) => peers.extend([it.address.to_string()]),
            Fact::Subject(it) => assert_eq!(
                [it.ingress.len(), it.egress.len()],
                [usize::from(it.uid == "copy"); 2]
            ),
            _ => {}
        }
    }
    assert_eq!(Vec::from_iter(peers), ["0.0.0.0", "10.244.0.2"]);
    let open = json!({"spec": {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{}]}});
    put(pontoon_policy::RESOURCE, &scratch, "open", open);
    assert_eq!(facts(), isolated);
    let (_, told) = cluster.connect("a", &[], Arc::default()).await;
    assert!(
        told.contains("+coredns") && !told.contains("+copy"),
        "{told}"
    );
}

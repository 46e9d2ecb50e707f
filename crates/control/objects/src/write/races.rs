//! Writers that all draft on the same view before any of them commits: the worst race there is.

#![allow(clippy::unwrap_used)]

use crate::disruption;
use crate::tests::Who::Ann;
use crate::tests::{Cluster, object, target};
use futures::executor::block_on;
use pontoon_api::Part;
use pontoon_fixtures::{Store as _, key_of, raise_level};
use pontoon_state::{Replica as _, Transaction};
use serde_json::{Value, json};

impl Cluster {
    fn creation(&self, object: &Value) -> Result<Transaction, String> {
        let drafted = self.draft(Ann, |draft| draft.create(&target(object), object.clone()));
        drafted.map(|(_, transaction)| transaction)
    }

    /// How many of the transactions the store takes.
    fn race(&self, transactions: Vec<Transaction>) -> usize {
        let outcomes = transactions
            .into_iter()
            .map(|one| block_on(self.0.propose(one)).unwrap().committed());
        outcomes.flatten().count()
    }
}

fn pod(number: usize) -> Value {
    let container = json!({"name": "c", "image": "i", "resources": {"requests": {"cpu": "300m"}}});
    let spec = json!({"containers": [container]});
    object("Pod", &format!("p{number}"), json!({"spec": spec}))
}

fn quota() -> Value {
    let spec = json!({"hard": {"cpu": "10"}});
    object("ResourceQuota", "q", json!({"spec": spec}))
}

#[test]
fn a_hundred_creations_at_once_fill_a_quota_exactly() {
    let cluster = Cluster::with_namespaces(&["shop"]);
    cluster.add(Ann, &quota());
    let all = (0..100).map(|number| cluster.creation(&pod(number)).unwrap());
    assert_eq!(cluster.race(all.collect()), 33);
    let stored = cluster.0.value(&key_of(&quota())).unwrap();
    assert_eq!(stored["status"]["used"], json!({"cpu": "9900m"}));
    assert_eq!(
        cluster.creation(&pod(99)).unwrap_err(),
        "pods \"p99\" is forbidden: exceeded quota: q, requested: cpu=300m, used: cpu=9900m, limited: cpu=10"
    );
}

#[test]
fn a_cluster_with_an_older_server_gets_no_quota_and_so_no_tally() {
    let cluster = Cluster::with_namespaces(&["shop"]);
    cluster.0.commit(raise_level(3));
    let refusal = cluster.creation(&quota()).unwrap_err();
    assert!(refusal.ends_with("upgrade all servers first"), "{refusal}");
    cluster.add(Ann, &pod(0));
}

#[test]
fn evictions_at_once_leave_what_the_budget_asks_for() {
    let cluster = Cluster::with_namespaces(&["shop"]);
    let budget = json!({"spec": {"selector": {}, "minAvailable": 7}});
    cluster.add(Ann, &object("PodDisruptionBudget", "b", budget));
    for pod in (0..10).map(pod) {
        cluster.add(Ann, &pod);
        let status = json!({"phase": "Running", "qosClass": "Burstable", "conditions": [{"type": "Ready", "status": "True"}]});
        let ready = cluster.change_part(Ann, &pod, Part::Status, |it| it["status"] = status);
        ready.unwrap();
    }
    let evict = |number| {
        let target = target(&pod(number));
        let drafted = cluster.draft(Ann, |draft| {
            let current = draft.current(&target)?;
            disruption::guard(draft, &current)?;
            draft.delete(&target, &current, Default::default(), None)
        });
        drafted.map(|(_, transaction)| transaction)
    };
    while cluster.race((0..10).flat_map(evict).collect()) > 0 {}
    assert_eq!(cluster.0.view().count("pods", None), 7);
    assert!(evict(9).unwrap_err().contains("disruption budget"));
}

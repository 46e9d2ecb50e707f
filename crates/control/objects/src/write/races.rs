//! Writers that all draft on the same view before any of them commits: the worst race there is.

#![allow(clippy::unwrap_used)]

use crate::json::meta_text;
use crate::{Catalogue, Draft, Drafted, Origin, Request, Stop, Target, User, disruption};
use futures::executor::block_on;
use pontoon_api::Part;
use pontoon_state::records::{Member, Record as _, Wish};
use pontoon_state::{Key, Replica as _, Solo, Transaction};
use pontoon_world::World;
use serde_json::{Value, json};
use std::sync::Arc;

struct Store(Arc<Solo>, World);

impl Store {
    fn new() -> Self {
        let store = Self(
            Solo::new(),
            pontoon_world::manual::world(jiff::Timestamp::UNIX_EPOCH, 1).0,
        );
        store.create(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "n"}}));
        store
    }

    fn draft(
        &self,
        write: impl FnOnce(&mut Draft<'_>) -> Result<Drafted, Stop>,
    ) -> Result<Transaction, String> {
        let (view, request) = (
            self.0.view(),
            Request::new(User::default(), Origin::Client, &self.1),
        );
        let mut draft = Draft::new(&view, &request);
        draft.step(write).map_err(|error| error.to_string())?;
        Ok(draft.finish().unwrap())
    }

    fn target(&self, object: &Value) -> Target {
        let [version, kind] = ["apiVersion", "kind"].map(|member| object[member].as_str().unwrap());
        let kind = Catalogue::of(&self.0.view())
            .by_kind(version, kind)
            .unwrap();
        Target::new(
            kind,
            meta_text(object, "namespace"),
            meta_text(object, "name"),
        )
    }

    fn creation(&self, object: &Value) -> Result<Transaction, String> {
        self.draft(|draft| draft.create(&self.target(object), object.clone()))
    }

    fn create(&self, object: &Value) {
        assert_eq!(self.commit(vec![self.creation(object).unwrap()]), 1);
    }

    /// How many of the transactions the store takes.
    fn commit(&self, transactions: Vec<Transaction>) -> usize {
        let outcomes = transactions
            .into_iter()
            .map(|one| block_on(self.0.propose(one)).unwrap().committed());
        outcomes.flatten().count()
    }
}

fn pod(number: usize) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("p{number}"), "namespace": "n"},
        "spec": {"containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "300m"}}}]},
    })
}

fn quota() -> Value {
    json!({
        "apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q", "namespace": "n"},
        "spec": {"hard": {"cpu": "10"}},
    })
}

#[test]
fn a_hundred_creations_at_once_fill_a_quota_exactly() {
    let store = Store::new();
    store.create(&quota());
    let all = (0..100).map(|number| store.creation(&pod(number)).unwrap());
    assert_eq!(store.commit(all.collect()), 33);
    let stored = store
        .0
        .view()
        .get(&Key::new("resourcequotas", "n", "q"))
        .unwrap()
        .value()
        .unwrap();
    assert_eq!(stored["status"]["used"], json!({"cpu": "9900m"}));
    assert_eq!(
        store.creation(&pod(99)).unwrap_err(),
        "pods \"p99\" is forbidden: exceeded quota: q, requested: cpu=300m, used: cpu=9900m, limited: cpu=10"
    );
}

#[test]
fn a_cluster_with_an_older_server_gets_no_quota_and_so_no_tally() {
    let store = Store::new();
    let old = Member {
        wish: Wish::Voter,
        peer_address: String::new(),
        api_address: String::new(),
        version: String::new(),
        level: 3,
        since: String::new(),
    };
    assert_eq!(
        store.commit(vec![
            Transaction::default().put(Member::key("1"), old.encoded("1"))
        ]),
        1
    );
    assert!(
        store
            .creation(&quota())
            .unwrap_err()
            .ends_with("upgrade all servers first")
    );
    store.create(&pod(0));
}

#[test]
fn evictions_at_once_leave_what_the_budget_asks_for() {
    let store = Store::new();
    store.create(&json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "metadata": {"name": "b", "namespace": "n"}, "spec": {"selector": {}, "minAvailable": 7},
    }));
    for mut pod in (0..10).map(pod) {
        store.create(&pod);
        let target = store.target(&pod).part("status");
        pod["status"] = json!({"phase": "Running", "qosClass": "Burstable", "conditions": [{"type": "Ready", "status": "True"}]});
        let ready =
            store.draft(|draft| draft.update(&target, &draft.current(&target)?, pod, Part::Status));
        store.commit(vec![ready.unwrap()]);
    }
    let evict = |number| {
        store.draft(|draft| {
            let target = store.target(&pod(number));
            let current = draft.current(&target)?;
            disruption::guard(draft, &current)?;
            draft.delete(&target, &current, Default::default(), None)
        })
    };
    while store.commit((0..10).flat_map(evict).collect()) > 0 {}
    assert_eq!(store.0.view().count("pods", None), 7);
    assert!(evict(9).unwrap_err().contains("disruption budget"));
}

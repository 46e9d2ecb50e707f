//! The short ways for pods store what the general way stores.

#![allow(clippy::unwrap_used)]

use super::{Current, StoredStatus};
use crate::json::bind;
use crate::tests::{namespace, object, target};
use crate::{Draft, Origin, Request, Stop, User};
use jiff::{SignedDuration, Timestamp};
use pontoon_api::Part;
use pontoon_fixtures::{Edit as _, Store as _, condition};
use pontoon_state::{Object, RawJson, Replica as _, Solo, Transaction, Write};
use serde_json::{Value, json};
use std::sync::Arc;

struct Store {
    solo: Arc<Solo>,
    seconds: i64,
}

impl Store {
    fn new() -> Self {
        let mut store = Self {
            solo: Solo::new(),
            seconds: 0,
        };
        store.create(namespace("n"));
        store
    }

    fn draft(
        &self,
        manager: &str,
        write: impl FnOnce(&mut Draft<'_>) -> Result<(), Stop>,
    ) -> Result<Transaction, Stop> {
        let now = Timestamp::UNIX_EPOCH + SignedDuration::from_secs(self.seconds);
        let world = pontoon_world::manual::world(now, 1).0;
        let mut request = Request::new(User::default(), Origin::Controller, &world);
        request.manager = manager.into();
        let view = self.solo.view();
        let mut draft = Draft::new(&view, &request);
        write(&mut draft)?;
        draft.finish()
    }

    fn commit(&mut self, transaction: Transaction) {
        self.solo.commit(transaction);
        self.seconds += 1;
    }

    fn create(&mut self, object: Value) {
        let target = target(&object);
        self.commit(
            self.draft("author", |it| it.create(&target, object).map(drop))
                .unwrap(),
        );
    }

    fn pod(&self) -> Arc<Object> {
        self.solo.view().find("pods", "n", "p").unwrap().clone()
    }

    fn replicas(&self, count: usize) -> Result<Transaction, Stop> {
        let body = pod(json!({"namespace": "n", "generateName": "web-"}));
        let target = target(&body);
        self.draft("author", |it| {
            (0..count).try_for_each(|_| it.create_replica(&target, &body).map(drop))
        })
    }
}

fn pod(metadata: Value) -> Value {
    pontoon_fixtures::pod("p").set("/metadata", metadata)
}

#[test]
fn a_binding_and_statuses_of_several_managers_are_stored_byte_for_byte_as_amendments() {
    let mut store = Store::new();
    let body = pod(json!({"namespace": "n", "name": "p", "annotations": {"a": "\"é\n"}}));
    let target = target(&body);
    store.create(body);
    let same = |store: &Store,
                manager,
                part,
                change: &dyn Fn(&mut Value, Timestamp),
                short: Transaction| {
        let (stored, target) = (store.pod(), target.clone().part(part));
        let general = store.draft(manager, |draft| {
            let current = Current::of(&stored)?;
            let mut object = current.value.clone();
            change(&mut object, draft.request.now);
            Ok(draft.amend(&target, &current, object).map(drop)?)
        });
        assert_eq!(short, general.unwrap());
        assert_eq!(short.writes.len(), 1);
        short
    };
    let binding = target.clone().part("binding");
    let short = store.draft("scheduler", |it| {
        Ok(it.bind(&binding, &store.pod(), "node")?)
    });
    store.commit(same(
        &store,
        "scheduler",
        "binding",
        &|pod, now| bind(pod, "node", now),
        short.unwrap(),
    ));

    let mut statuses = vec![
        (
            "kubelet",
            json!({"phase": "Pending", "conditions": [condition("Ready", "False")]}),
        ),
        (
            "gate",
            json!({"phase": "Pending", "conditions": [condition("Ready", "False"), condition("Gate", "True")]}),
        ),
        (
            "kubelet",
            json!({"phase": "Running", "conditions": [condition("Ready", "True"), condition("Gate", "True")]}),
        ),
        ("kubelet", json!({"phase": "Running", "podIP": "10.0.0.1"})),
    ];
    // More managers than are kept apart.
    let managers: Vec<String> = (0..12).map(|it| format!("m{it}")).collect();
    for (count, manager) in managers.iter().enumerate() {
        let conditions = managers[..=count].iter().map(|it| condition(it, "True"));
        statuses.push((
            manager,
            json!({"conditions": conditions.collect::<Value>()}),
        ));
    }
    for (round, (manager, status)) in statuses.into_iter().enumerate() {
        let (stored, part) = (store.pod(), target.clone().part("status"));
        let short = store.draft(manager, |it| {
            let status = status.to_string();
            Ok(it.amend_status(
                &part,
                &StoredStatus::of(&stored)?,
                RawJson::new(status.as_bytes()),
            )?)
        });
        let change = |pod: &mut Value, _| pod["status"] = status.clone();
        store.commit(same(&store, manager, "status", &change, short.unwrap()));
        if round == 1 {
            let labelled = store.draft("labeller", |draft| {
                let current = draft.current(&target)?;
                let mut body = current.value.clone();
                body["metadata"]["labels"] = json!({"a": "b"});
                draft.update(&target, &current, body, Part::Main).map(drop)
            });
            store.commit(labelled.unwrap());
        }
    }
}

#[test]
fn replicas_differ_only_in_name_and_uid() {
    let transaction = Store::new().replicas(3).unwrap();
    let pods = transaction.writes.iter().map(|write| {
        let Write::Put(key, pod) = write else {
            panic!("{write:?}")
        };
        let mut pod: Value = serde_json::from_slice(&pod.json).unwrap();
        assert_eq!(pod["metadata"]["name"].take(), *key.name);
        (key.clone(), pod["metadata"]["uid"].take(), pod)
    });
    let pods: Vec<_> = pods.collect();
    assert_eq!(pods.len(), 3);
    for pair in pods.windows(2) {
        assert!(pair[0].0 != pair[1].0 && pair[0].1 != pair[1].1);
        assert_eq!(pair[0].2, pair[1].2);
    }
}

#[test]
fn each_replica_is_charged_to_a_quota() {
    let mut store = Store::new();
    let quota = json!({"spec": {"hard": {"pods": "3"}}});
    store.create(object("ResourceQuota", "n/q", quota));
    assert!(store.replicas(3).is_ok());
    assert!(matches!(store.replicas(4), Err(Stop::Refused(_))));
}

#[test]
fn a_policy_judges_each_replica_by_its_own_name() {
    let mut store = Store::new();
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
    let first = store.replicas(1).unwrap().writes[0].key().name.clone();
    let validation = json!({"expression": format!("object.metadata.name == '{first}'")});
    for (kind, spec) in [
        (
            "ValidatingAdmissionPolicy",
            json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}),
        ),
        (
            "ValidatingAdmissionPolicyBinding",
            json!({"policyName": "p", "validationActions": ["Deny"]}),
        ),
    ] {
        store.create(object(kind, "p", json!({"spec": spec})));
    }
    assert!(store.replicas(1).is_ok());
    assert!(matches!(store.replicas(2), Err(Stop::Refused(_))));
}

//! The history of changes: whose writes it has, who sees them, and the objects of a time. There are
//! no controllers here, so a test does what they would.

mod details;
mod folder;
mod namesakes;
mod undo;

use crate::suite::grpc::{Grpc, channel, core_target};
use crate::suite::rest::{MAPS, Rest, through_service};
use crate::suite::stage::namespace;
use crate::suite::{admin, robot, server_among};
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::authenticate::{Identity, administrator, agent};
use pontoon_fixtures::{Store as _, raise_level};
use pontoon_objects::traffic;
use pontoon_state::{Command, Key, Replica as _, Solo, Transaction};
use pontoon_wire::pontoon::v1 as wire;
use pontoon_world::manual::{self, ManualClock};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tonic::transport::Channel;
use tonic::{Code, Status};
use wire::history_client::HistoryClient;

const HOUR: Duration = Duration::from_secs(3600);

struct Stage {
    store: Arc<Solo>,
    server: Arc<ApiServer>,
    clock: Arc<ManualClock>,
    rest: Rest,
}

impl Stage {
    async fn new() -> Self {
        let (world, clock) = manual::world("2026-01-02T03:04:05Z".parse().unwrap(), 1);
        let store = Solo::new();
        let server = server_among(store.clone(), world, Arc::new(pontoon_apiserver::Alone)).await;
        let rest = Rest::new(server.clone(), admin());
        Self {
            store,
            server,
            clock,
            rest,
        }
    }

    fn history(&self, who: Identity) -> HistoryClient<Channel> {
        HistoryClient::new(channel(self.server.clone(), Some(who)))
            .max_decoding_message_size(pontoon_wire::MAX_MESSAGE_BYTES)
    }

    /// Applies objects as the administrator, and gives the revision.
    async fn apply(&self, objects: &[Value]) -> u64 {
        let client = Grpc::new(self.server.clone(), admin());
        client.apply(objects).await.unwrap().revision
    }

    /// A request through the whole front, which must succeed. A PATCH is a merge patch.
    async fn send(&self, who: &Identity, headers: &[(&str, &str)], line: &str, body: Value) -> u64 {
        through_service(&self.server, who.clone(), headers, line, body).await;
        self.store.view().revision().0
    }

    async fn delete(&self, path: &str) -> u64 {
        let line = format!("DELETE {path}");
        self.send(&admin(), &[], &line, json!({})).await
    }

    /// Each change in one line.
    async fn listed(&self, who: Identity) -> Vec<String> {
        let request = wire::HistoryRequest::default();
        let listed = self.history(who).list(request).await.unwrap().into_inner();
        let lines = listed.changes.into_iter().map(|change| {
            let objects = change.objects.iter();
            let objects = objects.map(|it| format!("{} {}/{}", it.action, it.r#type, it.name));
            let objects = Vec::from_iter(objects).join(", ");
            format!("{}, {}: {objects}", change.user, change.command)
        });
        lines.collect()
    }

    fn stored(&self, resource: &str, namespace: &str, name: &str) -> Option<Value> {
        self.store.value(&Key::new(resource, namespace, name))
    }

    fn object(&self, [resource, namespace, name]: [&str; 3]) -> Value {
        self.stored(resource, namespace, name).unwrap()
    }

    /// Changes an object as a controller does.
    fn control(&self, key: [&str; 3], change: impl FnOnce(&mut Value)) {
        self.store.edit(&Key::new(key[0], key[1], key[2]), change);
    }

    /// Removes the objects that controllers would.
    async fn remove(&self, goes: impl Fn(&Key) -> bool) {
        let view = self.store.view();
        let keys = view.iter().map(|it| it.key.clone()).filter(|key| goes(key));
        let all = keys.fold(Transaction::default(), Transaction::delete);
        self.store.propose(all).await.unwrap();
    }

    /// Removes them, and compacts the store.
    async fn collect(&self, goes: impl Fn(&Key) -> bool) {
        self.remove(goes).await;
        let compact = Command::Compact(self.store.view().revision());
        self.store.submit(compact).await.unwrap();
    }

    /// Whether a service of `shop` is refused the gateway's ports, once the rules are in force.
    fn is_refused_its_port(&self, name: &str) -> bool {
        let record = pontoon_routes::tenancy::Record::Enforced;
        let key = traffic::key(&record.name());
        self.store.put_at(key, record.object());
        let service = self.object(["services", "shop", name]);
        traffic::ports::refusal(&self.store.view(), &service).is_some()
    }

    /// Lets the robot do this in a namespace.
    async fn grant(&self, namespace: &str, verbs: &[&str], resources: &[&str]) {
        let (version, metadata) = (
            "rbac.authorization.k8s.io/v1",
            json!({"name": "r", "namespace": namespace}),
        );
        let rules = json!([{"verbs": verbs, "apiGroups": ["*"], "resources": resources}]);
        let subjects = json!([{"kind": "ServiceAccount", "namespace": "default", "name": "robot"}]);
        self.apply(&[
            json!({"apiVersion": version, "kind": "Role", "metadata": metadata, "rules": rules}),
            json!({"apiVersion": version, "kind": "RoleBinding", "metadata": metadata,
                   "roleRef": {"kind": "Role", "name": "r"}, "subjects": subjects}),
        ])
        .await;
    }

    /// The values of the ConfigMaps of a namespace, some time ago.
    async fn recalled(
        &self,
        who: Identity,
        namespace: &str,
        ago: Duration,
    ) -> Result<Vec<String>, Status> {
        let (mut history, time) = (self.history(who), i64::try_from(ago.as_millis()).unwrap());
        let located = history
            .locate(wire::LocateTimeRequest { time, ago: true })
            .await?;
        let request = wire::RecallRequest {
            target: Some(core_target("configmaps", namespace, "")),
            time: located.into_inner().time,
            ..Default::default()
        };
        let recalled = history.recall(request).await?.into_inner();
        let items = recalled.items.into_iter();
        let value =
            |json: &[u8]| serde_json::from_slice::<Value>(json).unwrap()["data"]["k"].take();
        Ok(items
            .map(|it| format!("{}={}", it.name, value(&it.json).as_str().unwrap()))
            .collect())
    }
}

fn is_of_shop(key: &Key) -> bool {
    &*key.namespace == "shop" || &*key.name == "shop"
}

fn map(name: &str, value: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"k": value}})
}

fn within(namespace: &str, mut object: Value) -> Value {
    object["metadata"]["namespace"] = namespace.into();
    object
}

#[tokio::test]
async fn the_requests_of_one_run_are_one_change_and_a_session_never_joins_two_users() {
    let stage = Stage::new().await;
    let (ann, bob, post) = (
        administrator("ann"),
        administrator("bob"),
        format!("POST {MAPS}"),
    );
    let run = |session| {
        [
            ("user-agent", "kubectl/v1.34.3 (linux/amd64)"),
            ("kubectl-session", session),
            ("kubectl-command", "kubectl apply"),
        ]
    };
    let (patch, delete) = (format!("PATCH {MAPS}/b"), format!("DELETE {MAPS}"));
    for (who, headers, line, body) in [
        (&ann, &run("1")[..], &post, map("a", "1")),
        (&bob, &run("1"), &post, map("b", "1")),
        (&ann, &run("2"), &post, map("c", "1")),
        (&ann, &run("1"), &patch, map("b", "2")),
        (&bob, &[("user-agent", "curl/8")], &delete, json!({})),
    ] {
        stage.send(who, headers, line, body).await;
    }
    let expected = [
        "bob, curl: deleted configmap/a, deleted configmap/b, deleted configmap/c",
        "ann, kubectl apply: created configmap/a, changed configmap/b",
        "ann, kubectl apply: created configmap/c",
        "bob, kubectl apply: created configmap/b",
    ];
    assert_eq!(stage.listed(admin()).await, expected);
    let two = wire::HistoryRequest {
        limit: 2,
        ..Default::default()
    };
    let two = stage.history(admin()).list(two).await.unwrap().into_inner();
    assert_eq!(
        (two.changes.len(), two.changes[1].object_count, two.more),
        (2, 2, true)
    );
}

#[tokio::test]
async fn nodes_operators_statuses_leases_and_dry_runs_are_left_out_and_tools_in_pods_are_not() {
    let stage = Stage::new().await;
    stage.apply(&[namespace("shop")]).await;
    let mut in_pod = administrator("system:serviceaccount:ci:runner");
    in_pod.extra.insert(
        "authentication.kubernetes.io/pod-name".into(),
        vec!["p".into()],
    );
    let (post, named) = (format!("POST {MAPS}"), json!({"metadata": {"name": "n"}}));
    let leases = "POST /apis/coordination.k8s.io/v1/namespaces/default/leases";
    let status = json!({"status": {"conditions": [{"type": "Odd", "status": "True"}]}});
    for (who, line, body) in [
        (agent("n"), "POST /api/v1/nodes", named.clone()),
        (admin(), "PATCH /api/v1/nodes/n/status", status),
        (admin(), leases, named),
        (admin(), &format!("{post}?dryRun=All"), map("dry", "1")),
    ] {
        stage.send(&who, &[], line, body).await;
    }
    for (tool, line, body) in [
        ("manager/v0", post.as_str(), map("theirs", "1")),
        ("manager/v0", &format!("DELETE {MAPS}"), json!({})),
        ("Helm/4.2.0", &post, map("released", "1")),
        ("manager/v0", "DELETE /api/v1/namespaces/shop", json!({})),
    ] {
        let headers = [("user-agent", tool)];
        stage.send(&in_pod, &headers, line, body).await;
    }
    let expected = [
        "system:serviceaccount:ci:runner, manager: deleted namespace/shop",
        "system:serviceaccount:ci:runner, helm: created configmap/released",
        "admin, tonic apply: created namespace/shop",
    ];
    assert_eq!(stage.listed(admin()).await, expected);
}

#[tokio::test]
async fn the_roles_of_the_present_decide_and_do_not_open_an_earlier_namespace_of_the_name() {
    let stage = Stage::new().await;
    let hidden = stage
        .apply(&[namespace("shop"), within("shop", map("former", "1"))])
        .await;
    stage.clock.advance(HOUR);
    stage.rest.delete("/api/v1/namespaces/shop").await;
    stage.collect(is_of_shop).await;
    stage.clock.advance(HOUR);
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}});
    let objects = [
        namespace("shop"),
        within("shop", map("own", "1")),
        within("shop", secret),
        map("other", "1"),
    ];
    stage.apply(&objects).await;
    assert_eq!(stage.listed(robot()).await, [""; 0]);
    stage.grant("shop", &["*"], &["configmaps"]).await;
    assert_eq!(
        stage.listed(robot()).await,
        ["admin, tonic apply: created configmap/own"]
    );
    let code = async |revision| stage.undo_as(robot(), revision).await.unwrap_err().code();
    assert_eq!(
        [code(hidden).await, code(0).await],
        [Code::NotFound, Code::PermissionDenied]
    );
    let then = HOUR * 3 / 2;
    assert_eq!(
        stage.recalled(admin(), "shop", then).await.unwrap(),
        ["former=1"]
    );
    assert_eq!(
        stage.recalled(robot(), "shop", then).await.unwrap(),
        [""; 0]
    );
    let elsewhere = stage.recalled(robot(), "default", then).await;
    assert_eq!(elsewhere.unwrap_err().code(), Code::PermissionDenied);
}

#[tokio::test]
async fn objects_are_read_at_a_time_for_seven_days_and_then_the_changes_go() {
    let stage = Stage::new().await;
    stage
        .apply(&[map("a", "1"), map("b", "1"), map("same", "1")])
        .await;
    stage.clock.advance(HOUR * 2);
    stage.apply(&[map("a", "2"), map("new", "1")]).await;
    stage.rest.delete(&format!("{MAPS}/b")).await;
    stage.clock.advance(HOUR * 2);
    stage.apply(&[map("a", "3")]).await;
    stage.collect(|_| false).await;
    let at = async |hours| stage.recalled(admin(), "default", HOUR * hours).await;
    assert_eq!(at(3).await.unwrap(), ["a=1", "b=1", "same=1"]);
    assert_eq!(at(1).await.unwrap(), ["a=2", "new=1", "same=1"]);
    let refused = at(5).await.unwrap_err();
    assert!(
        refused
            .message()
            .ends_with("reaches back to 2026-01-02T03:04:05Z (4h ago)"),
        "{refused}"
    );

    stage.clock.advance(HOUR * (7 * 24 - 1));
    assert_eq!(
        stage.listed(admin()).await,
        ["admin, tonic apply: changed configmap/a"]
    );
    let kept = || {
        let all = pontoon_api::Revision(0)..=stage.store.view().revision();
        stage
            .store
            .history()
            .journal()
            .entries(all)
            .unwrap()
            .count()
    };
    assert_eq!(kept(), 4);
    stage.server.verbs().expire_history().await.unwrap();
    assert_eq!(kept(), 1);
}

#[tokio::test]
async fn beside_an_older_server_nothing_is_recorded_and_the_history_says_why() {
    let stage = Stage::new().await;
    stage.store.commit(raise_level(4));
    stage.apply(&[map("a", "1")]).await;
    assert_eq!(
        stage.store.history().journal().extent().unwrap().began,
        None
    );
    let refused = stage.undo_as(admin(), 0).await.unwrap_err();
    assert!(
        refused.message().contains("all servers are upgraded"),
        "{refused}"
    );
}

//! Callers with few rights, at the doors that scenes do not reach.

use crate::suite::grpc::{Grpc, channel};
use crate::suite::rest::Rest;
use crate::suite::stage::{map, pod};
use crate::suite::{admin, server};
use http::Method;
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::authenticate::{Identity, account, agent};
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::sync::Arc;
use tonic::{Code, Status};
use wire::{cluster_client::ClusterClient, join_client::JoinClient, objects_client::ObjectsClient};

const DEFAULT: &str = "/api/v1/namespaces/default";

fn robot() -> Identity {
    account("default", "robot")
}

fn rule(verb: &str, resource: &str) -> Value {
    json!({"verbs": [verb], "apiGroups": ["*"], "resources": [resource]})
}

/// A binding for the robot, and its Role or ClusterRole.
fn grant(kind: &str, name: &str, rules: &[Value]) -> [Value; 2] {
    let version = "rbac.authorization.k8s.io/v1";
    let binding = json!({
        "apiVersion": version, "kind": format!("{kind}Binding"), "metadata": {"name": name},
        "roleRef": {"kind": kind, "name": name},
        "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "robot"}],
    });
    [
        binding,
        json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "rules": rules}),
    ]
}

fn manifest(objects: &[Value]) -> wire::ApplyRequest {
    wire::ApplyRequest {
        objects: objects
            .iter()
            .map(|object| object.to_string().into())
            .collect(),
        default_namespace: "default".into(),
        ..Default::default()
    }
}

async fn apply(server: &Arc<ApiServer>, who: Identity, objects: &[Value]) -> Result<(), Status> {
    Grpc::new(server.clone(), who)
        .objects
        .apply(manifest(objects))
        .await
        .map(drop)
}

/// A server on which the robot has a Role with these rules.
async fn stage(rules: &[Value]) -> Arc<ApiServer> {
    let server = server().await;
    let account =
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "robot"}});
    let [binding, role] = grant("Role", "own", rules);
    apply(
        &server,
        admin(),
        &[account, binding, role, pod("web"), map("a"), map("b")],
    )
    .await
    .unwrap();
    server
}

fn web(subresource: &str) -> Option<wire::Target> {
    Some(wire::Target {
        resource: "pods".into(),
        namespace: "default".into(),
        name: "web".into(),
        subresource: subresource.into(),
        ..Default::default()
    })
}

fn with<T>(header: &'static str, value: &str, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request
        .metadata_mut()
        .insert(header, value.parse().unwrap());
    request
}

#[track_caller]
fn denied<T: std::fmt::Debug>(answer: Result<T, Status>, words: &str) {
    let status = answer.unwrap_err();
    assert_eq!(status.code(), Code::PermissionDenied, "{status}");
    assert!(status.message().contains(words), "{status}");
}

#[tokio::test]
async fn an_apply_brings_a_role_with_its_binding_up_to_the_writers_rights() {
    let server = stage(&[rule("create", "*"), rule("escalate", "roles")]).await;
    apply(
        &server,
        robot(),
        &grant("Role", "less", &[rule("create", "pods")]),
    )
    .await
    .unwrap();
    // The robot may write this role, and may not bind it.
    let more = grant("Role", "more", &[rule("get", "secrets")]);
    denied(
        apply(&server, robot(), &more).await,
        "get resource \"secrets\"",
    );
}

#[tokio::test]
async fn a_role_of_a_billion_rights_is_refused_without_comparing_them_all() {
    let words: Vec<String> = (0..1_000).map(|number| format!("w{number}")).collect();
    let huge = json!({"verbs": words, "apiGroups": words, "resources": words});
    let server = stage(&[rule("create", "*"), huge.clone()]).await;
    denied(
        apply(&server, robot(), &grant("Role", "huge", &[huge])).await,
        "too many rights",
    );
}

#[tokio::test]
async fn the_right_to_a_stream_does_not_open_its_pod() {
    let mut objects = Grpc::new(stage(&[rule("*", "pods/exec")]).await, robot()).objects;
    denied(
        objects
            .get(wire::GetRequest {
                target: web("exec"),
                at_revision: 0,
            })
            .await,
        "cannot get",
    );
    denied(
        objects
            .list(wire::ListRequest {
                target: web("exec"),
                ..Default::default()
            })
            .await,
        "cannot list",
    );
    denied(
        objects
            .watch(wire::WatchRequest {
                target: web("exec"),
                ..Default::default()
            })
            .await,
        "cannot watch",
    );
    let deleted = objects
        .delete(wire::DeleteRequest {
            target: web("exec"),
            ..Default::default()
        })
        .await;
    assert_eq!(deleted.unwrap_err().code(), Code::Unimplemented);
}

#[tokio::test]
async fn a_list_does_not_continue_in_another_namespace() {
    let rest = Rest::new(stage(&[]).await, admin());
    let page = rest
        .get(&format!("{DEFAULT}/configmaps?limit=1"))
        .await
        .json();
    let rest_of = format!(
        "configmaps?continue={}",
        page["metadata"]["continue"].as_str().unwrap()
    );
    assert_eq!(rest.get(&format!("{DEFAULT}/{rest_of}")).await.code, 200);
    assert_eq!(
        rest.get(&format!("/api/v1/namespaces/kube-public/{rest_of}"))
            .await
            .code,
        400
    );
}

#[tokio::test]
async fn a_repeated_apply_and_a_plan_show_nothing_without_the_right() {
    let server = stage(&[rule("*", "configmaps")]).await;
    let mut objects = Grpc::new(server.clone(), robot()).objects;
    let plan = objects
        .plan(manifest(&[map("new")]))
        .await
        .unwrap()
        .into_inner();
    assert_eq!((plan.pods.len(), plan.warnings.len()), (0, 1));
    let request = || {
        with(
            "pontoon-request-id",
            &"1".repeat(32),
            manifest(&[map("a"), map("new")]),
        )
    };
    objects.apply(request()).await.unwrap();
    apply(
        &server,
        admin(),
        &grant("Role", "own", &[rule("get", "pods")]),
    )
    .await
    .unwrap();
    denied(objects.apply(request()).await, "cannot patch");
}

#[tokio::test]
async fn a_token_opens_a_stream_of_calls_until_its_account_goes() {
    let server = stage(&[rule("get", "pods")]).await;
    let (rest, path) = (
        Rest::new(server.clone(), admin()),
        format!("{DEFAULT}/serviceaccounts/robot"),
    );
    let issued = rest.post(&format!("{path}/token"), &json!({})).await.json();
    let bearer = format!("Bearer {}", issued["status"]["token"].as_str().unwrap());
    let channel = channel(server, None);
    let renew = with("authorization", &bearer, wire::RenewRequest::default());
    let renewed = JoinClient::new(channel.clone()).renew(renew).await;
    assert_eq!(renewed.unwrap_err().code(), Code::Unauthenticated);

    let (send, calls) = futures::channel::mpsc::unbounded::<wire::Calls>();
    let opened = ObjectsClient::new(channel)
        .exchange(with("authorization", &bearer, calls))
        .await;
    let mut answers = opened.unwrap().into_inner();
    let verb = Some(wire::call::Verb::Get(wire::GetRequest {
        target: web(""),
        at_revision: 0,
    }));
    let get = wire::Calls {
        calls: vec![wire::Call {
            verb,
            ..Default::default()
        }],
    };
    send.unbounded_send(get.clone()).unwrap();
    let said = answers
        .message()
        .await
        .unwrap()
        .unwrap()
        .answers
        .remove(0)
        .said;
    assert!(
        matches!(said, Some(wire::answer::Said::Object(_))),
        "{said:?}"
    );
    assert_eq!(rest.delete(&path).await.code, 200);
    send.unbounded_send(get).unwrap();
    assert_eq!(
        answers.message().await.unwrap_err().code(),
        Code::Unauthenticated
    );
}

#[tokio::test]
async fn administration_needs_its_own_verb_for_the_whole_cluster() {
    let server = stage(&[rule("*", "*")]).await;
    let rules = [rule("get", "*"), rule("administer", "tokens")];
    apply(&server, admin(), &grant("ClusterRole", "reader", &rules))
        .await
        .unwrap();
    let mut cluster = ClusterClient::new(channel(server.clone(), Some(robot())));
    cluster
        .list_tokens(wire::ListTokensRequest::default())
        .await
        .unwrap();
    denied(
        cluster.backup(wire::BackupRequest::default()).await,
        "administer resource \"backups\"",
    );
    let as_bob = with("impersonate-user", "bob", wire::KeysRequest {});
    denied(
        ClusterClient::new(channel(server, Some(admin())))
            .keys(as_bob)
            .await,
        "\"bob\"",
    );
}

#[tokio::test]
async fn each_part_of_an_impersonation_needs_its_right() {
    let rest = Rest::new(stage(&[rule("impersonate", "*")]).await, robot());
    let user = |name| ("impersonate-user", name);
    let (near, masters) = (
        user("system:serviceaccount:default:x"),
        ("impersonate-group", "system:masters"),
    );
    for (headers, code) in [
        (vec![near], 200),
        (vec![user("system:serviceaccount:kube-system:x")], 403),
        (vec![user("bob")], 403),
        (vec![near, masters], 403),
        (vec![near, ("impersonate-uid", "1")], 403),
        (vec![near, ("impersonate-extra-a%2fb", "c")], 403),
        (vec![near, user("bob")], 400),
        (vec![masters], 400),
    ] {
        assert_eq!(
            rest.send(Method::GET, "/api", &headers, "").await.code,
            code,
            "{headers:?}"
        );
    }
}

#[tokio::test]
async fn a_node_registers_only_itself() {
    let node = Rest::new(server().await, agent("a"));
    for (metadata, code) in [
        (json!({"name": "b"}), 403),
        (json!({"generateName": "a"}), 403),
        (json!({"name": "a"}), 201),
    ] {
        assert_eq!(
            node.post("/api/v1/nodes", &json!({"metadata": metadata}))
                .await
                .code,
            code
        );
    }
}

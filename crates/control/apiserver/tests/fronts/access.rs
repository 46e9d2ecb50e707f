//! Callers with few rights, at the doors that scenes do not reach.

use crate::exchange::said;
use crate::suite::grpc::{Grpc, apply, channel, core_target, manifest, with_header};
use crate::suite::rest::Rest;
use crate::suite::stage::{map, pod};
use crate::suite::{admin, robot, server};
use http::Method;
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::authenticate::agent;
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::sync::Arc;
use tonic::{Code, Status};
use wire::{cluster_client::ClusterClient, join_client::JoinClient, objects_client::ObjectsClient};

const DEFAULT: &str = "/api/v1/namespaces/default";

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

/// A server on which the robot has a Role with these rules.
async fn stage(rules: &[Value]) -> Arc<ApiServer> {
    let server = server().await;
    let account =
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "robot"}});
    let [binding, role] = grant("Role", "own", rules);
    let objects = [account, binding, role, pod("web"), map("a"), map("b")];
    apply(&server, admin(), &objects).await.unwrap();
    server
}

fn get(name: &str) -> wire::GetRequest {
    wire::GetRequest {
        target: Some(core_target("pods", "default", name)),
        at_revision: 0,
    }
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
    let less = grant("Role", "less", &[rule("create", "pods")]);
    apply(&server, robot(), &less).await.unwrap();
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
    let (mut list, mut watch) = (wire::ListRequest::default(), wire::WatchRequest::default());
    let mut delete = wire::DeleteRequest::default();
    for target in [&mut list.target, &mut watch.target, &mut delete.target] {
        *target = get("web/exec").target;
    }
    denied(objects.get(get("web/exec")).await, "cannot get");
    denied(objects.list(list).await, "cannot list");
    denied(objects.watch(watch).await, "cannot watch");
    let deleted = objects.delete(delete).await;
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
        .plan(manifest("default", &[map("new")]))
        .await
        .unwrap()
        .into_inner();
    assert_eq!((plan.pods.len(), plan.warnings.len()), (0, 1));
    let (id, both) = ("1".repeat(32), manifest("default", &[map("a"), map("new")]));
    let request = || with_header("pontoon-request-id", &id, both.clone());
    objects.apply(request()).await.unwrap();
    let less = grant("Role", "own", &[rule("get", "pods")]);
    apply(&server, admin(), &less).await.unwrap();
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
    let renew = with_header("authorization", &bearer, wire::RenewRequest::default());
    let renewed = JoinClient::new(channel.clone()).renew(renew).await;
    assert_eq!(renewed.unwrap_err().code(), Code::Unauthenticated);

    let (send, calls) = futures::channel::mpsc::unbounded::<wire::Calls>();
    let opened = ObjectsClient::new(channel)
        .exchange(with_header("authorization", &bearer, calls))
        .await;
    let mut answers = opened.unwrap().into_inner();
    let verb = Some(wire::call::Verb::Get(get("web")));
    let get = wire::Calls {
        calls: vec![wire::Call {
            verb,
            ..Default::default()
        }],
    };
    send.unbounded_send(get.clone()).unwrap();
    let said = said(&mut answers, 1).await;
    assert!(
        matches!(said[&0], wire::answer::Said::Object(_)),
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
    let as_bob = with_header("impersonate-user", "bob", wire::KeysRequest {});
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

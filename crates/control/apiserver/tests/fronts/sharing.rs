//! What one caller can take of a server, and what stays for the others.

use crate::node::{Agent, pod};
use crate::streams::serving;
use crate::suite::grpc::Grpc;
use crate::suite::rest::{JSON, MAPS, MERGE, Rest, request};
use crate::suite::stage::{Stage, map};
use crate::suite::{admin, server};
use axum::body::Body;
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _};
use http::{Method, Response};
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::authenticate::{Identity, account};
use pontoon_apiserver::limits::{
    BODY_TIMEOUT, MESSAGE_FIELDS, OPEN_MESSAGE_TIMEOUT, TEAM_BODY_BYTES,
};
use pontoon_apiserver::serve::Service;
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Code, Status};

const DEFAULT: &str = "/api/v1/namespaces/default";
const GRPC: &str = "application/grpc";

/// Lets the service accounts of the namespaces `a` and `b` edit `default`.
async fn with_teams(server: &Arc<ApiServer>) {
    let team = |name| json!({"kind": "Group", "name": format!("system:serviceaccounts:{name}")});
    let binding = json!({
        "metadata": {"name": "teams"}, "roleRef": {"kind": "ClusterRole", "name": "edit"},
        "subjects": [team("a"), team("b")],
    });
    let path = "rbac.authorization.k8s.io/v1/namespaces/default/rolebindings";
    create(server, path, &binding).await;
}

async fn create(server: &Arc<ApiServer>, path: &str, object: &Value) -> Value {
    let made = Rest::new(server.clone(), admin())
        .post(&format!("/apis/{path}"), object)
        .await;
    assert_eq!(made.code, 201, "{}", made.text);
    made.json()
}

/// A request whose body stops after `begun`.
fn unfinished(
    server: &Arc<ApiServer>,
    who: Option<Identity>,
    (method, path, media): (Method, &str, &str),
    begun: Vec<u8>,
) -> impl Future<Output = Response<Body>> + use<> {
    let body = futures::stream::iter([Ok::<_, Infallible>(Bytes::from(begun))]);
    let body = Body::from_stream(body.chain(futures::stream::pending()));
    let request = request(who, method, path, &[("content-type", media)], body);
    let service = Service::new(server.clone());
    async move { service.answer(request).await }
}

/// How a gRPC call ends that announces a message and does not send it, and after what time.
async fn announce(
    server: &Arc<ApiServer>,
    who: Option<Identity>,
    path: &str,
    bytes: u32,
) -> (Code, Duration) {
    let (began, prefix) = (Instant::now(), [&[0][..], &bytes.to_be_bytes()].concat());
    let answer = unfinished(server, who, (Method::POST, path, GRPC), prefix).await;
    (
        Status::from_header_map(answer.headers()).unwrap().code(),
        began.elapsed(),
    )
}

#[tokio::test(start_paused = true)]
async fn a_write_without_the_right_is_refused_before_its_body_has_come() {
    let server = server().await;
    for (method, path, media) in [
        (Method::POST, "/configmaps", JSON),
        (Method::PUT, "/configmaps/a", JSON),
        (Method::PATCH, "/configmaps/a", MERGE),
        (
            Method::PATCH,
            "/configmaps/a",
            "application/apply-patch+yaml",
        ),
        (Method::DELETE, "/configmaps/a", JSON),
        (Method::DELETE, "/configmaps", JSON),
        (Method::POST, "/pods/a/binding", JSON),
        (Method::POST, "/pods/a/eviction", JSON),
        (Method::POST, "/serviceaccounts/a/token", JSON),
        (
            Method::POST,
            "/apis/authentication.k8s.io/v1/tokenreviews",
            JSON,
        ),
    ] {
        let below = if path.starts_with("/apis") {
            ""
        } else {
            DEFAULT
        };
        let asked = (method.clone(), &*format!("{below}{path}"), media);
        let answer = unfinished(&server, Some(account("idle", "x")), asked, b"{".into()).await;
        assert_eq!(answer.status(), 403, "{method} {path}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_length_of_a_message_decides_who_may_send_it_and_each_has_a_deadline() {
    let server = server().await;
    with_teams(&server).await;
    let (join, apply) = ("/pontoon.v1.Join/Agent", "/pontoon.v1.Objects/Apply");
    let (idle, team, at_once) = (account("idle", "x"), account("a", "x"), Duration::ZERO);
    for (who, path, bytes, expected) in [
        (None, join, 4_000_000, (Code::ResourceExhausted, at_once)),
        (
            None,
            join,
            4_000,
            (Code::DeadlineExceeded, OPEN_MESSAGE_TIMEOUT),
        ),
        (
            Some(idle.clone()),
            apply,
            4_000_000,
            (Code::PermissionDenied, at_once),
        ),
        (
            Some(idle),
            "/node.v1.Nodes/Tell",
            4_000_000,
            (Code::PermissionDenied, at_once),
        ),
        (
            Some(team),
            apply,
            4_000_000,
            (Code::DeadlineExceeded, BODY_TIMEOUT),
        ),
    ] {
        assert_eq!(
            announce(&server, who, path, bytes).await,
            expected,
            "{path} {bytes}"
        );
    }
    let objects = vec![Bytes::new(); MESSAGE_FIELDS + 1];
    let many = wire::ApplyRequest {
        objects,
        ..Default::default()
    };
    let refusal = Grpc::new(server, admin())
        .objects
        .apply(many)
        .await
        .unwrap_err();
    assert!(refusal.message().contains("at most 16384"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn on_a_small_server_the_large_bodies_of_administrators_wait_too_and_a_huge_one_is_refused() {
    let server = server().await;
    server.limit_memory(16 << 20);
    let post = |name: &str, text: String| {
        let (rest, mut map) = (Rest::new(server.clone(), admin()), map(name));
        map["data"]["k"] = text.into();
        Box::pin(async move { rest.post(MAPS, &map).await })
    };
    let call = (Method::POST, MAPS, JSON);
    let mut hog = Box::pin(unfinished(
        &server,
        Some(admin()),
        call,
        vec![b' '; 100_000],
    ));
    assert!(
        tokio::time::timeout(Duration::from_secs(1), &mut hog)
            .await
            .is_err()
    );
    let mut large = post("large", "x".repeat(500_000));
    assert!(
        tokio::time::timeout(BODY_TIMEOUT / 2, &mut large)
            .await
            .is_err()
    );
    assert_eq!(post("small", "x".into()).await.code, 201);
    drop(hog);
    assert_eq!(large.await.code, 201);
    let huge = post("huge", "{".repeat(200_000)).await;
    assert_eq!(huge.code, 413);
    assert!(huge.text.contains("16 MiB of memory"), "{}", huge.text);
}

#[tokio::test(start_paused = true)]
async fn large_bodies_wait_only_for_those_of_their_own_team() {
    let server = server().await;
    with_teams(&server).await;
    let prefix = [
        &[0][..],
        &u32::try_from(TEAM_BODY_BYTES).unwrap().to_be_bytes(),
    ]
    .concat();
    let call = (Method::POST, "/pontoon.v1.Objects/Apply", GRPC);
    let mut hog = Box::pin(unfinished(&server, Some(account("a", "x")), call, prefix));
    assert!((&mut hog).now_or_never().is_none());
    let large = |namespace: &str| {
        let (rest, mut map) = (
            Rest::new(server.clone(), account(namespace, "y")),
            map(namespace),
        );
        map["data"]["k"] = "x".repeat(500_000).into();
        Box::pin(async move { rest.post(MAPS, &map).await.code })
    };
    let mut sibling = large("a");
    assert!(
        tokio::time::timeout(BODY_TIMEOUT / 2, &mut sibling)
            .await
            .is_err()
    );
    assert_eq!(large("b").await, 201);
    drop(hog);
    assert_eq!(sibling.await, 201);
}

#[tokio::test(start_paused = true)]
async fn a_flow_schema_takes_effect_on_both_fronts_once_its_level_exists() {
    let server = server().await;
    with_teams(&server).await;
    let rule = json!({
        "subjects": [{"kind": "ServiceAccount", "serviceAccount": {"namespace": "a", "name": "*"}}],
        "resourceRules": [{"verbs": ["*"], "apiGroups": [""], "resources": ["configmaps"], "namespaces": ["*"]}],
    });
    let spec = json!({"priorityLevelConfiguration": {"name": "few"}, "rules": [rule]});
    let path = "flowcontrol.apiserver.k8s.io/v1/flowschemas";
    let schema = create(
        &server,
        path,
        &json!({"metadata": {"name": "a"}, "spec": spec}),
    )
    .await;
    let rest = Rest::new(server.clone(), account("a", "x"));
    let uid = "x-kubernetes-pf-flowschema-uid";
    assert!(rest.get(MAPS).await.headers(uid).is_empty());
    let limited = json!({"nominalConcurrencyShares": 1, "limitResponse": {"type": "Reject"}});
    let level =
        json!({"metadata": {"name": "few"}, "spec": {"type": "Limited", "limited": limited}});
    create(
        &server,
        "flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations",
        &level,
    )
    .await;
    assert_eq!(
        rest.get(MAPS).await.header(uid),
        schema["metadata"]["uid"].as_str().unwrap()
    );
    // One of 246 shares is five of 1,200 requests.
    let slow = || {
        Box::pin(unfinished(
            &server,
            Some(account("a", "y")),
            (Method::POST, MAPS, JSON),
            b"{".into(),
        ))
    };
    let mut open: Vec<_> = (0..5).map(|_| slow()).collect();
    assert!(open.iter_mut().all(|it| it.now_or_never().is_none()));
    assert_eq!(rest.get(MAPS).await.code, 429);
    let counted = pontoon_telemetry::Metrics::install().render();
    assert!(counted.contains(r#"apiserver_request_terminations_total{verb="GET","#));
    assert_eq!(rest.get(&format!("{DEFAULT}/pods")).await.code, 200);
    let target = wire::Target {
        version: "v1".into(),
        resource: "configmaps".into(),
        namespace: "default".into(),
        ..Default::default()
    };
    let list = wire::ListRequest {
        target: Some(target),
        ..Default::default()
    };
    let refusal = Grpc::new(server.clone(), account("a", "x"))
        .objects
        .list(list)
        .await
        .unwrap_err();
    assert!(refusal.message().contains("level \"few\""), "{refusal}");
    open.pop();
    assert_eq!(rest.get(MAPS).await.code, 200);
}

#[tokio::test(start_paused = true)]
async fn a_team_with_its_share_of_streams_is_told_so_over_spdy_too_and_others_get_theirs() {
    let stage = Stage::new().await;
    with_teams(&stage.server).await;
    let mut pod = pod("p", "n1");
    pod["spec"]["containers"][0]["image"] = "example.test/a".into();
    stage.pods().made(pod).await;
    let agent = Agent::ready(&stage.server, "n1").await;
    let _acked = serving(agent, false, |send| async move { send.closed().await });
    let log = format!("{DEFAULT}/pods/p/log?follow=true");
    let mut kept = Vec::new();
    for number in 0..300 {
        let rest = stage.rest_as(account("a", &number.to_string()));
        kept.push(rest.open(Method::GET, &log, &[], "").await);
    }
    kept.retain(|answer| answer.status() == 200);
    assert_eq!(kept.len(), 236);
    let spdy = [("connection", "Upgrade"), ("upgrade", "SPDY/3.1")];
    for part in ["exec?command=ls&stdout=1", "attach?stdout=1", "portforward"] {
        let rest = stage.rest_as(account("a", "x"));
        let answer = rest
            .send(Method::POST, &format!("{DEFAULT}/pods/p/{part}"), &spdy, "")
            .await;
        assert!(
            answer.text.contains("too many streams open"),
            "{part}: {}",
            answer.text
        );
    }
    for other in [account("b", "x"), admin()] {
        let answer = stage.rest_as(other).open(Method::GET, &log, &[], "").await;
        assert_eq!(answer.status(), 200);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn every_request_of_teams_that_compete_is_answered() {
    let server = server().await;
    with_teams(&server).await;
    let mut clients = tokio::task::JoinSet::new();
    for number in 0..60 {
        let rest = Rest::new(server.clone(), account(["a", "b"][number % 2], "x"));
        clients.spawn(async move {
            let mut map = map(&format!("m{number}"));
            map["data"]["k"] = "{".repeat(number * 20).into();
            [rest.post(MAPS, &map).await.code, rest.get(MAPS).await.code]
        });
    }
    let all = tokio::time::timeout(Duration::from_secs(120), clients.join_all());
    assert_eq!(all.await.unwrap(), [[201, 200]; 60]);
}

//! `image: host` at both fronts, for a user with the built-in role `admin`.

use crate::suite::grpc::Grpc;
use crate::suite::rest::{Answer, Rest};
use crate::suite::stage::{deployment, map, pod};
use crate::suite::{admin, server_on};
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::authenticate::{Identity, account};
use pontoon_state::{Key, Replica as _, Solo, Transaction, encode};
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::sync::Arc;

const HOW: &str = "kubectl label namespace default pontoon/host-image=allowed";
const MERGE: &str = "application/merge-patch+json";
const PODS: &str = "/api/v1/namespaces/default/pods";

fn robot() -> Identity {
    account("default", "robot")
}

async fn apply(server: &Arc<ApiServer>, who: Identity, objects: &[Value]) -> Result<(), String> {
    let request = wire::ApplyRequest {
        objects: objects.iter().map(|one| one.to_string().into()).collect(),
        default_namespace: "default".into(),
        ..Default::default()
    };
    let applied = Grpc::new(server.clone(), who).objects.apply(request).await;
    applied.map(drop).map_err(|status| status.message().into())
}

async fn stage(store: Arc<Solo>) -> Arc<ApiServer> {
    let server = server_on(store).await;
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": "robot"},
        "roleRef": {"kind": "ClusterRole", "name": "admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "robot"}],
    });
    apply(&server, admin(), &[binding, pod("web"), deployment("web")])
        .await
        .unwrap();
    server
}

#[track_caller]
fn refused(answer: &Answer) {
    assert!(
        answer.code == 403 && answer.text.contains(HOW),
        "{}",
        answer.text
    );
}

#[tokio::test]
async fn a_new_cluster_refuses_the_image_at_every_door_until_the_namespace_allows_it() {
    let server = stage(Solo::new()).await;
    let rest = Rest::new(server.clone(), robot());
    let web = "/apis/apps/v1/namespaces/default/deployments/web";
    refused(&rest.post(PODS, &pod("own")).await);
    for stream in ["exec?command=id&stdout=true", "attach?stdout=true"] {
        let upgrade = [("connection", "Upgrade"), ("upgrade", "websocket")];
        let path = format!("{PODS}/web/{stream}");
        refused(&rest.send(http::Method::GET, &path, &upgrade, "").await);
    }
    let (scale, to) = (
        format!("{web}/scale"),
        |replicas| json!({"spec": {"replicas": replicas}}),
    );
    refused(&rest.patch(&scale, MERGE, &to(3)).await);
    assert_eq!(rest.patch(&scale, MERGE, &to(1)).await.code, 200);
    let mut changed = deployment("web");
    changed["spec"]["template"]["spec"]["containers"][0]["command"] = json!(["id"]);
    let forced = format!("{web}?fieldManager=own&force=true");
    refused(
        &rest
            .patch(&forced, "application/apply-patch+yaml", &changed)
            .await,
    );

    let both = [map("first"), deployment("own")];
    assert!(
        apply(&server, robot(), &both)
            .await
            .unwrap_err()
            .contains(HOW)
    );
    let first = rest
        .get("/api/v1/namespaces/default/configmaps/first")
        .await;
    assert_eq!(first.code, 404);

    let allowing = [json!({
        "apiVersion": "v1", "kind": "Namespace",
        "metadata": {"name": "default", "labels": {"pontoon/host-image": "allowed"}},
    })];
    apply(&server, robot(), &allowing).await.unwrap_err();
    apply(&server, admin(), &allowing).await.unwrap();
    apply(&server, robot(), &both).await.unwrap();
}

#[tokio::test]
async fn a_store_that_was_in_use_gets_no_restriction_from_a_start() {
    for (key, old) in [
        (Key::new("configmaps", "default", "old"), map("old")),
        (
            Key::new("namespaces", "", "kube-system"),
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "kube-system"}}),
        ),
    ] {
        let store = Solo::new();
        let put = Transaction::default().put(key, encode(&old).unwrap());
        store.propose(put).await.unwrap().committed().unwrap();
        let rest = Rest::new(stage(store).await, robot());
        assert_eq!(rest.post(PODS, &pod("own")).await.code, 201);
    }
}

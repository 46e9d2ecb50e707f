//! `image: host` at both fronts, for a user with the built-in role `admin`.

use crate::suite::grpc::apply;
use crate::suite::rest::{Answer, MAPS, PODS, Rest};
use crate::suite::stage::{deployment, map, namespace, pod};
use crate::suite::{admin, robot, server_on};
use pontoon_apiserver::ApiServer;
use pontoon_fixtures::{Edit as _, Store as _};
use pontoon_state::{Key, Solo};
use serde_json::json;
use std::sync::Arc;

const HOW: &str = "kubectl label namespace default pontoon/host-image=allowed";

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
    refused(&rest.merge(&scale, &to(3)).await);
    assert_eq!(rest.merge(&scale, &to(1)).await.code, 200);
    let mut changed = deployment("web");
    changed["spec"]["template"]["spec"]["containers"][0]["command"] = json!(["id"]);
    let forced = format!("{web}?fieldManager=own&force=true");
    refused(
        &rest
            .patch(&forced, "application/apply-patch+yaml", &changed)
            .await,
    );

    let both = [map("first"), deployment("own")];
    let refusal = apply(&server, robot(), &both).await.unwrap_err();
    assert!(refusal.message().contains(HOW));
    let first = rest.get(&format!("{MAPS}/first")).await;
    assert_eq!(first.code, 404);

    let labels = json!({"pontoon/host-image": "allowed"});
    let allowing = [namespace("default").set("/metadata/labels", labels)];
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
            namespace("kube-system"),
        ),
    ] {
        let store = Solo::new();
        store.put_at(key, old);
        let rest = Rest::new(stage(store).await, robot());
        assert_eq!(rest.post(PODS, &pod("own")).await.code, 201);
    }
}

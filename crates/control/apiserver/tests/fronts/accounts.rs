//! Service accounts over REST: their tokens, and what these are good for.

use crate::node::Agent;
use crate::suite::rest::{Answer, PODS, Rest};
use crate::suite::{admin, server};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::Method;
use pontoon_apiserver::ApiServer;
use serde_json::{Value, json};
use std::sync::Arc;

const ACCOUNTS: &str = "/api/v1/namespaces/default/serviceaccounts";
const REVIEWS: &str = "/apis/authentication.k8s.io/v1";

/// A server with the account `robot` and its pod `web` on the node `n1`.
async fn stage() -> (Arc<ApiServer>, Rest) {
    let server = server().await;
    let admin = Rest::new(server.clone(), admin());
    let robot =
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "robot"}});
    assert_eq!(admin.post(ACCOUNTS, &robot).await.code, 201);
    let container = json!({"name": "main", "image": "host"});
    let spec = json!({"serviceAccountName": "robot", "nodeName": "n1", "containers": [container]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec});
    let made = admin.post(PODS, &pod).await;
    assert_eq!(made.code, 201, "{}", made.text);
    assert_eq!(made.headers("warning"), Vec::<&str>::new());
    (server, admin)
}

async fn token(admin: &Rest, spec: Value) -> Answer {
    let request =
        json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": spec});
    admin
        .post(&format!("{ACCOUNTS}/robot/token"), &request)
        .await
}

fn token_of(answer: &Answer) -> String {
    assert_eq!(answer.code, 201, "{}", answer.text);
    answer.json()["status"]["token"]
        .as_str()
        .unwrap()
        .to_owned()
}

/// Sends a request that has nothing but a token.
async fn with(server: &Arc<ApiServer>, token: &str, method: Method, path: &str) -> Answer {
    let bearer = format!("Bearer {token}");
    let headers = [
        ("authorization", bearer.as_str()),
        ("content-type", "application/json"),
    ];
    let nobody = Rest::nobody(server.clone());
    let body = if method == Method::POST { "{}" } else { "" };
    nobody.send(method, path, &headers, body).await
}

#[tokio::test]
async fn a_token_opens_what_is_its_pods_and_nothing_else() {
    let (server, admin) = stage().await;
    let bound = json!({"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": "web"}});
    let token = token_of(&token(&admin, bound).await);
    let get = |path: &'static str| with(&server, &token, Method::GET, path);
    for path in [
        "/version",
        "/api/v1",
        "/apis",
        "/openapi/v3",
        "/.well-known/openid-configuration",
    ] {
        assert_eq!(get(path).await.code, 200, "{path}");
    }
    assert_eq!(get("/api/v1/namespaces/default/pods/web").await.code, 200);
    let refused = get(PODS).await;
    assert_eq!(refused.code, 403);
    assert_eq!(
        refused.json()["message"],
        "pods is forbidden: User \"system:serviceaccount:default:robot\" cannot list resource \"pods\" in API group \"\" in the \
         namespace \"default\""
    );
    let refused = get("/metrics").await;
    assert_eq!(refused.code, 403);
    assert_eq!(
        refused.json()["message"],
        "forbidden: User \"system:serviceaccount:default:robot\" cannot get path \"/metrics\""
    );
    let review = async |plural| {
        let path = format!("{REVIEWS}/{plural}");
        with(&server, &token, Method::POST, &path).await
    };
    let me = review("selfsubjectreviews").await;
    let user = me.json()["status"]["userInfo"].take();
    assert_eq!(user["username"], "system:serviceaccount:default:robot");
    assert_eq!(
        user["extra"]["authentication.kubernetes.io/pod-name"],
        json!(["web"])
    );
    assert_eq!(review("tokenreviews").await.code, 403);
    assert_eq!(
        admin
            .delete(&format!("{PODS}/web?gracePeriodSeconds=0"))
            .await
            .code,
        200
    );
    let gone = get("/version").await;
    assert_eq!(
        (gone.code, gone.json()["reason"].as_str()),
        (401, Some("Unauthorized"))
    );
}

#[tokio::test]
async fn a_token_that_does_not_count_is_unauthorized_everywhere() {
    let (server, _) = stage().await;
    for path in ["/version", PODS] {
        let answer = with(&server, "gibberish", Method::GET, path).await;
        assert_eq!(
            (answer.code, answer.json()["message"].as_str()),
            (401, Some("Unauthorized"))
        );
    }
}

#[tokio::test]
async fn a_websocket_has_its_token_among_the_subprotocols() {
    let (server, admin) = stage().await;
    let token = token_of(&token(&admin, json!({})).await);
    let encoded = URL_SAFE_NO_PAD.encode(token);
    let offered = format!("base64url.bearer.authorization.k8s.io.{encoded}, v5.channel.k8s.io");
    let headers = [("sec-websocket-protocol", offered.as_str())];
    let nobody = Rest::nobody(server);
    let known = nobody.send(Method::GET, PODS, &headers, "").await;
    assert_eq!(known.code, 403, "{}", known.text);
}

#[tokio::test]
async fn tokens_are_issued_and_reviewed_as_in_kubernetes() {
    let (_, admin) = stage().await;
    let issued = token(
        &admin,
        json!({"audiences": ["vault"], "expirationSeconds": 600}),
    )
    .await;
    let given = issued.json();
    assert_eq!(
        given["spec"],
        json!({"audiences": ["vault"], "expirationSeconds": 600, "boundObjectRef": null})
    );
    let short = token(&admin, json!({"expirationSeconds": 599})).await;
    assert_eq!(short.code, 422);
    assert_eq!(
        short.json()["details"]["causes"][0]["field"],
        "spec.expirationSeconds"
    );
    let absent = admin
        .post(&format!("{ACCOUNTS}/absent/token"), &json!({}))
        .await;
    assert_eq!(absent.code, 404, "{}", absent.text);
    let reviews = format!("{REVIEWS}/tokenreviews");
    let review = async |spec: Value| {
        let review =
            json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": spec});
        admin.post(&reviews, &review).await
    };
    let token = token_of(&issued);
    let good = review(json!({"token": token, "audiences": ["vault", "other"]})).await;
    assert_eq!(good.code, 201);
    let status = good.json()["status"].take();
    assert_eq!(
        (&status["authenticated"], &status["audiences"]),
        (&json!(true), &json!(["vault"]))
    );
    assert_eq!(
        status["user"]["username"],
        "system:serviceaccount:default:robot"
    );
    let bad = review(json!({"token": token})).await.json()["status"].take();
    assert_eq!(
        (&bad["authenticated"], &bad["user"]),
        (&Value::Null, &json!({}))
    );
    assert_eq!(review(json!({"token": ""})).await.code, 400);
    assert_eq!(admin.get(&reviews).await.code, 405);
}

#[tokio::test]
async fn the_keys_are_found_through_discovery() {
    let (_, admin) = stage().await;
    let found = admin.get("/.well-known/openid-configuration").await.json();
    assert_eq!(
        found["issuer"],
        "https://kubernetes.default.svc.cluster.local"
    );
    assert_eq!(
        found["id_token_signing_alg_values_supported"],
        json!(["ES256"])
    );
    let keys = admin.get("/openid/v1/jwks").await;
    assert_eq!(keys.header("content-type"), "application/jwk-set+json");
    assert_eq!(keys.json()["keys"][0]["kty"], "EC");
}

#[tokio::test]
async fn an_agent_that_fills_no_tokens_gets_pods_without_them() {
    let (server, admin) = stage().await;
    let sources = |pod: &Value| {
        pod["spec"]["volumes"][0]["projected"]["sources"]
            .as_array()
            .unwrap()
            .len()
    };
    let stored = admin.get(&format!("{PODS}/web")).await.json();
    assert_eq!(sources(&stored), 3);
    let (pods, _) = Agent::start(&server, "n1").await.synced().await;
    assert_eq!(sources(&pods[0]), 2);
}

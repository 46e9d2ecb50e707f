#![allow(clippy::unwrap_used)]
use super::*;
use jiff::Timestamp;
use pontoon_fixtures::{Store as _, raise_level, typed};
use pontoon_state::Solo;
use pontoon_world::manual::{ManualClock, SeededEntropy};
use std::time::Duration;

struct Stage {
    solo: Arc<Solo>,
    clock: Arc<ManualClock>,
    accounts: Accounts,
}

impl Stage {
    fn new() -> Self {
        let clock = Arc::new(ManualClock::new(
            Timestamp::from_second(1_800_000_000).unwrap(),
        ));
        let world = World::new(clock.clone(), Arc::new(SeededEntropy::new(1)));
        let solo = Solo::new();
        let stage = Self {
            accounts: Accounts::new(solo.clone(), world, "cluster.local"),
            solo,
            clock,
        };
        stage.put("serviceaccounts", "robot", "a", json!({}));
        stage
    }

    /// Writes an object of the namespace `shop`.
    fn put(&self, resource: &str, name: &str, uid: &str, spec: Value) {
        let object = json!({"metadata": {"uid": uid}, "spec": spec});
        self.solo.put_at(Key::new(resource, "shop", name), object);
    }

    fn delete(&self, resource: &str, name: &str) {
        self.solo.remove(Key::new(resource, "shop", name));
    }

    async fn issue(&self, spec: Value) -> Result<String, VerbError> {
        let wanted: Wanted = typed(spec);
        let granted = self.accounts.issue("shop", "robot", &wanted).await;
        granted.map(|granted| granted.token)
    }

    /// The user of a token, or why it has none.
    async fn user(&self, token: &str) -> Result<String, String> {
        let bearer = self.accounts.recognize(token, &[]).await;
        bearer
            .map(|bearer| bearer.identity.user)
            .map_err(|error| error.to_string())
    }
}

const USER: &str = "system:serviceaccount:shop:robot";

#[tokio::test]
async fn a_token_says_who_has_it_until_it_expires() {
    let stage = Stage::new();
    let token = stage
        .issue(json!({"expirationSeconds": 600}))
        .await
        .unwrap();
    let bearer = stage.accounts.recognize(&token, &[]).await.unwrap();
    assert_eq!(bearer.identity.user, USER);
    assert_eq!(bearer.identity.uid, "a");
    assert!(bearer.identity.in_group("system:serviceaccounts:shop"));
    // Another server finds the same keys in the store.
    let world = World::new(stage.clock.clone(), Arc::new(SeededEntropy::new(2)));
    let other = Accounts::new(stage.solo.clone(), world, "cluster.local");
    other.recognize(&token, &[]).await.unwrap();
    stage.clock.advance(Duration::from_secs(700));
    let refused = stage.user(&token).await.unwrap_err();
    assert_eq!(refused, "service account token has expired");
}

#[tokio::test]
async fn a_token_ends_with_its_account_even_when_another_gets_the_name() {
    let stage = Stage::new();
    let token = stage.issue(json!({})).await.unwrap();
    assert_eq!(stage.user(&token).await.as_deref(), Ok(USER));
    stage.delete("serviceaccounts", "robot");
    assert!(stage.user(&token).await.is_err());
    stage.put("serviceaccounts", "robot", "b", json!({}));
    assert!(stage.user(&token).await.is_err());
}

#[tokio::test]
async fn a_token_ends_with_the_pod_that_it_is_bound_to() {
    let stage = Stage::new();
    let spec = json!({"serviceAccountName": "robot", "nodeName": "n1"});
    stage.put("pods", "web", "p", spec);
    let reference = |uid: &str| json!({"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": "web", "uid": uid}});
    let token = stage.issue(reference("p")).await.unwrap();
    let bearer = stage.accounts.recognize(&token, &[]).await.unwrap();
    let extra = |name: &str| {
        bearer.identity.extra[&format!("authentication.kubernetes.io/{name}")][0].clone()
    };
    assert_eq!(
        (extra("pod-name"), extra("node-name")),
        ("web".into(), "n1".into())
    );
    assert!(matches!(
        stage.issue(reference("q")).await,
        Err(VerbError::Conflict { .. })
    ));
    stage.delete("pods", "web");
    let refused = stage.user(&token).await.unwrap_err();
    assert_eq!(refused, "service account token has been invalidated");
    stage.put("pods", "web", "p", json!({"serviceAccountName": "other"}));
    assert!(matches!(
        stage.issue(reference("p")).await,
        Err(VerbError::BadRequest(_))
    ));
}

#[tokio::test]
async fn a_secrets_token_ends_when_it_is_replaced_but_not_when_it_is_signed_again() {
    let (stage, key) = (Stage::new(), Key::new("secrets", "shop", "ci"));
    let hold = |token: &str| {
        let data = json!({"token": k8s_openapi::ByteString(token.into())});
        let secret = json!({"metadata": {"uid": "s"}, "type": "kubernetes.io/service-account-token", "data": data});
        stage.solo.put_at(key.clone(), secret);
    };
    let fill = || {
        let (view, now) = (stage.solo.view(), stage.accounts.world.now());
        let token = stage
            .accounts
            .token_of_secret(&view, "robot", &key, now)
            .unwrap();
        hold(&token);
        token
    };
    hold("");
    let bound = json!({"boundObjectRef": {"apiVersion": "v1", "kind": "Secret", "name": "ci"}});
    let requested = stage.issue(bound).await.unwrap();
    let first = fill();
    stage.clock.advance(Duration::from_secs(1));
    let signed_again = fill();
    for token in [&first, &signed_again] {
        assert_eq!(stage.user(token).await.as_deref(), Ok(USER));
    }
    hold("");
    assert!(stage.user(&signed_again).await.is_err());
    let second = fill();
    for token in [&first, &signed_again] {
        let refused = stage.user(token).await.unwrap_err();
        assert_eq!(refused, "Secret shop/ci no longer holds this token");
    }
    for token in [&second, &requested] {
        assert_eq!(stage.user(token).await.as_deref(), Ok(USER));
    }
}

#[tokio::test]
async fn a_token_is_good_for_its_audiences_alone() {
    let stage = Stage::new();
    let token = stage
        .issue(json!({"audiences": ["vault", "store"]}))
        .await
        .unwrap();
    assert!(stage.user(&token).await.is_err(), "not for the API");
    let wanted = ["vault".to_owned(), "other".to_owned()];
    let bearer = stage.accounts.recognize(&token, &wanted).await.unwrap();
    assert_eq!(bearer.audiences, ["vault"]);
}

#[tokio::test]
async fn a_node_gets_what_its_pods_ask_for_and_nothing_else() {
    let stage = Stage::new();
    let source = json!({"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}});
    let volumes = json!([{"name": "v", "projected": {"sources": [source]}}]);
    let spec = json!({"serviceAccountName": "robot", "nodeName": "n1", "volumes": volumes});
    stage.put("pods", "web", "p", spec);
    let asked = OfPod {
        namespace: "shop".into(),
        name: "web".into(),
        uid: "p".into(),
        audience: String::new(),
        seconds: 3_607,
    };
    let granted = stage.accounts.issue_to_node("n1", &asked).await.unwrap();
    assert_eq!(stage.user(&granted.token).await.as_deref(), Ok(USER));
    let refused = stage.accounts.issue_to_node("n2", &asked).await;
    assert!(matches!(refused, Err(VerbError::NotFound { .. })));
    let other = OfPod {
        audience: "vault".into(),
        ..asked
    };
    let refused = stage.accounts.issue_to_node("n1", &other).await;
    assert!(matches!(refused, Err(VerbError::Forbidden { .. })));
}

#[tokio::test]
async fn there_are_no_tokens_while_a_server_would_not_know_them() {
    let stage = Stage::new();
    stage.solo.commit(raise_level(level::ACCOUNT_TOKENS - 1));
    assert!(matches!(
        stage.issue(json!({})).await,
        Err(VerbError::Unavailable(_))
    ));
}

//! Signals, from where they arise to a reader at another server.

use crate::node::Agent;
use crate::servers::three;
use crate::suite::grpc::channel;
use crate::suite::rest::Rest;
use crate::suite::{admin, server};
use http::Method;
use pontoon_api::usage::{Report, Reports as _};
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::authenticate::{Identity, account};
use pontoon_apiserver::gauges::Gauges;
use pontoon_fixtures::until;
use pontoon_types::internal::signals::{Gap, Signals};
use pontoon_wire::internal::pontoon::v1::{SignalsRequest, diagnostics_client::DiagnosticsClient};
use pontoon_wire::node::v1::up::Message as Up;
use serde_json::json;
use std::sync::Arc;

const CORE: &str = "/api/v1/namespaces/default";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/default";

async fn read(server: &Arc<ApiServer>, reader: Identity) -> Signals {
    let mut client = DiagnosticsClient::new(channel(server.clone(), Some(reader)));
    let answer = client.get_signals(SignalsRequest::default()).await;
    serde_json::from_slice(&answer.unwrap().into_inner().json).unwrap()
}

#[tokio::test]
async fn a_denied_call_is_shown_at_every_server_until_a_role_allows_it() {
    let (_solo, [first, second, _], _) = three().await;
    tokio::spawn(first.nodes().clone().share_usage());
    let root = Rest::new(first.clone(), admin());
    let named = json!({"name": "robot"});
    let body = json!({"metadata": named});
    let made = root.post(&format!("{CORE}/serviceaccounts"), &body).await;
    let robot = Identity {
        uid: made.json()["metadata"]["uid"].as_str().unwrap().to_owned(),
        ..account("default", "robot")
    };
    let caller = Rest::new(first, robot.clone());

    let acting = [("impersonate-user", robot.user.as_str())];
    let pods = format!("{CORE}/pods");
    assert_eq!(root.send(Method::GET, &pods, &acting, "").await.code, 403);
    let review = json!({"spec": {"resourceAttributes": {"verb": "list", "resource": "nodes"}}});
    let reviews = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    assert_eq!(caller.post(reviews, &review).await.code, 201);
    assert_eq!(caller.get(&format!("{CORE}/secrets/key")).await.code, 403);

    let is_shared = async || !read(&second, admin()).await.denials.is_empty();
    Box::pin(until("the denial is shared", is_shared)).await;
    let denials = read(&second, admin()).await.denials;
    let calls: Vec<_> = denials
        .iter()
        .map(|it| (it.resource.as_str(), it.tally.total))
        .collect();
    assert_eq!(calls, [("secrets", 1)]);
    let hidden = read(&second, account("other", "robot")).await;
    assert!(hidden.denials.is_empty());
    assert!(
        hidden
            .gaps
            .contains(&Gap::Forbidden("serviceaccounts".into()))
    );

    let rule = json!({"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"], "resourceNames": ["key"]});
    let role = json!({"metadata": named, "rules": [rule]});
    let binding = json!({
        "metadata": named,
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "robot"},
        "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "robot"}],
    });
    for (plural, object) in [("roles", role), ("rolebindings", binding)] {
        let made = root.post(&format!("{RBAC}/{plural}"), &object).await;
        assert_eq!(made.code, 201, "{}", made.text);
    }
    assert!(read(&second, admin()).await.denials.is_empty());
}

#[tokio::test]
async fn unreadable_signals_do_not_lose_the_usage() {
    let server = server().await;
    let agent = Agent::ready(&server, "n1").await;
    let mut report = json!(Report::default());
    report["signals"] = json!({"routes": "of a later release"});
    agent.send(Up::Usage(report.to_string().into())).await;
    let gauges = Gauges::new(server);
    until("the usage is kept", async || gauges.of("n1").is_some()).await;
}

//! What a server answers nodes that share a loaded image.

use crate::suite::grpc::channel;
use crate::suite::rest::Rest;
use crate::suite::{admin, server_on};
use pontoon_api::NodeName;
use pontoon_apiserver::ApiServer;
use pontoon_apiserver::authenticate::agent;
use pontoon_fixtures::Store as _;
use pontoon_identity::{Authorities, Credentials};
use pontoon_state::records::REVOCATIONS;
use pontoon_state::{Key, Solo};
use pontoon_wire::internal::node::v1::{self as wire, image_sharing_client::ImageSharingClient};
use pontoon_wire::internal::pontoon::v1::{ImageQuery, image_lookups_client::ImageLookupsClient};
use pontoon_world::World;
use serde_json::{Value, json};
use std::sync::Arc;
use tonic::Code;

const NAME: &str = "ex.org/a:1";

fn put_record(store: &Solo, resource: &str, name: &str, record: Value) {
    store.put_at(Key::new(resource, "", name), json!({"record": record}));
}

fn set_holders(store: &Solo, nodes: &[&str]) {
    let record = json!({"versions": [{"digest": "1", "architecture": "x86_64", "nodes": nodes}]});
    put_record(store, "backupimages.pontoon", NAME, record);
}

/// Three nodes, of which `n1` has the image and `n3` is revoked.
async fn cluster() -> (Arc<Solo>, Arc<ApiServer>) {
    let store = Solo::new();
    let loaded = json!({"digests": {"amd64": "1"}});
    put_record(&store, "loadedimages.pontoon", NAME, loaded);
    let revocation = json!({"before": "2999-01-01T00:00:00Z"});
    put_record(&store, REVOCATIONS, "node/n3", revocation);
    set_holders(&store, &["n1"]);
    for name in ["n1", "n2", "n3"] {
        let mut node = crate::node::node(name);
        node["metadata"]["uid"] = name.into();
        node["metadata"]["labels"]["kubernetes.io/arch"] = "amd64".into();
        store.put(node);
    }
    (store.clone(), server_on(store).await)
}

#[tokio::test]
async fn a_revoked_or_deleted_node_gets_no_image() {
    let ((_, server), world) = (cluster().await, World::real());
    let directory = tempfile::tempdir().unwrap();
    let authority = Authorities::open(directory.path(), &world).unwrap().cluster;
    let mut holder = ImageSharingClient::new(channel(server, Some(agent("n1"))));
    let denied = Some(Code::PermissionDenied);
    for (caller, refusal) in [("n2", None), ("n3", denied), ("n4", denied)] {
        let shown: Credentials = authority.node(&NodeName::new(caller), world.now()).unwrap();
        let review = wire::ImageReview {
            certificate: shown.chain()[0].to_vec().into(),
            ticket: Some(wire::ImageTicket {
                name: NAME.into(),
                digest: "1".into(),
                signature: String::new(),
            }),
            is_loaded: true,
        };
        assert_eq!(
            holder.review(review).await.err().map(|it| it.code()),
            refusal,
            "{caller}"
        );
    }
}

#[tokio::test]
async fn an_overdue_only_copy_is_at_risk_until_a_second_node_has_it() {
    let (store, server) = cluster().await;
    let rest = Rest::new(server.clone(), admin());
    let mut holder = ImageSharingClient::new(channel(server, Some(agent("n1"))));
    for (copies, is_overdue, status) in [
        (1, false, None),
        (1, true, Some("True")),
        (2, false, Some("False")),
    ] {
        set_holders(&store, &["n1", "n2"][..copies]);
        holder
            .get_repairs(wire::ImageRepairsRequest { is_overdue })
            .await
            .unwrap();
        let node = rest.get("/api/v1/nodes/n1").await.json();
        let mut conditions = node["status"]["conditions"].as_array().unwrap().iter();
        let risk = conditions.find(|it| it["type"] == "ImagesAtRisk");
        assert_eq!(risk.and_then(|it| it["status"].as_str()), status);
    }
}

#[tokio::test]
async fn only_who_may_deploy_looks_an_image_up_also_before_the_namespace_exists() {
    let server = server_on(Solo::new()).await;
    let template = json!({"spec": {"containers": [{"name": "a", "image": NAME}]}});
    let query = ImageQuery {
        namespace: "shop".into(),
        template: template.to_string().into(),
        selector: [("app".to_owned(), "a".to_owned())].into(),
        ..ImageQuery::default()
    };
    let mut node = ImageLookupsClient::new(channel(server.clone(), Some(agent("n1"))));
    let refusal = node.inspect(query.clone()).await.err();
    assert_eq!(refusal.map(|it| it.code()), Some(Code::PermissionDenied));
    let mut deployer = ImageLookupsClient::new(channel(server, Some(admin())));
    let mut answers = deployer.inspect(query).await.unwrap().into_inner();
    let error = answers.message().await.unwrap_err();
    assert!(error.message().contains("no ready node"), "{error}");
}

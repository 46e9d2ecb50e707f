//! What only the gRPC front has: the atomic apply, kinds, cluster status, health without a
//! certificate.

use crate::suite::grpc::{Grpc, channel, core_target, failure, manifest, value};
use crate::suite::stage::namespace;
use crate::suite::{admin, server, server_on};
use pontoon_fixtures::Edit as _;
use pontoon_state::{Replica as _, Solo};
use pontoon_wire::pontoon::v1 as wire;
use serde_json::{Value, json};
use std::sync::Arc;
use tonic::{Code, Status};
use wire::applied::Action;
use wire::patch_request::Type;

async fn with_store() -> (Grpc, Arc<Solo>) {
    let store = Solo::new();
    (Grpc::new(server_on(store.clone()).await, admin()), store)
}

/// The first object of an apply, as it was written.
fn first(applied: &wire::ApplyResponse) -> Value {
    value(applied.results[0].object.as_ref().unwrap())
}

async fn plan(client: &mut Grpc, objects: &[Value]) -> Result<wire::PlanResponse, Status> {
    let answer = client.objects.plan(manifest("", objects)).await;
    Ok(answer?.into_inner())
}

fn patch_of(target: wire::Target, how: Type, patch: &Value) -> wire::PatchRequest {
    wire::PatchRequest {
        target: Some(target),
        r#type: how.into(),
        patch: patch.to_string().into(),
        options: None,
    }
}

fn map(namespace: &str, name: &str, data: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace}, "data": data})
}

#[tokio::test]
async fn a_plan_tells_what_apply_would_do_and_what_becomes_of_pods_and_writes_nothing() {
    let (mut client, store) = with_store().await;
    let before = store.view().revision();
    let all = [namespace("shop"), map("shop", "a", &json!({"k": "1"}))];
    let planned = plan(&mut client, &all).await.unwrap();
    assert_eq!(planned.results.len(), 2);
    assert!(
        planned
            .results
            .iter()
            .all(|result| result.action() == Action::Created)
    );
    assert_eq!(planned.pods.len(), 2);
    let pod = &planned.pods[1];
    assert_eq!(
        (&*pod.namespace, &*pod.name, pod.change()),
        ("shop", "a", wire::planned_pod::Change::Made)
    );
    assert_eq!((&*pod.node, &*pod.reason), ("", "none fits"));
    assert!(planned.complete);
    assert_eq!(planned.revision, before.0);
    assert_eq!(store.view().revision(), before);

    client.apply(&all).await.unwrap();
    let again = plan(&mut client, &all).await.unwrap();
    assert!(again.pods.is_empty() && again.complete);

    let mut broken = namespace("shop");
    broken["metadata"]["name"] = json!("Not A Name");
    let refused = plan(&mut client, &[broken]).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument, "{refused:?}");
}

#[tokio::test]
async fn an_apply_takes_thousands_of_objects_and_says_how_many_are_too_many() {
    let (client, store) = with_store().await;
    let before = store.view().revision();
    let maps = |count: usize| -> Vec<Value> {
        let names = (0..count).map(|number| format!("m{number}"));
        names
            .map(|name| map("default", &name, &json!({})))
            .collect()
    };
    let many = client.apply(&maps(3_000)).await.unwrap();
    assert_eq!((many.results.len(), many.revision), (3_000, before.0 + 1));
    let refused = client.apply(&maps(10_001)).await.unwrap_err();
    assert_eq!(
        refused.message(),
        "10001 objects cannot be applied at once: at most 10000 are allowed; apply them in several parts"
    );
    let large: Vec<Value> = (0..20)
        .map(|number| {
            map(
                "default",
                &format!("l{number}"),
                &json!({"k": "v".repeat(230_000)}),
            )
        })
        .collect();
    let refused = client.apply(&large).await.unwrap_err();
    let (start, end) = (
        "20 objects cannot be applied at once: ",
        "; apply them in several parts",
    );
    let message = refused.message();
    assert!(
        message.starts_with(start) && message.ends_with(end),
        "{message}"
    );
    // Parts do not help an object that is too large by itself.
    let huge = map("default", "huge", &json!({"k": "\"".repeat(900_000)}));
    let refused = client.apply(&[huge]).await.unwrap_err();
    assert!(
        refused
            .message()
            .starts_with("Request entity too large: the object"),
        "{refused}"
    );
}

#[tokio::test]
async fn an_apply_of_many_objects_is_one_revision_or_nothing() {
    let (client, store) = with_store().await;
    let before = store.view().revision();
    let all = [
        map("shop", "a", &json!({"k": "1", "l": "2"})),
        namespace("shop"),
        map("shop", "b", &json!({"k": "1"})),
    ];
    let applied = client.apply(&all).await.unwrap();
    let actions = |applied: &wire::ApplyResponse| {
        applied
            .results
            .iter()
            .map(wire::Applied::action)
            .collect::<Vec<_>>()
    };
    assert_eq!(actions(&applied), [Action::Created; 3]);
    assert_eq!(
        applied.revision,
        before.0 + 1,
        "three objects, one revision"
    );

    let again = client.apply(&all).await.unwrap();
    assert_eq!(actions(&again), [Action::Unchanged; 3]);
    assert_eq!(store.view().revision().0, applied.revision);

    let changed = [
        map("shop", "a", &json!({"k": "3"})),
        map("shop", "c", &json!({})),
    ];
    let changed = client.apply(&changed).await.unwrap();
    assert_eq!(actions(&changed), [Action::Configured, Action::Created]);
    assert_eq!(
        first(&changed)["data"],
        json!({"k": "3"}),
        "what is no longer applied is removed"
    );

    let before = store.view().revision();
    let bad = [
        map("shop", "d", &json!({"k": "v"})),
        map("shop", "Not a name", &json!({})),
    ];
    let refused = client.apply(&bad).await.unwrap_err();
    assert_eq!(
        (refused.code(), failure(&refused).code()),
        (Code::InvalidArgument, 422)
    );
    assert_eq!(store.view().revision(), before, "nothing is changed");
    let unknown = json!({"apiVersion": "v1", "kind": "Widget", "metadata": {"name": "x"}});
    let refused = client.apply(&[unknown]).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    // Of many objects it must be said which.
    assert!(refused.message().starts_with("Widget/x: "), "{refused:?}");
    let nowhere = client
        .apply(&[map("nowhere", "x", &json!({}))])
        .await
        .unwrap_err();
    assert_eq!(nowhere.code(), Code::NotFound);
}

#[tokio::test]
async fn an_apply_keeps_what_others_set_and_removes_dropped_containers() {
    let mut client = Grpc::new(server().await, admin());
    let deployment = |containers: Value| {
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
            "spec": {
                "selector": {"matchLabels": {"app": "web"}},
                "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": containers}},
            },
        })
    };
    let two = json!([{"name": "a", "image": "host", "env": [{"name": "X", "value": "1"}, {"name": "Y", "value": "2"}]}, {"name": "b", "image": "host"}]);
    client.apply(&[deployment(two)]).await.unwrap();
    let scale = wire::Target {
        group: "apps".into(),
        ..core_target("deployments", "default", "web/scale")
    };
    let patch = patch_of(scale, Type::Merge, &json!({"spec": {"replicas": 5}}));
    client.objects.patch(patch).await.unwrap();
    let one = json!([{"name": "a", "image": "host", "env": [{"name": "Y", "value": "3"}]}]);
    let applied = client.apply(&[deployment(one)]).await.unwrap();
    let object = first(&applied);
    assert_eq!(
        object["spec"]["replicas"], 5,
        "a field the file does not have is another's"
    );
    let containers = object["spec"]["template"]["spec"]["containers"]
        .as_array()
        .unwrap();
    assert_eq!(containers.len(), 1, "{containers:?}");
    assert_eq!(containers[0]["env"], json!([{"name": "Y", "value": "3"}]));
}

#[tokio::test]
async fn an_apply_takes_away_one_of_two_gates_and_keeps_both_protocols_of_a_port() {
    let client = Grpc::new(server().await, admin());
    let applied = async |object: &Value| {
        let applied = client.apply(std::slice::from_ref(object)).await.unwrap();
        (applied.results[0].action(), first(&applied))
    };
    let pod = |gates: Value| {
        json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"},
            "spec": {"containers": [{"name": "c", "image": "host"}], "schedulingGates": gates},
        })
    };
    applied(&pod(json!([{"name": "a.example"}, {"name": "b.example"}]))).await;
    let (_, less) = applied(&pod(json!([{"name": "b.example"}]))).await;
    assert_eq!(
        less["spec"]["schedulingGates"],
        json!([{"name": "b.example"}])
    );
    let ports = json!([
        {"name": "dns", "port": 53, "protocol": "UDP"}, {"name": "dns-tcp", "port": 53, "protocol": "TCP"},
    ]);
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "dns"}, "spec": {"ports": ports}});
    assert_eq!(applied(&service).await.0, Action::Created);
    assert_eq!(applied(&service).await.0, Action::Unchanged);
}

#[tokio::test]
async fn a_server_side_apply_conflicts_with_another_manager_unless_it_is_forced() {
    use wire::patch_request::Type::{Apply, ForcedApply};
    let mut client = Grpc::new(server().await, admin()).objects;
    let patch = |manager: &str, how: Type| {
        let target = core_target("configmaps", "default", "a");
        let mut patch = patch_of(target, how, &map("default", "a", &json!({"by": manager})));
        patch.options.get_or_insert_default().field_manager = manager.into();
        patch
    };
    let nameless = client.patch(patch("", Apply)).await.unwrap_err();
    assert_eq!(nameless.code(), Code::InvalidArgument);
    client.patch(patch("alice", Apply)).await.unwrap();
    let conflict = client.patch(patch("bob", Apply)).await.unwrap_err();
    assert!(
        conflict.message().ends_with("\"alice\": .data.by"),
        "{conflict}"
    );
    let forced = client.patch(patch("bob", ForcedApply)).await.unwrap();
    let again = client.patch(patch("bob", Apply)).await.unwrap();
    let [forced, again] = [forced, again].map(|answer| answer.into_inner().object.unwrap());
    assert_eq!(again.revision, forced.revision);
}

#[tokio::test]
async fn an_apply_takes_back_its_own_annotations_and_finalizers_and_no_others() {
    let mut client = Grpc::new(server().await, admin());
    let with = |meta: Value| map("default", "a", &json!({})).with(json!({"metadata": meta}));
    let own =
        json!({"annotations": {"own": "1"}, "finalizers": ["example.com/one", "example.com/two"]});
    client.apply(&[with(own)]).await.unwrap();
    let others = json!({"metadata": {"annotations": {"another": "2"}, "finalizers": ["example.com/another"]}});
    let target = core_target("configmaps", "default", "a");
    let patch = patch_of(target, Type::Strategic, &others);
    client.objects.patch(patch).await.unwrap();
    let less = with(json!({"finalizers": ["example.com/two"]}));
    let applied = client.apply(&[less]).await.unwrap();
    let object = first(&applied);
    let meta = &object["metadata"];
    assert_eq!(meta["annotations"]["another"], "2", "{meta}");
    assert_eq!(meta["annotations"].get("own"), None, "{meta}");
    let mut finalizers: Vec<&str> = meta["finalizers"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(Value::as_str)
        .collect();
    finalizers.sort_unstable();
    assert_eq!(finalizers, ["example.com/another", "example.com/two"]);
}

#[tokio::test]
async fn kinds_and_the_clusters_status_are_told() {
    let server = server().await;
    let mut objects = Grpc::new(server.clone(), admin()).objects;
    let kinds = objects
        .kinds(wire::KindsRequest {})
        .await
        .unwrap()
        .into_inner()
        .kinds;
    assert!(
        kinds
            .iter()
            .any(|kind| kind.kind == "Deployment" && kind.group == "apps" && kind.namespaced)
    );
    let mut cluster = wire::cluster_client::ClusterClient::new(channel(server, Some(admin())));
    let status = cluster
        .status(wire::StatusRequest {})
        .await
        .unwrap()
        .into_inner();
    assert_eq!((status.cluster_id.as_str(), status.leader_id), ("test", 1));
    assert!(status.kubernetes_version.starts_with("v1.36"));
}

#[tokio::test]
async fn nobody_sees_anything_but_health() {
    let server = server().await;
    let mut objects = wire::objects_client::ObjectsClient::new(channel(server.clone(), None));
    let refused = objects.kinds(wire::KindsRequest {}).await.unwrap_err();
    assert_eq!(
        (refused.code(), failure(&refused).code()),
        (Code::Unauthenticated, 401)
    );
    let mut health = tonic_health::pb::health_client::HealthClient::new(channel(server, None));
    let request = tonic_health::pb::HealthCheckRequest {
        service: String::new(),
    };
    assert_eq!(health.check(request).await.unwrap().into_inner().status, 1);
}

#[tokio::test]
async fn a_bad_object_is_refused_before_the_verbs() {
    let mut client = Grpc::new(server().await, admin()).objects;
    let target = Some(core_target("configmaps", "default", ""));
    for (json, code, reason) in [
        ("{".to_owned(), Code::InvalidArgument, "BadRequest"),
        (String::new(), Code::InvalidArgument, "BadRequest"),
        (
            r#"{"metadata":{"name":"x"},"datta":1}"#.into(),
            Code::InvalidArgument,
            "BadRequest",
        ),
        (
            format!("{}1{}", "{\"a\":".repeat(5_000), "}".repeat(5_000)),
            Code::InvalidArgument,
            "BadRequest",
        ),
        (
            "x".repeat(4 << 20),
            Code::ResourceExhausted,
            "RequestEntityTooLarge",
        ),
    ] {
        let request = wire::CreateRequest {
            target: target.clone(),
            json: json.into(),
            options: None,
        };
        let error = client.create(request).await.unwrap_err();
        assert_eq!((error.code(), failure(&error).reason()), (code, reason));
    }
    let request = wire::GetRequest {
        target: None,
        at_revision: 0,
    };
    assert_eq!(
        client.get(request).await.unwrap_err().code(),
        Code::InvalidArgument
    );
}

fn list_of(resource: &str, limit: u32) -> wire::ListRequest {
    wire::ListRequest {
        target: Some(wire::Target {
            version: "v1".into(),
            ..core_target(resource, "default", "")
        }),
        label_selector: "listed".into(),
        limit,
        ..wire::ListRequest::default()
    }
}

/// What gRPC libraries accept unless they are told otherwise.
const DEFAULT_MESSAGE_BYTES: usize = 4 << 20;

#[tokio::test]
async fn a_client_with_default_limits_lists_ten_thousand_pods() {
    let server = server_on(Solo::new()).await;
    let mut client = wire::objects_client::ObjectsClient::new(channel(server, Some(admin())));
    // A message has each name twice, so long ones make it largest.
    let names = Vec::from_iter((0..10_000).map(|number| format!("{number:0250}")));
    for batch in names.chunks(250) {
        let pods = Vec::from_iter(batch.iter().map(|name| {
            json!({
                "apiVersion": "v1", "kind": "Pod",
                "metadata": {"name": name, "namespace": "default", "labels": {"listed": ""}},
                "spec": {"containers": [{"name": "web", "image": "web:1"}]},
            })
        }));
        client.apply(manifest("", &pods)).await.unwrap();
    }
    let (mut next, mut listed) = (list_of("pods", 10_000), Vec::new());
    loop {
        let page = client.list(next.clone()).await.unwrap().into_inner();
        listed.extend(page.items.into_iter().map(|pod| pod.name));
        if page.continue_token.is_empty() {
            break;
        }
        next.continue_token = page.continue_token;
    }
    assert!(listed == names, "{} pods were listed", listed.len());
}

#[tokio::test]
async fn a_list_without_a_limit_is_not_shortened_to_fit_default_limits() {
    let mut client = Grpc::new(server_on(Solo::new()).await, admin()).objects;
    let data = json!({"k": "x".repeat(DEFAULT_MESSAGE_BYTES / 8)});
    for number in 0..15 {
        let mut large = map("default", &format!("m{number}"), &data);
        large["metadata"]["labels"] = json!({"listed": ""});
        let create = wire::CreateRequest {
            target: list_of("configmaps", 0).target,
            json: large.to_string().into(),
            options: None,
        };
        client.create(create).await.unwrap();
    }
    let all = client
        .list(list_of("configmaps", 0))
        .await
        .unwrap()
        .into_inner();
    assert_eq!((all.items.len(), all.continue_token.as_str()), (15, ""));
}

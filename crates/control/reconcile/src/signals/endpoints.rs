//! Endpoints in which another program keeps its state, as Patroni does.

use super::*;

fn object(kind: &str, name: &str, mut body: Value) -> Intent {
    (body["apiVersion"], body["kind"]) = ("v1".into(), kind.into());
    body["metadata"]["namespace"] = "default".into();
    body["metadata"]["name"] = name.into();
    Intent::Create(body)
}

#[test]
fn endpoints_keep_their_annotations_and_go_only_with_a_service_of_their_name() {
    let mut cluster = Cluster::start();
    let lock = || json!({"metadata": {"annotations": {"leader": "db-0"}}});
    let selecting = json!({"spec": {"clusterIP": "None", "selector": {"app": "db"}}});
    assert!(cluster.carry_out(vec![
        object("Endpoints", "alone", lock()),
        object("Endpoints", "config", lock()),
        object("Endpoints", "db", lock()),
        object("Service", "config", json!({"spec": {"clusterIP": "None"}})),
        object("Service", "db", selecting),
    ]));
    let locks = |cluster: &Cluster| {
        let all = cluster.view.list("endpoints", Some("default"));
        let held =
            all.filter(|it| it.value().unwrap()["metadata"]["annotations"]["leader"] == "db-0");
        Vec::from_iter(held.map(|it| it.key.name.to_string()))
    };
    cluster.settle();
    assert_eq!(locks(&cluster), ["alone", "config", "db"]);
    let services = cluster.view.list("services", Some("default"));
    assert!(cluster.carry_out(services.cloned().map(deletion).collect()));
    // A new leader has seen no deletion.
    cluster.woken.clear();
    for (index, controller) in cluster.controllers.iter().enumerate() {
        cluster.woken.extend(
            controller
                .keys(&cluster.view)
                .into_iter()
                .map(|key| (index, key)),
        );
    }
    cluster.settle();
    assert_eq!(locks(&cluster), ["alone"]);
    assert_eq!(cluster.view.list("endpoints", Some("default")).count(), 1);
}

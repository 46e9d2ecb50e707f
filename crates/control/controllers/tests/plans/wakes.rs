//! Which changes the loop may pass over.

use crate::world::{World, ago, object};
use pontoon_controllers::scheduling::Scheduling;
use pontoon_fixtures::key_of;
use pontoon_state::Change;
use serde_json::{Value, json};

#[test]
fn no_controller_ignores_a_change_that_wakes_it() {
    let annotations = json!({"annotations": {"rollout.pontoon/on-config-change": "true"}});
    let mut workload = object("apps/v1", "Deployment", "d", annotations);
    let volumes = json!([{"name": "v", "configMap": {"name": "c"}}]);
    workload["spec"] = json!({"template": {"spec": {"containers": [], "volumes": volumes}}});
    let mut ingress = object("networking.k8s.io/v1", "Ingress", "i", json!({}));
    ingress["spec"] = json!({"tls": [{"hosts": ["a.example"], "secretName": "s"}]});
    let ending = json!({"namespace": "", "deletionTimestamp": ago(1)});
    let objects = [
        object("v1", "ConfigMap", "c", json!({})),
        object("v1", "Secret", "s", json!({})),
        object("v1", "Secret", "t", json!({"namespace": "ending"})),
        object("v1", "Namespace", "ending", ending),
        object("v1", "ResourceQuota", "q", json!({})),
        workload,
        ingress,
    ];
    for count in 1..=objects.len() {
        let view = World::of(objects[..count].iter().cloned()).view;
        for key in objects[..count].iter().map(key_of) {
            let (before, after) = (None, view.get(&key).cloned());
            let change = Change { before, after };
            for controller in pontoon_controllers::catalog::of_cluster("PEM".into()) {
                if controller.ignores(&view, &key.resource, &key.namespace) {
                    let name = controller.name();
                    controller.wakes(&change, &view, &mut |_| panic!("{name} ignores {key}"));
                }
            }
        }
    }
}

#[test]
fn a_pod_without_a_node_waits_until_its_status_is_terminal() {
    let pod = |status: Value| {
        let mut pod = object("v1", "Pod", "p", json!({}));
        pod["spec"] = json!({"containers": []});
        pod["status"] = status;
        let (key, view) = (key_of(&pod), World::of([pod]).view);
        (view.get(&key).cloned(), view)
    };
    for (status, waiting) in [
        (json!({"message": "m"}), 1),
        (json!({"phase": "Failed"}), 0),
    ] {
        let ((before, first), (after, second)) = (pod(json!({})), pod(status));
        let mut scheduling = Scheduling::new(&first, 0);
        scheduling.observe_in(&second, &Change { before, after });
        assert_eq!(scheduling.waiting(), waiting);
    }
}

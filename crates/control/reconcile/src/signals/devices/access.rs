//! Who may write what.

use super::*;
use pontoon_objects::rbac::{Access, Request};
use pontoon_objects::{Origin, Stop, User};
use pontoon_state::level;

impl Rack {
    /// What admission says to a client.
    fn answer(&self, user: &User, intent: Intent) -> String {
        let request =
            pontoon_objects::Request::new(user.clone(), Origin::Client, &self.cluster.world);
        match transaction::draft(&[intent], &request, &self.cluster.view) {
            Ok(_) => "accepted".into(),
            Err(Stop::Refused(error)) => error.to_string(),
            Err(Stop::Ask(_)) => unreachable!("there are no webhooks"),
        }
    }

    fn answer_to_claim(&self, exactly: Value) -> String {
        let claim = json!({
            "apiVersion": VERSION, "kind": "ResourceClaim",
            "metadata": {"namespace": "default", "name": "new"}, "spec": {"devices": one(exactly)},
        });
        self.answer(&User::default(), Intent::Create(claim))
    }
}

#[test]
fn a_claim_needs_the_level_sound_selectors_and_quota() {
    let mut rack = Rack::new();
    rack.cluster.run_at(level::DEVICES - 1);
    says(&rack.answer_to_claim(json!({})), "upgrade all servers");
    rack.cluster.run_at(level::DEVICES);
    for (expression, words) in [
        ("device.driver", "must evaluate to bool"),
        ("device.colour", "undefined field"),
    ] {
        says(
            &rack.answer_to_claim(json!({"selectors": selectors(expression)})),
            words,
        );
        let both = rack.answer_to_claim(json!({"selectors": selectors(expression), "count": -1}));
        says(&both, words);
        says(&both, "must be greater than zero");
    }
    let quota = json!({"spec": {"hard": {"gpu.deviceclass.resource.k8s.io/devices": "3"}}});
    rack.claim("old", any_device());
    rack.cluster.add("v1", "ResourceQuota", "default/q", quota);
    assert_eq!(rack.answer_to_claim(json!({"count": 2})), "accepted");
    for exactly in [json!({"count": 3}), json!({"allocationMode": "All"})] {
        says(&rack.answer_to_claim(exactly), "exceeded quota");
    }
}

#[test]
fn admin_access_needs_a_label_and_holds_nothing() {
    let (mut rack, admin) = (Rack::new(), json!({"adminAccess": true}));
    says(
        &rack.answer_to_claim(admin.clone()),
        "admin-access: true` label on the containing namespace",
    );
    rack.cluster
        .edit_one("namespaces//default", Part::Main, |it| {
            it["metadata"]["labels"] = json!({"resource.kubernetes.io/admin-access": "true"});
        });
    rack.offer("a", json!([{"name": "x"}]));
    for (name, exactly) in [("p", admin.clone()), ("q", json!({})), ("r", admin)] {
        assert_eq!(rack.ask(name, one(exactly)), "a x");
    }
}

#[test]
fn a_driver_reports_on_its_node_and_does_not_allocate() {
    let mut rack = Rack::new();
    rack.offer("a", json!([{"name": "x"}]));
    rack.ask("p", any_device());
    let (rbac, mut driver) = ("rbac.authorization.k8s.io/v1", User::controller("driver"));
    let rule = json!({"apiGroups": ["resource.k8s.io"], "resources": ["resourceclaims/driver"], "verbs": ["associated-node:update"]});
    rack.cluster
        .add(rbac, "ClusterRole", "d", json!({"rules": [rule]}));
    let binding = json!({"roleRef": {"kind": "ClusterRole", "name": "d"}, "subjects": [{"kind": "User", "name": driver.name}]});
    rack.cluster.add(rbac, "ClusterRoleBinding", "d", binding);
    let report = json!([{"driver": "d.test", "pool": "a", "device": "x"}]);
    for (node, field, value, words) in [
        ("a", "devices", report.clone(), "accepted"),
        ("b", "devices", report.clone(), "is forbidden"),
        ("b", "devices", report, "cannot arbitrary-node:update"),
        ("a", "reservedFor", json!([]), "resourceclaims/binding"),
    ] {
        driver.extra = [(
            "authentication.kubernetes.io/node-name".into(),
            vec![node.into()],
        )]
        .into();
        let claim = rack.cluster.pick(CLAIMS, 0).unwrap();
        let write = update(&claim, Part::Status, |it| it["status"][field] = value);
        says(&rack.answer(&driver, write), words);
    }
}

#[test]
fn a_node_has_only_its_own_slices_and_the_claims_of_its_pods() {
    let mut rack = Rack::new();
    rack.offer("a", json!([{"name": "x"}]));
    rack.ask("p", any_device());
    for (node, may) in [("a", true), ("b", false)] {
        let user = User {
            name: format!("system:node:{node}"),
            groups: vec!["system:nodes".into()],
            ..User::default()
        };
        for (verb, resource, namespace, name) in [
            ("get", "resourceclaims", "default", "p"),
            ("update", "resourceslices", "", "a"),
            ("deletecollection", "resourceslices", "", ""),
        ] {
            let request = Request {
                verb,
                group: "resource.k8s.io",
                resource,
                namespace,
                name,
                node: "a",
                ..Request::default()
            };
            assert_eq!(
                Access::of(&rack.cluster.view).allows(&user, &request),
                may,
                "{request}"
            );
        }
        let mut slice = rack.cluster.pick(SLICES, 0).unwrap().value().unwrap();
        slice["metadata"] = json!({"name": "more"});
        assert_eq!(rack.answer(&user, Intent::Create(slice)) == "accepted", may);
    }
}

//! Built-in and aggregated roles.

use crate::world::World;
use pontoon_controllers::Intent;
use pontoon_controllers::access::{BuiltInRoles, RoleAggregation};
use pontoon_fixtures::raise_level;
use pontoon_objects::User;
use pontoon_objects::access::built_in::{AUTOUPDATE, objects};
use pontoon_objects::access::{Access, CLUSTER_ROLES, Request};
use pontoon_state::level;
use serde_json::{Value, json};

const CLUSTER: &str = "namespaces//";

fn updated(writes: &[Intent]) -> &Value {
    match writes {
        [Intent::Update { object, .. }] => object,
        other => panic!("{other:?}"),
    }
}

#[test]
fn built_in_roles_come_with_the_upgrade_of_the_last_server() {
    let of_cluster = objects().keys().filter(|key| key.namespace.is_empty());
    for (level, writes) in [
        (level::ANY_KIND - 1, 0),
        (level::ANY_KIND, of_cluster.count()),
    ] {
        let world = World::with_records(raise_level(level), []);
        assert_eq!(world.writes(&BuiltInRoles, CLUSTER).len(), writes);
    }
}

#[test]
fn a_built_in_binding_is_mended_unless_its_annotation_says_no() {
    let plan = |autoupdate: &str| {
        let changed = objects().values().cloned().map(|mut object| {
            if object["roleRef"]["name"] == "system:discovery" {
                object["subjects"] = json!([{"kind": "User", "name": "ann"}]);
                object["metadata"]["annotations"][AUTOUPDATE] = autoupdate.into();
            }
            object
        });
        World::of(changed).plan(&BuiltInRoles, CLUSTER).writes
    };
    let subjects = updated(&plan("true"))["subjects"].clone();
    assert_eq!(
        [&subjects[0]["name"], &subjects[1]["name"]],
        ["ann", "system:authenticated"]
    );
    assert!(plan("false").is_empty());
}

#[test]
fn the_roles_for_people_are_aggregated_from_the_start() {
    let world = World::of(objects().values().cloned());
    for name in ["view", "edit", "admin"] {
        assert!(
            world
                .writes(&RoleAggregation, &format!("{CLUSTER_ROLES}//{name}"))
                .is_empty()
        );
    }
}

#[test]
fn roles_that_select_each_other_keep_no_rule_alive() {
    let role = |name: &str| {
        json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": name},
            "aggregationRule": {"clusterRoleSelectors": [{}]}, "rules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
        })
    };
    let plan =
        World::of([role("a"), role("b")]).plan(&RoleAggregation, &format!("{CLUSTER_ROLES}//a"));
    assert_eq!(updated(&plan.writes)["rules"], json!([]));
}

/// Whether a user in a group may do `VERB GROUP RESOURCE SUBRESOURCE NAMESPACE NAME`, with `-` for none.
fn may(world: &World, [name, group]: [&str; 2], what: &str) -> bool {
    let user = User {
        name: name.to_owned(),
        groups: vec![group.to_owned(), "system:authenticated".to_owned()],
        ..User::default()
    };
    let mut words = what.split(' ').map(|it| if it == "-" { "" } else { it });
    let mut next = || words.next().unwrap_or("");
    let request = Request {
        verb: next(),
        group: next(),
        resource: next(),
        subresource: next(),
        namespace: next(),
        name: next(),
        ..Request::default()
    };
    Access::of(&world.view).allows(&user, &request)
}

#[test]
fn a_second_scheduler_has_its_rights_and_pods_and_nodes_get_none() {
    let world = World::of(objects().values().cloned());
    let scheduler = ["system:kube-scheduler", "none"];
    for what in [
        "create - pods binding shop web",
        "patch - persistentvolumeclaims - shop data",
        "list storage.k8s.io storageclasses",
        "update coordination.k8s.io leases - shop kube-scheduler",
        "update coordination.k8s.io leases - kube-system second",
        "get - configmaps - kube-system extension-apiserver-authentication",
    ] {
        assert!(may(&world, scheduler, what), "{what}");
    }
    for what in [
        "update coordination.k8s.io leases - shop other",
        "get - configmaps - kube-system other",
        "get - secrets - shop key",
    ] {
        assert!(!may(&world, scheduler, what), "{what}");
    }
    let account = |name| format!("system:serviceaccount:kube-system:{name}");
    for who in [
        ["system:node:one", "system:nodes"],
        [&account("kube-dns"), "system:serviceaccounts"],
        [&account("kube-scheduler"), "system:serviceaccounts"],
        ["system:kube-controller-manager", "none"],
    ] {
        for what in [
            "list - secrets",
            "list - pods",
            "create coordination.k8s.io leases - kube-system",
        ] {
            assert!(!may(&world, who, what), "{who:?} {what}");
        }
    }
}

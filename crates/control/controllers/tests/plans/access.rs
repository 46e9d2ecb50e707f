//! Built-in and aggregated roles.

use crate::world::World;
use pontoon_api::Term;
use pontoon_controllers::Intent;
use pontoon_controllers::access::{BuiltInRoles, RoleAggregation};
use pontoon_objects::access::CLUSTER_ROLES;
use pontoon_objects::access::built_in::{AUTOUPDATE, objects};
use pontoon_state::records::{Member, Record as _, Wish};
use pontoon_state::{Command, Entry, Machine, MemKv, Transaction, level};
use serde_json::{Value, json};
use std::sync::Arc;

const CLUSTER: &str = "namespaces//";

fn updated(writes: &[Intent]) -> &Value {
    match writes {
        [Intent::Update { object, .. }] => object,
        other => panic!("{other:?}"),
    }
}

#[test]
fn built_in_roles_come_with_the_upgrade_of_the_last_server() {
    for (level, writes) in [
        (level::ANY_KIND - 1, 0),
        (level::ANY_KIND, objects().len() - 1),
    ] {
        let member = Member {
            wish: Wish::Voter,
            peer_address: String::new(),
            api_address: String::new(),
            version: String::new(),
            level,
            since: String::new(),
        };
        let put = Transaction::default().put(Member::key("1"), member.encoded("1"));
        let entry = Entry {
            term: Term(1),
            command: Some(Command::Transact(put)),
        };
        let mut machine = Machine::open(Arc::new(MemKv::default())).unwrap();
        let mut world = World::default();
        world.view = machine.apply(&[entry], bytes::Bytes::new()).unwrap().view;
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

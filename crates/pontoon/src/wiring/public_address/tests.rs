#![allow(clippy::unwrap_used)]

use super::dns_caches::DnsCaches;
use super::dns_records::{DnsRecords, Problem, RecordStatus, addresses, last_resorts};
use super::gateway_selector::GatewaySelector;
use super::{gateways, reboot_holdup};
use pontoon_acme::internal::AddressSelector;
use pontoon_diagnosis::internal::DnsPresence::{Cached, Irreplaceable, Published};
use pontoon_fixtures::Store as _;
use pontoon_leader::internal::{Runner, Task as _};
use pontoon_objects::internal::trial::Trial;
use pontoon_state::{Replica as _, Solo, View};
use pontoon_types::internal::public_address::{
    ACTIVE_GATEWAY, DNS_RECORDS, HOOK_FAILED, OUTGOING_GATEWAY, PUBLIC_ADDRESSES,
};
use pontoon_world::World;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

async fn put(store: &Solo, kind: &str, (namespace, name): (&str, &str), mut object: Value) {
    (object["apiVersion"], object["kind"]) = ("v1".into(), kind.into());
    for (key, value) in [("namespace", namespace), ("name", name), ("uid", name)] {
        object["metadata"][key] = value.into();
    }
    store.put(object);
}

async fn node(store: &Solo, address: &str, conditions: &str, mut object: Value) {
    let conditions = conditions
        .split_whitespace()
        .map(|it| match it.strip_prefix("hook=") {
            Some(reason) => json!({"type": HOOK_FAILED, "status": "False", "reason": reason}),
            None => json!({"type": it, "status": "True"}),
        });
    object["status"] = json!({
        "addresses": [{"type": "InternalIP", "address": address}],
        "conditions": Vec::from_iter(conditions),
        "nodeInfo": {"kubeletVersion": "v1.36.0-pontoon.1"},
    });
    put(store, "Node", ("", address), object).await;
}

fn desired(view: &View) -> BTreeSet<String> {
    GatewaySelector::new(view).desired(view)
}

async fn with_pool(selector: &str) -> Arc<Solo> {
    let store = Solo::new();
    let pools = json!({"data": {"edge": "192.0.2.9", "edge.nodes": selector}});
    put(&store, "ConfigMap", ("kube-system", "address-pools"), pools).await;
    store
}

#[tokio::test]
async fn only_public_and_annotated_addresses_count_with_the_health_of_their_node() {
    let store = Solo::new();
    let annotated = |list: &str| json!({"metadata": {"annotations": {PUBLIC_ADDRESSES: list}}});
    for (address, conditions, object) in [
        ("192.0.2.1", "Ready AgentSilent", json!({})),
        ("192.0.2.2", "Ready Suspected", json!({})),
        (
            "192.0.2.3",
            "Ready",
            json!({"spec": {"unschedulable": true}}),
        ),
        ("192.0.2.4", "", json!({})),
        ("192.0.2.5", "Ready", annotated("a::5")),
        ("192.0.2.6", "Ready", annotated("six")),
        ("10.0.0.7", "Ready", json!({})),
    ] {
        node(&store, address, conditions, object).await;
    }
    let (all, problems) = addresses(&store.view());
    assert_eq!(
        format!("{all:?}"),
        "{192.0.2.1: Healthy, 192.0.2.2: Down, 192.0.2.3: Standby, 192.0.2.4: Down, a::5: Healthy}"
    );
    assert!(matches!(&problems[..], [Problem::Annotation { node }] if node == "192.0.2.6"));
}

#[tokio::test]
async fn the_active_gateway_changes_only_for_a_healthier_one() {
    let store = Solo::new();
    node(&store, "a", "Ready", json!({})).await;
    assert!(desired(&store.view()).is_empty());
    let pools = json!({"data": {"edge": "192.0.2.9", "edge.nodes": ACTIVE_GATEWAY}});
    put(&store, "ConfigMap", ("kube-system", "address-pools"), pools).await;
    for (other, holder, expected) in [("Ready", "Ready", "b"), ("", "", "b"), ("Ready", "", "a")] {
        let labelled = json!({"metadata": {"labels": {ACTIVE_GATEWAY: "true"}}});
        node(&store, "a", other, json!({})).await;
        node(&store, "b", holder, labelled).await;
        assert_eq!(Vec::from_iter(desired(&store.view())), [expected]);
    }
}

#[tokio::test]
async fn neither_a_tenants_secret_nor_that_of_a_trial_is_read() {
    let store = Solo::new();
    put(&store, "Namespace", ("", DNS_RECORDS.0), json!({})).await;
    let term = Runner::new(store.clone()).current_term().unwrap();
    let mut task = DnsRecords::new(term, World::real());
    // An empty Secret causes a problem as soon as it is read.
    let is_read = || RecordStatus::of(&store.view()) != RecordStatus::default();
    for (namespace, expected) in [("shop", false), (DNS_RECORDS.0, true)] {
        put(&store, "Secret", (namespace, DNS_RECORDS.1), json!({})).await;
        task.step().await.unwrap();
        assert_eq!(is_read(), expected);
    }
    store.put_record(Trial::NAME, &Trial::default());
    task.step().await.unwrap();
    assert!(!is_read());
}

#[tokio::test]
async fn a_node_has_visitors_until_a_ttl_after_its_confirmed_removal() {
    let (store, mut owned) = (Solo::new(), BTreeSet::new());
    let (mut selector, mut caches) = (AddressSelector::default(), DnsCaches::default());
    for (second, is_cordoned, other, confirmed_ttl, expected) in [
        (0, false, "Ready", Some(60), Some(Published(60))),
        // The provider fails for longer than the TTL.
        (1, true, "Ready", None, Some(Published(60))),
        (99, true, "Ready", None, Some(Published(60))),
        (100, true, "Ready", Some(60), Some(Cached(60))),
        (159, true, "Ready", Some(60), Some(Cached(60))),
        (160, true, "Ready", None, None),
        // A lower TTL does not shorten what is cached.
        (200, false, "Ready", Some(60), Some(Published(60))),
        (210, false, "Ready", Some(5), Some(Published(5))),
        (211, true, "Ready", Some(5), Some(Cached(60))),
        (269, true, "Ready", None, Some(Cached(60))),
        (270, true, "Ready", None, None),
        (271, true, "", Some(5), Some(Irreplaceable)),
    ] {
        let object = json!({"spec": {"unschedulable": is_cordoned}});
        node(&store, "192.0.2.1", "Ready", object).await;
        node(&store, "192.0.2.2", other, json!({})).await;
        let (view, now) = (store.view(), Duration::from_secs(second));
        let plan = selector.plan(&addresses(&view).0, &owned, now);
        owned.extend(plan.present.iter().copied());
        if let Some(ttl) = confirmed_ttl {
            caches.note_update(&plan, ttl, now);
        }
        let nodes = caches.nodes(&gateways::of(&view), &owned, &plan, now);
        assert_eq!(nodes.get("192.0.2.1").copied(), expected, "at {second} s");
    }
}

#[tokio::test]
async fn a_reboot_waits_for_dns_only_where_that_helps_and_while_the_secret_exists() {
    let store = Solo::new();
    put(&store, "Namespace", ("", DNS_RECORDS.0), json!({})).await;
    let nodes = r#"{"a": {"published": 60}, "b": {"cached": 60}, "c": "irreplaceable"}"#;
    put(
        &store,
        "ConfigMap",
        DNS_RECORDS,
        json!({"data": {"nodes": nodes}}),
    )
    .await;
    let waits = || ["a", "b", "c", "d"].map(|it| reboot_holdup(&store.view(), it).is_some());
    assert_eq!(waits(), [true, true, false, false]);
    let term = Runner::new(store.clone()).current_term().unwrap();
    DnsRecords::new(term, World::real()).step().await.unwrap();
    assert_eq!(waits(), [false; 4]);
}

#[tokio::test]
async fn neither_a_blocked_gateway_nor_a_loopback_address_is_published() {
    let store = Solo::new();
    let loopback = json!({"metadata": {"annotations": {PUBLIC_ADDRESSES: "127.0.0.1"}}});
    node(&store, "192.0.2.1", "Ready GatewayUnavailable", json!({})).await;
    node(&store, "192.0.2.2", "Ready", json!({})).await;
    node(&store, "192.0.2.3", "Ready", loopback).await;
    let all = addresses(&store.view()).0;
    let plan = AddressSelector::default().plan(&all, &BTreeSet::new(), Duration::ZERO);
    assert_eq!(format!("{:?}", plan.present), "{192.0.2.2}");
}

#[tokio::test]
async fn a_holder_that_cannot_serve_loses_the_label_even_to_a_cordoned_gateway() {
    let store = with_pool("pontoon/active-gateway=true,edge=true").await;
    let other = json!({"metadata": {"labels": {"edge": "true"}}, "spec": {"unschedulable": true}});
    node(&store, "b", "Ready hook=NoFailure", other).await;
    for (conditions, edge, expected) in [
        ("Ready hook=NoFailure", "true", "a"),
        ("Ready hook=NoFailure", "false", "b"),
        ("Ready hook=NoFailure GatewayUnavailable", "true", "b"),
        ("Ready hook=HookUnusable", "true", "b"),
        ("Ready hook=LastRunFailed", "true", "a"),
        ("Ready hook=NotRun", "true", "b"),
        ("Ready", "true", "b"),
    ] {
        let holder = json!({"metadata": {"labels": {ACTIVE_GATEWAY: "true", "edge": edge}}});
        node(&store, "a", conditions, holder).await;
        assert_eq!(
            Vec::from_iter(desired(&store.view())),
            [expected],
            "{conditions}"
        );
    }
}

#[tokio::test]
async fn the_label_returns_and_a_reboot_waits_if_the_successors_hook_keeps_failing() {
    let store = with_pool(ACTIVE_GATEWAY).await;
    let (mut selector, mut holder) = (GatewaySelector::new(&store.view()), "a");
    for (second, is_cordoned, reason, waits, expected) in [
        (0, true, "HookSucceeded", true, "b"),
        (1, true, "HookFailed", true, "b"),
        (20, true, "HookFailed", true, "b"),
        (21, true, "HookFailed", true, "a"),
        // The provider's API is down, and it still routes to a.
        (22, true, "HookFailed", true, "a"),
        (99, true, "HookFailed", true, "a"),
        (100, true, "HookSucceeded", true, "a"),
        (101, false, "HookSucceeded", false, "a"),
        (102, true, "HookSucceeded", true, "b"),
        (103, true, "HookRunning", true, "b"),
        (104, true, "HookSucceeded", false, "b"),
    ] {
        for name in ["a", "b"] {
            let reason = if name == holder { reason } else { "NoFailure" };
            let object = json!({
                "metadata": {"labels": {ACTIVE_GATEWAY: (name == holder).to_string()}},
                "spec": {"unschedulable": is_cordoned && name == "a"},
            });
            node(&store, name, &format!("Ready hook={reason}"), object).await;
        }
        let view = store.view();
        selector.observe(&view, Duration::from_secs(second));
        assert_eq!(
            Vec::from_iter(selector.desired(&view)),
            [expected],
            "at {second} s"
        );
        assert_eq!(reboot_holdup(&view, "a").is_some(), waits, "at {second} s");
        holder = expected;
    }
}

#[tokio::test]
async fn the_old_holder_serves_until_the_provider_has_had_time_to_switch() {
    let store = with_pool(ACTIVE_GATEWAY).await;
    let mut selector = GatewaySelector::new(&store.view());
    for (second, old, new, serves) in [
        // Before the label moves.
        (0, "Ready hook=NoFailure", "NoFailure", false),
        (0, "hook=HookSucceeded", "NoFailure", false),
        (0, "Ready hook=HookSucceeded", "NoFailure", true),
        // After it has moved.
        (1, "Ready hook=HandingOver", "NoFailure", true),
        (50, "Ready hook=HandingOver", "HookFailed", true),
        (51, "Ready hook=HandingOver", "HookSucceeded", true),
        (60, "Ready hook=HandingOver", "HookSucceeded", true),
        (61, "Ready hook=HandingOver", "HookSucceeded", false),
    ] {
        let has_moved = second > 0;
        let label = if has_moved {
            OUTGOING_GATEWAY
        } else {
            ACTIVE_GATEWAY
        };
        let a = json!({"metadata": {"labels": {label: "true"}}, "spec": {"unschedulable": true}});
        let b = json!({"metadata": {"labels": {ACTIVE_GATEWAY: has_moved.to_string()}}});
        node(&store, "a", old, a).await;
        node(&store, "b", &format!("Ready hook={new}"), b).await;
        let (view, now) = (store.view(), Duration::from_secs(second));
        selector.observe(&view, now);
        assert_eq!(
            selector.outgoing(&view, now).contains("a"),
            serves,
            "{old} at {second} s"
        );
        assert!(reboot_holdup(&view, "a").is_some());
    }
}

#[tokio::test]
async fn a_drained_node_that_returns_to_the_records_is_a_problem() {
    let store = Solo::new();
    let cordoned = json!({"spec": {"unschedulable": true}});
    node(&store, "192.0.2.1", "Ready", cordoned).await;
    for (other, count) in [("Ready", 0), ("", 1)] {
        node(&store, "192.0.2.2", other, json!({})).await;
        let view = store.view();
        let all = addresses(&view).0;
        let plan = AddressSelector::default().plan(&all, &BTreeSet::new(), Duration::ZERO);
        assert_eq!(last_resorts(&gateways::of(&view), &all, &plan).len(), count);
    }
}

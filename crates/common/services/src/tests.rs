#![allow(clippy::unwrap_used, deprecated)]
use super::*;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use pontoon_wire::node::v1::Facts;
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

fn endpoint(pod: u32, ready: bool) -> Value {
    let mut endpoint = json!({
        "addresses": [std::net::Ipv4Addr::from(0x0a00_0000 + pod)], "nodeName": format!("node-{}", pod % 5_000),
        "conditions": {"ready": ready}, "targetRef": {"kind": "Pod", "uid": format!("uid-{pod}")},
    });
    if pod == 3 {
        endpoint["hostname"] = json!("three");
        endpoint["addresses"] = json!(["fd00::3", "fd00::4"]);
        endpoint["hints"] =
            json!({"forZones": [{"name": "a"}, {"name": "b"}], "forNodes": [{"name": "node-3"}]});
    }
    endpoint
}

/// A service on a port, whose slices have these pods.
fn service(name: &Name, port: u16, slices: &[Vec<(u32, bool)>]) -> Service {
    let object = json!({
        "metadata": {"namespace": name.namespace(), "name": name.name()}, "spec": {"ports": [{"port": port}]},
    });
    let slices = slices.iter().enumerate().map(|(number, pods)| {
        let endpoints: Vec<_> = pods.iter().map(|it| endpoint(it.0, it.1)).collect();
        json!({"metadata": {"name": format!("s{number}")}, "addressType": "IPv4", "ports": [{"port": port}], "endpoints": endpoints})
            .to_string()
    });
    let slices: Vec<String> = slices.collect();
    let slices = slices.iter().map(String::as_bytes);
    Service::read(object.to_string().as_bytes(), slices).unwrap()
}

fn name(number: u32) -> Name {
    Name::new(&format!("team-{}", number % 3), &format!("app-{number}"))
}

fn ready(pods: std::ops::Range<u32>) -> Vec<(u32, bool)> {
    pods.map(|pod| (pod, true)).collect()
}

/// Services of 30 pods each.
fn cluster(services: u32) -> Table {
    let mut table = Table::default();
    for at in 0..services {
        let pods = [ready(at * 30..at * 30 + 30)];
        table.set(&name(at), Some(service(&name(at), 80, &pods)));
    }
    table
}

fn applied(node: &Table, difference: &Difference) -> Result<Arc<Table>, DifferenceError> {
    let (mut incoming, mut next) = (Incoming::default(), None);
    for facts in difference.messages(1) {
        assert!(next.is_none(), "a table came before the last part");
        next = incoming.take(&Arc::new(node.clone()), &facts)?;
    }
    Ok(next.unwrap())
}

fn content(table: &Table) -> Vec<(Name, Value, Vec<EndpointSlice>)> {
    let services = table.iter().map(|(name, service)| {
        let slices = LocalEndpoints::default().expanded((name, service), "", |_, it| it);
        (name.clone(), json!(service.object()), slices)
    });
    services.collect()
}

fn bytes(difference: &Difference) -> usize {
    let messages = difference.messages(1);
    messages.map(|facts| facts.entries[0].value.len()).sum()
}

type Edit = (u32, Option<(u16, Vec<Vec<(u32, bool)>>)>);

/// Few pods, so that they are in several slices and services at once.
fn edits() -> impl Strategy<Value = Vec<Edit>> {
    let slices = prop::collection::vec(prop::collection::vec((0..6u32, any::<bool>()), 0..4), 0..3);
    let edit = (0..150u32, prop::option::weighted(0.8, (80..82u16, slices)));
    prop::collection::vec(edit, 0..120)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_node_has_the_table_of_the_server_after_differences_and_after_catching_up(
        rounds in prop::collection::vec((edits(), any::<bool>()), 1..5),
    ) {
        let (mut server, mut node) = (Table::default(), Arc::<Table>::default());
        for (edits, reconnects) in rounds {
            let before = server.clone();
            for (at, edit) in edits {
                server.set(&name(at), edit.map(|(port, slices)| service(&name(at), port, &slices)));
            }
            let difference = match reconnects {
                true => Difference::catching_up(&Digests::decode(&node.digests().encode()).unwrap(), &server),
                false => Difference::between(&before, &server),
            };
            node = applied(&node, &difference).unwrap();
            prop_assert_eq!(content(&node), content(&server));
        }
    }

    #[test]
    fn a_node_knows_the_services_of_its_own_pods_and_of_no_others(rounds in prop::collection::vec(edits(), 1..5)) {
        let (mut server, mut node) = (Table::default(), Arc::<Table>::default());
        let (mut incoming, mut expected) = (Incoming::default(), BTreeSet::new());
        for edits in rounds {
            let before = server.clone();
            for (at, edit) in edits {
                expected.retain(|(service, _)| *service != name(at));
                let own = edit.iter().flat_map(|it| it.1.concat()).filter(|it| it.0 == 3);
                expected.extend(own.map(|(_, ready)| (name(at), ready)));
                server.set(&name(at), edit.map(|(port, slices)| service(&name(at), port, &slices)));
            }
            let mut facts = Difference::between(&before, &server).messages(1).next().unwrap();
            facts.entries.extend(server.local_to("node-3").change_from(&before.local_to("node-3")));
            node = incoming.take(&node, &facts).unwrap().unwrap();
            let local = incoming.local();
            let found = local.services_of(PodId::of("uid-3")).map(|(name, it)| (name.clone(), it.ready));
            prop_assert_eq!(&found.collect::<BTreeSet<_>>(), &expected);
            prop_assert_eq!(local.services_of(PodId::of("uid-2")).count(), 0);
        }
    }
}

#[test]
fn all_nodes_learn_where_endpoints_run_only_with_the_external_policy_local() {
    for (policy, node) in [("Cluster", None), ("Local", Some("node-1"))] {
        let object = json!({"metadata": {}, "spec": {"externalTrafficPolicy": policy}}).to_string();
        let slice =
            json!({"metadata": {}, "addressType": "IPv4", "endpoints": [endpoint(1, true)]})
                .to_string();
        let (empty, mut server) = (Table::default(), Table::default());
        server.set(
            &name(0),
            Service::read(object.as_bytes(), [slice.as_bytes()]).ok(),
        );
        let known = content(&applied(&empty, &Difference::between(&empty, &server)).unwrap());
        let endpoint = &known[0].2[0].endpoints.as_ref().unwrap()[0];
        assert_eq!(
            (endpoint.node_name.as_deref(), &endpoint.target_ref),
            (node, &None)
        );
    }
}

#[test]
fn one_endpoint_costs_its_own_size_in_a_service_of_any_size() {
    let (mut table, name) = (cluster(20), name(0));
    let mut slices: Vec<_> = (0..10).map(|at| ready(at * 100..at * 100 + 100)).collect();
    table.set(&name, Some(service(&name, 80, &slices)));
    let before = table.clone();
    slices[7][7].1 = false;
    table.set(&name, Some(service(&name, 80, &slices)));
    let size = bytes(&Difference::between(&before, &table));
    assert!(size < 150, "{size} bytes");
}

#[test]
fn a_node_that_comes_back_gets_the_buckets_that_it_missed() {
    let mut table = cluster(300);
    let (node, whole) = (
        table.clone(),
        Difference::catching_up(&Digests::default(), &table),
    );
    assert!(whole.messages(1).count() > 1);
    assert!(bytes(&whole) < 9_000 * 12, "{} bytes", bytes(&whole));
    let fresh = applied(&Table::default(), &whole).unwrap();
    assert_eq!(content(&fresh), content(&table));
    assert!(bytes(&Difference::catching_up(node.digests(), &table)) < 20);
    table.set(&name(7), None);
    table.set(&name(8), Some(service(&name(8), 81, &[])));
    let missed = Difference::catching_up(node.digests(), &table);
    assert!(bytes(&missed) < bytes(&whole) / 20);
    assert_eq!(content(&applied(&node, &missed).unwrap()), content(&table));
}

#[test]
fn a_difference_for_another_table_or_a_damaged_one_is_refused() {
    let (first, second) = (cluster(2), cluster(3));
    let mut third = second.clone();
    third.set(&name(2), Some(service(&name(2), 81, &[])));
    for (node, difference) in [
        (&first, Difference::between(&second, &third)),
        (&Table::default(), Difference::between(&first, &second)),
    ] {
        let refused = applied(node, &difference).err();
        assert_eq!(refused, Some(DifferenceError::OtherBase));
    }
    let whole = Difference::between(&first, &second);
    let mut cut = whole.messages(1).next().unwrap();
    cut.entries[0].value.truncate(100);
    for facts in [cut, Facts::default()] {
        let refused = Incoming::default().take(&Arc::new(first.clone()), &facts);
        assert_eq!(refused.err(), Some(DifferenceError::Unreadable));
    }
    assert_eq!(Digests::decode(&[0; 2_047]), None);
}

#[test]
fn nodes_that_share_tables_hold_one() {
    let (shared, empty) = (SharedTables::default(), Arc::<Table>::default());
    let difference = Difference::between(&empty, &cluster(3));
    let facts = difference.messages(1).next().unwrap();
    let [one, other] = [(); 2].map(|()| Incoming::new(shared.clone()).take(&empty, &facts));
    assert!(Arc::ptr_eq(
        &one.unwrap().unwrap(),
        &other.unwrap().unwrap()
    ));
}

#[test]
fn a_service_that_is_written_out_and_read_again_has_its_digest() {
    let first = service(&name(1), 80, &[ready(0..5), vec![(9, false)]]);
    let slices = LocalEndpoints::default().expanded((&name(1), &first), "", |_, it| it);
    let slices: Vec<String> = slices.iter().map(|it| json!(it).to_string()).collect();
    let mut object = json!(first.object());
    object["metadata"]["resourceVersion"] = json!("7");
    let slices = slices.iter().map(String::as_bytes);
    assert!(Service::read(object.to_string().as_bytes(), slices).unwrap() == first);
}

#[test]
fn hints_reach_nodes_and_an_endpoint_without_them_is_its_address_and_a_flag() {
    let (empty, mut server) = (Table::default(), Table::default());
    let service = service(&name(0), 80, &[ready(2..4)]);
    let plain = service.slices()[0].1.endpoints()[0].encode();
    assert_eq!(prost::Message::encoded_len(&plain), 8);
    server.set(&name(0), Some(service));
    let known = content(&applied(&empty, &Difference::between(&empty, &server)).unwrap());
    let endpoints = known[0].2[0].endpoints.as_ref().unwrap();
    assert_eq!(endpoints[0].hints, None);
    assert_eq!(json!(endpoints[1].hints), endpoint(3, true)["hints"]);
}

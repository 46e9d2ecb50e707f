//! Which devices a claim gets.

use super::*;

/// Devices `x0`, `x1`, ... with these values of the attribute `bus`.
fn on_buses(buses: &[u8]) -> Value {
    let all = buses.iter().enumerate();
    all.map(|(at, bus)| json!({"name": format!("x{at}"), "attributes": {"bus": {"int": bus}}}))
        .collect()
}

#[test]
fn selectors_see_attributes_versions_and_capacities() {
    for (expression, fate) in [
        (
            "device.attributes['d.test'].model == 'm' && device.attributes['o.test'].fast",
            "a x",
        ),
        (
            "cel.bind(d, device.attributes['d.test'], d.firmware.isGreaterThan(semver('1.9.0')))",
            "a x",
        ),
        (
            "device.capacity['d.test'].memory.compareTo(quantity('8192Mi')) == 0",
            "a x",
        ),
        (
            "!has(device.attributes['none'].model) && !('none' in device.attributes)",
            "a x",
        ),
        (
            "device.allowMultipleAllocations",
            "2 node(s) had too few matching devices",
        ),
        (
            "device.attributes['d.test'].colour == 'red'",
            "(no such key: colour)",
        ),
    ] {
        let mut rack = Rack::new();
        let attributes = json!({"model": {"string": "m"}, "o.test/fast": {"bool": true}, "firmware": {"version": "1.10.0"}});
        rack.offer("a", json!([{"name": "x", "attributes": attributes, "capacity": {"memory": {"value": "8Gi"}}}]));
        says(
            &rack.ask("p", one(json!({"selectors": selectors(expression)}))),
            fate,
        );
    }
}

#[test]
fn the_search_goes_back_for_constraints_and_later_requests() {
    let first_bus = json!({"selectors": selectors("device.attributes['d.test'].bus == 0")});
    let bound = |count: u8, kind: &str| json!({"requests": [request("r", json!({"count": count}))], "constraints": [{kind: "d.test/bus"}]});
    for (devices, fate) in [
        (bound(2, "matchAttribute"), "a x1 x2"),
        (bound(3, "distinctAttribute"), "a x0 x1 x3"),
        (
            bound(3, "matchAttribute"),
            "1 node(s) had no set of free devices",
        ),
        (
            json!({"requests": [request("r", json!({})), request("s", first_bus)]}),
            "a x1 x0",
        ),
        (one(json!({"allocationMode": "All"})), "a x0 x1 x2 x3"),
        (
            one(json!({"count": i64::MAX})),
            "asks for more than 32 devices",
        ),
    ] {
        let mut rack = Rack::new();
        rack.offer("a", on_buses(&[0, 1, 1, 2]));
        says(&rack.ask("p", devices), fate);
    }
}

#[test]
fn a_hopeless_search_and_a_costly_selector_end() {
    let mut rack = Rack::new();
    rack.offer("a", on_buses(&[0; 31]));
    let halves = ["r", "s"].map(|name| request(name, json!({"count": 16})));
    says(
        &rack.ask("p", json!({"requests": halves})),
        "too many combinations",
    );
    let costly = selectors("lists.range(400000).size() == 0");
    says(
        &rack.ask("q", one(json!({"selectors": costly}))),
        "cost too much",
    );
    assert_eq!(rack.ask("r", any_device()), "a x0");
}

#[test]
fn the_first_available_alternative_chooses_the_node_and_the_configuration() {
    let mut rack = Rack::new();
    rack.offer("a", on_buses(&[0]));
    rack.offer("b", on_buses(&[0, 0]));
    let listed = [("two", 2), ("one", 1)]
        .map(|(name, count)| json!({"name": name, "deviceClassName": "gpu", "count": count}));
    let own = json!({"requests": ["r/two"], "opaque": config("claim")["opaque"]});
    let devices = json!({"requests": [{"name": "r", "firstAvailable": listed}], "config": [own]});
    for (name, fate, sources) in [
        (
            "p",
            "b x0 x1",
            json!([["FromClass", ["r/two"]], ["FromClaim", ["r/two"]]]),
        ),
        ("q", "a x0", json!([["FromClass", ["r/one"]]])),
    ] {
        assert_eq!(rack.ask(name, devices.clone()), fate);
        let all = rack.stored(name)["status"]["allocation"]["devices"]["config"].take();
        let all = all.as_array().unwrap().iter();
        assert_eq!(
            all.map(|it| json!([it["source"], it["requests"]]))
                .collect::<Value>(),
            sources
        );
    }
}

#[test]
fn only_the_newest_generation_counts_and_only_when_it_is_whole() {
    let mut rack = Rack::new();
    let nodes = json!({"nodeSelectorTerms": [{"matchExpressions": [{"key": "rack", "operator": "In", "values": ["b"]}]}]});
    let part = |generation: u8, device: &str| {
        json!({
            "nodeSelector": nodes, "devices": [{"name": device}],
            "pool": {"name": "net", "generation": generation, "resourceSliceCount": generation},
        })
    };
    rack.slice("s1", part(1, "old"));
    rack.slice("s2", part(2, "x"));
    says(
        &rack.ask("p", any_device()),
        "1 node(s) had a device pool that is incomplete",
    );
    rack.slice("s3", part(2, "y"));
    assert_eq!(rack.fate("p"), "b x");
    assert_eq!(
        rack.stored("p")["status"]["allocation"]["nodeSelector"],
        nodes
    );
    says(
        &rack.ask("q", one(json!({"allocationMode": "All"}))),
        "too few free",
    );
}

#[test]
fn shares_are_rounded_up_by_the_policy() {
    let mut rack = Rack::new();
    let rate = json!({"value": "10", "requestPolicy": {"default": "1", "validRange": {"min": "1", "step": "4"}}});
    rack.offer(
        "a",
        json!([{"name": "x", "allowMultipleAllocations": true, "capacity": {"rate": rate}}]),
    );
    let two = || one(json!({"capacity": {"requests": {"rate": "2"}}}));
    assert_eq!(
        [rack.ask("p", two()), rack.ask("q", any_device())],
        ["a x"; 2]
    );
    assert_eq!(
        results(&rack.stored("p"))[0]["consumedCapacity"]["rate"],
        "5"
    );
    says(&rack.ask("r", two()), "too few free");
}

#[test]
fn a_device_with_binding_conditions_is_not_given() {
    let mut rack = Rack::new();
    rack.offer(
        "a",
        json!([{"name": "x", "bindingConditions": ["Up"], "bindingFailureConditions": ["Down"]}]),
    );
    says(
        &rack.ask("p", any_device()),
        "bindingConditions (not supported)",
    );
}

#[test]
fn an_allocation_that_cannot_be_written_holds_up_no_other() {
    let mut rack = Rack::new();
    rack.offer("a", on_buses(&[0; 3]));
    let many = vec![config("many"); 32];
    rack.cluster
        .add_spec(VERSION, "DeviceClass", "wordy", json!({"config": many}));
    let wordy = json!({"name": "s", "exactly": {"deviceClassName": "wordy"}});
    rack.claim(
        "p",
        json!({"requests": [request("r", json!({})), wordy], "config": many}),
    );
    rack.pod("p", "p", json!({}));
    assert_eq!(rack.ask("q", any_device()), "a x0");
    says(&rack.fate("p"), "must have at most 64 items");
}

#[test]
fn a_selector_that_fails_on_one_node_holds_the_pod_back() {
    let mut rack = Rack::new();
    rack.offer(
        "a",
        json!([{"name": "x", "attributes": {"fast": {"bool": true}}}]),
    );
    rack.offer("b", json!([{"name": "y"}]));
    let fast = one(json!({"selectors": selectors("device.attributes['d.test'].fast")}));
    says(&rack.ask("p", fast), "CEL runtime error");
    let slice = rack.cluster.view.find(SLICES, "", "b").unwrap().clone();
    rack.cluster.commit([deletion(slice)]);
    assert_eq!(rack.fate("p"), "a x");
}

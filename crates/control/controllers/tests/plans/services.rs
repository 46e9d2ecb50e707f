use crate::world::{World, object, written};
use pontoon_controllers::endpoints::{EndpointSliceController, MirrorController};
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};

fn service(uid: &str, selector: Value) -> Value {
    let spec = json!({"clusterIP": "10.96.0.9", "selector": selector, "ports": [{"port": 80}]});
    object("v1", "Service", "web", json!({"uid": uid})).set("/spec", spec)
}

fn pod() -> Value {
    let mut pod = object("v1", "Pod", "p", json!({"labels": {"app": "web"}}));
    pod["spec"] = json!({"nodeName": "n", "containers": []});
    pod["status"] =
        json!({"podIP": "10.1.0.5", "conditions": [{"type": "Ready", "status": "True"}]});
    pod
}

#[test]
fn a_service_made_again_has_slices_of_its_own_before_the_old_ones_are_collected() {
    let key = "services/default/web";
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n", "labels": {"topology.kubernetes.io/zone": "west"}}});
    let first = World::of([service("one", json!({"app": "web"})), pod(), node]);
    let plan = first.plan(&EndpointSliceController, key);
    let mut slice = written(&plan, 0).clone();
    assert_eq!(slice["endpoints"][0]["zone"], "west");
    slice["metadata"]["name"] = json!("web-1");
    let again = World::of([service("two", json!({"app": "web"})), pod(), slice]);
    assert_eq!(
        again.writes(&EndpointSliceController, key),
        [
            "delete endpointslices.discovery.k8s.io/web-1",
            "create EndpointSlice web-"
        ]
    );
}

#[test]
fn ready_endpoints_have_the_hints_of_the_traffic_distribution() {
    let (zones, nodes) = (json!([{"name": "west"}]), json!([{"name": "n"}]));
    let (west, nowhere) = (&json!({"topology.kubernetes.io/zone": "west"}), &json!({}));
    let (by_zone, by_node) = (&json!({"forZones": zones}), &json!({"forNodes": nodes}));
    let (both, none) = (&json!({"forZones": zones, "forNodes": nodes}), &json!(null));
    for (distribution, mode, labels, ready, hints) in [
        (None, "", west, "True", none),
        (Some("PreferClose"), "", west, "True", by_zone),
        (Some("PreferSameZone"), "Disabled", west, "True", by_zone),
        (Some("PreferSameZone"), "Auto", west, "True", none),
        (Some("PreferSameZone"), "", nowhere, "True", none),
        (Some("PreferSameNode"), "", west, "True", both),
        (Some("PreferSameNode"), "", nowhere, "True", by_node),
        (Some("PreferSameNode"), "", west, "False", none),
    ] {
        let (mut service, mut pod) = (service("one", json!({"app": "web"})), pod());
        service["spec"]["trafficDistribution"] = json!(distribution);
        service["metadata"]["annotations"] = json!({"service.kubernetes.io/topology-mode": mode});
        pod["status"]["conditions"][0]["status"] = json!(ready);
        let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n", "labels": labels}});
        let world = World::of([service, pod, node]);
        let plan = world.plan(&EndpointSliceController, "services/default/web");
        let found = &written(&plan, 0)["endpoints"][0]["hints"];
        assert_eq!(found, hints, "{distribution:?} {mode} {labels} {ready}");
    }
}

#[test]
fn the_automatic_mode_shares_endpoints_by_the_cpus_of_the_zones() {
    // Each letter is a node in a zone of that name.
    for (cpus, pods, hints) in [
        ("222", "abc", "abc"),
        ("22", "aaaa", "aabb"),
        ("62", "aabb", "aaba"),
        ("22", "aab", ""),
        ("222", "ab", ""),
        ("20", "ab", ""),
        ("2", "aa", ""),
    ] {
        let mut service = service("one", json!({"app": "web"}));
        service["metadata"]["annotations"] = json!({"service.kubernetes.io/topology-mode": "Auto"});
        let nodes = cpus.chars().zip('a'..='c').map(|(cpu, name)| {
            json!({"apiVersion": "v1", "kind": "Node",
                "metadata": {"name": name, "labels": {"topology.kubernetes.io/zone": name}},
                "status": {"allocatable": {"cpu": cpu}, "conditions": [{"type": "Ready", "status": "True"}]}})
        });
        let members = pods.chars().enumerate().map(|(at, node)| {
            let mut pod = pod();
            pod["metadata"]["name"] = json!(format!("p{at}"));
            pod["spec"]["nodeName"] = json!(node);
            pod
        });
        let world = World::of(nodes.chain(members).chain([service]));
        let plan = world.plan(&EndpointSliceController, "services/default/web");
        let endpoints = written(&plan, 0)["endpoints"].as_array().unwrap().iter();
        let found: String = endpoints
            .filter_map(|it| it["hints"]["forZones"][0]["name"].as_str())
            .collect();
        assert_eq!(found, hints, "{cpus} {pods}");
        assert_eq!(plan.events.len(), usize::from(hints.is_empty()));
    }
}

#[test]
fn an_exited_or_stopped_pod_is_no_endpoint() {
    for (reason, is_listed) in [
        ("ContainersNotReady", true),
        ("ContainersFailed", false),
        ("ContainersStopped", false),
    ] {
        let (mut service, mut pod) = (service("one", json!({"app": "web"})), pod());
        service["spec"]["publishNotReadyAddresses"] = json!(true);
        pod["status"]["conditions"] =
            json!([{"type": "Ready", "status": "False", "reason": reason}]);
        let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}});
        let world = World::of([service, pod, node]);
        let plan = world.plan(&EndpointSliceController, "services/default/web");
        let endpoint = &written(&plan, 0)["endpoints"][0];
        assert_eq!(endpoint.is_object(), is_listed, "{reason}");
    }
}

#[test]
fn a_service_that_a_finalizer_holds_keeps_its_slices_current() {
    let held = |selector| {
        service("one", selector).set("/metadata/deletionTimestamp", json!("2026-01-01T00:00:00Z"))
    };
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}});
    let (key, selector) = ("services/default/web", json!({"app": "web"}));
    let plan = World::of([service("one", selector.clone()), pod(), node.clone()])
        .plan(&EndpointSliceController, key);
    let slice = written(&plan, 0)
        .clone()
        .set("/metadata/name", json!("web-1"));
    let moved = || pod().set("/status/podIP", json!("10.1.0.6"));
    let world = World::of([held(selector.clone()), moved(), slice, node]);
    assert_eq!(
        world.writes(&EndpointSliceController, key),
        ["update endpointslices.discovery.k8s.io/web-1"]
    );
    assert!(
        World::of([held(selector), moved()])
            .writes(&EndpointSliceController, key)
            .is_empty()
    );
    let manual = World::of([held(json!(null)), endpoints("192.0.2.7")]);
    assert!(
        !manual
            .writes(&MirrorController, "endpoints/default/web")
            .is_empty()
    );
}

fn endpoints(address: &str) -> Value {
    let mut endpoints = object("v1", "Endpoints", "web", json!({}));
    endpoints["subsets"] = json!([{"addresses": [{"ip": address, "targetRef": {"name": "db-0"}}], "notReadyAddresses": [{"ip": "fd00::1"}], "ports": [{"port": 5432}]}]);
    endpoints
}

#[test]
fn endpoints_that_somebody_writes_for_a_service_without_a_selector_are_mirrored() {
    let key = "endpoints/default/web";
    let world = World::of([service("one", json!(null)), endpoints("192.0.2.7")]);
    let plan = world.plan(&MirrorController, key);
    let slices = [written(&plan, 0).clone(), written(&plan, 1).clone()];
    assert_eq!(slices[0]["endpoints"][0]["addresses"], json!(["192.0.2.7"]));
    assert_eq!(slices[0]["endpoints"][0]["conditions"]["ready"], true);
    assert_eq!(slices[0]["endpoints"][0]["targetRef"]["name"], "db-0");
    assert_eq!(slices[1]["addressType"], "IPv6");
    assert_eq!(slices[1]["endpoints"][0]["conditions"]["ready"], false);
    let with = |service: Value, address: &str| {
        World::of(
            [service, endpoints(address)]
                .into_iter()
                .chain(slices.clone()),
        )
    };
    let same = with(service("one", json!(null)), "192.0.2.7");
    assert!(same.writes(&MirrorController, key).is_empty());
    let moved = with(service("one", json!(null)), "192.0.2.8");
    assert_eq!(
        moved.writes(&MirrorController, key)[0],
        "update endpointslices.discovery.k8s.io/web-0-ipv4"
    );
    let selecting = with(service("one", json!({"app": "web"})), "192.0.2.7");
    let writes = selecting.writes(&MirrorController, key);
    assert_eq!(
        writes
            .iter()
            .filter(|write| write.starts_with("delete"))
            .count(),
        2
    );
}

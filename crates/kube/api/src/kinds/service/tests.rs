#![allow(clippy::unwrap_used)]

use crate::kind::{Kind, Part};
use crate::kinds::by_plural;
use crate::kinds::tests::refusals::{Written, causes, errors};
use pontoon_fixtures::Edit as _;
use serde_json::{Value, json};

fn services() -> &'static dyn Kind {
    by_plural("", "v1", "services").unwrap()
}

fn create(spec: Value) -> Written {
    let body = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s", "namespace": "default"}, "spec": spec});
    services().create(body)
}

fn created(spec: Value) -> Value {
    create(spec).unwrap().object
}

fn update(body: Value, stored: &Value) -> Written {
    services().update(body, stored, Part::Main)
}

/// As the allocator leaves it.
fn allocated(spec: Value) -> Value {
    let mut service = created(spec);
    service["spec"]["clusterIP"] = "10.96.0.5".into();
    service["spec"]["clusterIPs"] = json!(["10.96.0.5"]);
    service
}

#[test]
fn a_minimal_service_gets_kubernetes_defaults() {
    let service = created(json!({"selector": {"app": "a"}, "ports": [{"port": 80}]}));
    assert_eq!(
        service["spec"],
        json!({"selector": {"app": "a"}, "ports": [{"port": 80, "protocol": "TCP", "targetPort": 80}],
            "type": "ClusterIP", "sessionAffinity": "None", "internalTrafficPolicy": "Cluster",
            "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack"})
    );
    assert_eq!(service["status"], json!({"loadBalancer": {}}));
}

#[test]
fn a_headless_service_needs_no_ports() {
    let service = created(json!({"clusterIP": "None", "selector": {"app": "a"}}));
    assert_eq!(service["spec"]["clusterIPs"], json!(["None"]));
}

#[test]
fn client_affinity_lasts_three_hours_unless_told_otherwise() {
    let service = created(json!({"sessionAffinity": "ClientIP", "ports": [{"port": 80}]}));
    assert_eq!(
        service["spec"]["sessionAffinityConfig"],
        json!({"clientIP": {"timeoutSeconds": 10800}})
    );
}

#[test]
fn an_update_keeps_the_address_and_cannot_change_it() {
    let service = allocated(json!({"ports": [{"port": 80}]}));
    let mut body = service.clone();
    body["spec"] = json!({"ports": [{"port": 81}]});
    let updated = update(body, &service).unwrap().object;
    assert_eq!(updated["spec"]["clusterIP"], "10.96.0.5");
    assert_eq!(updated["spec"]["clusterIPs"], json!(["10.96.0.5"]));
    let mut body = service.clone();
    body["spec"]["clusterIP"] = "10.96.0.6".into();
    assert_eq!(
        errors(update(body, &service)),
        [r#"spec.clusterIPs[0]: Invalid value: ["10.96.0.6"]: may not change once set"#]
    );
}

#[test]
fn node_ports_are_kept_while_the_type_has_them_and_dropped_after() {
    let mut service = allocated(json!({"type": "NodePort", "ports": [{"port": 80}]}));
    service["spec"]["ports"][0]["nodePort"] = 30080.into();
    let mut body = service.clone();
    body["spec"]["ports"] = json!([{"port": 80}]);
    let updated = update(body.clone(), &service).unwrap().object;
    assert_eq!(updated["spec"]["ports"][0]["nodePort"], 30080);
    body["spec"]["ports"] = service["spec"]["ports"].clone();
    body["spec"]["type"] = "ClusterIP".into();
    let updated = update(body, &service).unwrap().object;
    assert_eq!(updated["spec"]["ports"][0].get("nodePort"), None);
    assert_eq!(updated["spec"].get("externalTrafficPolicy"), None);
}

#[test]
fn becoming_an_external_name_gives_the_address_back() {
    let service = allocated(json!({"ports": [{"port": 80}]}));
    let mut body = service.clone();
    body["spec"]["type"] = "ExternalName".into();
    body["spec"]["externalName"] = "example.com".into();
    let updated = update(body, &service).unwrap().object;
    assert_eq!(updated["spec"].get("clusterIP"), None);
}

/// What is wrong with a service, by kind and field. It has port 80 unless it names its own.
fn mistakes(spec: Value) -> Vec<String> {
    causes(create(json!({"ports": [{"port": 80}]}).with(spec)))
}

#[test]
fn a_service_has_only_what_its_type_has() {
    for (spec, expected) in [
        (
            json!({"loadBalancerClass": "example.com/lb"}),
            "FieldValueForbidden spec.loadBalancerClass",
        ),
        (
            json!({"loadBalancerSourceRanges": ["192.0.2.0/24"]}),
            "FieldValueForbidden spec.LoadBalancerSourceRanges",
        ),
        (
            json!({"type": "LoadBalancer", "loadBalancerSourceRanges": ["192.0.2.1/24"]}),
            "FieldValueInvalid spec.LoadBalancerSourceRanges[0]",
        ),
        (
            json!({"type": "NodePort", "allocateLoadBalancerNodePorts": true}),
            "FieldValueForbidden spec.allocateLoadBalancerNodePorts",
        ),
        (
            json!({"type": "NodePort", "externalTrafficPolicy": "Local", "healthCheckNodePort": 30000}),
            "FieldValueInvalid spec.healthCheckNodePort",
        ),
        (
            json!({"externalTrafficPolicy": "Local"}),
            "FieldValueInvalid spec.externalTrafficPolicy",
        ),
        (
            json!({"externalIPs": ["127.0.0.1"]}),
            "FieldValueInvalid spec.externalIPs[0]",
        ),
        (
            json!({"externalIPs": ["010.0.0.1"]}),
            "FieldValueInvalid spec.externalIPs[0]",
        ),
        (
            json!({"trafficDistribution": "Far"}),
            "FieldValueNotSupported spec.trafficDistribution",
        ),
        (
            json!({"ports": [{"port": 80, "nodePort": 30000}]}),
            "FieldValueForbidden spec.ports[0].nodePort",
        ),
        (
            json!({"type": "NodePort", "ports": [{"name": "a", "port": 80, "nodePort": 30000}, {"name": "b", "port": 81, "nodePort": 30000}]}),
            "FieldValueInvalid spec.ports[1].nodePort",
        ),
        (
            json!({"clusterIPs": ["10.96.0.5"]}),
            "FieldValueInvalid spec.clusterIPs",
        ),
    ] {
        assert_eq!(mistakes(spec.clone()), [expected], "{spec}");
    }
    let shared = json!({"type": "NodePort", "ports": [
        {"name": "a", "port": 53, "nodePort": 30000}, {"name": "b", "port": 53, "protocol": "UDP", "nodePort": 30000}]});
    assert!(mistakes(shared).is_empty());
}

#[test]
fn names_of_services_may_begin_with_a_digit() {
    let body = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "1st", "namespace": "default"},
        "spec": {"ports": [{"port": 80}]}});
    services().create(body).unwrap();
}

#[test]
fn one_family_is_what_a_cluster_with_one_can_give() {
    let families = |spec: Value| {
        let spec = created(spec)["spec"].clone();
        format!(
            "{} {}",
            spec["ipFamilyPolicy"].as_str().unwrap(),
            spec["ipFamilies"]
        )
    };
    for (spec, expected) in [
        (json!({"ports": [{"port": 80}]}), r#"SingleStack ["IPv4"]"#),
        (
            json!({"ports": [{"port": 80}], "ipFamilyPolicy": "PreferDualStack"}),
            r#"PreferDualStack ["IPv4"]"#,
        ),
        (
            json!({"clusterIP": "None", "selector": {"a": "b"}}),
            r#"SingleStack ["IPv4"]"#,
        ),
        (
            json!({"clusterIP": "None"}),
            r#"RequireDualStack ["IPv4","IPv6"]"#,
        ),
        (
            json!({"clusterIP": "None", "ipFamilies": ["IPv6"], "ipFamilyPolicy": "SingleStack"}),
            r#"SingleStack ["IPv6"]"#,
        ),
    ] {
        assert_eq!(families(spec.clone()), expected, "{spec}");
    }
    for (spec, expected) in [
        (
            json!({"ipFamilyPolicy": "RequireDualStack"}),
            "FieldValueInvalid spec.ipFamilyPolicy",
        ),
        (
            json!({"ipFamilies": ["IPv6"]}),
            "FieldValueInvalid spec.ipFamilies[0]",
        ),
        (
            json!({"ipFamilies": ["IPv4", "IPv4"]}),
            "FieldValueDuplicate spec.ipFamilies[1]",
        ),
        (
            json!({"ipFamilyPolicy": "SingleStack", "ipFamilies": ["IPv4", "IPv6"]}),
            "FieldValueInvalid spec.ipFamilyPolicy",
        ),
        (
            json!({"clusterIP": "2001:db8::1"}),
            "FieldValueInvalid spec.clusterIPs[0]",
        ),
        (
            json!({"clusterIP": "here"}),
            "FieldValueInvalid spec.clusterIPs[0]",
        ),
    ] {
        assert_eq!(mistakes(spec.clone()), [expected], "{spec}");
    }
}

#[test]
fn a_rule_that_came_later_does_not_seal_a_stored_service() {
    let mut stored = allocated(json!({"ports": [{"port": 80}]}));
    stored["spec"]["loadBalancerClass"] = "example.com/lb".into();
    stored["spec"]["externalIPs"] = json!(["127.0.0.1"]);
    stored["spec"]["externalTrafficPolicy"] = "Cluster".into();
    stored["spec"]["ipFamilyPolicy"] = "RequireDualStack".into();
    let mut body = stored.clone();
    body["spec"]["ports"][0]["targetPort"] = 8080.into();
    let updated = update(body.clone(), &stored).unwrap().object;
    assert_eq!(updated["spec"]["ports"][0]["targetPort"], 8080);
    body["spec"]["externalIPs"] = json!(["127.0.0.1", "127.0.0.2"]);
    assert_eq!(
        errors(update(body, &stored)),
        [
            r#"spec.externalIPs[1]: Invalid value: "127.0.0.2": may not be in the loopback range (127.0.0.0/8, ::1/128)"#
        ]
    );
}

#[test]
fn a_load_balancer_reports_addresses_or_names() {
    let mut stored = allocated(json!({"type": "LoadBalancer", "ports": [{"port": 80}]}));
    stored["metadata"]["uid"] = "u".into();
    let report = |point: Value| {
        let mut body = stored.clone();
        body["status"]["loadBalancer"] = json!({"ingress": [point]});
        services().update(body, &stored, Part::Status)
    };
    let point = report(json!({"ip": "192.0.2.1"})).unwrap().object;
    assert_eq!(
        point["status"]["loadBalancer"]["ingress"][0]["ipMode"],
        "VIP"
    );
    for (point, field) in [
        (json!({"ip": "here"}), "ip"),
        (json!({"hostname": "192.0.2.1"}), "hostname"),
        (json!({"ip": "192.0.2.1", "ipMode": "Other"}), "ipMode"),
        (json!({"ipMode": "VIP"}), "ipMode"),
    ] {
        let told = errors(report(point));
        let start = format!("status.loadBalancer.ingress[0].{field}: ");
        assert!(told.len() == 1 && told[0].starts_with(&start), "{told:?}");
    }
}

#[test]
fn cells_read_as_kubectl_prints_them() {
    let now = "2026-01-01T01:00:00Z".parse().unwrap();
    let row = |mut service: Value| {
        service["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z".into();
        let cells = services().cells(&service, now);
        cells
            .iter()
            .map(|cell| cell.as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
            .join(" ")
    };
    let service = allocated(
        json!({"selector": {"b": "2", "a": "1"}, "ports": [{"name": "a", "port": 80}, {"name": "b", "port": 53, "protocol": "UDP"}]}),
    );
    let headless = created(json!({"clusterIP": "None"}));
    let external = created(json!({"type": "ExternalName", "externalName": "example.com"}));
    let balanced =
        created(json!({"type": "LoadBalancer", "ports": [{"port": 80, "nodePort": 30080}]}));
    assert_eq!(
        [service, headless, external, balanced].map(row),
        [
            "s ClusterIP 10.96.0.5 <none> 80/TCP,53/UDP 60m a=1,b=2",
            "s ClusterIP None <none> <none> 60m <none>",
            "s ExternalName <none> example.com <none> 60m <none>",
            "s LoadBalancer <none> <pending> 80:30080/TCP 60m <none>",
        ]
    );
}

#[test]
fn a_headless_service_gets_all_ports_in_place_and_can_go_back() {
    let headless = created(json!({"clusterIP": "None", "selector": {"app": "a"}}));
    let mut body = headless.clone();
    body["metadata"]["annotations"] = json!({"pontoon/all-ports": "true"});
    assert!(services().create(body.clone()).is_err());
    let mut stored = update(body, &headless).unwrap().object;
    assert_eq!(stored["spec"]["clusterIP"], Value::Null);
    stored["spec"]["clusterIP"] = json!("10.96.0.5");
    stored["spec"]["clusterIPs"] = json!(["10.96.0.5"]);
    let mut moved = stored.clone();
    moved["spec"]["clusterIP"] = json!("10.96.0.6");
    assert!(update(moved, &stored).is_err());
    let back = update(headless, &stored).unwrap();
    assert_eq!(back.object["spec"]["clusterIP"], "None");
}

#[test]
fn what_nodes_do_not_serve_gets_a_warning() {
    for (mut spec, protocol, field) in [
        (json!({}), "SCTP", Some("spec.ports[0].protocol:")),
        (json!({"clusterIP": "None"}), "SCTP", None),
        (json!({"externalIPs": ["192.0.2.7"]}), "TCP", None),
        (
            json!({"externalIPs": ["2001:db8::7"]}),
            "TCP",
            Some("spec.externalIPs[0]:"),
        ),
        (
            json!({"clusterIP": "None", "externalIPs": ["192.0.2.7"]}),
            "TCP",
            Some("spec.externalIPs"),
        ),
        (
            json!({"loadBalancerIP": "192.0.2.7"}),
            "TCP",
            Some("spec.loadBalancerIP"),
        ),
    ] {
        spec["ports"] = json!([{"port": 80, "protocol": protocol}]);
        let warnings = create(spec.clone()).unwrap().warnings;
        assert_eq!(
            warnings.first().and_then(|it| it.split(' ').next()),
            field,
            "{spec}"
        );
    }
}

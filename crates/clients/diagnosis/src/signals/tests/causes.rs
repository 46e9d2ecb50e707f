//! Causes that take a change of the shop's objects.

use super::{answered, call, down, down_with, lookup, object, pod, shop, survey, survey_of, tally};
use crate::acknowledgement::Acknowledgements;
use crate::finding::Level;
use crate::object::Object;
use crate::survey::Survey;
use crate::tests::answers::FOR_EVER;
use pontoon_fixtures::pvc_volume;
use serde_json::{Value, json};

/// The shop, with one field in the spec of an object.
fn with(name: &str, field: &str, value: Value) -> Vec<Value> {
    let mut all = shop();
    named(&mut all, name)["spec"][field] = value;
    all
}

fn named<'a>(all: &'a mut [Value], name: &str) -> &'a mut Value {
    all.iter_mut()
        .find(|it| it["metadata"]["name"] == name)
        .unwrap()
}

fn slice(service: &str, endpoints: Value) -> Value {
    json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "endpoints": endpoints,
        "metadata": {"namespace": "shop", "name": "slice", "labels": {"kubernetes.io/service-name": service}}})
}

fn level(survey: &Survey, name: &str) -> Option<Level> {
    survey.findings().find(|it| it.subject.name == name)?.level
}

fn strain_level(strain: &Value) -> Option<Level> {
    level(&survey(json!({"containers": [strain]})), "cart-2")
}

#[track_caller]
fn assert_fault(all: &[Value], signals: Value, log: &str, words: &str) {
    let survey = survey_of(all, signals, log);
    assert!(
        survey
            .findings()
            .any(|it| it.is_fault() && it.to_string().contains(words)),
        "{survey}"
    );
}

#[test]
fn a_worker_fails_when_its_log_or_its_settings_show_harm() {
    let mut all = shop();
    named(&mut all, "cart-2")["metadata"]["labels"] = json!({});
    let outside = "a.example.com";
    for (name, line, expected) in [
        ("db", "", Level::Failing),
        ("db", "WARN db failed", Level::Notice),
        ("queue", "ERROR no such table", Level::Notice),
        ("queue", "wget: bad address 'queue'", Level::Failing),
        (outside, "wget: bad address 'a.example.com'", Level::Notice),
        (outside, "ERROR no answer of a.example.com", Level::Failing),
    ] {
        let survey = survey_of(
            &all,
            json!({"lookups": lookup("cart-2", name, 30)}),
            &format!("{line}\n").repeat(3),
        );
        assert_eq!(level(&survey, "cart-2"), Some(expected), "{survey}");
        assert!(survey.to_string().contains(line), "{survey}");
    }
}

#[test]
fn a_bypass_of_dns_is_a_fault_only_with_harm() {
    for (field, value) in [
        ("dnsPolicy", json!("Default")),
        ("hostNetwork", json!(true)),
        (
            "hostAliases",
            json!([{"ip": "192.0.2.1", "hostnames": ["cart"]}]),
        ),
    ] {
        let all = with("front-2", field, value);
        assert_fault(&all, json!({"routes": [down()]}), "", field);
        assert_fault(
            &all,
            json!({}),
            "cannot reach cart\ncannot reach cart",
            field,
        );
        assert!(survey_of(&all, json!({}), "").causes.is_empty());
    }
}

#[test]
fn a_service_without_an_address_explains_its_lookups() {
    for (spec, words) in [
        (json!({"clusterIP": "None"}), "db is headless"),
        (
            json!({"type": "ExternalName", "externalName": "a.example.com"}),
            "ExternalName for a.example.com",
        ),
    ] {
        let mut all = shop();
        all.push(object("v1", "Service", "db", spec));
        let signals = down_with("lookups", lookup("cart-2", "db", 30));
        assert_fault(&all, signals, "", words);
    }
}

#[test]
fn an_egress_policy_is_named() {
    let mut all = with("closed", "policyTypes", json!(["Egress"]));
    named(&mut all, "closed")["spec"]["podSelector"] = json!({});
    for (port, words) in [(80, "closed allows no egress"), (53, "egress to DNS")] {
        let calls = call("EgressPolicy", "10.96.0.2", port);
        assert_fault(&all, down_with("connections", calls), "", words);
    }
}

#[test]
fn a_denial_is_a_fault_if_the_bound_role_is_missing() {
    for (role, expected) in [("reader", Level::Notice), ("raeder", Level::Failing)] {
        let (mut all, version) = (shop(), "rbac.authorization.k8s.io/v1");
        all.push(json!({"apiVersion": version, "kind": "Role", "metadata": pod("reader")}));
        all.push(json!({"apiVersion": version, "kind": "RoleBinding", "metadata": pod("grant"),
            "roleRef": {"kind": "Role", "name": role}, "subjects": [{"kind": "ServiceAccount", "name": "cart"}]}));
        let signals = json!({"denials": [{"namespace": "shop", "serviceAccount": "cart", "pod": pod("cart-2"),
            "verb": "list", "resource": "pods", "tally": tally(30, 0)}]});
        assert_eq!(
            level(&survey_of(&all, signals, ""), "cart-2"),
            Some(expected)
        );
    }
}

#[test]
fn a_claim_is_judged_by_its_space_its_growth_and_its_pods() {
    let mut all = with("cart-2", "volumes", json!([pvc_volume("rows")]));
    all.push(json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": pod("rows"), "spec": {}, "status": {"phase": "Bound"}}));
    for (free, forecast, log, expected) in [
        (0, None, "", Level::Failing),
        (1, None, "", Level::AtRisk),
        (4, None, "ERROR no such table", Level::Notice),
        (4, None, "dd: /v/a: No space left on device", Level::Failing),
        (15, None, "PANIC: No space left on device", Level::Failing),
        (1, None, "No space left on device", Level::Failing),
        (20, Some(600), "", Level::AtRisk),
        (60, Some(600), "", Level::Notice),
    ] {
        let signals = json!({"fileSystems": [{"mount": {"Claim": {"namespace": "shop", "name": "rows"}}, "fullInSeconds": forecast,
            "usedBytes": (100 - free) << 20, "availableBytes": free << 20, "usedInodes": 0, "availableInodes": 0}]});
        let survey = survey_of(&all, signals, log);
        assert_eq!(level(&survey, "rows"), Some(expected), "{survey}");
    }
}

#[test]
fn memory_is_at_risk_when_it_is_high_and_soon_full() {
    for (used, seconds, expected) in [
        (80, 600, Some(Level::AtRisk)),
        (30, 600, Some(Level::Notice)),
        (80, 9000, None),
    ] {
        let strain = json!({"pod": pod("cart-2"), "container": "main", "memoryPercent": used, "memoryFullInSeconds": seconds});
        assert_eq!(strain_level(&strain), expected);
    }
}

#[test]
fn throttling_is_a_risk_when_it_is_constant_and_lasts() {
    for (share, seconds, expected) in [
        (100, 900, Level::AtRisk),
        (100, 80, Level::Notice),
        (60, 900, Level::Notice),
    ] {
        let strain = json!({"pod": pod("cart-2"), "container": "main", "throttledPercent": share, "throttledSeconds": seconds});
        assert_eq!(strain_level(&strain), Some(expected));
    }
}

#[test]
fn a_stray_success_does_not_acquit_the_cause() {
    let mut route = down();
    route["successes"] = tally(500, 8);
    let signals = json!({"routes": [route], "lookups": lookup("cart-2", "db", 30)});
    assert_eq!(level(&survey(signals), "cart-2"), Some(Level::Failing));
}

#[test]
fn an_empty_service_fails_once_it_is_called() {
    let mut all = with("cart", "selector", json!({}));
    all.push(slice("front", json!([{"addresses": ["10.0.1.1"]}])));
    for (calls, expected) in [
        (json!([]), Level::Notice),
        (call("Refused", "10.96.0.2", 80), Level::Failing),
    ] {
        assert_eq!(
            level(&survey_of(&all, json!({"connections": calls}), ""), "cart"),
            Some(expected)
        );
    }
}

#[test]
fn the_setting_that_fits_a_failure_is_named() {
    let calls = |address| down_with("connections", call("Unanswered", address, 80));
    let mut all = with("cart", "internalTrafficPolicy", json!("Local"));
    named(&mut all, "front-2")["spec"]["nodeName"] = json!("two");
    assert_fault(&all, calls("10.96.0.2"), "", "caller's node two");
    all = with("cart", "selector", json!({}));
    all.push(slice("cart", json!([{"addresses": ["192.0.2.1"]}])));
    assert_fault(&all, calls("192.0.2.1"), "", "They are 192.0.2.1");
    all = with(
        "cart-1",
        "containers",
        json!([{"name": "main", "securityContext": {"readOnlyRootFilesystem": true}}]),
    );
    assert_fault(
        &all,
        json!({"routes": [down()]}),
        "open /a: read-only file system",
        "readOnlyRootFilesystem",
    );
}

#[test]
fn a_failure_that_comes_from_the_lack_of_ipv6_says_so() {
    let (failing, words) = (
        json!({"routes": [down()]}),
        "2001:db8::7 is an IPv6 address",
    );
    let line = "ERROR dial tcp [2001:db8::7]:443: connect: network is unreachable";
    assert_fault(&shop(), failing, line, words);
    let mut all = with("cart", "selector", json!({}));
    all.push(slice("cart", json!([{"addresses": ["2001:db8::7"]}])));
    let calls = down_with("connections", call("Refused", "10.96.0.2", 80));
    assert_fault(&all, calls, "", words);
}

#[test]
fn a_connection_between_address_families_names_them() {
    let mut all = with("cart-1", "nodeName", json!("two"));
    for (name, address) in [("one", "2001:db8::1"), ("two", "192.0.2.2")] {
        all.push(json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": {
            "addresses": [{"type": "InternalIP", "address": address}],
            "conditions": [{"type": "Ready", "status": "True"},
                {"type": "PodsUnreachable", "status": "True", "reason": "AddressFamiliesDiffer"}]}}));
    }
    for (callee, address, crosses) in [("cart-1", "10.0.2.1", true), ("cart-2", "10.0.2.2", false)]
    {
        let mut calls = call("Unanswered", address, 80);
        calls[0]["to"] = pod(callee);
        let survey = survey_of(&all, down_with("connections", calls), "");
        let is_named = survey
            .findings()
            .any(|it| it.to_string().contains("different address families"));
        assert_eq!(is_named, crosses, "{survey}");
    }
}

#[test]
fn a_route_that_never_worked_differs_from_a_scanned_or_guarded_one() {
    for (created, status, expected) in [
        ("02:51", "404", Level::Failing),
        ("01:00", "404", Level::Notice),
        ("02:51", "403", Level::Notice),
    ] {
        let (mut all, mut route) = (shop(), down());
        named(&mut all, "site")["metadata"]["creationTimestamp"] =
            json!(format!("2026-01-02T{created}:00Z"));
        route["errors"] = json!({});
        route["successes"] = json!({});
        route["statuses"] = json!({status: 30});
        let survey = survey_of(&all, json!({"routes": [route]}), "");
        assert_eq!(level(&survey, "site"), Some(expected));
        let effect = (expected == Level::Failing).then_some(expected);
        assert_eq!(level(&survey, "front"), effect, "{survey}");
        assert_eq!(level(&survey, "cart"), None);
    }
}

#[test]
fn the_service_of_a_failing_route_is_its_effect() {
    let survey = survey(json!({"routes": [down()]}));
    assert_eq!(level(&survey, "front"), Some(Level::Failing), "{survey}");
    assert_eq!(level(&survey, "cart"), None);
    assert_eq!(
        Vec::from_iter(survey.faults().map(|it| it.state.code())),
        ["RouteDown"]
    );
}

#[test]
fn a_replaced_pod_is_no_good_peer() {
    let mut route = down();
    let endpoint =
        |address: &str, errors: u64| json!({"address": address, "requests": 7, "errors": errors});
    route["endpoints"] = json!([
        endpoint("10.0.1.1", 7),
        endpoint("10.0.1.2", 7),
        endpoint("10.0.1.9", 0)
    ]);
    super::assert_cause(json!({"routes": [route]}), "site", &[]);
}

#[test]
fn a_second_outage_has_its_cause_and_its_own_date() {
    let twice = |total: u64| json!({"recent": 15, "total": total, "firstAgo": 400, "lastAgo": 0});
    let (mut route, mut lookups) = (down(), lookup("cart-2", "db", 30));
    route["errors"] = twice(45);
    lookups[0]["tally"] = twice(80);
    let survey = survey(json!({"routes": [route], "lookups": lookups}));
    let faults = Vec::from_iter(
        survey
            .faults()
            .map(|it| (it.subject.name.as_str(), it.since)),
    );
    assert_eq!(
        faults,
        [(
            "cart-2",
            "2026-01-02T02:59:28Z".parse::<jiff::Timestamp>().ok()
        )]
    );
}

#[test]
fn a_pause_between_errors_is_a_notice() {
    for (last, expected) in [(35, Some(Level::Notice)), (130, None)] {
        let mut route = down();
        route["successes"] = tally(500, 0);
        route["errors"] = tally(200, last);
        assert_eq!(level(&survey(json!({"routes": [route]})), "site"), expected);
    }
}

#[test]
fn a_refusal_that_has_ended_is_not_quoted() {
    let mut calls = call("Refused", "10.96.0.2", 80);
    calls[0]["from"] = pod("front-1");
    calls[0]["tally"] = tally(100, 90);
    let survey = survey_of(
        &shop(),
        down_with("connections", calls),
        "ERROR Connection refused",
    );
    let quotes = survey.causes[0]
        .0
        .evidence
        .iter()
        .filter(|it| it.code() == "BackendLogs");
    assert_eq!(quotes.count(), 1, "{survey}");
}

#[test]
fn a_blocked_gateway_is_called_so() {
    let mut all = shop();
    all.push(json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "one"}, "spec": {"podCIDR": "10.0.2.0/24"},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]}}));
    for (source, words) in [
        ("10.0.2.255", "from the gateway"),
        ("10.0.9.255", "from 10.0.9.255"),
    ] {
        let calls = json!([{"source": source, "to": pod("cart-2"), "destination": "10.0.2.2", "port": 80,
            "protocol": "TCP", "failure": "IngressPolicy", "tally": tally(30, 0)}]);
        let survey = survey_of(&all, json!({"connections": calls}), "");
        assert!(survey.to_string().contains(words), "{survey}");
    }
}

#[test]
fn an_old_server_is_reported_as_not_checked() {
    assert!(
        survey(Value::Null)
            .unchecked
            .iter()
            .any(|it| it.why.code() == "ServerTooOld")
    );
}

#[test]
fn a_lost_node_names_a_site_that_nobody_visits() {
    let mut all = shop();
    all.push(slice("front", json!([{"addresses": ["10.0.1.1"]}])));
    all.push(
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "one"}, "spec": {},
        "status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}),
    );
    for name in ["front-1", "front-2"] {
        named(&mut all, name)["status"]["conditions"][0]["status"] = json!("False");
    }
    let survey = survey_of(&all, json!({}), "");
    let node = survey.faults().find(|it| it.subject.name == "one").unwrap();
    assert_eq!(node.sites, ["shop.test"], "{survey}");
}

#[test]
fn a_quiet_site_fails_when_all_its_requests_do() {
    let rare = |total: u32, first: u32, last: u32| json!({"recent": u32::from(last < 60), "total": total, "firstAgo": first, "lastAgo": last});
    for (case, errors, successes, requests, is_fault) in [
        ("once busy", rare(92, 700, 39), json!({}), 92, true),
        ("third error", rare(3, 85, 5), rare(9, 500, 125), 12, true),
        ("very rare", rare(3, 530, 170), json!({}), 3, true),
        ("restart", rare(3, 80, 70), json!({}), 3, false),
        ("strays", rare(3, 400, 5), rare(1, 90, 90), 4, false),
        ("scanner", rare(3, 400, 5), json!({}), 40, false),
    ] {
        let mut route = down();
        (route["errors"], route["successes"]) = (errors, successes);
        (route["requests"], route["statuses"]) = (rare(requests, 700, 5), json!({}));
        let survey = survey(json!({"routes": [route]}));
        for name in ["site", "front"] {
            assert_eq!(
                level(&survey, name) == Some(Level::Failing),
                is_fault,
                "{case}: {survey}"
            );
        }
    }
}

#[test]
fn a_ready_pod_shows_the_errors_that_it_answers() {
    let (mut all, mut route) = (shop(), down());
    route["endpoints"] = json!([{"address": "10.0.1.1", "requests": 15, "errors": 15}]);
    for (name, fails) in [("front-1", true), ("front-2", false), ("cart-1", false)] {
        let pod = Object::from(&*named(&mut all, name));
        let signals = json!({"routes": [route]});
        let found = answered(&all, signals, "", |it, now| it.diagnose(&pod, now));
        assert_eq!(found.state.code() == "FailsRequests", fails, "{found}");
    }
}

#[test]
fn a_backend_has_its_own_sites_and_its_own_acknowledgement() {
    let rule = |name: &str| json!({"host": format!("{name}.test"), "http": {"paths": [{"pathType": "Prefix", "backend": {"service": {"name": name}}}]}});
    let mut all = shop();
    named(&mut all, "site")["spec"] = json!({"rules": [rule("front"), rule("cart")]});
    let site = |routes: Value| {
        survey_of(&all, json!({"routes": routes}), "")
            .causes
            .remove(0)
            .0
    };
    let (known, mut records) = (site(json!([down()])), Acknowledgements::default());
    assert_eq!(known.sites, ["front.test"]);
    records.add(&known, &[], &FOR_EVER);
    assert!(records.covering(&known).is_some());
    let mut other = down();
    other["service"] = json!("shop/cart");
    assert!(records.covering(&site(json!([other]))).is_none());
    (other["errors"], other["statuses"]) = (json!({}), json!({"404": 15}));
    let both = site(json!([down(), other]));
    assert_eq!(both.sites, ["cart.test", "front.test"]);
    assert!(records.covering(&both).is_none());
    records.add(&both, &[], &FOR_EVER);
    assert!(records.covering(&both).is_some() && records.covering(&known).is_some());
}

#[test]
fn a_backend_whose_rule_was_removed_names_no_other_site() {
    let paths = json!([{"pathType": "Prefix", "backend": {"service": {"name": "cart"}}}]);
    let (mut all, mut route) = (shop(), down());
    named(&mut all, "site")["spec"] =
        json!({"rules": [{"host": "cart.test", "http": {"paths": paths}}]});
    (route["errors"], route["statuses"]) = (json!({}), json!({"404": 15}));
    let found = survey_of(&all, json!({"routes": [route]}), "");
    assert!(found.causes[0].0.sites.is_empty(), "{found}");
}

#[test]
fn a_pod_that_alone_answers_with_4xx_is_at_fault() {
    for (own, peer, is_fault) in [
        ([20, 20], 1, true),
        ([20, 20], 15, false),
        ([9, 9], 0, false),
    ] {
        let mut route = down();
        (route["errors"], route["successes"]) = (json!({}), tally(500, 0));
        route["statuses"] = json!({"404": own[0] + peer});
        route["endpoints"] = json!([
            {"address": "10.0.1.1", "requests": 20, "errors": 0, "rejections": peer},
            {"address": "10.0.1.2", "requests": own[1], "errors": 0, "rejections": own[0]},
        ]);
        let survey = survey(json!({"routes": [route]}));
        let faults = Vec::from_iter(survey.faults().map(|it| it.subject.name.as_str()));
        assert_eq!(
            faults,
            Vec::from_iter(is_fault.then_some("front-2")),
            "{survey}"
        );
    }
}

#[test]
fn a_binding_that_was_copied_from_another_namespace_is_named() {
    let mut all = shop();
    let mut binding = object(
        "rbac.authorization.k8s.io/v1",
        "RoleBinding",
        "reader",
        json!(null),
    );
    binding["roleRef"] =
        json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "reader"});
    binding["subjects"] =
        json!([{"kind": "ServiceAccount", "name": "cart", "namespace": "staging"}]);
    all.push(binding);
    let denial = json!({"namespace": "shop", "serviceAccount": "cart", "pod": pod("cart-2"), "verb": "list",
        "resource": "pods", "tally": tally(30, 0)});
    let signals = down_with("denials", json!([denial]));
    assert_fault(&all, signals, "", "but in namespace staging");
}

#[test]
fn a_service_for_a_role_that_no_pod_has_fails_only_when_it_is_called() {
    let mut all = with(
        "cart",
        "selector",
        json!({"app": "cart", "role": "primary"}),
    );
    named(&mut all, "cart-1")["metadata"]["labels"]["role"] = json!("primary");
    all.push(slice("cart", json!([{"addresses": ["10.0.2.1"]}])));
    let replica = json!({"app": "cart", "role": "replica"});
    for (selector, calls, expected) in [
        (&replica, json!([]), Level::Notice),
        (&replica, call("Refused", "10.96.0.9", 80), Level::Failing),
        (&json!({"app": "crat"}), json!([]), Level::Failing),
    ] {
        let spec = json!({"selector": selector, "clusterIP": "10.96.0.9", "ports": [{"port": 80}]});
        let all = [all.clone(), vec![object("v1", "Service", "cart-ro", spec)]].concat();
        let survey = survey_of(&all, json!({"connections": calls}), "");
        assert_eq!(level(&survey, "cart-ro"), Some(expected), "{survey}");
    }
}

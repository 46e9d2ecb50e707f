#![allow(clippy::unwrap_used)]
mod causes;

use super::outage;
use crate::{
    Query,
    finding::Level,
    snapshot::{Answer, Snapshot},
    survey::Survey,
    tests::answers::{matching, resolve},
    wording::Unavailable,
};
use pontoon_fixtures::{Edit as _, owner, typed};
use serde_json::{Value, json};

/// One event every two seconds, between two ages.
fn tally(first: u32, last: u32) -> Value {
    let recent = first.min(60).saturating_sub(last) / 2;
    json!({"recent": recent, "total": (first - last) / 2, "firstAgo": first, "lastAgo": last})
}

fn down() -> Value {
    json!({"kind": "Ingress", "namespace": "shop", "name": "site", "service": "shop/front", "statuses": {"500": 15},
        "requests": tally(500, 0), "successes": tally(500, 32), "errors": tally(30, 0)})
}

/// The signals of a site that is down, with more of another sort.
fn down_with(sort: &str, more: Value) -> Value {
    json!({"routes": [down()], sort: more})
}

fn lookup(caller: &str, name: &str, first: u32) -> Value {
    json!([{"pod": pod(caller), "name": name, "tally": tally(first, 0)}])
}

fn call(failure: &str, destination: &str, port: u16) -> Value {
    json!([{"source": "10.0.1.2", "from": pod("front-2"), "destination": destination, "port": port,
        "protocol": "TCP", "failure": failure, "tally": tally(30, 0)}])
}

fn pod(name: &str) -> Value {
    json!({"namespace": "shop", "name": name, "uid": name})
}

fn object(version: &str, kind: &str, name: &str, spec: Value) -> Value {
    json!({"apiVersion": version, "kind": kind, "metadata": pod(name), "spec": spec})
}

/// Ingress `site` leads to `front`, which calls `cart`, which calls `db`. There is no `db`.
fn shop() -> Vec<Value> {
    let backend = json!({"service": {"name": "front", "port": {"number": 80}}});
    let ingress = json!({"defaultBackend": backend, "rules": [{"host": "shop.test"}]});
    let policy = json!({"podSelector": {"matchLabels": {"app": "cart"}}, "policyTypes": ["Ingress"],
        "ingress": [{"from": [{"podSelector": {"matchLabels": {"tier": "backend"}}}]}]});
    let mut all = vec![
        object("networking.k8s.io/v1", "Ingress", "site", ingress),
        object("networking.k8s.io/v1", "NetworkPolicy", "closed", policy),
    ];
    for (net, app, backend) in [(1, "front", "cart"), (2, "cart", "db")] {
        let spec = json!({"selector": {"app": app}, "clusterIP": format!("10.96.0.{net}"), "ports": [{"port": 80}]});
        all.push(object("v1", "Service", app, spec));
        for at in 1..=2 {
            let env =
                json!([{"name": "BACKEND", "value": format!("http://ann:hunter2@{backend}/")}]);
            let spec = json!({"nodeName": "one", "containers": [{"name": "main", "env": env}]});
            let mut it = object("v1", "Pod", &format!("{app}-{at}"), spec);
            it["metadata"]["labels"] = json!({"app": app});
            it["metadata"]["ownerReferences"] = owner("ReplicaSet", app);
            it["status"] = json!({"phase": "Running", "podIP": format!("10.0.{net}.{at}"), "startTime": "2026-01-02T02:30:00Z",
                "conditions": [{"type": "Ready", "status": "True"}],
                "containerStatuses": [{"name": "main", "ready": true, "state": {"running": {}}, "lastState": {"terminated": {"exitCode": 1}}}]});
            all.push(it);
        }
    }
    all
}

/// Only the shop's kinds may be read, so that no other rule finds a fault.
fn survey(signals: Value) -> Survey {
    survey_of(&shop(), signals, "ERROR no such table\nGET /\n")
}

fn survey_of(all: &[Value], signals: Value, log: &str) -> Survey {
    answered(all, signals, log, |it, now| it.survey("shop", now))
}

fn answered<T>(
    all: &[Value],
    signals: Value,
    log: &str,
    ask: impl Fn(&Snapshot, jiff::Timestamp) -> Result<T, Vec<Query>>,
) -> T {
    let ask = |known: &Snapshot| ask(known, "2026-01-02T03:00:00Z".parse().unwrap());
    resolve(Snapshot::with_signals(), ask, |query| match query {
        Query::Signals { .. } => Answer::Signals(typed(signals.clone())),
        Query::List { kind, .. } if all.iter().any(|it| it["kind"] == *kind) => {
            Answer::Objects(matching(all, query))
        }
        Query::Log { .. } => Answer::Log(log.into()),
        _ => Answer::Unavailable(Unavailable::Forbidden),
    })
}

#[track_caller]
fn assert_cause(signals: Value, name: &str, parts: &[&str]) {
    let survey = survey(signals);
    let roots = Vec::from_iter(survey.causes.iter().map(|it| it.0.subject.name.as_str()));
    assert_eq!(roots, [name], "{survey}");
    let text = survey.causes[0].0.to_string();
    assert!(
        parts.iter().all(|it| text.contains(it)) && !text.contains("hunter2"),
        "{text}"
    );
}

#[test]
fn slowness_is_not_dated_by_an_earlier_outage() {
    let mut route = down();
    (route["errors"], route["successes"]) = (tally(440, 240), tally(500, 0));
    route["slow"] = json!({"recent": 30, "total": 150, "firstAgo": 440, "lastAgo": 0});
    let found = outage::of(&typed(route));
    assert_eq!(found.unwrap().began_ago, 100);
}

#[test]
fn a_route_depends_on_what_its_pods_start_after() {
    let mut all = shop();
    for it in &mut all {
        if it["metadata"]["labels"]["app"] == "front" {
            it["spec"]["containers"] = json!([{"name": "main"}]);
            it["metadata"]["annotations"] = json!({"pontoon/start-after": "deployment/cart"});
        }
    }
    let survey = survey_of(&all, json!({"routes": [down()]}), "");
    let mut involved = survey.findings().flat_map(|it| &it.involved);
    assert!(involved.any(|it| it.name == "cart"), "{survey}");
}

#[test]
fn a_route_fails_only_when_its_visitors_do() {
    let late = json!({"recent": 3, "total": 3, "firstAgo": 26, "lastAgo": 18});
    let (all, fails, notice) = (tally(500, 0), Some(Level::Failing), Some(Level::Notice));
    // The fields replace those of a route that is down.
    let calm = json!({"errors": {}, "successes": all});
    let recovered = json!({"errors": tally(50, 20), "successes": all});
    let abandoned = json!({"successes": all, "statuses": {"499": 15}});
    let not_found = |count: u32| json!({"errors": {}, "statuses": {"404": count}});
    let scanned = calm.clone().set("/statuses/404", 15);
    let polled = calm
        .clone()
        .with(json!({"slow": all, "latencyMillis": 9000}));
    let slow =
        calm.with(json!({"slow": tally(70, 0), "latencyMillis": 3000, "usualLatencyMillis": 9}));
    for (case, changes, level) in [
        ("down", json!({}), fails),
        ("rare visitor, late report", json!({"errors": late}), fails),
        ("stray", json!({"errors": tally(2, 0)}), None),
        ("recovered", recovered, None),
        ("share", json!({"successes": all}), fails),
        ("abandoned polls", abandoned, notice),
        ("turned to 404", not_found(15), fails),
        ("scanner alone", not_found(900), notice),
        ("scanner among visitors", scanned, None),
        ("long polls", polled, notice),
        ("became slow", slow, fails),
    ] {
        let mut route = down();
        for (name, value) in changes.as_object().unwrap() {
            route[name] = value.clone();
        }
        assert_eq!(
            outage::of(&typed(route)).map(|it| it.level),
            level,
            "{case}"
        );
    }
}

#[test]
fn what_the_gateway_answers_itself_is_judged_by_the_successes_of_its_route() {
    let (all, earlier) = (tally(500, 0), tally(500, 90));
    let few = json!({"recent": 2, "total": 53, "firstAgo": 190, "lastAgo": 3});
    let flood = json!({"recent": 900, "total": 6000, "firstAgo": 400, "lastAgo": 0});
    for (case, status, own, served, is_fault) in [
        ("errors go on", 500, tally(90, 0), &all, true),
        ("errors have ended", 500, tally(120, 30), &all, false),
        ("ended a while ago", 500, tally(170, 80), &all, false),
        ("locked out", 403, tally(88, 0), &earlier, true),
        ("tight limit", 429, tally(88, 0), &few, true),
        ("scanner", 403, tally(88, 0), &all, false),
        ("limited flood", 429, flood, &all, false),
    ] {
        let (mut refused, mut passed) = (down(), down());
        refused["service"] = json!("");
        refused["statuses"] = json!({});
        refused["statuses"][format!("{status}")] = own["recent"].clone();
        refused["successes"] = json!({});
        refused["errors"] = if status == 500 {
            own.clone()
        } else {
            json!({})
        };
        refused["requests"] = own;
        (passed["errors"], passed["statuses"]) = (json!({}), json!({}));
        (passed["requests"], passed["successes"]) = (served.clone(), served.clone());
        let found = survey(json!({"routes": [refused, passed]}));
        assert_eq!(!found.causes.is_empty(), is_fault, "{case}: {found}");
        if status == 429 && is_fault {
            let text = found.causes[0].0.to_string();
            assert!(text.contains("got status 503 or 429"), "{text}");
        }
    }
}

#[test]
fn a_lookup_is_the_cause_only_if_the_site_has_failed_since() {
    let lookups = |age| lookup("cart-2", "db", age);
    let (recent, old) = (lookups(30), lookups(400));
    let parts = ["Service db does not exist", "BACKEND"];
    assert_cause(down_with("lookups", recent), "cart-2", &parts);
    assert_cause(down_with("lookups", old), "site", &["no such table"]);
    let calm = survey(json!({"lookups": lookups(30)}));
    assert!(
        calm.causes.is_empty() && calm.notices.iter().any(|it| it.subject.name == "cart-2"),
        "{calm}"
    );
    let typo = down_with("lookups", lookup("front-1", "crat", 30));
    assert_cause(typo, "front-1", &["Service cart has a similar name"]);
}

#[test]
fn a_failed_connection_names_the_policy_or_the_port() {
    for (failure, port, parts) in [
        ("IngressPolicy", 80, ["shop/closed", "tier=backend"]),
        ("Refused", 81, ["no port 81/TCP", "BACKEND"]),
    ] {
        let calls = call(failure, "10.96.0.2", port);
        assert_cause(down_with("connections", calls.clone()), "front-2", &parts);
        assert!(survey(json!({"connections": calls})).causes.is_empty());
    }
}

#[test]
fn a_route_depends_on_its_missing_service() {
    let mut all = shop();
    all.retain(|it| it["metadata"]["name"] != "front");
    let survey = survey_of(&all, json!({"routes": [down()]}), "");
    let site = survey.findings().find(|it| it.subject.name == "site");
    let missing = crate::Subject::new("Service", "shop", "front");
    assert!(site.unwrap().involved.contains(&missing), "{survey}");
}

#[test]
fn a_deleted_route_is_a_fault_of_its_service_only_while_it_has_worked_lately() {
    let (worked, missed) = (|| tally(500, 32), || json!({"404": 15}));
    for (name, successes, statuses, level) in [
        ("old", worked(), missed(), Some(Level::Failing)),
        ("old", json!({}), missed(), Some(Level::Notice)),
        ("old", worked(), json!({}), None),
        ("site", worked(), missed(), None),
    ] {
        let mut route = down();
        (route["name"], route["errors"]) = (json!(name), json!({}));
        (route["successes"], route["statuses"]) = (successes, statuses);
        let survey = survey(json!({"routes": [route]}));
        let found = survey
            .findings()
            .find(|it| it.state.code() == "RouteDeleted");
        assert_eq!(found.and_then(|it| it.level), level, "{survey}");
        let is_site_failing = survey
            .findings()
            .any(|it| it.subject.name == "site" && it.is_fault());
        assert_eq!(is_site_failing, name == "site", "{survey}");
        let gone = crate::Subject::new("Ingress", "shop", "old");
        assert!(found.is_none_or(|it| it.involved.contains(&gone)));
    }
}

#[test]
fn one_bad_pod_is_named_among_good_ones() {
    let mut route = down();
    route["successes"] = tally(500, 0);
    route["endpoints"] = json!([{"address": "10.0.1.1", "requests": 15, "errors": 0}, {"address": "10.0.1.2", "requests": 15, "errors": 15}]);
    assert_cause(
        json!({"routes": [route]}),
        "front-2",
        &["15 of 15", "no such table"],
    );
}

#[test]
fn strain_is_a_fault_when_it_repeats_or_leaves_no_space() {
    let strain = |field: &str, value: Value| json!({"containers": [{"pod": pod("cart-2"), "container": "main", field: value}]});
    let disk = |used: u64, inodes: u64| {
        json!({"fileSystems": [{"mount": {"Pod": {"pod": pod("cart-2"), "volume": "tmp"}},
        "usedBytes": used, "availableBytes": 100 - used, "usedInodes": inodes, "availableInodes": 100 - inodes}]})
    };
    let restarts = strain("restartsAgo", json!([480, 1140]));
    for (signals, parts) in [
        (restarts, &["keeps restarting"][..]),
        (strain("oomKillsAgo", json!([120])), &["OOM", "top pods"]),
        (disk(100, 1), &["is full"]),
        (disk(1, 100), &["inodes"]),
    ] {
        assert_cause(signals, "cart-2", parts);
    }
    for calm in [
        strain("restartsAgo", json!([480, 1790])),
        strain("throttledSeconds", json!(500)),
        disk(85, 1),
    ] {
        assert!(survey(calm.clone()).causes.is_empty(), "{calm}");
    }
}

#[test]
fn a_gap_is_reported_as_not_checked() {
    let unchecked = survey(json!({"gaps": [{"Node": "one"}]})).unchecked;
    assert!(unchecked.iter().any(|it| it.what.code() == "NodeSignals"));
}

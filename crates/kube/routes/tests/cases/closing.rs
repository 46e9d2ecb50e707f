//! Whatever keeps a guarded path from being served, no open rule gets its requests, and the hosts
//! of other namespaces stay open. The table is read as a node of the first release reads it.

use crate::objects::Objects;
use pontoon_routes::{Compiled, Entry, Filter, Rule, Site, Text};
use proptest::{prelude::*, sample::select, test_runner::RngSeed};
use serde_json::{Value, json};

/// Each covers `shop.x.test`.
const HOSTS: [&str; 3] = ["shop.x.test", "*.x.test", ""];
const OTHERS_HOST: &str = "other.x.test";

#[derive(Debug, Clone, Copy)]
enum Fault {
    None,
    LongAllowlist,
    ManyPaths(usize),
    Expression(&'static str),
    WrongRewrite,
    MissingSecret,
    LoneCanary,
    Route,
    RouteExpression,
    LargeRoute,
}

const FAULTS: [Fault; 12] = [
    Fault::None,
    Fault::LongAllowlist,
    Fault::ManyPaths(1_001),
    Fault::ManyPaths(1_600),
    Fault::Expression("/ADMINS?(?!x)"),
    Fault::Expression("/x(?!y)|/admin"),
    Fault::WrongRewrite,
    Fault::MissingSecret,
    Fault::LoneCanary,
    Fault::Route,
    Fault::RouteExpression,
    Fault::LargeRoute,
];

fn ingress(hosts: &[&str], paths: &[String], annotations: &Value) -> Value {
    let backend = json!({"service": {"name": "a"}});
    let paths = Value::from_iter(
        paths
            .iter()
            .map(|it| json!({"path": it, "backend": backend})),
    );
    let rules = hosts
        .iter()
        .map(|it| json!({"host": it, "http": {"paths": paths}}));
    json!({"rules": Value::from_iter(rules), "metadata": {"annotations": annotations}})
}

fn route(hosts: &[&str], rules: &[Value]) -> Value {
    let hosts = if hosts.contains(&"") {
        &hosts[..0]
    } else {
        hosts
    };
    json!({"parentRefs": [{"namespace": "edge", "name": "g"}], "hostnames": hosts, "rules": rules})
}

fn open_route(host: &str) -> Value {
    route(&[host], &[json!({"backendRefs": [{"name": "a"}]})])
}

/// With 64 KiB, it takes all that one object may have.
fn large_rule(header_bytes: usize) -> Value {
    let headers = json!({"add": [{"name": "a", "value": "x".repeat(header_bytes)}]});
    let filter = json!({"type": "RequestHeaderModifier", "requestHeaderModifier": headers});
    json!({"matches": vec![json!({"path": {"value": "/large"}}); 33], "filters": [filter]})
}

/// The kind and the spec of an object that guards `/admin`.
fn guarded(fault: Fault, hosts: &[&str]) -> (&'static str, Value) {
    let mut annotations = json!({"nginx/allowlist-source-range": "10.0.0.0/8"});
    let (mut path, mut before) = ("/admin", 0);
    let rule = |kind: &str, value: &str| json!({"matches": [{"path": {"type": kind, "value": value}}], "filters": [{"type": "ExternalAuth"}]});
    let routed = |rules: &[Value]| ("HTTPRoute", route(hosts, rules));
    match fault {
        Fault::None => {}
        Fault::LongAllowlist => {
            annotations["nginx/allowlist-source-range"] = json!("10.100.100.0/24,".repeat(2_000));
            before = 64;
        }
        Fault::ManyPaths(count) => before = count,
        Fault::Expression(pattern) => {
            (annotations["nginx/use-regex"], path) = (json!("true"), pattern)
        }
        Fault::WrongRewrite => {
            (annotations["nginx/rewrite-target"], path) = (json!("/$odd"), "/admin(.*)")
        }
        Fault::MissingSecret => {
            annotations = json!({"nginx/auth-type": "basic", "nginx/auth-secret": "absent"})
        }
        Fault::LoneCanary => annotations["nginx/canary"] = json!("true"),
        Fault::Route => return routed(&[rule("PathPrefix", path)]),
        Fault::RouteExpression => return routed(&[rule("RegularExpression", "/admin(?!x)")]),
        Fault::LargeRoute => return routed(&[large_rule(64 << 10), rule("PathPrefix", path)]),
    }
    let paths = Vec::from_iter(
        (0..before)
            .map(|n| format!("/p{n}"))
            .chain([path.to_owned()]),
    );
    ("Ingress", ingress(hosts, &paths, &annotations))
}

fn cluster() -> Objects {
    let mut objects = Objects::default();
    objects.set_upgraded(true);
    objects.write(
        "GatewayClass",
        "c",
        json!({"controllerName": pontoon_routes::CONTROLLER}),
    );
    let all = json!({"namespaces": {"from": "All"}});
    let listener = json!({"name": "l", "port": 80, "protocol": "HTTP", "allowedRoutes": all});
    objects.write(
        "Gateway",
        "edge/g",
        json!({"gatewayClassName": "c", "listeners": [listener]}),
    );
    objects
}

fn is_open(compiled: &Compiled, host: &str, path: &str) -> bool {
    let patterns = [host, "*.x.test", ""];
    let site = patterns
        .iter()
        .find_map(|it| compiled.entries.get(&format!("site//80/{it}")));
    let Some(Entry::Site(Site { hosts, .. })) = site else {
        return false;
    };
    let matches = |rule: &&Rule| match &rule.matches.path {
        None => true,
        Some(Text::Exact(text)) => text == path,
        Some(Text::Segments(text) | Text::Prefix(text)) => path.starts_with(text.as_str()),
        Some(Text::Regex(text)) => regex::Regex::new(text).unwrap().is_match(path),
    };
    let rule = patterns
        .iter()
        .filter_map(|it| hosts.get(*it))
        .flatten()
        .find(matches);
    rule.is_some_and(|it| {
        !matches!(
            it.filters.first(),
            Some(Filter::AllowSources(_) | Filter::Respond(_))
        )
    })
}

fn check(faults: &[Fault], guarded_host: usize, open_host: usize, open_is_route: bool) {
    let mut objects = cluster();
    let grant = json!({"metadata": {"annotations": {"pontoon/hosts": "_"}}});
    for namespace in ["default", "edge"] {
        objects.write("Namespace", namespace, grant.clone());
    }
    objects.write("HTTPRoute", "far/r", open_route(OTHERS_HOST));
    objects.keep_records();
    // A more specific host takes precedence also over a rule that is served.
    let host = HOSTS[open_host.max(guarded_host)];
    if open_is_route {
        objects.write("HTTPRoute", "open", open_route(host));
    } else {
        objects.write(
            "Ingress",
            "open",
            ingress(&[host], &["/".to_owned()], &json!({})),
        );
    }
    for (number, fault) in faults.iter().enumerate() {
        let (kind, spec) = guarded(*fault, &[HOSTS[guarded_host], OTHERS_HOST]);
        objects.write(kind, &format!("guarded-{number}"), spec);
    }
    let compiled = Compiled::of(&objects, None);
    assert!(!is_open(&compiled, HOSTS[0], "/admin"), "{faults:?}");
    assert!(is_open(&compiled, OTHERS_HOST, "/admin"), "{faults:?}");
}

#[test]
fn each_fault_closes_its_path() {
    for fault in FAULTS {
        check(&[fault], 0, 0, false);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_faults_open_a_guarded_path_or_close_another_namespaces_host(
        faults in prop::collection::vec(select(FAULTS.to_vec()), 1..3),
        guarded_host in 0..HOSTS.len(),
        open_host in 0..HOSTS.len(),
        open_is_route in any::<bool>(),
    ) {
        check(&faults, guarded_host, open_host, open_is_route);
    }
}

#[test]
fn a_full_listener_closes_any_number_of_hosts_and_still_serves_other_namespaces() {
    let mut objects = cluster();
    objects.write("HTTPRoute", "open", open_route(""));
    // The smaller rules fill what the larger ones leave.
    for (number, kib) in [64, 64, 64, 64, 4, 0].into_iter().enumerate() {
        objects.write(
            "HTTPRoute",
            &format!("large-{number}"),
            route(&[HOSTS[0]], &[large_rule(kib << 10)]),
        );
    }
    let names = Vec::from_iter((0..3_500).map(|n| format!("h{n}.y.test")));
    let hosts = Vec::from_iter(names.iter().map(String::as_str));
    objects.write("HTTPRoute", "guarded", guarded(Fault::Route, &hosts).1);
    objects.write("HTTPRoute", "far/r", open_route(OTHERS_HOST));
    let compiled = Compiled::of(&objects, None);
    assert!(
        hosts
            .iter()
            .step_by(50)
            .all(|it| !is_open(&compiled, it, "/admin"))
    );
    assert!(is_open(&compiled, OTHERS_HOST, "/admin"));
    assert!(compiled.entries["site//80/"].encode().len() < 9_400 << 10);
}

//! Which rule a request finds, and what the rule does.

use super::*;
use crate::access_log::AccessLog;
use pontoon_routes::steps::{Limit, Step};
use pontoon_routes::{Cors, PathChange, Redirect, Sticky};

fn rewrite(change: PathChange) -> Vec<Filter> {
    vec![Filter::RewritePath(change)]
}

fn to_https() -> Vec<Filter> {
    vec![Filter::Redirect(Redirect {
        status: 308,
        scheme: Some("https".into()),
        ..Redirect::default()
    })]
}

#[tokio::test]
async fn the_most_specific_host_with_a_matching_rule_answers() {
    let status = |prefix, code| vec![rule(prefix, vec![Filter::Respond(code)])];
    let mut site = site(status("/", 200));
    let mut one_label = status("/", 202);
    one_label[0].matches.one_label = true;
    site.hosts.insert("x.a.test".into(), status("/x/", 201));
    site.hosts.insert("*.a.test".into(), one_label);
    site.hosts.insert("*.test".into(), status("/", 203));
    let gateway = Gateway::on_loopback();
    gateway.put("site", Entry::Site(site));
    for (host, path, code) in [
        ("X.a.test.:80", "/x", 201),
        ("x.a.test", "/xy", 202),
        ("y.x.a.test", "/x", 203),
        ("[::1]", "/", 200),
    ] {
        let answer = talk(
            gateway.dial(80).await,
            &format!("GET {path} HTTP/1.0\nHost: {host}\n\n"),
        )
        .await;
        has(&answer, &format!("HTTP/1.0 {code}"));
    }
}

#[tokio::test]
async fn a_site_with_an_address_has_only_that_address() {
    let gateway = routing_to(&[]);
    for (address, wanted) in [([127, 0, 0, 2], "503 Service"), ([127, 0, 0, 1], "404 Not")] {
        let own = Site {
            address: Some(address.into()),
            ..site(vec![])
        };
        gateway.put("own", Entry::Site(own));
        has(&gateway.get("/").await, wanted);
    }
}

#[tokio::test]
async fn paths_are_rewritten_and_redirected_with_their_query() {
    let mut captures = rule(
        "",
        rewrite(PathChange::Captures("/public/$1?from=$1a".into())),
    );
    captures.matches.path = Some(Text::Regex("^/files(.*)".into()));
    let rules = vec![
        captures,
        rule("/api", rewrite(PathChange::Prefix("/".into()))),
        rule("/", to_https()),
    ];
    let gateway = echoing(rules).await;
    has(&gateway.get("/api").await, "GET / ");
    has(&gateway.get("/api/x/?y=1").await, "GET /x/?y=1 ");
    has(&gateway.get("/filesx?y").await, "GET /public/x?from=xa&y ");
    has(&gateway.get("/files../secret").await, "400 Bad");
    has(
        &gateway.get("/else?y").await,
        "location: https://a.test/else?y\r",
    );
}

#[tokio::test]
async fn a_client_of_the_moved_http_port_is_sent_to_the_moved_https_port() {
    let ports = ["80=8080", "443=8443"].map(|text| Settings::parse_port(text).unwrap());
    let settings = Settings {
        ports: ports.into(),
        ..Settings::default()
    };
    let rules = vec![rule("/", to_https())];
    let gateway = serving_with(shared(&settings, RootCertStore::empty()), rules, &[]);
    let request = "GET / HTTP/1.1\nHost: a.test:8080\nConnection: close\n\n";
    let answer = talk(gateway.dial(80).await, request).await;
    has(&answer, "location: https://a.test:8443/\r");
    has(&gateway.get("/").await, "location: https://a.test/\r");
}

#[tokio::test]
async fn rules_match_the_decoded_path_and_rewrites_keep_its_escapes() {
    let expression = |pattern: &str| {
        let mut rule = rule("", rewrite(PathChange::Captures("/$1/group".into())));
        rule.matches.path = Some(Text::Regex(pattern.into()));
        rule
    };
    let prefix = |path| rule(path, rewrite(PathChange::Prefix("/new".into())));
    let rules = vec![
        prefix("/café"),
        prefix("/@team"),
        prefix("/a%20b"),
        expression("^/thé/(.*)"),
        expression("^/c%20d/(.*)"),
    ];
    let gateway = echoing(rules).await;
    for (sent, wanted) in [
        ("/caf%c3%a9/%FF%2B", "GET /new/%FF%2B "),
        ("/café", "GET /new "),
        ("/%40team/%40", "GET /new/%40 "),
        ("/a%20b/c", "GET /new/c "),
        ("/th%C3%A9/%3F%25%0A%C3%A9", "GET /%3F%25%0A%C3%A9/group "),
        ("/c%20d/%20", "GET /%20/group "),
        ("/%2540team", "404 Not"),
    ] {
        has(&gateway.get(sent).await, wanted);
    }
}

#[tokio::test]
async fn weights_share_requests_and_a_cookie_keeps_a_client_with_its_pod() {
    let mut canary = rule("/", vec![]);
    canary.backends = vec![backend("web", 9), backend("never", 0), backend("canary", 1)];
    canary.options.sticky = Some(Sticky {
        cookie: "pod".into(),
        max_age_seconds: None,
    });
    let stable = echo("stable").await;
    let gateway = serving(vec![canary], &[stable.address]);
    gateway.point("canary", &[echo("canary").await.address]);
    let mut answers = Vec::new();
    for _ in 0..100 {
        answers.push(gateway.get("/").await);
    }
    answers.retain(|answer| !answer.contains("<stable>"));
    assert!((9..=11).contains(&answers.len()), "{answers:?}");
    assert!(
        stable.connections.load(SeqCst) < 5,
        "connections are used again"
    );
    let cookie = format!(
        "Cookie: a=b; {:.20}\n\n",
        answers[0].split_once("set-cookie: ").unwrap().1
    );
    for _ in 0..5 {
        has(&gateway.ask("GET /", &cookie).await, "<canary>");
    }
    gateway.point("canary", &[echo("next").await.address]);
    has(&gateway.ask("GET /", &cookie).await, "set-cookie: pod=");
}

#[tokio::test]
async fn a_client_has_only_so_many_requests_under_way_also_across_a_change() {
    let mut limit = Limit::default();
    (limit.at_once, limit.status) = (1, 503);
    let mut limited = rule("/", vec![]);
    limited.set_steps(&[Step::Limit(limit)]);
    let web = echo("a").await;
    let gateway = serving(vec![limited.clone()], &[web.address]);
    let mut first = gateway.dial(80).await;
    say(&mut first, "GET /hang HTTP/1.1\nHost: a.test\n\n").await;
    until(async || web.connections.load(SeqCst) == 1).await;
    gateway.put_rules(vec![limited]);
    has(&gateway.get("/").await, "too many requests");
    drop(first);
    until(async || gateway.get("/").await.contains("<a>")).await;
}

#[tokio::test]
async fn only_a_trusted_proxy_can_name_the_client() {
    let pods = [echo("a").await.address];
    let rules = vec![
        rule(
            "/office",
            vec![Filter::AllowSources(vec!["192.0.2.0/24".into()])],
        ),
        rule("/", vec![]),
    ];
    let claims = "X-Forwarded-For: 198.51.100.1, 192.0.2.1\nX_Real_IP: 192.0.2.1\nX-Forwarded-Proto: https\nConnection: x-real-ip, host\n\n";
    let gateway = serving(rules.clone(), &pods);
    has(&gateway.ask("GET /office", claims).await, "403 Forbidden");
    let answer = gateway.ask("GET /", claims).await;
    has(&answer, "x-real-ip: 127.0.0.1");
    lacks(&answer, "192.0.2.1");
    lacks(&answer, "https");
    let settings = Settings {
        trusted_proxies: vec!["127.0.0.1".into()],
        ..Settings::default()
    };
    let gateway = serving_with(shared(&settings, RootCertStore::empty()), rules, &pods);
    let answer = gateway.ask("GET /office", claims).await;
    has(&answer, "x-forwarded-for: 192.0.2.1");
    has(&answer, "x-forwarded-proto: https");
}

#[tokio::test]
async fn only_named_origins_may_read_answers() {
    let cors = Cors {
        origins: vec!["https://*.a.test".into()],
        methods: vec!["*".into()],
        ..Cors::default()
    };
    let gateway = echoing(vec![rule("/", vec![Filter::Cors(cors)])]).await;
    let preflight = gateway
        .ask(
            "OPTIONS /",
            "Origin: https://x.a.test\nAccess-Control-Request-Method: PUT\n\n",
        )
        .await;
    has(&preflight, "204 No");
    has(&preflight, "allow-methods: PUT");
    has(
        &gateway.ask("GET /", "Origin: https://x.a.test\n\n").await,
        "allow-origin: https://x.a.test",
    );
    lacks(
        &gateway.ask("GET /", "Origin: https://xa.test\n\n").await,
        "allow-origin",
    );
}

#[tokio::test]
async fn failures_and_the_requests_of_chosen_rules_are_logged() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("access.log");
    let mut shared = plain_shared();
    shared.log = Some(AccessLog::start(path.clone()).unwrap());
    let mut logged = rule("/logged", vec![]);
    logged.options.access_log = Some(true);
    let gateway = serving_with(
        shared,
        vec![logged, rule("/", vec![])],
        &[echo("a").await.address],
    );
    gateway.get("/quiet").await;
    gateway.get("/logged?secret").await;
    gateway.point("web", &[]);
    gateway.get("/failed").await;
    let log = || std::fs::read_to_string(&path).unwrap_or_default();
    until(async || log().contains("no ready pod")).await;
    has(&log(), r#""host":"a.test","path":"/logged","status":200"#);
    lacks(&log(), "quiet");
}

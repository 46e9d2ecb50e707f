//! Authentication servers that fail, and many passwords. The crate `routes` has the usual cases.

use super::*;
use crate::limits::{AUTH_BODY_BYTES, AUTH_TIMEOUT};
use pontoon_routes::steps::{BasicAuth, ForwardAuth, Password, Step, Template};

pub(super) fn asking(server: &str, path: &str) -> Rule {
    let mut auth = ForwardAuth::default();
    (auth.server, auth.host) = (Some(target(server)), Some("auth.test".into()));
    (auth.tls, auth.target) = (Some(false), Template::parse(path).unwrap());
    let mut rule = rule("/", vec![]);
    rule.set_steps(&[Step::ForwardAuth(auth.into())]);
    rule
}

#[tokio::test]
async fn only_a_whole_consent_of_the_server_opens_the_route() {
    let web = echo("a").await;
    let gateway = serving(vec![asking("auth", "/")], &[web.address]);
    has(&gateway.get("/").await, "500 Internal");
    let endless = format!("HTTP/1.1 200 OK\n\n{}", "x".repeat(AUTH_BODY_BYTES + 1));
    for (answer, wanted) in [
        ("", "500 Internal"),
        ("yes\n\n", "500 Internal"),
        ("HTTP/1.1 200 OK\nA", "500 Internal"),
        ("HTTP/1.1 200 OK\nContent-Length: 9\n\ncut", "500 Internal"),
        ("HTTP/1.1 100 Continue\n\n", "500 Internal"),
        ("HTTP/1.1 101 Switching\nUpgrade: a\n\n", "500 Internal"),
        ("HTTP/1.1 302 Found\nLocation: /\n\n", "500 Internal"),
        ("HTTP/1.1 404 Not Found\n\n", "500 Internal"),
        (&endless, "500 Internal"),
        ("HTTP/1.1 403 Forbidden\n\n", "403 Forbidden"),
        ("HTTP/1.1 204 No Content\n\n", "<a>"),
    ] {
        assert_eq!(web.connections.load(SeqCst), 0);
        gateway.point("auth", &[replying(answer).await.address]);
        has(&gateway.get("/").await, wanted);
    }
}

#[tokio::test]
async fn a_server_that_hangs_is_given_up_also_on_a_route_without_a_time_limit() {
    for start in ["", "HTTP/1.1 200 OK\nContent-Length: 9\n\n"] {
        let (asked, mut is_asked) = tokio::sync::watch::channel(false);
        let server = pod(move |mut stream| {
            let asked = asked.clone();
            async move {
                hear(&mut stream, "\r\n\r\n").await;
                say(&mut stream, start).await;
                asked.send_replace(true);
                std::future::pending::<()>().await;
            }
        });
        let mut rule = asking("auth", "/");
        rule.options.idle_millis = Some(0);
        let gateway = echoing(vec![rule]).await;
        gateway.point("auth", &[server.await.address]);
        let (answer, ()) = tokio::join!(gateway.get("/"), async {
            is_asked.changed().await.unwrap();
            wait(AUTH_TIMEOUT).await;
        });
        has(&answer, "500 Internal");
    }
}

#[tokio::test]
async fn a_variable_leads_to_no_other_path_of_the_server() {
    let gateway = echoing(vec![asking("web", "/check/$args")]).await;
    has(&gateway.get("/?a").await, "<a>");
    for query in ["../health", "%2e%2e/health", "..%2fhealth"] {
        has(&gateway.get(&format!("/?{query}")).await, "500 Internal");
    }
}

#[tokio::test]
async fn a_name_that_leads_to_the_gateway_is_looked_up_in_its_table() {
    let gateway = echoing(vec![asking("auth.test.", "/")]).await;
    gateway.point("auth.test.", &[(Target::OWN_ADDRESS, 80).into()]);
    let heard = Arc::new(parking_lot::Mutex::new(String::new()));
    let noted = Arc::clone(&heard);
    let server = pod(move |mut stream| {
        let noted = Arc::clone(&noted);
        async move {
            let head = hear(&mut stream, "\r\n\r\n").await;
            *noted.lock() = head;
            say(
                &mut stream,
                "HTTP/1.1 204 No Content\nConnection: close\n\n",
            )
            .await;
        }
    });
    let server = server.await;
    let local = || vec![Filter::AllowSources(vec!["127.0.0.1".into()])];
    for (namespace, filters, wanted) in [
        ("default", local(), Some("x-forwarded-host: a.test")),
        ("far", vec![], Some("x-forwarded-host: auth.test")),
        ("far", local(), None),
        ("default", vec![Filter::Respond(200)], None),
    ] {
        let route = Rule {
            source: format!("Ingress/{namespace}/auth"),
            backends: vec![backend("auth", 1)],
            ..rule("/", filters)
        };
        let host = "auth.test".into();
        let own = Site {
            host,
            ..site(vec![route])
        };
        gateway.put("auth", Entry::Site(own));
        gateway.point("auth", &[server.address]);
        has(
            &gateway.get("/").await,
            wanted.map_or("500 Internal", |_| "<a>"),
        );
        has(&heard.lock(), wanted.unwrap_or_default());
    }
}

#[tokio::test]
async fn a_known_password_passes_while_guesses_wait_for_a_core() {
    let guarded = |stored| {
        let mut auth = BasicAuth::default();
        auth.users
            .insert("u".into(), Password::parse(stored).unwrap());
        let mut rule = rule("/", vec![]);
        rule.set_steps(&[Step::BasicAuth(auth)]);
        vec![rule]
    };
    let shared = plain_shared();
    let cores = Arc::clone(&shared.hashing);
    let gateway = serving_with(shared, guarded("{PLAIN}open"), &[echo("a").await.address]);
    let (right, wrong) = (
        "Authorization: Basic dTpvcGVu\n\n",
        "Authorization: Basic dTpzaHV0\n\n",
    );
    has(&gateway.ask("GET /", right).await, "<a>");
    gateway.put_rules(guarded("{PLAIN}shut"));
    has(&gateway.ask("GET /", right).await, "401 Unauthorized");
    gateway.put_rules(guarded("{PLAIN}open"));

    let _busy = cores.acquire().await.unwrap();
    has(&gateway.ask("GET /", right).await, "<a>");
    gateway.until_requests(0).await;
    let (answer, ()) = tokio::join!(gateway.ask("GET /", wrong), async {
        gateway.until_requests(1).await;
        wait(AUTH_TIMEOUT).await;
    });
    has(&answer, "503 Service");
}

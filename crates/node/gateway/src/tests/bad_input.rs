//! Clients and tables that are wrong, slow or hostile.

use super::*;
use crate::limits::{CANCELS_COUNT, CLIENT_IDLE_TIMEOUT};
use pontoon_routes::Headers;

async fn guarded() -> Gateway {
    let mut open = rule("/", vec![]);
    open.options.body_bytes = Some(100);
    echoing(vec![rule("/admin", vec![Filter::Respond(403)]), open]).await
}

#[tokio::test]
async fn no_spelling_of_a_path_gets_around_its_rule() {
    let gateway = guarded().await;
    for path in [
        "//admin",
        "/x/../admin",
        "/%61dmin",
        "/x/%2e%2E/admin/",
        "/../admin/.",
        "http://a.test/admin",
    ] {
        has(&gateway.get(path).await, "403 Forbidden");
    }
    for path in [
        "/x/..%2fadmin",
        "/x/..;/admin",
        "/x\\..\\admin",
        "/%%36%31dmin",
        "/admin%00",
        "/admin%2fx",
        "/%2Fadmin",
        "/.%2Fadmin",
        "/admin%5Cx",
        "/admin;a/x",
        "/;a/admin",
        "/\\x/admin",
        "/%+1",
        "/%",
        "*",
    ] {
        has(&gateway.get(path).await, "400 Bad");
    }
    has(
        &gateway.get("/a%2fb/.c//%7e/./?q=/../%zz").await,
        "GET /a%2Fb/.c/~/?q=/../%zz ",
    );
}

#[tokio::test]
async fn a_path_stays_as_it_was_sent_unless_a_pod_could_read_that_of_another_rule() {
    let rules = vec![
        rule("/admin/open", vec![]),
        rule("/admin", vec![Filter::Respond(403)]),
        rule("/", vec![]),
    ];
    let gateway = echoing(rules).await;
    for (sent, wanted) in [
        ("/plain/https://a.test//%7e%2f;b", None),
        ("/admin/open//x", None),
        ("//x/y", None),
        ("//x/admin", Some("/x/admin")),
        ("//x/%61dmin;a", Some("/x/admin;a")),
        ("/admin//open", Some("/admin/open")),
        ("/admin/%6fpen", Some("/admin/open")),
        ("/admin/../x//y", Some("/x/y")),
    ] {
        has(
            &gateway.get(sent).await,
            &format!("GET {} ", wanted.unwrap_or(sent)),
        );
    }
}

#[tokio::test]
async fn raw_characters_in_a_target_are_escaped_in_each_request_of_a_connection() {
    let gateway = guarded().await;
    let first = "POST /<é>?q=up{a=\"b\"} HTTP/1.1\nHost: a.test\nContent-Length: 7\n\nGET /<>";
    let second = "GET /?q=1>0 HTTP/1.1\nHost: a.test\nConnection: close\n\n";
    let answers = talk(gateway.dial(80).await, &format!("{first}{second}")).await;
    has(&answers, "POST /%3C%C3%A9%3E?q=up{a=%22b%22} ");
    has(&answers, "[GET /<>]");
    has(&answers, "GET /?q=1%3E0 ");
}

#[tokio::test]
async fn a_request_whose_end_or_host_is_ambiguous_reaches_no_pod() {
    let gateway = guarded().await;
    for (more, wanted) in [
        ("Content-Length: 1\nContent-Length: 2\n\nab", "400 Bad"),
        ("Content-Length: +1\n\na", "400 Bad"),
        ("Transfer-Encoding : chunked\n\n0\n\n", "400 Bad"),
        ("Transfer-Encoding: chunked, identity\n\n0\n\n", "400 Bad"),
        ("Transfer-Encoding: gzip, chunked\n\n0\n\n", "501 Not"),
        ("Transfer-Encoding: chunked\n\n0x1\na\n0\n\n", "400 Bad"),
        ("Folded: a\n b\n\n", "400 Bad"),
        ("Host: b.test\n\n", "400 Bad"),
    ] {
        has(&gateway.ask("POST /", more).await, wanted);
    }
    has(&gateway.get("http://user@a.test/").await, "400 Bad");
    has(&gateway.ask("CONNECT a.test:80", "\n").await, "405 Method");
}

#[tokio::test]
async fn a_request_in_a_body_stays_a_body() {
    let gateway = guarded().await;
    let hidden = "GET /admin HTTP/1.0\n\n";
    for more in [
        format!("Content-Length: 4\nTransfer-Encoding: chunked\n\n17\n{hidden}\n0\n\n"),
        format!("Connection: content-length\nContent-Length: 23\n\n{hidden}"),
    ] {
        let answer = gateway.ask("GET /", &more).await;
        has(&answer, "[GET /admin HTTP/1.0\r\n\r\n]");
        lacks(answer.split_once("<a>").unwrap().1, "content-length: 4");
    }
    let request = Request::post("http://a.test/")
        .header("content-length", 1)
        .body(())
        .unwrap();
    let (answer, mut body) = send_http2(gateway.dial(80).await, request, false).await;
    body.send_data(hidden.into(), true).unwrap();
    assert_eq!(
        answer.await.unwrap_err().reason(),
        Some(h2::Reason::PROTOCOL_ERROR)
    );
}

#[tokio::test]
async fn huge_heads_and_bodies_get_an_answer_while_the_client_still_sends() {
    let (gateway, huge) = (guarded().await, "x".repeat(0x100000));
    let declared = format!("Content-Length: 1048576\n\n{huge}");
    let chunked = format!("Transfer-Encoding: chunked\n\n100000\n{huge}\n0\n\n");
    for (line, more, wanted) in [
        ("GET /", format!("Huge: {huge}\n\n"), "431 Request"),
        ("GET /", "Many: a\n".repeat(200) + "\n", "431 Request"),
        ("POST /", declared, "413 "),
        ("POST /", chunked, "413 "),
    ] {
        let answer = gateway.ask(line, &more).await;
        assert!(answer.contains(wanted), "{more:.40}: {answer:.2000}");
    }
}

/// Lets time pass for the gateway, after which no connection may be left.
async fn all_closed_after(gateway: &Gateway, time: Duration) {
    tokio::time::pause();
    tokio::time::sleep(time).await;
    assert_eq!(gateway.connections(), 0);
}

#[tokio::test]
async fn thousands_of_slow_clients_block_nobody_and_are_closed() {
    use nix::sys::resource::{Resource::RLIMIT_NOFILE, getrlimit, setrlimit};
    let (_, most) = getrlimit(RLIMIT_NOFILE).unwrap();
    setrlimit(RLIMIT_NOFILE, most, most).unwrap();
    let (gateway, mut slow) = (guarded().await, Vec::new());
    let starts = [
        "",
        "GET / HTTP/1.1\nHost: a",
        "\x16\x03\x01",
        "PRI * HTTP/2.0\n\nSM\n\n",
    ];
    for start in starts.iter().cycle().take(2000.min(most as usize / 4)) {
        let mut stream = gateway.dial(80).await;
        say(&mut stream, start).await;
        slow.push(stream);
    }
    has(&gateway.get("/").await, "200 OK");
    all_closed_after(&gateway, Duration::from_secs(20)).await;
}

#[tokio::test]
async fn a_client_that_does_not_read_is_closed() {
    let endless = pod(|mut stream| async move {
        hear(&mut stream, "\r\n\r\n").await;
        say(&mut stream, "HTTP/1.1 200 OK\n\n").await;
        let _ = tokio::io::copy(&mut tokio::io::repeat(0), &mut stream).await;
    });
    let gateway = routing_to(&[endless.await.address]);
    let request = Request::get("http://a.test/").body(()).unwrap();
    let (answer, _) = send_http2(gateway.dial(80).await, request, true).await;
    let _unread = answer.await.unwrap();
    all_closed_after(&gateway, 3 * CLIENT_IDLE_TIMEOUT).await;
}

#[tokio::test]
async fn a_flood_of_http2_resets_ends_its_connection() {
    let gateway = guarded().await;
    let stream = gateway.dial(80).await;
    stream.set_nodelay(true).unwrap();
    let mut sender = http2(stream).await;
    // The clock stands still while a blocking task runs, so the machine's speed does not matter.
    let (_running, ended) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || ended.recv_timeout(PATIENCE));
    tokio::time::pause();
    let mut send = |path| {
        sender.send_request(
            Request::get(format!("http://a.test/{path}"))
                .body(())
                .unwrap(),
            true,
        )
    };
    let mut cancelled = 0;
    while let Ok((_answer, mut hanging)) = send("hang")
        && let Ok((later, _)) = send("admin")
        && later.await.is_ok()
    {
        hanging.send_reset(h2::Reason::CANCEL);
        cancelled += 1;
        assert!(cancelled < 2 * CANCELS_COUNT);
    }
    assert!(cancelled >= CANCELS_COUNT, "{cancelled}");
    has(&gateway.get("/admin").await, "403 Forbidden");
}

#[tokio::test]
async fn an_invalid_rule_is_explained_and_harms_no_other() {
    let gateway = guarded().await;
    let split = Headers {
        set: vec![("a".into(), "b\r\nc: d".into())],
        ..Headers::default()
    };
    let mut huge = rule("/", vec![]);
    huge.matches.path = Some(Text::Regex("(a{1000}){1000}".into()));
    let rules = vec![
        huge,
        rule("/split", vec![Filter::RequestHeaders(split)]),
        rule("/office", vec![Filter::DenySources(vec!["nobody".into()])]),
        rule("/", vec![]),
    ];
    assert_eq!(gateway.put_rules(rules).len(), 3);
    has(&gateway.get("/split").await, "500 Internal");
    has(&gateway.get("/office").await, "500 Internal");
    has(&gateway.get("/").await, "200 OK");
}

#[tokio::test]
async fn a_route_that_leads_back_to_the_gateway_ends() {
    let gateway = guarded().await;
    gateway.point("web", &[gateway.address(80).unwrap()]);
    has(&gateway.get("/").await, "508 Loop");
}

#![allow(clippy::unwrap_used)]
use super::*;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

fn goes_through(no_proxy: &str, host: &str, port: u16) -> bool {
    let settings = ProxySettings::new("http://proxy.example:3128", no_proxy);
    settings.proxy_for(host, port).is_some()
}

#[test]
fn exceptions_are_read_as_go_reads_them() {
    for (no_proxy, host, port, proxied) in [
        ("", "api.example", 6443, true),
        ("*", "api.example", 6443, false),
        ("example", "api.example", 6443, false),
        ("api.example", "API.Example", 6443, false),
        ("api.example", "rapi.example", 6443, true),
        (".example", "example", 6443, true),
        ("*.example", "api.example", 6443, false),
        ("api.example:6443", "api.example", 6443, false),
        ("api.example:443", "api.example", 6443, true),
        ("10.0.0.0/8", "10.1.2.3", 6443, false),
        ("10.0.0.0/8", "11.1.2.3", 6443, true),
        ("10.0.0.0/8", "api.example", 6443, true),
        ("192.0.2.1", "192.0.2.1", 6443, false),
        ("192.0.2.1:443", "192.0.2.1", 6443, true),
        ("2001:db8::/32", "2001:db8::1", 6443, false),
        ("[2001:db8::1]:6443", "2001:db8::1", 6443, false),
        ("2001:db8::1", "2001:db8::1", 6443, false),
        (" a.example , b.example ", "b.example", 6443, false),
        (",:,", "a.example", 6443, true),
        // The machine itself is never asked for through a proxy.
        ("", "localhost", 6443, false),
        ("", "127.0.0.1", 6443, false),
        ("", "127.9.9.9", 6443, false),
        ("", "::1", 6443, false),
    ] {
        assert_eq!(
            goes_through(no_proxy, host, port),
            proxied,
            "{no_proxy:?} {host}:{port}"
        );
    }
}

#[test]
fn a_proxy_is_a_url_or_a_host_with_a_port() {
    let parsed = |text| {
        let proxy = Proxy::parse(text).unwrap();
        (proxy.protocol, proxy.name(), proxy.user)
    };
    let user = |name: &str, password: &str| Some((name.to_owned(), password.to_owned()));
    assert_eq!(
        parsed("proxy:3128"),
        (Protocol::Http, "proxy:3128".into(), None)
    );
    assert_eq!(
        parsed("http://proxy/"),
        (Protocol::Http, "proxy:80".into(), None)
    );
    assert_eq!(
        parsed("http://me:p%40ss:word@[2001:db8::1]:8080"),
        (
            Protocol::Http,
            "[2001:db8::1]:8080".into(),
            user("me", "p@ss:word")
        )
    );
    assert_eq!(
        parsed("socks5://me@proxy"),
        (Protocol::Socks, "proxy:1080".into(), user("me", ""))
    );
    assert_eq!(parsed("https://proxy").0, Protocol::Https);
    assert_eq!(parsed("ftp://proxy").0, Protocol::Unknown);
    for nothing in ["", "http://", "http://a b"] {
        assert!(Proxy::parse(nothing).is_none(), "{nothing:?}");
    }
}

proptest::proptest! {
    #[test]
    fn any_text_is_a_setting_or_nothing(proxy in r"[a-z:/@.\[\]0-9%]{0,24}|\PC{0,16}", except in r"[a-z:/.*,\[\]0-9]{0,24}|\PC{0,16}") {
        let settings = ProxySettings::new(&proxy, &except);
        let _ = settings.proxy_for("api.example", 6443);
    }
}

/// A proxy on the loopback that takes one connection and answers it with `answer`; gives what it
/// was asked. What follows goes back as it came.
async fn proxy(answer: &'static str) -> (SocketAddr, tokio::task::JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let asked = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut asked = Vec::new();
        while !asked.ends_with(b"\r\n\r\n") {
            asked.push(stream.read_u8().await.unwrap());
        }
        stream.write_all(answer.as_bytes()).await.unwrap();
        let (mut read, mut write) = stream.split();
        let _ = tokio::io::copy(&mut read, &mut write).await;
        String::from_utf8(asked).unwrap()
    });
    (address, asked)
}

#[tokio::test]
async fn a_server_is_reached_through_the_proxy_with_its_user() {
    let (address, asked) = proxy("HTTP/1.1 200 OK\r\n\r\n").await;
    let settings = ProxySettings::new(&format!("http://me:secret@{address}"), "");
    let mut stream = settings.connect("api.example", 6443).await.unwrap();
    stream.write_all(b"hello").await.unwrap();
    let mut back = [0; 5];
    stream.read_exact(&mut back).await.unwrap();
    assert_eq!(&back, b"hello");
    drop(stream);
    let asked = asked.await.unwrap();
    assert!(
        asked.starts_with("CONNECT api.example:6443 HTTP/1.1\r\n"),
        "{asked}"
    );
    assert!(
        asked.contains("Proxy-Authorization: Basic bWU6c2VjcmV0\r\n"),
        "{asked}"
    );
}

#[tokio::test]
async fn a_proxy_that_refuses_is_named_without_its_password() {
    let (address, _asked) = proxy("HTTP/1.1 407 Proxy Authentication Required\r\n\r\n").await;
    let settings = ProxySettings::new(&format!("http://me:secret@{address}"), "");
    let refused = settings
        .connect("api.example", 6443)
        .await
        .unwrap_err()
        .to_string();
    assert!(refused.contains(&address.to_string()), "{refused}");
    assert!(
        refused.contains("proxy authorization required"),
        "{refused}"
    );
    assert!(!refused.contains("secret"), "{refused}");
}

#[tokio::test]
async fn a_node_takes_the_proxy_only_where_there_is_no_direct_way() {
    let (address, asked) = proxy("HTTP/1.1 200 OK\r\n\r\n").await;
    let settings = ProxySettings::new(&format!("http://{address}"), "").direct_first();
    // A label of more than 63 letters cannot be asked of any name server (RFC 1035, section 2.3.4).
    let nowhere = "x".repeat(64);
    let stream = settings.connect(&nowhere, 6443).await.unwrap();
    assert_eq!(stream.peer_addr().unwrap(), address);
    drop(stream);
    let asked = asked.await.unwrap();
    assert!(
        asked.starts_with(&format!("CONNECT {nowhere}:6443")),
        "{asked}"
    );
}

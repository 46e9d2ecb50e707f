//! A server with scripted answers, for the faults that a real one does not show. `tests/s3.rs` has
//! the real one.
#![allow(clippy::unwrap_used)]

use super::*;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;

/// The server keeps the connection and says nothing.
const SILENCE: &str = "";

fn answer(status: &str, body: &str) -> String {
    let length = body.len();
    format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}")
}

fn error(status: &str, code: &str) -> String {
    answer(
        status,
        &format!("<Error><Code>{code}</Code><Message>TOKEN</Message></Error>"),
    )
}

fn page(key: &str, next: Option<&str>) -> String {
    let next = next.map(|token| format!("<NextContinuationToken>{token}</NextContinuationToken>"));
    let body = format!(
        "<ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">\
         <IsTruncated>{}</IsTruncated>{}<Contents><Key>p/d/{key}</Key><Size>1</Size></Contents>\
         </ListBucketResult>",
        next.is_some(),
        next.unwrap_or_default()
    );
    answer("200 OK", &body)
}

fn access(endpoint: &str) -> S3Access {
    S3Access {
        endpoint: Some(endpoint.to_owned()),
        access_key_id: "id".to_owned(),
        secret_access_key: "SECRET".to_owned(),
        session_token: Some("TOKEN".to_owned()),
        ..S3Access::default()
    }
}

/// Gives one answer to each request, and passes the head of each request on.
fn serve(answers: Vec<String>) -> (S3, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let access = access(&format!("http://{}", listener.local_addr().unwrap()));
    let (heads, received) = mpsc::channel();
    std::thread::spawn(move || {
        for answer in answers {
            let mut stream = BufReader::new(listener.accept().unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).unwrap() > 2 {}
            let length = head
                .lines()
                .find_map(|it| it.strip_prefix("content-length: "));
            let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
            stream.read_exact(&mut body).unwrap();
            let _ = heads.send(head);
            stream.get_mut().write_all(answer.as_bytes()).unwrap();
            if answer == SILENCE {
                let _ = stream.read_line(&mut String::new());
            }
        }
    });
    let mut s3 = S3::new("bucket/p", &access).unwrap();
    s3.pauses = &[Duration::ZERO; 3];
    (s3, received)
}

#[test]
fn a_listing_follows_its_pages_and_a_page_that_is_no_listing_is_not_an_empty_one() {
    let (s3, heads) = serve(vec![
        page("a", Some("2")),
        answer("200 OK", "<html>Log in</html>"),
        error("503 Slow Down", "SlowDown"),
        page("b", None),
        page("a", Some("again")),
        page("a", Some("again")),
    ]);
    let files = s3.list("d", Depth::All).unwrap().files;
    assert_eq!(files, [("a".to_owned(), 1), ("b".to_owned(), 1)]);
    assert!(
        heads
            .try_iter()
            .last()
            .unwrap()
            .contains("continuation-token=2")
    );
    let endless = s3.list("d", Depth::All).unwrap_err();
    assert!(endless.to_string().ends_with("does not end"));
}

#[test]
fn wrong_and_short_answers_are_asked_for_again() {
    let part = |range: &str, body| {
        answer(
            &format!("206 Partial\r\ncontent-range: bytes {range}/9"),
            body,
        )
    };
    let (s3, _) = serve(vec![
        answer("200 OK", "ab"),
        part("0-1", "ab"),
        part("2-3", "c"),
        part("2-3", "cd"),
        answer("200 OK", "whole").replace("whole", "wh"),
        answer("200 OK", "whole"),
    ]);
    assert_eq!(s3.get("file", Some(2..4)).unwrap(), "cd");
    assert_eq!(s3.get("file", None).unwrap(), "whole");
}

#[test]
fn a_write_carries_its_checksum_and_is_repeated_when_it_arrived_damaged() {
    let (s3, heads) = serve(vec![error("400 Bad", "BadDigest"), answer("200 OK", "")]);
    s3.put("file", "abc".into()).unwrap();
    // The digest of "abc" in RFC 1321.
    let has_digest = |head: &String| head.contains("content-md5: kAFQmDzST7DWlj99KOF/cg==");
    assert_eq!(heads.try_iter().filter(has_digest).count(), 2);
}

#[test]
fn refusals_are_named_without_secrets_and_no_redirect_is_followed() {
    let cases: [(String, Final, &str); 6] = [
        (
            error("404 No", "NoSuchKey"),
            StoreError::NotFound,
            "not exist",
        ),
        (
            error("404 No", "NoSuchBucket"),
            StoreError::Denied,
            "the bucket",
        ),
        (answer("404 No", "<html>"), StoreError::Unavailable, "(404)"),
        (
            error("403 No", "AccessDenied"),
            StoreError::Denied,
            "the keys",
        ),
        (
            error("507 No", "XMinioStorageFull"),
            StoreError::Full,
            "no room",
        ),
        (
            answer("307 Moved\r\nlocation: /elsewhere", ""),
            StoreError::Denied,
            "region",
        ),
    ];
    let (s3, _) = serve(cases.iter().map(|case| case.0.clone()).collect());
    for (_, kind, words) in cases {
        let error = s3.get("file", None).unwrap_err();
        let text = error.to_string();
        assert!(text.contains(words) && !text.contains("TOKEN"), "{text}");
        assert_eq!(error, kind(text));
    }
}

#[test]
fn a_silent_server_is_given_up() {
    let (mut s3, _) = serve(vec![SILENCE.to_owned()]);
    s3.silence = Duration::from_millis(50);
    let error = s3.get("file", None).unwrap_err().to_string();
    assert!(error.ends_with("does not answer in time") && !error.contains("TOKEN"));
}

#[test]
fn settings_are_checked_without_a_request_and_shown_without_secrets() {
    let region = |endpoint| bucket("b", &access(endpoint)).map(|it| it.0.region().to_owned());
    assert_eq!(region("s3.eu-west-1.amazonaws.com\n").unwrap(), "eu-west-1");
    assert_eq!(region("https://s3.amazonaws.com").unwrap(), "us-east-1");
    for endpoint in ["", "ftp://host", "https://user:SECRET@host"] {
        assert!(!region(endpoint).unwrap_err().contains("SECRET"));
    }
    let target = crate::Target::parse("s3://b/p/", access("http://host:9000/")).unwrap();
    assert_eq!(target.restic_location("r"), "s3:http://host:9000/b/p/r");
    assert!(!format!("{target:?} {:?}", access("host")).contains("SECRET"));
    let stored = serde_json::to_vec(&target).unwrap();
    assert_eq!(
        serde_json::from_slice::<crate::Target>(&stored).unwrap(),
        target
    );
}

#[test]
fn a_new_file_replaces_no_other_where_the_server_has_conditional_writes() {
    let exists = || error("412 Failed", "PreconditionFailed");
    let ok = |body| answer("200 OK", body);
    for (answers, is_written, conditional) in [
        (vec![ok("")], true, 1),
        (vec![exists(), exists(), ok("theirs")], false, 2),
        (
            vec![error("504 Timeout", ""), exists(), ok("ours")],
            true,
            2,
        ),
        (vec![error("501 No", "NotImplemented"), ok("")], true, 1),
    ] {
        let (s3, heads) = serve(answers);
        assert_eq!(s3.put_new("config", "ours".into()).is_ok(), is_written);
        let heads = heads
            .try_iter()
            .filter(|it| it.contains("if-none-match: *"));
        assert_eq!(heads.count(), conditional);
    }
}

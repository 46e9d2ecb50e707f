//! A server with scripted answers, for the faults that a real one does not show. `tests/s3.rs` has
//! the real one.
#![allow(clippy::unwrap_used)]

mod environment;
mod set_up;

use super::*;
use crate::{FileKind, Target};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc;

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
         <IsTruncated>{}</IsTruncated>{}<Contents><Key>p/d/{key}</Key><Size>1</Size>\
         <LastModified>2026-01-01T00:00:00.000Z</LastModified></Contents></ListBucketResult>",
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

fn serve(answers: Vec<String>) -> (S3, mpsc::Receiver<String>) {
    let (url, heads) = listen(answers);
    let mut s3 = S3::new("bucket/p", &access(&url)).unwrap();
    s3.pauses = &[Duration::ZERO; 3];
    (s3, heads)
}

/// Gives one answer to each request at a URL, and passes the head of each request on.
fn listen(answers: Vec<String>) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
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
    (url, received)
}

#[test]
fn a_listing_follows_its_pages_and_a_page_that_is_no_listing_is_not_an_empty_one() {
    let (s3, heads) = serve(vec![
        page("a", Some("2")),
        answer("200 OK", "<html>Log in</html>"),
        error("503 Slow Down", "SlowDown"),
        page("cut", Some("")),
        page("b", None).replace(
            // Google's namespace. The space keeps the length.
            "s3.amazonaws.com/doc/2006-03-01/\"",
            "doc.s3.amazonaws.com/2006-03-01\" ",
        ),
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
    assert!(endless.to_string().contains("does not end"));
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
fn the_right_range_is_accepted_with_status_200() {
    let (s3, _) = serve(vec![
        answer("200 OK\r\ncontent-range: bytes 0-1/9", "ab"),
        answer("200 OK\r\ncontent-range: bytes 2-3/9", "cd"),
    ]);
    assert_eq!(s3.get("file", Some(2..4)).unwrap(), "cd");
}

#[test]
fn a_write_carries_its_checksum_and_is_repeated_when_it_arrived_damaged() {
    let (s3, heads) = serve(vec![error("400 Bad", "BadDigest"), answer("200 OK", "")]);
    s3.put("file", "abc".into()).unwrap();
    // The digest of "abc" in RFC 1321.
    let has_digest = |head: &String| {
        head.contains("content-md5: kAFQmDzST7DWlj99KOF/cg==")
            && head.contains("SignedHeaders=content-md5;")
            && !head.contains("x-amz-checksum")
    };
    assert_eq!(heads.try_iter().filter(has_digest).count(), 2);
}

#[test]
fn refusals_are_named_without_secrets_and_no_redirect_is_followed() {
    use StoreError::{Denied, Full, NotFound, Unavailable};
    let check = |answer: String, kind: fn(String) -> StoreError, words: &str| {
        let (mut s3, _) = serve(vec![answer]);
        s3.pauses = &[];
        let error = s3.get("file", None).unwrap_err();
        let text = error.to_string();
        assert!(text.contains(words) && !text.contains("TOKEN"), "{text}");
        assert!(text.len() < 400, "{text}");
        assert_eq!(error, kind(text));
    };
    check(error("404 No", "NoSuchKey"), NotFound, "not exist");
    check(error("416 No", "InvalidRange"), NotFound, "too short");
    check(error("404 No", "NoSuchBucket"), Denied, "the bucket");
    check(answer("404 No", "<html>"), Unavailable, "(404)");
    check(error("400 No", "Odd"), Denied, "400 Odd");
    check(error("409 No", "OperationAborted"), Unavailable, "409");
    check(answer("429 No", "slow down"), Unavailable, "429: slow down");
    check(error("400 No", "ExpiredToken"), Unavailable, "new ones");
    check(error("507 No", "XMinioStorageFull"), Full, "is full");
    check(answer("307 No\r\nlocation: /other", ""), Denied, "region");
    let denial = |message: &str| {
        let body = format!("<Error><Code>AccessDenied</Code><Message>{message}</Message></Error>");
        answer("403 No", &body)
    };
    check(
        denial("storage cap exceeded. Caps &amp; Alerts"),
        Full,
        "Caps & Alerts",
    );
    check(denial("download bandwidth cap exceeded"), Denied, "cap");
    let hostile = format!("a\x1b\nSECRET {} {}", "f".repeat(64), "é ".repeat(500));
    check(denial(&hostile), Denied, "AccessDenied: a ... ... é");
}

#[test]
fn a_refused_deletion_is_a_lock_unless_the_keys_are_wrong() {
    for (refusal, is_lock) in [
        (error("403 No", "AccessDenied"), true),
        (error("403 No", "RetentionPolicyNotMet"), true),
        (error("409 No", "ObjectLockedByBucketPolicy"), true),
        (
            answer("400 No", "<Message>Object is WORM protected</Message>"),
            true,
        ),
        (error("403 No", "InvalidAccessKeyId"), false),
    ] {
        let (s3, heads) = serve(vec![refusal]);
        let error = s3.delete("file").unwrap_err();
        assert_eq!(matches!(error, StoreError::Locked(_)), is_lock, "{error}");
        assert!(heads.recv().unwrap().starts_with("DELETE /bucket/p/file "));
    }
}

#[test]
fn hidden_versions_and_a_session_token_get_warnings() {
    let (s3, _) = serve(vec![answer("204 OK\r\nx-amz-delete-marker: true", "")]);
    assert_eq!(s3.warnings(), [TargetWarning::SessionToken]);
    s3.delete("file").unwrap();
    assert_eq!(s3.warnings()[0], TargetWarning::KeepsVersions);
}

#[test]
fn a_silent_server_is_given_up() {
    let (mut s3, _) = serve(vec![SILENCE.to_owned()]);
    s3.transport.silence = Duration::from_millis(50);
    let error = s3.get("file", None).unwrap_err().to_string();
    assert!(error.contains("does not answer in time") && !error.contains("TOKEN"));
}

#[test]
fn settings_are_checked_without_a_request_and_shown_without_secrets() {
    let region = |endpoint| Address::new("b", &access(endpoint)).map(|it| it.region);
    assert_eq!(
        region("s3.us-west-004.backblazeb2.com").unwrap(),
        "us-west-004"
    );
    assert_eq!(region("id.eu.r2.cloudflarestorage.com").unwrap(), "auto");
    assert_eq!(region("s3.eu-west-1.amazonaws.com\n").unwrap(), "eu-west-1");
    assert_eq!(region("https://s3.amazonaws.com").unwrap(), "us-east-1");
    for endpoint in ["", "ftp://host", "https://user:SECRET@host"] {
        assert!(!region(endpoint).unwrap_err().contains("SECRET"));
    }
    let target = Target::parse("s3://b/p/", access("http://host:9000/")).unwrap();
    assert_eq!(target.restic_location("r"), "s3:http://host:9000/b/p/r");
    assert!(!format!("{target:?} {:?}", access("host")).contains("SECRET"));
    let stored = serde_json::to_vec(&target).unwrap();
    assert_eq!(serde_json::from_slice::<Target>(&stored).unwrap(), target);
}

#[test]
fn a_new_file_replaces_no_other_where_the_server_has_conditional_writes() {
    let exists = || error("412 Failed", "PreconditionFailed");
    let ok = |body| answer("200 OK", body);
    for (answers, is_written, conditional) in [
        (vec![ok("")], true, 1),
        (vec![exists(), ok("theirs")], false, 1),
        (
            vec![error("504 Timeout", ""), exists(), ok("ours")],
            true,
            2,
        ),
        (vec![error("501 No", "NotImplemented"), ok("")], true, 1),
    ] {
        let (url, heads) = listen([vec![page("a", None)], answers].concat());
        let store = Target::parse("s3://b", access(&url)).unwrap().store("r");
        let written = store.unwrap().write(FileKind::Config, "", "ours".into());
        assert_eq!(written.is_ok(), is_written);
        let heads = heads
            .try_iter()
            .filter(|it| it.contains("if-none-match: *"));
        assert_eq!(heads.count(), conditional);
    }
}

#[test]
fn a_bucket_that_forbids_overwriting_takes_new_files_and_repeated_writes() {
    let denied = || error("403 No", "AccessDenied");
    let ok = |body| answer("200 OK", body);
    for (answers, is_written) in [
        (vec![denied(), ok("")], true),
        (vec![denied(), denied(), ok("1")], true),
        (
            vec![denied(), denied(), error("404 No", "NoSuchKey")],
            false,
        ),
    ] {
        let target = Target::parse("s3://b", access(&listen(answers).0)).unwrap();
        let name = crate::backend::hex(&crate::backend::hash(b"1"));
        let store = target.store("r").unwrap();
        assert_eq!(
            store.write(FileKind::Pack, &name, "1".into()).is_ok(),
            is_written
        );
    }
}

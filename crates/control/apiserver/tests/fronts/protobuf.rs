//! Answers in Kubernetes' protobuf encoding.

use crate::suite::rest::{MAPS, Rest};
use crate::suite::stage::{Stage, map};
use crate::suite::{admin, server};
use bytes::{Buf as _, Bytes};
use http::Method;
use http_body_util::BodyExt as _;
use pontoon_api::decode::{self, PROTOBUF};
use pontoon_api::internal::protobuf::encode;
use prost::Message as _;
use serde_json::{Value, json};

#[derive(prost::Message)]
struct WatchEvent {
    #[prost(string, tag = "1")]
    event_type: String,
    #[prost(message, optional, tag = "2")]
    object: Option<RawExtension>,
}

#[derive(prost::Message)]
struct RawExtension {
    #[prost(bytes = "vec", tag = "1")]
    raw: Vec<u8>,
}

async fn with_config_map() -> (Rest, Value) {
    let rest = Rest::new(server().await, admin());
    let created = rest.post(MAPS, &map("x")).await;
    assert_eq!(created.code, 201, "{}", created.text);
    (rest, created.json())
}

async fn binary(rest: &Rest, method: Method, path: &str, accept: &str) -> (u16, Bytes) {
    let response = rest.open(method, path, &[("accept", accept)], "").await;
    assert_eq!(response.headers()["content-type"], PROTOBUF, "{path}");
    let (parts, body) = response.into_parts();
    (
        parts.status.as_u16(),
        body.collect().await.unwrap().to_bytes(),
    )
}

fn read(bytes: &[u8]) -> Value {
    decode::protobuf(bytes).unwrap().value
}

#[tokio::test]
async fn objects_and_statuses_come_in_protobuf() {
    let (rest, created) = with_config_map().await;
    let path = format!("{MAPS}/x");
    let (code, body) = binary(&rest, Method::GET, &path, PROTOBUF).await;
    assert_eq!((code, read(&body)), (200, created));
    let (_, body) = binary(&rest, Method::DELETE, &path, PROTOBUF).await;
    assert_eq!(read(&body)["status"], "Success");
    let (code, body) = binary(&rest, Method::GET, &path, PROTOBUF).await;
    assert_eq!((code, read(&body)), (404, rest.get(&path).await.json()));
}

#[tokio::test]
async fn lists_and_metadata_say_the_same_as_in_json() {
    let (rest, _) = with_config_map().await;
    for (path, shape) in [
        ("/api/v1/namespaces", ""),
        ("/apis/rbac.authorization.k8s.io/v1/clusterroles", ""),
        (MAPS, ";as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"),
        (
            "/api/v1/namespaces/default",
            ";as=PartialObjectMetadata;g=meta.k8s.io;v=v1",
        ),
    ] {
        let json = rest
            .accepting(path, &format!("application/json{shape}"))
            .await;
        let (code, body) = binary(&rest, Method::GET, path, &format!("{PROTOBUF}{shape}")).await;
        assert_eq!(code, 200, "{path}");
        assert_eq!(body, encode(&json.json()).unwrap(), "{path}");
    }
}

#[tokio::test]
async fn each_event_of_a_watch_follows_its_length() {
    let (rest, created) = with_config_map().await;
    let path = format!(
        "{MAPS}?watch=1&fieldSelector=metadata.name%3Dx&allowWatchBookmarks=true\
         &sendInitialEvents=true&resourceVersionMatch=NotOlderThan"
    );
    let response = rest
        .open(Method::GET, &path, &[("accept", PROTOBUF)], "")
        .await;
    assert_eq!(
        response.headers()["content-type"],
        format!("{PROTOBUF};stream=watch")
    );
    let (mut body, mut events) = (response.into_body(), Vec::new());
    while events.len() < 2 {
        let mut data = body.frame().await.unwrap().unwrap().into_data().unwrap();
        while !data.is_empty() {
            let length = data.get_u32() as usize;
            let event = WatchEvent::decode(data.split_to(length)).unwrap();
            events.push((event.event_type, read(&event.object.unwrap().raw)));
        }
    }
    assert_eq!(events[0], ("ADDED".to_owned(), created));
    assert_eq!(events[1].0, "BOOKMARK");
    assert_eq!(
        events[1].1["metadata"]["annotations"]["k8s.io/initial-events-end"],
        "true"
    );
}

#[tokio::test]
async fn a_long_list_comes_in_chunks() {
    let rest = Rest::new(server().await, admin());
    for number in 0..9 {
        let map = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": format!("m{number}")},
            "data": {"k": "v".repeat(40_000)},
        });
        assert_eq!(rest.post(MAPS, &map).await.code, 201);
    }
    let response = rest
        .open(Method::GET, MAPS, &[("accept", PROTOBUF)], "")
        .await;
    let (mut body, mut whole) = (response.into_body(), Vec::new());
    while let Some(frame) = body.frame().await {
        let data = frame.unwrap().into_data().unwrap();
        assert!(data.len() < 100_000, "{}", data.len());
        whole.extend_from_slice(&data);
    }
    let expected = encode(&rest.get(MAPS).await.json()).unwrap();
    assert!(whole == expected, "the list differs from that in JSON");
}

#[tokio::test]
async fn a_watch_from_a_compacted_revision_ends_with_an_error_event() {
    let stage = Stage::new().await;
    let path = format!("{MAPS}?watch=1&resourceVersion={}", stage.revision());
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}});
    assert_eq!(stage.rest.post(MAPS, &map).await.code, 201);
    stage.compact().await;
    for shape in ["", ";as=PartialObjectMetadata;g=meta.k8s.io;v=v1"] {
        let headers = [("accept", &*format!("{PROTOBUF}{shape}"))];
        let response = stage.rest.open(Method::GET, &path, &headers, "").await;
        let mut data = response.into_body().collect().await.unwrap().to_bytes();
        let length = data.get_u32() as usize;
        assert_eq!(length, data.len());
        let event = WatchEvent::decode(data).unwrap();
        assert_eq!(event.event_type, "ERROR");
        let status = read(&event.object.unwrap().raw);
        assert_eq!(status["kind"], "Status");
        assert_eq!(status["code"], 410);
        assert_eq!(status["reason"], "Expired");
    }
}

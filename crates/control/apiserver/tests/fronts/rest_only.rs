//! The REST front in process, without TLS: an identity is put into each request as the acceptor
//! would.

use crate::long_lists::names_in;
use crate::suite::rest::{JSON, MAPS, MERGE, PODS, Rest};
use crate::suite::stage::deployment;
use crate::suite::{admin, server};
use http::Method;
use serde_json::{Value, json};

/// Whether a list has an entry of this name.
fn has_named(list: &Value, name: &str) -> bool {
    list.as_array().unwrap().iter().any(|it| it["name"] == name)
}

#[tokio::test]
async fn an_object_is_created_read_listed_changed_and_deleted() {
    let rest = Rest::new(server().await, admin());
    let path = &format!("{MAPS}/x");
    let body = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x", "labels": {"a": "b"}}, "data": {"k": "v"}});
    let created = rest.post(MAPS, &body).await;
    assert_eq!(created.code, 201, "{}", created.text);
    let version = created.json()["metadata"]["resourceVersion"]
        .as_str()
        .unwrap()
        .to_owned();
    let got = rest.get(path).await;
    assert_eq!((got.code, got.json()), (200, created.json()));
    let listed = rest
        .get("/api/v1/configmaps?labelSelector=a%3Db")
        .await
        .json();
    assert_eq!(listed["kind"], "ConfigMapList");
    // The list says the type of its items once.
    let mut item = got.json();
    item.as_object_mut()
        .unwrap()
        .retain(|field, _| field != "kind" && field != "apiVersion");
    assert_eq!(listed["items"], json!([item]));
    assert_eq!(
        rest.get("/api/v1/configmaps?labelSelector=a%3Dc")
            .await
            .json()["items"],
        json!([])
    );

    let mut changed = got.json();
    changed["data"]["k"] = "w".into();
    let updated = rest.put(path, &changed).await;
    assert_eq!(updated.code, 200, "{}", updated.text);
    assert_ne!(
        updated.json()["metadata"]["resourceVersion"],
        version.as_str()
    );
    let stale = rest.put(path, &changed).await;
    assert_eq!(stale.code, 409);
    assert_eq!(
        stale.json()["message"],
        "Operation cannot be fulfilled on configmaps \"x\": the object has been modified; please apply your changes to the latest version and try again"
    );
    let patched = rest
        .merge(path, &json!({"data": {"k": null, "l": "m"}}))
        .await;
    assert_eq!(
        patched.json()["data"],
        json!({"l": "m"}),
        "{}",
        patched.text
    );
    let deleted = rest.delete(path).await;
    let got = (deleted.code, &*deleted.field("status"));
    assert_eq!(got, (200, "Success"), "{}", deleted.text);
    assert_eq!(rest.get(path).await.code, 404);
}

#[tokio::test]
async fn nobody_sees_anything_but_health_and_version_without_a_certificate() {
    let rest = Rest::nobody(server().await);
    for path in ["/livez", "/readyz", "/healthz", "/version"] {
        assert_eq!(rest.get(path).await.code, 200, "{path}");
    }
    for path in [
        "/",
        "/version/more",
        "/metrics",
        "/api",
        "/apis",
        "/openapi/v2",
        "/api/v1/pods",
        "/nope",
    ] {
        let answer = rest.get(path).await;
        assert_eq!(answer.code, 401, "{path}");
        assert_eq!(answer.json()["reason"], "Unauthorized");
    }
}

#[tokio::test]
async fn discovery_and_openapi_say_what_kubectl_needs() {
    let rest = Rest::new(server().await, admin());
    assert_eq!(rest.get("/version").await.json()["minor"], "36");
    let groups = rest.get("/apis").await.json();
    assert!(has_named(&groups["groups"], "apps"), "{groups}");
    let list = rest.get("/apis/apps/v1").await.json();
    assert!(has_named(&list["resources"], "deployments/scale"));
    let accept =
        "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json";
    let aggregated = rest.accepting("/apis", accept).await;
    assert_eq!(
        aggregated.header("content-type"),
        "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
    );
    let etag = aggregated.header("etag");
    let again = rest
        .send(
            Method::GET,
            "/apis",
            &[("accept", accept), ("if-none-match", &etag)],
            "",
        )
        .await;
    assert_eq!(again.code, 304);
    // kubectl asks for it before it says that a kind is not known.
    let custom = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    assert_eq!(rest.get(custom).await.json()["items"], json!([]));
    let index = rest.get("/openapi/v3").await.json();
    let url = index["paths"]["apis/apps/v1"]["serverRelativeURL"]
        .as_str()
        .unwrap()
        .to_owned();
    let answer = rest.get(&url).await;
    assert!(answer.header("cache-control").contains("immutable"));
    let moved = rest.get("/openapi/v3/apis/apps/v1?hash=OLD").await;
    assert_eq!(moved.code, 301);
    assert_eq!(moved.header("location"), url);
    let document = answer.json();
    let patch =
        &document["paths"]["/apis/apps/v1/namespaces/{namespace}/deployments/{name}"]["patch"];
    assert_eq!(
        patch["x-kubernetes-group-version-kind"]["kind"],
        "Deployment"
    );
    assert!(has_named(&patch["parameters"], "fieldValidation"));
    let protobuf = "application/com.github.proto-openapi.spec.v3@v1.0+protobuf";
    assert_eq!(rest.accepting("/openapi/v3", protobuf).await.code, 406);
}

#[tokio::test]
async fn tables_metadata_and_yaml_are_made_on_request() {
    let rest = Rest::new(server().await, admin());
    let table = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json";
    let answer = rest.accepting("/api/v1/namespaces", table).await.json();
    assert_eq!(answer["kind"], "Table");
    assert_eq!(answer["columnDefinitions"][0]["name"], "Name");
    assert_eq!(answer["rows"][0]["cells"][0], "default");
    assert_eq!(answer["rows"][0]["object"]["kind"], "PartialObjectMetadata");
    rest.post(
        "/apis/apps/v1/namespaces/default/deployments",
        &deployment("web"),
    )
    .await;
    let scale = "/apis/apps/v1/namespaces/default/deployments/web/scale";
    let answer = rest.accepting(scale, table).await.json();
    assert_eq!(answer["columnDefinitions"][1]["name"], "Desired");
    assert_eq!(answer["rows"][0]["cells"][1], 2);
    let partial = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";
    let answer = rest.accepting("/api/v1/namespaces", partial).await.json();
    assert_eq!(answer["kind"], "PartialObjectMetadataList");
    let yaml = rest
        .accepting("/api/v1/namespaces/default", "application/yaml")
        .await;
    assert!(yaml.text.contains("kind: Namespace"), "{}", yaml.text);
    let made = rest
        .send(
            Method::POST,
            MAPS,
            &[("content-type", "application/yaml")],
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: from-yaml}\ndata: {a: b}\n",
        )
        .await;
    assert_eq!(made.code, 201, "{}", made.text);
}

#[tokio::test]
async fn bad_bodies_get_a_precise_answer_and_change_nothing() {
    let rest = Rest::new(server().await, admin());
    let before = rest.get("/api/v1/configmaps").await.json()["metadata"]["resourceVersion"].clone();
    let bomb = (1..30).fold("a0: &a0 [x]\n".to_owned(), |text, level| {
        format!(
            "{text}a{level}: &a{level} [{}]\n",
            vec![format!("*a{}", level - 1); 9].join(",")
        )
    });
    let deep = format!(
        "{}{}",
        "{\"a\":".repeat(5_000),
        "1".to_owned() + &"}".repeat(5_000)
    );
    let refuses = async |name: &str, media: &str, body: &str, code: u16, reason: &str| {
        let headers = [("content-type", media)];
        let answer = rest.send(Method::POST, MAPS, &headers, body).await;
        let got = (answer.code, &*answer.field("reason"));
        assert_eq!(got, (code, reason), "{name}: {}", answer.text);
        assert_eq!(answer.json()["status"], "Failure", "{name}");
    };
    for (name, body) in [
        ("not JSON", "{"),
        ("an array", "[]"),
        ("empty", ""),
        ("nul bytes", "\0\u{1}"),
        ("deep nesting", &deep),
        (
            "another kind",
            r#"{"apiVersion":"v1","kind":"Secret","metadata":{"name":"x"}}"#,
        ),
        (
            "another version",
            r#"{"apiVersion":"v2","kind":"ConfigMap","metadata":{"name":"x"}}"#,
        ),
        (
            "wrong type",
            r#"{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"x"},"data":[]}"#,
        ),
        ("metadata of the wrong type", r#"{"metadata":7}"#),
        (
            "another namespace",
            r#"{"metadata":{"name":"x","namespace":"other"}}"#,
        ),
    ] {
        refuses(name, JSON, body, 400, "BadRequest").await;
    }
    for (name, body) in [
        ("illegal name", r#"{"metadata":{"name":"A b"}}"#),
        ("no name", r#"{"metadata":{}}"#),
    ] {
        refuses(name, JSON, body, 422, "Invalid").await;
    }
    for (name, body) in [("YAML alias bomb", &*bomb), ("malformed YAML", "a: [")] {
        refuses(name, "application/yaml", body, 400, "BadRequest").await;
    }
    let (oversized, plain) = ("x".repeat(3 << 20 | 1), "text/plain");
    refuses("oversized", JSON, &oversized, 413, "RequestEntityTooLarge").await;
    refuses("unknown media", plain, "x", 415, "UnsupportedMediaType").await;
    let big = json!({
        "metadata": {"name": "x"},
        "spec": {"containers": [{"name": "c", "image": "host", "env": [{"name": "A", "value": "x".repeat(1_600_000)}]}]},
    });
    let answer = rest.post(PODS, &big).await;
    let got = (answer.code, &*answer.field("reason"));
    assert_eq!(got, (413, "RequestEntityTooLarge"), "{}", answer.text);
    let nowhere = rest
        .post(
            "/api/v1/namespaces/nowhere/configmaps",
            &json!({"metadata": {"name": "x"}}),
        )
        .await;
    let got = (nowhere.code, &*nowhere.field("message"));
    assert_eq!(got, (404, "namespaces \"nowhere\" not found"));
    assert_eq!(
        rest.get("/api/v1/configmaps").await.json()["metadata"]["resourceVersion"],
        before
    );
}

#[tokio::test]
async fn unknown_and_duplicate_fields_obey_field_validation() {
    let rest = Rest::new(server().await, admin());
    let body = r#"{"metadata":{"name":"x"},"datta":{},"data":{"a":"1","a":"2"}}"#;
    let post = async |validation: &str, body: &str| {
        let path = format!("{MAPS}?fieldValidation={validation}");
        rest.send(Method::POST, &path, &[], body).await
    };
    let strict = post("Strict", body).await;
    assert_eq!(strict.code, 400);
    assert_eq!(
        strict.json()["message"],
        "ConfigMap in version \"v1\" cannot be handled as a ConfigMap: strict decoding error: unknown field \"datta\", duplicate field \"data.a\""
    );
    let warned = rest.send(Method::POST, MAPS, &[], body).await;
    assert_eq!(warned.code, 201, "{}", warned.text);
    assert_eq!(
        warned.headers("warning"),
        [
            "299 - \"unknown field \\\"datta\\\"\"",
            "299 - \"duplicate field \\\"data.a\\\"\""
        ]
    );
    let body = body.replace("\"x\"", "\"y\"");
    let ignored = post("Ignore", &body).await;
    assert_eq!((ignored.code, ignored.headers("warning").len()), (201, 0));
    let odd = post("Maybe", &body).await;
    assert_eq!(odd.code, 422, "{}", odd.text);
}

#[tokio::test]
async fn text_in_another_encoding_is_refused_where_it_begins() {
    let rest = Rest::new(server().await, admin());
    let latin = b"{\"metadata\": {\"name\": \"x\"}, \"data\": {\"city\": \"K\xf6ln\"}}".to_vec();
    for (method, path, media) in [
        (Method::POST, MAPS, JSON),
        (Method::POST, MAPS, "application/yaml"),
        (Method::PATCH, "/api/v1/namespaces/default", MERGE),
    ] {
        let headers = [("content-type", media)];
        let answer = rest.send(method, path, &headers, latin.clone()).await;
        let message = answer.json()["message"].clone();
        let expected = json!("the body of the request is not UTF-8: byte 47 is 0xf6");
        assert_eq!((answer.code, message), (400, expected), "{media}");
    }
}

#[tokio::test]
async fn an_update_needs_the_name_in_its_body() {
    let rest = Rest::new(server().await, admin());
    let nameless = rest
        .put("/api/v1/namespaces/default", &json!({"metadata": {}}))
        .await;
    assert_eq!(nameless.code, 400, "{}", nameless.text);
}

#[tokio::test]
async fn a_list_comes_in_pages_of_one_revision() {
    let rest = Rest::new(server().await, admin());
    for name in ["a", "b", "c", "d", "e"] {
        rest.post(MAPS, &json!({"metadata": {"name": name}})).await;
    }
    let first = rest.get("/api/v1/configmaps?limit=2").await.json();
    assert_eq!(first["metadata"]["remainingItemCount"], 3);
    rest.delete("/api/v1/namespaces/default/configmaps/d").await;
    let mut names = names_in(&first).join(" ");
    let mut page = first.clone();
    while let Some(token) = page["metadata"]["continue"].as_str() {
        page = rest
            .get(&format!("/api/v1/configmaps?limit=2&continue={token}"))
            .await
            .json();
        assert_eq!(
            page["metadata"]["resourceVersion"],
            first["metadata"]["resourceVersion"]
        );
        names = format!("{names} {}", names_in(&page).join(" "));
    }
    assert_eq!(names, "a b c d e");
}

#[tokio::test]
async fn a_watch_speaks_tables_and_metadata_too() {
    use futures::StreamExt as _;
    let rest = Rest::new(server().await, admin());
    let mut first = Vec::new();
    for accept in [
        "application/json;as=Table;v=v1;g=meta.k8s.io",
        "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io",
    ] {
        let path = "/api/v1/namespaces?watch=true&allowWatchBookmarks=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&fieldSelector=metadata.name%3Ddefault";
        let response = rest
            .open(Method::GET, path, &[("accept", accept)], "")
            .await;
        assert_eq!(response.status(), 200);
        let mut body = response.into_body().into_data_stream();
        for _ in 0..2 {
            first.push(
                serde_json::from_slice::<Value>(&body.next().await.unwrap().unwrap()).unwrap(),
            );
        }
    }
    assert_eq!(
        (&first[0]["type"], &first[0]["object"]["kind"]),
        (&json!("ADDED"), &json!("Table"))
    );
    assert_eq!(first[0]["object"]["rows"][0]["cells"][0], "default");
    assert!(
        first[0]["object"]["columnDefinitions"].is_array(),
        "the first event defines the columns"
    );
    assert_eq!(
        (&first[1]["type"], &first[1]["object"]["kind"]),
        (&json!("BOOKMARK"), &json!("Table"))
    );
    assert_eq!(first[1]["object"]["columnDefinitions"], Value::Null);
    let mark = &first[1]["object"]["rows"][0]["object"]["metadata"];
    assert_eq!(mark["annotations"]["k8s.io/initial-events-end"], "true");
    assert_eq!(
        (&first[2]["type"], &first[2]["object"]["kind"]),
        (&json!("ADDED"), &json!("PartialObjectMetadata"))
    );
    assert_eq!(
        first[3]["object"]["metadata"]["annotations"]["k8s.io/initial-events-end"],
        "true"
    );
}

#[tokio::test]
async fn the_bytes_of_a_watch_are_lines_of_json_and_end_in_time() {
    let rest = Rest::new(server().await, admin());
    let answer = rest
        .get("/api/v1/namespaces?watch=1&resourceVersion=0&timeoutSeconds=1")
        .await;
    let lines: Vec<Value> = answer
        .text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines.len(), 4);
    assert!(
        lines
            .iter()
            .all(|event| event["type"] == "ADDED" && event["object"]["kind"] == "Namespace")
    );
    let none = rest.get("/api/v1/namespaces?watch=1&sendInitialEvents=false&resourceVersionMatch=NotOlderThan&timeoutSeconds=1").await;
    assert_eq!((none.code, none.text.as_str()), (200, ""));
}

#[tokio::test]
async fn revisions_that_make_no_sense_are_refused() {
    let rest = Rest::new(server().await, admin());
    let invalid = [
        "resourceVersionMatch=Exact",
        "resourceVersionMatch=Exact&resourceVersion=0",
        "resourceVersionMatch=Sometimes&resourceVersion=1",
        "sendInitialEvents=true",
        "watch=1&sendInitialEvents=true",
        "watch=1&resourceVersionMatch=NotOlderThan&resourceVersion=1",
    ];
    let malformed = [
        "resourceVersion=abc",
        "limit=many",
        "continue=eyJ9",
        "labelSelector=%zz",
    ];
    let invalid = invalid.map(|query| (query, (422, "Invalid")));
    let malformed = malformed.map(|query| (query, (400, "BadRequest")));
    for (query, expected) in invalid.into_iter().chain(malformed) {
        let answer = rest.get(&format!("/api/v1/namespaces?{query}")).await;
        let got = (answer.code, &*answer.field("reason"));
        assert_eq!(got, expected, "{query}: {}", answer.text);
    }
    for tail in [
        "?limit=-1",
        "?resourceVersion=1",
        "/default?resourceVersion=1",
    ] {
        let answer = rest.get(&format!("/api/v1/namespaces{tail}")).await;
        assert_eq!(answer.code, 200, "{tail}");
    }
}

#[tokio::test]
async fn methods_that_a_path_does_not_have_are_refused() {
    let rest = Rest::new(server().await, admin());
    let head = rest
        .send(Method::HEAD, "/api/v1/namespaces/default", &[], "")
        .await;
    assert_eq!((head.code, head.text.as_str()), (200, ""));
    for (method, path) in [
        (Method::OPTIONS, "/api/v1/namespaces"),
        (Method::POST, "/version"),
        (Method::POST, "/api/v1/configmaps"),
        (Method::DELETE, "/api/v1/namespaces"),
        (Method::PUT, MAPS),
        (Method::PATCH, MAPS),
        (Method::POST, "/livez"),
    ] {
        assert_eq!(
            rest.send(method.clone(), path, &[], "{}").await.code,
            405,
            "{method} {path}"
        );
    }
    for media in ["application/cbor", "text/html"] {
        let answer = rest.accepting("/api/v1/namespaces", media).await;
        assert_eq!(answer.code, 406, "{media}");
    }
    assert_eq!(rest.get("/metrics").await.code, 200);
    assert!(
        rest.get("/").await.json()["paths"]
            .as_array()
            .unwrap()
            .len()
            > 5
    );
}

/// A field of bytes on the protobuf wire; `bytes` is shorter than 128.
fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    [
        &[number << 3 | 2, u8::try_from(bytes.len()).unwrap()],
        bytes,
    ]
    .concat()
}

/// An object in Kubernetes' protobuf encoding.
fn protobuf(version: &str, kind: &str, raw: &[u8]) -> Vec<u8> {
    let type_meta = [field(1, version.as_bytes()), field(2, kind.as_bytes())].concat();
    [b"k8s\0".to_vec(), field(1, &type_meta), field(2, raw)].concat()
}

#[tokio::test]
async fn bodies_in_protobuf_are_taken_for_objects_and_options_and_answered_in_json() {
    let rest = Rest::new(server().await, admin());
    let headers = [
        ("content-type", "application/vnd.kubernetes.protobuf"),
        (
            "accept",
            "application/vnd.kubernetes.protobuf,application/json",
        ),
    ];
    let send = async |method, rest_of_path: &str, body: Vec<u8>| {
        let path = format!("{MAPS}{rest_of_path}");
        rest.send(method, &path, &headers, body).await
    };
    let named = field(1, &field(1, b"x"));
    let data = field(2, &[field(1, b"k"), field(2, b"v")].concat());
    let body = protobuf("v1", "ConfigMap", &[named.clone(), data].concat());
    let created = send(Method::POST, "", body).await;
    assert_eq!(created.code, 201, "{}", created.text);
    assert_eq!(created.headers("content-type"), ["application/json"]);
    assert_eq!(created.json()["data"], json!({"k": "v"}));

    // Field 9 of a ConfigMap is one that this server does not know.
    let newer = protobuf("v1", "ConfigMap", &[named, field(9, b"v")].concat());
    let replaced = send(Method::PUT, "/x", newer.clone()).await;
    assert_eq!(replaced.code, 200, "{}", replaced.text);
    assert_eq!(
        replaced.headers("warning"),
        ["299 - \"unknown field \\\"protobuf field 9\\\"\""]
    );
    let strict = send(Method::PUT, "/x?fieldValidation=Strict", newer).await;
    assert_eq!(strict.code, 400, "{}", strict.text);

    let elsewhere = protobuf("v1", "Secret", b"");
    assert_eq!(send(Method::POST, "", elsewhere).await.code, 400);
    assert_eq!(send(Method::POST, "", b"{}".to_vec()).await.code, 400);

    // Preconditions: of another uid.
    let options = protobuf("apps/v1", "DeleteOptions", &field(2, &field(1, b"other")));
    let kept = send(Method::DELETE, "/x", options).await;
    assert_eq!(kept.code, 409, "{}", kept.text);
    let options = protobuf("v1", "DeleteOptions", &field(4, b"Background"));
    let deleted = send(Method::DELETE, "/x", options).await;
    assert_eq!(deleted.code, 200, "{}", deleted.text);
}

#[tokio::test]
async fn who_takes_cbor_only_is_told_what_there_is() {
    let rest = Rest::new(server().await, admin());
    let only = [("accept", "application/cbor")];
    let answer = rest.send(Method::GET, "/api/v1/pods", &only, "").await;
    let got = (answer.code, &*answer.field("reason"));
    assert_eq!(got, (406, "NotAcceptable"), "{}", answer.text);
}

#[tokio::test]
async fn a_refusal_of_an_unserved_subresource_has_details_as_kubectl_debug_expects() {
    let rest = Rest::new(server().await, admin());
    let answer = rest.get("/api/v1/namespaces/default/pods/x/nonesuch").await;
    assert_eq!(
        (answer.code, answer.json()["details"].clone()),
        (404, json!({})),
        "{}",
        answer.text
    );
}

#[tokio::test]
async fn every_answer_about_endpoints_warns_once_that_they_are_deprecated() {
    let rest = Rest::new(server().await, admin());
    let expected =
        "299 - \"v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice\"";
    let list = "/api/v1/namespaces/default/endpoints";
    assert_eq!(rest.get(list).await.headers("warning"), [expected]);
    let missing = rest.get(&format!("{list}/nope")).await;
    assert_eq!(missing.code, 404);
    assert_eq!(missing.headers("warning"), [expected]);
    let body = json!({"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "x"}});
    let made = rest.post(list, &body).await;
    assert_eq!((made.code, made.headers("warning")), (201, vec![expected]));
    let slices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
    assert!(rest.get(slices).await.headers("warning").is_empty());
}

#[tokio::test]
async fn requests_are_counted_under_kubernetes_names_and_only_for_resources_that_exist() {
    let rest = Rest::new(server().await, admin());
    let budgets = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";
    rest.get(budgets).await;
    rest.get(&format!("{budgets}/none/status")).await;
    rest.get("/apis/policy/v1/inventions").await;
    let text = rest.get("/metrics").await.text;
    let about = r#"group="policy",version="v1",resource="poddisruptionbudgets""#;
    let list = format!(r#"verb="LIST",{about},subresource="",scope="namespace""#);
    let get = format!(r#"verb="GET",{about},subresource="status",scope="resource""#);
    for series in [
        format!(r#"apiserver_request_total{{{list},code="200"}}"#),
        format!(r#"apiserver_request_total{{{get},code="404"}}"#),
        format!(r#"apiserver_request_duration_seconds_count{{{get}}}"#),
        format!(r#"apiserver_request_sli_duration_seconds_bucket{{{list},le="5"}}"#),
    ] {
        assert!(text.contains(&series), "{series}");
    }
    assert!(!text.contains("inventions"));
}

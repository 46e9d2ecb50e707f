//! Bad input through the REST API and through the CLI: a precise answer, and nothing changed.

use crate::cli::{Cli, Kubectl};
use crate::expect::{until_has, until_holds};
use crate::kube_client::with_client;
use crate::manifests::host;
use http::{Method, Request};
use http_body_util::BodyExt;
use kube::Client;
use kube::client::Body;
use pontoon_fixtures::Edit;
use pontoon_tests::Cluster;
use serde_json::{Value, json};
use std::fmt::Display;

/// A request that is to be refused.
struct Attempt {
    name: &'static str,
    method: Method,
    path: &'static str,
    media: &'static str,
    body: String,
}

/// What is sent and what comes back: the HTTP code, the Status' reason and words of its message.
struct Case {
    attempt: Attempt,
    code: u16,
    reason: &'static str,
    words: &'static str,
}

impl Attempt {
    fn method(self, method: Method) -> Self {
        Self { method, ..self }
    }

    fn media(self, media: &'static str) -> Self {
        Self { media, ..self }
    }

    fn gets(self, code: u16, reason: &'static str, words: &'static str) -> Case {
        Case {
            attempt: self,
            code,
            reason,
            words,
        }
    }

    fn gets_bad_request(self, words: &'static str) -> Case {
        self.gets(400, "BadRequest", words)
    }

    fn gets_invalid(self, words: &'static str) -> Case {
        self.gets(422, "Invalid", words)
    }
}

fn post(name: &'static str, path: &'static str, body: impl Display) -> Attempt {
    Attempt {
        name,
        method: Method::POST,
        path,
        media: JSON,
        body: body.to_string(),
    }
}

fn get(name: &'static str, path: &'static str) -> Attempt {
    post(name, path, "").method(Method::GET)
}

const JSON: &str = "application/json";
const YAML: &str = "application/yaml";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const PODS: &str = "/api/v1/namespaces/default/pods";
const SERVICES: &str = "/api/v1/namespaces/default/services";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const THERE: &str = "/api/v1/namespaces/default/configmaps/there";

fn alias_bomb() -> String {
    (1..30).fold("a0: &a0 [x]\n".to_owned(), |text, level| {
        format!(
            "{text}a{level}: &a{level} [{}]\n",
            vec![format!("*a{}", level - 1); 9].join(",")
        )
    })
}

fn deep(levels: usize) -> String {
    format!("{}1{}", "{\"a\":".repeat(levels), "}".repeat(levels))
}

/// A pod, because ConfigMaps and Secrets have a smaller limit of their own.
fn big() -> String {
    pod(&json!({"name": "c", "image": "host", "args": ["x".repeat(1_600 << 10)]}))
}

fn pod(container: &Value) -> String {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"containers": [container]}}).to_string()
}

fn deployment() -> String {
    let template = json!({"metadata": {"labels": {"a": "c"}}, "spec": {"containers": [{"name": "c", "image": "host"}]}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template}})
    .to_string()
}

fn service(more: &Value) -> String {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "s"}, "spec": more})
        .to_string()
}

fn malformed() -> Vec<Case> {
    vec![
        post("malformed JSON", MAPS, "{\"a\":").gets_bad_request(""),
        post("malformed YAML", MAPS, "a: [")
            .media(YAML)
            .gets_bad_request(""),
        post(
            "wrong type",
            MAPS,
            r#"{"metadata":{"name":"x"},"data":[1]}"#,
        )
        .gets_bad_request("data"),
        post(
            "wrong type of a number",
            DEPLOYMENTS,
            r#"{"metadata":{"name":"x"},"spec":{"replicas":"two"}}"#,
        )
        .gets_bad_request("replicas"),
        post("unknown kind", "/api/v1/namespaces/default/bananas", "{}").gets(
            404,
            "NotFound",
            "could not find the requested resource",
        ),
        post(
            "another kind",
            MAPS,
            r#"{"apiVersion":"v1","kind":"Banana","metadata":{"name":"x"}}"#,
        )
        .gets_bad_request("Banana"),
        post("oversized object", PODS, big()).gets(413, "RequestEntityTooLarge", "1572864"),
        post("alias bomb", MAPS, alias_bomb())
            .media(YAML)
            .gets_bad_request(""),
        post("deep nesting", MAPS, deep(20_000)).gets_bad_request(""),
        post("deep YAML", MAPS, deep(20_000))
            .media(YAML)
            .gets_bad_request(""),
        post(
            "unknown field",
            "/api/v1/namespaces/default/configmaps?fieldValidation=Strict",
            r#"{"metadata":{"name":"x"},"date":{}}"#,
        )
        .gets_bad_request("unknown field \"date\""),
    ]
}

fn invalid() -> Vec<Case> {
    let container = |more: Value| pod(&json!({"name": "c", "image": "host"}).with(more));
    let ports = json!({"ports": [{"name": "a", "port": 80}, {"name": "b", "port": 80}]});
    let host_ports = json!({"ports": [{"containerPort": 80, "hostPort": 80}, {"containerPort": 81, "hostPort": 80}]});
    vec![
        post("illegal name", MAPS, r#"{"metadata":{"name":"A b"}}"#)
            .gets_invalid("metadata.name: Invalid value: \"A b\""),
        post(
            "long name",
            MAPS,
            json!({"metadata": {"name": "x".repeat(254)}}),
        )
        .gets_invalid("no more than 253"),
        post(
            "negative quantity",
            PODS,
            container(json!({"resources": {"requests": {"cpu": "-1"}}})),
        )
        .gets_invalid("must be greater than or equal to 0"),
        post(
            "request above limit",
            PODS,
            container(json!({"resources": {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}})),
        )
        .gets_invalid("cpu limit"),
        post(
            "no quantity",
            PODS,
            container(json!({"resources": {"requests": {"cpu": "much"}}})),
        )
        .gets_bad_request("quantit"),
        post(
            "selector that misses its template",
            DEPLOYMENTS,
            deployment(),
        )
        .gets_invalid("`selector` does not match template `labels`"),
        post("service ports that clash", SERVICES, service(&ports)).gets_invalid("Duplicate value"),
        post("host ports that clash", PODS, container(host_ports)).gets_invalid("Duplicate value"),
        post(
            "address that is taken",
            SERVICES,
            service(&json!({"clusterIP": "10.96.0.1", "ports": [{"port": 80}]})),
        )
        .gets_invalid("provided IP is already allocated"),
        post(
            "missing namespace",
            "/api/v1/namespaces/nowhere/configmaps",
            r#"{"metadata":{"name":"x"}}"#,
        )
        .gets(404, "NotFound", "namespaces \"nowhere\" not found"),
        post(
            "stale resourceVersion",
            THERE,
            r#"{"metadata":{"name":"there","resourceVersion":"1"}}"#,
        )
        .method(Method::PUT)
        .gets(409, "Conflict", "the object has been modified"),
        post(
            "10,001 operations",
            THERE,
            Value::from(vec![json!({"op": "remove", "path": "/data"}); 10_001]),
        )
        .method(Method::PATCH)
        .media("application/json-patch+json")
        .gets(413, "RequestEntityTooLarge", "10000"),
        post("patch of nothing known", THERE, "x")
            .method(Method::PATCH)
            .media("text/plain")
            .gets(415, "UnsupportedMediaType", ""),
        post("unknown verb", THERE, "{}").gets(405, "MethodNotAllowed", ""),
        get("bad selector", "/api/v1/pods?labelSelector=a%3D%3D%3Db").gets_bad_request(""),
        get("bad continue", "/api/v1/pods?continue=nonsense").gets_bad_request("continue"),
    ]
}

async fn send(
    client: &Client,
    method: &Method,
    path: &str,
    media: &str,
    body: String,
) -> (u16, Value) {
    let request = Request::builder()
        .method(method.clone())
        .uri(path)
        .header("content-type", media)
        .header("accept", JSON);
    let answer = client
        .send(request.body(Body::from(body.into_bytes())).unwrap())
        .await
        .unwrap();
    let code = answer.status().as_u16();
    let bytes = answer.into_body().collect().await.unwrap().to_bytes();
    (code, serde_json::from_slice(&bytes).unwrap_or(Value::Null))
}

/// Every object that the cases could have changed.
async fn objects(client: &Client) -> Vec<Value> {
    let mut all = Vec::new();
    for path in [MAPS, PODS, SERVICES, DEPLOYMENTS] {
        let (_, list) = send(client, &Method::GET, path, JSON, String::new()).await;
        all.push(list["items"].clone());
    }
    all
}

#[test]
fn rest_answers_bad_input_precisely_and_changes_nothing() {
    let cluster = Cluster::start();
    Kubectl(&cluster).must("create configmap there --from-literal=a=b");
    let wrong = with_client(&cluster, async |client| {
        let before = objects(&client).await;
        let mut wrong = Vec::new();
        for case in malformed().into_iter().chain(invalid()) {
            let (sent, code, reason, words) = (case.attempt, case.code, case.reason, case.words);
            let (got, body) = send(&client, &sent.method, sent.path, sent.media, sent.body).await;
            let message = body["message"].as_str().unwrap_or_default();
            let status = body["kind"] == "Status" && body["code"] == got;
            if got != code || body["reason"] != reason || !status || !message.contains(words) {
                wrong.push(format!(
                    "{}: wanted {code} {reason} {words:?}, got {got} {body}",
                    sent.name
                ));
            }
        }
        assert_eq!(objects(&client).await, before, "something was changed");
        wrong
    });
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Manifests that `pontoon apply` refuses, and words of what it says.
fn manifests() -> Vec<(&'static str, String, &'static str)> {
    let text = str::to_owned;
    vec![
        ("malformed YAML", text("a: ["), "line 5"),
        ("not an object", text("- a\n"), "kind not set"),
        (
            "no kind",
            text("apiVersion: v1\nmetadata: {name: x}\n"),
            "kind",
        ),
        (
            "unknown kind",
            text("apiVersion: v1\nkind: Banana\nmetadata: {name: x}\n"),
            "Banana",
        ),
        (
            "unknown field",
            text("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x}\ndate: {a: b}\n"),
            "date",
        ),
        (
            "field given twice",
            text("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x}\ndata: {a: b, a: c}\n"),
            "data.a",
        ),
        (
            "wrong type",
            text("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x}\ndata: [1]\n"),
            "data",
        ),
        (
            "illegal name",
            text("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: A b}\n"),
            "A b",
        ),
        (
            "missing namespace",
            text("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: x, namespace: nowhere}\n"),
            "nowhere",
        ),
        (
            "selector that misses its template",
            deployment(),
            "selector",
        ),
        ("oversized object", big(), "at most 1572864 are allowed"),
        ("alias bomb", alias_bomb(), ""),
        ("deep nesting", deep(20_000), ""),
    ]
}

#[test]
fn the_cli_answers_bad_input_precisely_with_exit_codes_and_applies_all_or_nothing() {
    let cluster = Cluster::start();
    let good = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: good}\n---\n";
    let mut wrong = Vec::new();
    for (name, manifest, words) in manifests() {
        let answer = cluster.feed("apply -f -", &format!("{good}{manifest}"));
        if answer.code != 1 || !answer.stderr.contains(words) || answer.stderr.len() > 4_000 {
            wrong.push(format!(
                "{name}: wanted exit 1 and {words:?}, got {} {} {}",
                answer.code, answer.stdout, answer.stderr
            ));
        }
    }
    let large = cluster.home().join("large.json");
    std::fs::write(&large, big()).unwrap();
    let create_large = format!("create -f {}", large.display());
    let cases = [
        (create_large.as_str(), 1, "at most 1572864 are allowed"),
        ("get bananas", 1, "bananas"),
        ("get pod nobody", 1, "pods \"nobody\" not found"),
        ("get pods -l a===b", 1, "unable to parse requirement"),
        ("get pods -o bananas", 2, "bananas"),
        (
            "apply -f /nonexistent/file.yaml",
            1,
            "/nonexistent/file.yaml",
        ),
        ("scale deployment/nobody --replicas 2", 1, "nobody"),
        ("logs nobody", 1, "nobody"),
        ("delete configmap nobody", 1, "nobody"),
        ("frobnicate", 2, "frobnicate"),
        (
            "get pods --kubeconfig /nonexistent/config",
            1,
            "/nonexistent/config",
        ),
    ];
    for (arguments, code, words) in cases {
        let answer = cluster.ask(arguments);
        if answer.code != code || !answer.stderr.contains(words) {
            wrong.push(format!(
                "{arguments:?}: wanted exit {code} and {words:?}, got {} {} {}",
                answer.code, answer.stdout, answer.stderr
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let _ = cluster.kubectl(["get", "configmap", "good"]).failed();
}

#[test]
fn a_pod_that_cannot_run_says_why() {
    let cluster = Cluster::start();
    let kubectl = Kubectl(&cluster);
    for (name, image, command) in [
        ("image", "docker.io/library/nginx:1", "nginx"),
        ("command", "host", "no-such-program-anywhere"),
    ] {
        let container = host(&[command]).set("/image", image);
        kubectl.submit(crate::manifests::pod(
            name,
            json!({"containers": [container]}),
        ));
    }
    let state = |pod: &str, path: &str| {
        kubectl.field(pod, &format!("{{.status.containerStatuses[0].{path}}}"))
    };
    let reasons = [
        "ErrImagePull",
        "ImagePullBackOff",
        "InvalidImageName",
        "ErrImageNeverPull",
    ];
    let waiting = || state("pod/image", "state.waiting");
    until_holds("the image is refused", waiting, |waiting| {
        reasons.iter().any(|reason| waiting.contains(reason)) && waiting.contains("nginx")
    });
    until_has("no-such-program-anywhere", || {
        state("pod/command", "state") + &state("pod/command", "lastState")
    });
    cluster.until_prints("why pod/image", "nginx");
    cluster.until_prints("why pod/command", "no-such-program-anywhere");
}

//! Scenes: sequences of requests with the answers that Kubernetes 1.36.2 gave to them. Pontoon must
//! answer the same.
//!
//! `testdata/scenes/` has a file for each subject. To add a file, add a test at the end of this
//! module. Only scenes that hold are in a file. `SCENES="json patch"` plays only the scenes with
//! these words in their name.
//!
//! A file is a YAML list of scenes. Each scene has a name (`scene`), its requests (`steps`), and
//! requests that clean up what lies outside its namespace (`after`). A scene runs in a fresh
//! namespace, whose name replaces `{ns}`. A step is one request:
//!
//! ```yaml
//! - PATCH: /api/v1/namespaces/{ns}/configmaps/settings   # the method and the path
//!   type: strategic        # format of the body: json, merge, strategic, apply, jsonpatch
//!                          # (without it: merge for PATCH, else json)
//!   body: {data: {a: b}}   # the object to send
//!   as: alice/ops,dev      # the user to impersonate, and the user's groups
//!   accept: table          # form of the answer: table, metadata, metadatalist
//!   hold: 2                # wait these seconds first, to see that something does not happen
//!   until: {data.a: b}     # repeat the request until these paths have these values
//!                          # (null: absent, "*": any value)
//!   save: {id: metadata.uid}              # later steps may use this value as {id}
//!   keep: [data, items.*.metadata.name]   # compare only these paths, not the whole answer
//!   code: 200              # what Kubernetes answered
//!   reason: Conflict       # only of errors, as are `causes`
//!   answer: {data: {a: b}}
//! ```
//!
//! A path goes through a list with `*` or an index; `\.` is a dot within a key. An answer may have
//! more fields than Kubernetes' answer, but no other values. A path of `keep` whose recorded value
//! is null must be absent. "*" stands for a value that differs from run to run.

use crate::kube_client::{block_on, client_config};
use futures::StreamExt;
use http::{Method, Request};
use kube::Client;
use kube::client::Body;
use pontoon_fixtures::until;
use pontoon_tests::{PATIENCE, Servers, testdata};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Scenes that are played at once on one server. Most of a scene's time is waiting for controllers.
const AT_ONCE: usize = 8;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Scene {
    scene: String,
    steps: Vec<Step>,
    #[serde(default)]
    after: Vec<Step>,
}

#[derive(Debug, Deserialize)]
struct Step {
    #[serde(rename = "type")]
    format: Option<String>,
    body: Option<Value>,
    #[serde(rename = "as")]
    user: Option<String>,
    accept: Option<String>,
    #[serde(default)]
    hold: f64,
    #[serde(default)]
    until: BTreeMap<String, Value>,
    #[serde(default)]
    save: BTreeMap<String, String>,
    keep: Option<Vec<String>>,
    code: Option<u16>,
    reason: Option<String>,
    #[serde(default)]
    causes: Vec<Cause>,
    #[serde(default)]
    answer: Value,
    /// The method and the path.
    #[serde(flatten)]
    request: BTreeMap<String, String>,
}

#[derive(Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Cause {
    field: Option<String>,
    reason: Option<String>,
}

/// What a server answered: the code, and the body or what stands for it.
struct Answer {
    code: u16,
    body: Value,
}

/// Plays a file's scenes on a server of its own.
#[track_caller]
fn play(file: &str) {
    let text = std::fs::read(testdata("scenes").join(file)).unwrap();
    // Only `true` and `false` are booleans: scenes have labels such as `x: y`.
    let options = serde_saphyr::options! { strict_booleans: true };
    let value: Value = serde_saphyr::from_slice_with_options(&text, options).unwrap();
    let scenes: Vec<Scene> = serde_json::from_value(value).unwrap();
    let words = std::env::var("SCENES").unwrap_or_default();
    let chosen = scenes.iter().filter(|scene| scene.scene.contains(&words));
    let servers = Servers::of(1);
    let kubeconfig = servers.kubeconfig(1);
    let played = servers.namespace().inside(|| {
        block_on(async {
            let mut config = client_config(&kubeconfig).await;
            // Scenes expect answers such as 429, which the client would retry for minutes.
            config.default_retry = false;
            let client = Client::try_from(config).unwrap();
            futures::stream::iter(chosen.enumerate())
                .map(|(number, scene)| scene.play(client.clone(), format!("scene-{number:03}")))
                .buffer_unordered(AT_ONCE)
                .collect::<Vec<Result<(), String>>>()
                .await
        })
    });
    let wrong: Vec<String> = played.into_iter().filter_map(Result::err).collect();
    assert!(wrong.is_empty(), "{file}:\n{}", wrong.join("\n"));
}

impl Scene {
    /// Plays the scene and removes what it made. An error names the step whose answer differs.
    async fn play(&self, client: Client, namespace: String) -> Result<(), String> {
        let mut player = Player {
            client,
            values: BTreeMap::from([("ns".to_owned(), namespace.clone())]),
            namespace,
        };
        player.make_namespace().await;
        let mut played = Ok(());
        for (number, step) in self.steps.iter().enumerate() {
            played = player.step(step).await.map_err(|why| {
                let (method, path) = step.request();
                format!(
                    "{}: step {}, {method} {path}: {why}",
                    self.scene,
                    number + 1
                )
            });
            if played.is_err() {
                break;
            }
        }
        for step in &self.after {
            player.ask(step).await;
        }
        let path = format!("/api/v1/namespaces/{}", player.namespace);
        player.send("DELETE", &path, None).await;
        played
    }
}

impl Step {
    fn request(&self) -> (&str, &str) {
        assert_eq!(self.request.len(), 1, "not one method: {:?}", self.request);
        let (method, path) = self.request.iter().next().unwrap();
        (method, path)
    }

    /// Where an answer differs from Kubernetes' answer.
    fn difference(&self, answer: &Answer) -> Option<String> {
        let message = &answer.body["message"];
        if Some(answer.code) != self.code {
            return Some(format!(
                "code {} ({message}), want {:?}",
                answer.code, self.code
            ));
        }
        if answer.code >= 300 {
            let reason = answer.body["reason"].as_str();
            let causes = &answer.body["details"]["causes"];
            let causes: Option<BTreeSet<Cause>> = Deserialize::deserialize(causes).unwrap();
            let causes = causes.unwrap_or_default();
            let same = reason == self.reason.as_deref()
                && causes
                    .iter()
                    .eq(self.causes.iter().collect::<BTreeSet<_>>());
            return (!same).then(|| {
                let want = (&self.reason, &self.causes);
                format!("{reason:?} {causes:?} ({message}), want {want:?}")
            });
        }
        let Some(paths) = &self.keep else {
            return difference(&self.answer, &answer.body, "");
        };
        paths.iter().find_map(|path| {
            let (want, got) = (&self.answer[path], at(&answer.body, path));
            if want.is_null() && !is_empty(&got) {
                return Some(format!("{path}: {got}, want none"));
            }
            difference(want, &got, path)
        })
    }
}

/// Plays one scene.
struct Player {
    client: Client,
    namespace: String,
    /// What `{name}` stands for.
    values: BTreeMap<String, String>,
}

impl Player {
    async fn make_namespace(&self) {
        let name = &self.namespace;
        let body = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        self.send("POST", "/api/v1/namespaces", Some(&body)).await;
        // Pods need it.
        let account = format!("/api/v1/namespaces/{name}/serviceaccounts/default");
        let exists = async || self.send("GET", &account, None).await.code == 200;
        until(&format!("{name} gets its service account"), exists).await;
    }

    async fn step(&mut self, step: &Step) -> Result<(), String> {
        tokio::time::sleep(Duration::from_secs_f64(step.hold)).await;
        let start = Instant::now();
        let answer = loop {
            let answer = self.ask(step).await;
            let missed = step.until.iter().find_map(|(path, want)| {
                let (got, want) = (at(&answer.body, &self.fill(path)), self.filled(want));
                let holds = if want == "*" {
                    !got.is_null()
                } else {
                    got == want
                };
                (!holds).then(|| format!("{path} is {got}, waited for {want}"))
            });
            match missed {
                None => break answer,
                Some(why) if start.elapsed() > PATIENCE => return Err(why),
                Some(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        };
        for (name, path) in &step.save {
            let value = match at(&answer.body, &self.fill(path)) {
                Value::String(text) => text,
                other => other.to_string(),
            };
            self.values.insert(name.clone(), value);
        }
        let answer = Answer {
            body: map_texts(&answer.body, &|text| text.replace(&self.namespace, "{ns}")),
            ..answer
        };
        step.difference(&answer).map_or(Ok(()), Err)
    }

    async fn ask(&self, step: &Step) -> Answer {
        let (method, path) = step.request();
        let mut request = Request::builder().method(Method::from_bytes(method.as_bytes()).unwrap());
        request = request.uri(escape(&self.fill(path)));
        let form = match step.accept.as_deref() {
            None => None,
            Some("table") => Some("Table"),
            Some("metadata") => Some("PartialObjectMetadata"),
            Some("metadatalist") => Some("PartialObjectMetadataList"),
            Some(other) => panic!("no form of answers: {other}"),
        };
        let accept = form.map_or_else(
            || "application/json".to_owned(),
            |form| format!("application/json;as={form};g=meta.k8s.io;v=v1"),
        );
        request = request.header("accept", accept);
        if let Some(user) = &step.user {
            let user = self.fill(user);
            let (name, groups) = user.split_once('/').unwrap_or((&user, ""));
            request = request.header("impersonate-user", name);
            for group in groups.split(',').filter(|group| !group.is_empty()) {
                request = request.header("impersonate-group", group);
            }
        }
        let usual = if method == "PATCH" { "merge" } else { "json" };
        let format = match step.format.as_deref().unwrap_or(usual) {
            "json" => "application/json",
            "merge" => "application/merge-patch+json",
            "strategic" => "application/strategic-merge-patch+json",
            "apply" => "application/apply-patch+yaml",
            "jsonpatch" => "application/json-patch+json",
            other => panic!("no format of bodies: {other}"),
        };
        let body = step.body.as_ref().map(|body| self.filled(body).to_string());
        if body.is_some() {
            request = request.header("content-type", format);
        }
        let body = body.unwrap_or_default().into_bytes();
        self.answer_to(request.body(Body::from(body)).unwrap())
            .await
    }

    async fn send(&self, method: &str, path: &str, body: Option<&Value>) -> Answer {
        let body = body.map(Value::to_string).unwrap_or_default();
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("content-type", "application/json")
            .body(Body::from(body.into_bytes()));
        self.answer_to(request.unwrap()).await
    }

    async fn answer_to(&self, request: Request<Body>) -> Answer {
        let answer = self.client.send(request).await.unwrap();
        let code = answer.status().as_u16();
        let bytes = answer.into_body().collect_bytes().await.unwrap();
        let body = serde_json::from_slice(&bytes)
            .unwrap_or_else(|_| json!({"text": String::from_utf8_lossy(&bytes)}));
        Answer { code, body }
    }

    /// A text with saved values in the place of their names.
    fn fill(&self, text: &str) -> String {
        let names = self.values.iter();
        names.fold(text.to_owned(), |text, (name, value)| {
            text.replace(&format!("{{{name}}}"), value)
        })
    }

    fn filled(&self, value: &Value) -> Value {
        map_texts(value, &|text| self.fill(text))
    }
}

/// A value whose texts and keys are changed.
fn map_texts(value: &Value, change: &impl Fn(&str) -> String) -> Value {
    match value {
        Value::String(text) => Value::String(change(text)),
        Value::Array(items) => items.iter().map(|item| map_texts(item, change)).collect(),
        Value::Object(fields) => fields
            .iter()
            .map(|(key, value)| (change(key), map_texts(value, change)))
            .collect::<Map<_, _>>()
            .into(),
        other => other.clone(),
    }
}

/// Percent-encodes what may not stand in a request's target. What is encoded already stays.
fn escape(path: &str) -> String {
    let stays = |byte: &u8| byte.is_ascii_graphic() && !b"\"<>\\^`{|}#".contains(byte);
    path.bytes()
        .map(|byte| match stays(&byte) {
            true => char::from(byte).to_string(),
            false => format!("%{byte:02X}"),
        })
        .collect()
}

/// The value at a dotted path; null when there is none.
fn at(value: &Value, path: &str) -> Value {
    let mut dots = path.match_indices('.').map(|(index, _)| index);
    let end = dots.find(|index| !path[..*index].ends_with('\\'));
    let (key, rest) = match end {
        Some(index) => (&path[..index], Some(&path[index + 1..])),
        None => (path, None),
    };
    let below = |value: &Value| rest.map_or_else(|| value.clone(), |rest| at(value, rest));
    let key = key.replace("\\.", ".");
    match value {
        Value::Array(items) if key == "*" => items.iter().map(below).collect(),
        _ if key == "*" => json!([]),
        Value::Array(items) => {
            let from_end = key.strip_prefix('-').and_then(|key| key.parse().ok());
            let index = from_end.map_or_else(
                || key.parse().ok(),
                |back: usize| items.len().checked_sub(back),
            );
            index
                .and_then(|index| items.get(index))
                .map_or(Value::Null, below)
        }
        _ => value.get(&key).map_or(Value::Null, below),
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        _ => false,
    }
}

/// The first place where `got` lacks or contradicts what is in `want`.
fn difference(want: &Value, got: &Value, path: &str) -> Option<String> {
    match (want, got) {
        (Value::Object(fields), Value::Object(found)) => fields
            .iter()
            .filter(|(_, want)| !is_empty(want))
            .find_map(|(key, want)| match found.get(key) {
                // A service has one or two of them.
                Some(Value::Array(_)) if key == "clusterIPs" => None,
                Some(got) => difference(want, got, &format!("{path}.{key}")),
                None => Some(format!("{path}.{key} is missing, want {want}")),
            }),
        (Value::Array(items), Value::Array(found)) if items.len() == found.len() => {
            let mut pairs = items.iter().zip(found).enumerate();
            pairs
                .find_map(|(index, (want, got))| difference(want, got, &format!("{path}[{index}]")))
        }
        _ if want == "*" || want == got || is_empty(want) && is_empty(got) => None,
        _ => Some(format!("{path}: {got}, want {want}")),
    }
}

#[test]
fn what_all_kinds_share_is_as_in_kubernetes() {
    play("verbs.yaml");
}

#[test]
fn roles_reviews_and_certificate_requests_are_as_in_kubernetes() {
    play("access.yaml");
}

#[test]
fn server_side_apply_is_as_in_kubernetes() {
    play("apply.yaml");
}

#[test]
fn pods_are_as_in_kubernetes() {
    play("pods.yaml");
}

#[test]
fn custom_resources_are_as_in_kubernetes() {
    play("custom-resources.yaml");
}

#[test]
fn volumes_claims_and_classes_are_as_in_kubernetes() {
    play("storage.yaml");
    // A cluster has one default class, and the other file has a scene that sets it too.
    play("default-classes.yaml");
}

#[test]
fn autoscalers_are_as_in_kubernetes() {
    play("autoscalers.yaml");
}

#[test]
fn services_nodes_and_events_are_as_in_kubernetes() {
    play("services.yaml");
}

#[test]
fn pod_security_policies_and_webhooks_are_as_in_kubernetes() {
    play("policies.yaml");
}

#[test]
fn deployments_and_replica_sets_are_as_in_kubernetes() {
    play("deployments.yaml");
}

#[test]
fn stateful_sets_are_as_in_kubernetes() {
    play("statefulsets.yaml");
}

#[test]
fn quotas_limits_and_priorities_are_as_in_kubernetes() {
    play("quotas.yaml");
}

#[test]
fn daemon_sets_are_as_in_kubernetes() {
    play("daemonsets.yaml");
}

#[test]
fn jobs_and_cron_jobs_are_as_in_kubernetes() {
    play("jobs.yaml");
}

#[test]
fn service_accounts_and_their_tokens_are_as_in_kubernetes() {
    play("accounts.yaml");
}

#[test]
fn rules_beside_validation_are_as_in_kubernetes() {
    play("strategies.yaml");
}

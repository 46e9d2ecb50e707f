//! Writes to a store in memory, with webhooks that are functions.

#![allow(clippy::unwrap_used)]

use crate::respond::http_code;
use crate::restore::trial::Trial;
use crate::tests::{namespace, object, target};
use crate::{Answer, Drafted, Origin, Question, Request, Start, User, VerbError, Webhooks, Writer};
use base64::Engine as _;
use parking_lot::Mutex;
use pontoon_fixtures::Store as _;
use pontoon_state::Solo;
use pontoon_world::World;
use serde_json::{Value, json};
use std::sync::Arc;

/// Webhooks that do what the first part of their name says.
#[derive(Default)]
struct Scripted {
    calls: Mutex<Vec<String>>,
}

struct Cluster {
    store: Arc<Solo>,
    writer: Writer,
    webhooks: Arc<Scripted>,
    groups: Vec<String>,
}

#[async_trait::async_trait]
impl Webhooks for Scripted {
    async fn ask(&self, question: &Question) -> Answer {
        let name = question.client["service"]["name"].as_str().unwrap_or("url");
        self.calls.lock().push(name.to_owned());
        let mut review: Value = serde_json::from_slice(&question.body).unwrap();
        let request = review["request"].take();
        let patch = |path: &str, value: Value| {
            let patch = json!([{"op": "add", "path": path, "value": value}]).to_string();
            let patch = base64::engine::general_purpose::STANDARD.encode(patch);
            json!({"allowed": true, "patchType": "JSONPatch", "patch": patch})
        };
        let containers = request["object"]["spec"]["containers"]
            .as_array()
            .map_or(0, Vec::len);
        review["response"] = match name {
            "down" => return Err("connection refused".to_owned()),
            "html" => return Ok("<html>".into()),
            "list" => return Ok("[]".into()),
            "count" => patch(
                "/metadata/labels",
                json!({"containers": containers.to_string()}),
            ),
            "sidecar" => patch(
                "/spec/containers/-",
                json!({"name": "sidecar", "image": "s:1"}),
            ),
            "url" => json!({"allowed": true, "warnings": [request["dryRun"].to_string()]}),
            "astray" => patch("/no/such", json!(1)),
            "mistype" => patch("/metadata", json!(1)),
            "erase" => patch("", json!(1)),
            "garble" => json!({"allowed": true, "patchType": "JSONPatch", "patch": "e30="}),
            "deny" => json!({"status": {"code": 200, "message": request["operation"]}}),
            _ => json!({"allowed": true, "warnings": [request["userInfo"]["username"]]}),
        };
        if name != "forget" {
            review["response"]["uid"] = request["uid"].clone();
        }
        Ok(review.to_string().into())
    }
}

impl Cluster {
    fn new() -> Self {
        let (store, webhooks) = (Solo::new(), Arc::new(Scripted::default()));
        let cluster = Self {
            writer: Writer::new(store.clone(), webhooks.clone()),
            store,
            webhooks,
            groups: vec!["system:masters".to_owned()],
        };
        cluster.create(&namespace("shop")).unwrap();
        cluster
    }

    fn write(&self, body: &Value, deletes: bool) -> Result<Drafted, VerbError> {
        let user = User {
            name: "ada".to_owned(),
            groups: self.groups.clone(),
            ..User::default()
        };
        let request = Request::new(user, Origin::Client, &World::real());
        let written = self.writer.write(request, Start::Newest, |draft| {
            let target = target(body);
            if deletes {
                draft.delete(&target, &draft.current(&target)?, Default::default(), None)
            } else {
                draft.create(&target, body.clone())
            }
        });
        futures::executor::block_on(written).map(|done| done.result)
    }

    fn create(&self, body: &Value) -> Result<Drafted, VerbError> {
        self.write(body, false)
    }

    /// Registers webhooks for everything. Each has a name and its other fields.
    fn register(&self, phase: &str, webhooks: &[(&str, Value)]) -> Value {
        let webhooks = webhooks.iter().cloned().map(|(name, mut webhook)| {
            webhook["name"] = format!("{name}.example.com").into();
            webhook["clientConfig"] = json!({"service": {"namespace": "shop", "name": name}});
            webhook["rules"] = rules("*/*");
            webhook["sideEffects"] = "None".into();
            webhook["admissionReviewVersions"] = json!(["v1"]);
            webhook
        });
        let fields = json!({"webhooks": webhooks.collect::<Value>()});
        let configuration = object(&format!("{phase}WebhookConfiguration"), "hooks", fields);
        self.create(&configuration).unwrap().object
    }

    /// Puts a policy for pods in force.
    fn enforce(
        &self,
        phase: &str,
        mut policy: Value,
        mut binding: Value,
    ) -> Result<Drafted, VerbError> {
        policy["matchConstraints"] = json!({"resourceRules": rules("pods")});
        binding["policyName"] = "p".into();
        let kind = format!("{phase}AdmissionPolicy");
        self.create(&object(&kind, "p", json!({"spec": policy})))?;
        self.create(&object(&(kind + "Binding"), "b", json!({"spec": binding})))
    }
}

fn rules(resource: &str) -> Value {
    json!([{"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": [resource]}])
}

fn pod() -> Value {
    object(
        "Pod",
        "web",
        json!({"spec": {"containers": [{"name": "main", "image": "app:1"}]}}),
    )
}

#[track_caller]
fn assert_refused(result: Result<Drafted, VerbError>, code: u16, words: &str) {
    let error = result.unwrap_err();
    assert!(
        http_code(&error) == code && error.to_string().contains(words),
        "{error:?}"
    );
}

#[test]
fn a_webhook_that_asks_for_it_sees_what_later_ones_changed() {
    let cluster = Cluster::new();
    let again = json!({"reinvocationPolicy": "IfNeeded"});
    cluster.register("Mutating", &[("count", again), ("sidecar", json!({}))]);
    cluster.register("Validating", &[("warn", json!({}))]);
    let made = cluster.create(&pod()).unwrap();
    assert_eq!(
        *cluster.webhooks.calls.lock(),
        ["count", "sidecar", "count", "warn"]
    );
    assert_eq!(made.object["metadata"]["labels"]["containers"], "2");
    assert_eq!(made.warnings, ["ada"]);
    let spec = &made.object["spec"];
    assert_eq!(spec["volumes"].as_array().unwrap().len(), 1);
    assert_eq!(
        spec["containers"][1]["volumeMounts"][0]["name"],
        spec["volumes"][0]["name"]
    );
}

#[test]
fn garbage_is_a_failed_call_and_a_patch_that_does_not_fit_is_never_ignored() {
    for (phase, name, words, can_be_ignored) in [
        ("Mutating", "down", "connection refused", true),
        ("Mutating", "html", "not JSON", true),
        ("Mutating", "list", "no response", true),
        ("Mutating", "forget", "response.uid", true),
        ("Mutating", "garble", "not a JSON patch", true),
        ("Validating", "count", "may not return response.patch", true),
        ("Mutating", "astray", "does not fit", false),
        ("Mutating", "mistype", "does not fit", false),
        ("Mutating", "erase", "must not change kind", false),
    ] {
        let (strict, lenient) = (Cluster::new(), Cluster::new());
        strict.register(phase, &[(name, json!({}))]);
        assert_refused(strict.create(&pod()), 500, words);
        lenient.register(phase, &[(name, json!({"failurePolicy": "Ignore"}))]);
        assert_eq!(lenient.create(&pod()).is_ok(), can_be_ignored, "{name}");
    }
}

#[test]
fn a_webhook_for_everything_that_is_down_can_be_removed() {
    let cluster = Cluster::new();
    let configuration = cluster.register("Validating", &[("down", json!({}))]);
    assert_refused(
        cluster.create(&pod()),
        500,
        "kubectl edit validatingwebhookconfiguration hooks",
    );
    cluster.write(&configuration, true).unwrap();
    cluster.create(&pod()).unwrap();
}

#[test]
fn webhooks_of_both_phases_can_refuse_a_deletion() {
    for phase in ["Mutating", "Validating"] {
        let cluster = Cluster::new();
        cluster.create(&pod()).unwrap();
        cluster.register(phase, &[("deny", json!({"failurePolicy": "Ignore"}))]);
        assert_refused(
            cluster.write(&pod(), true),
            400,
            "denied the request: DELETE",
        );
    }
}

#[test]
fn each_mutation_of_a_policy_sees_the_one_before() {
    let cluster = Cluster::new();
    let patch =
        |source: &str| json!({"patchType": "JSONPatch", "jsonPatch": {"expression": source}});
    let sidecar = "Object{spec: Object.spec{containers: [{'name': 'sidecar', 'image': 's:1'}]}}";
    let policy = json!({
        "reinvocationPolicy": "Never",
        "variables": [{"name": "count", "expression": "string(size(object.spec.containers))"}],
        "mutations": [
            {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": sidecar}},
            patch("[JSONPatch{op: 'add', path: '/metadata/labels', value: {'n': variables.count}}]"),
            patch("[JSONPatch{op: 'test', path: '/kind', value: 'Job'},
                    JSONPatch{op: 'remove', path: '/metadata/labels'}]"),
        ],
    });
    cluster.enforce("Mutating", policy, json!({})).unwrap();
    assert_eq!(
        cluster.create(&pod()).unwrap().object["metadata"]["labels"],
        json!({"n": "2"})
    );
}

#[test]
fn a_policy_runs_for_each_parameter_that_its_author_may_read() {
    let mut cluster = Cluster::new();
    for (name, role) in [("a", "rule"), ("b", "other"), ("c", "rule")] {
        let map = object(
            "ConfigMap",
            name,
            json!({"metadata": {"labels": {"role": role}}}),
        );
        cluster.create(&map).unwrap();
    }
    let policy = json!({
        "paramKind": {"apiVersion": "v1", "kind": "ConfigMap"},
        "validations": [{"expression": "false", "messageExpression": "string(params.metadata.name)"}],
    });
    let binding = json!({"validationActions": ["Warn"], "paramRef": {
        "selector": {"matchLabels": {"role": "rule"}}, "parameterNotFoundAction": "Deny",
    }});
    let groups = std::mem::take(&mut cluster.groups);
    assert_refused(
        cluster.enforce("Validating", policy.clone(), binding.clone()),
        403,
        "get \"configmaps\"",
    );
    cluster.groups = groups;
    cluster.enforce("Validating", policy, binding).unwrap();
    let start = "Validation failed for ValidatingAdmissionPolicy 'p' with binding 'b'";
    assert_eq!(
        cluster.create(&pod()).unwrap().warnings,
        [format!("{start}: a"), format!("{start}: c")]
    );
}

#[test]
fn an_expression_that_would_run_for_ever_fails_as_the_policy_says() {
    let endless = "lists.range(99999).all(a, lists.range(99999).all(b, true))";
    let created = |failure: &str| {
        let cluster = Cluster::new();
        let policy = json!({"failurePolicy": failure, "validations": [{"expression": endless}]});
        cluster
            .enforce("Validating", policy, json!({"validationActions": ["Deny"]}))
            .unwrap();
        cluster.create(&pod())
    };
    assert_refused(created("Fail"), 422, "cost limit exceeded");
    created("Ignore").unwrap();
}

#[test]
fn a_trial_asks_a_webhook_outside_it_for_no_side_effects() {
    let cluster = Cluster::new();
    let fields = json!({"webhooks": [{
        "name": "url.example.com", "clientConfig": {"url": "https://hook.test"},
        "rules": rules("configmaps"), "sideEffects": "NoneOnDryRun", "admissionReviewVersions": ["v1"],
    }]});
    cluster
        .create(&object("ValidatingWebhookConfiguration", "hooks", fields))
        .unwrap();
    let dry_run = |name: &str| {
        cluster
            .create(&object("ConfigMap", name, json!({})))
            .unwrap()
            .warnings
    };
    assert_eq!(dry_run("a"), ["false"]);
    cluster.store.put_record(Trial::NAME, &Trial::default());
    assert_eq!(dry_run("b"), ["true"]);
}

//! The questions to an admission webhook, and what its answers mean.

use super::Mutated;
use super::expressions::{Expression, hold};
use super::matching::Matching;
use super::subject::{Subject, refusal};
use crate::limits::WEBHOOK_MESSAGE_BYTES;
use crate::outline::{self, Lenient, List};
use crate::restore::trial::is_trial;
use crate::{Cause, Question, Review, Stop, VerbError};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::admissionregistration::v1::MutatingWebhook;
use pontoon_api::patch::{self, PatchType};
use pontoon_state::{DecodeError, Object, View};
use pontoon_types::internal::{Command, suggest};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const V1: &str = "admission.k8s.io/v1";

pub(super) struct Webhook {
    /// A validating webhook is the same without a reinvocation policy.
    pub(super) spec: MutatingWebhook,
    /// Its `clientConfig`, encoded once for all questions.
    client: Value,
    /// The command that edits its configuration.
    edit: Command,
    mutates: bool,
    /// The `apiVersion` of its reviews.
    version: String,
    pub(super) matching: Matching,
    conditions: Vec<Expression>,
}

/// A webhook's answer. A member of the wrong type must not turn a denial into a failure, which a
/// configuration can ignore.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct AdmissionReview {
    api_version: Lenient<String>,
    kind: Lenient<String>,
    response: Option<Response>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Response {
    uid: Lenient<String>,
    allowed: Lenient<bool>,
    status: Lenient<Status>,
    patch: Value,
    patch_type: Lenient<String>,
    warnings: List<String>,
    audit_annotations: Lenient<BTreeMap<String, Lenient<String>>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    code: Lenient<Option<u16>>,
    message: Lenient<String>,
    reason: Lenient<String>,
    details: Lenient<Details>,
}

#[derive(Default, Deserialize)]
struct Details {
    causes: Vec<Cause>,
}

impl Webhook {
    /// The webhooks of a configuration.
    pub(super) fn all(configuration: &Object) -> Result<Vec<Self>, DecodeError> {
        #[derive(Deserialize)]
        struct Partial {
            kind: String,
            webhooks: Option<Vec<MutatingWebhook>>,
        }
        let Partial { kind, webhooks } = configuration.decode()?;
        let kind = kind.to_lowercase();
        let webhook = |spec: MutatingWebhook| {
            let mut versions = spec.admission_review_versions.iter().map(String::as_str);
            let version = versions.find(|version| matches!(*version, "v1" | "v1beta1"));
            Self {
                client: json!(spec.client_config),
                edit: suggest!("kubectl edit {} {}", kind, configuration.key.name),
                mutates: kind.starts_with("mutating"),
                version: format!("admission.k8s.io/{}", version.unwrap_or("v1")),
                matching: Matching::of_webhook(&spec),
                conditions: Expression::each(&spec.match_conditions, |it| &it.expression),
                spec,
            }
        };
        Ok(webhooks.into_iter().flatten().map(webhook).collect())
    }

    pub(super) fn call(
        &self,
        review: &Review<'_>,
        object: Option<&Value>,
    ) -> Result<Mutated, Stop> {
        let Some(kind) = self.matching.kind(review, object) else {
            return Ok(Mutated::Skipped);
        };
        let mut subject = Subject::new(review, kind, object)?;
        let (name, ignores_errors) = (
            self.spec.name.as_str(),
            self.spec.failure_policy.as_deref() == Some("Ignore"),
        );
        let uses = |variable: &str| {
            self.conditions
                .iter()
                .any(|condition| condition.uses(variable))
        };
        match subject.bind(uses, |bindings| hold(&self.conditions, &bindings)) {
            Ok(true) => {}
            Err(error) if !ignores_errors => {
                return review.forbid(format!(
                    "a match condition of webhook {name:?} failed: {error}"
                ));
            }
            _ => return Ok(Mutated::Skipped),
        }
        let uid = review.request.entropy().uuid().to_string();
        let answer = review.ask(self.question(&subject, &uid, review.view))?;
        let (response, operations) = match answer.and_then(|body| self.read(&body, &uid)) {
            Ok(read) => read,
            Err(error) if ignores_errors => {
                review.audit(format!("{name}/failed-open"), error);
                return Ok(Mutated::Unchanged);
            }
            Err(error) => return Err(self.failure(&error)),
        };
        for warning in response.warnings.0 {
            review.warn(warning.0);
        }
        for (key, value) in response.audit_annotations.0 {
            review.audit(format!("{name}/{key}"), value.0);
        }
        if !*response.allowed {
            return Err(denial(name, &response.status).into());
        }
        if operations.is_empty() {
            return Ok(Mutated::Unchanged);
        }
        let object =
            object.ok_or_else(|| self.failure("it patches an object that is being deleted"))?;
        patch::apply("", &subject.object, &operations.into(), PatchType::Json)
            .map_err(|error| error.to_string())
            .and_then(|patched| subject.replace(patched))
            .map_err(|error| {
                self.failure(&format!("its patch does not fit the object: {error}"))
            })?;
        subject.finish(object)
    }

    fn question(&self, subject: &Subject<'_>, uid: &str, view: &View) -> Question {
        let mut review = json!({"apiVersion": self.version, "kind": "AdmissionReview", "request": subject.request()});
        review["request"]["uid"] = uid.into();
        review["request"]["object"] = Value::clone(&subject.object);
        review["request"]["oldObject"] = Value::clone(&subject.old);
        // A webhook outside a trial is the original's. In a dry run it must have no side effects.
        if self.spec.client_config.url.is_some() && is_trial(view) {
            review["request"]["dryRun"] = true.into();
        }
        let seconds = self
            .spec
            .timeout_seconds
            .and_then(|it| u64::try_from(it).ok());
        Question {
            client: self.client.clone(),
            timeout: Duration::from_secs(seconds.unwrap_or(10)),
            body: review.to_string().into(),
        }
    }

    /// The `response` of an answer and the operations of its patch, or what is wrong with it.
    fn read(&self, body: &[u8], uid: &str) -> Result<(Response, Vec<Value>), String> {
        let review: Value = serde_json::from_slice(body)
            .map_err(|error| format!("its answer is not JSON: {error}"))?;
        let review: AdmissionReview = outline::read(&review);
        let response = review.response.ok_or("its answer has no response")?;
        let patch = STANDARD
            .decode(super::text(&response.patch))
            .ok()
            .filter(|_| !response.patch.is_array());
        let patch = patch.ok_or("response.patch must be a string in base64")?;
        // Version v1beta1 did not ask for more than a response.
        let strict = self.version == V1;
        let mistakes = [
            (
                strict && (*review.api_version != V1 || *review.kind != "AdmissionReview"),
                "its answer must be an AdmissionReview of admission.k8s.io/v1",
            ),
            (
                strict && *response.uid != uid,
                "response.uid must repeat request.uid",
            ),
            (
                strict && !patch.is_empty() && !self.mutates,
                "a validating webhook may not return response.patch",
            ),
            (
                strict && !patch.is_empty() && *response.patch_type != "JSONPatch",
                "response.patchType must be JSONPatch",
            ),
        ];
        if let Some((_, mistake)) = mistakes.into_iter().find(|(is_made, _)| *is_made) {
            return Err(mistake.to_owned());
        }
        // Programs in Go encode an empty patch as null.
        let mut operations: Option<Vec<Value>> = None;
        if self.mutates && !patch.is_empty() {
            operations = serde_json::from_slice(&patch)
                .map_err(|error| format!("response.patch is not a JSON patch: {error}"))?;
        }
        Ok((response, operations.unwrap_or_default()))
    }

    fn failure(&self, error: &str) -> Stop {
        let message = format!(
            "failed calling webhook {:?}: {}. Repair the webhook, or change its configuration, which \
             no webhook can block: {}",
            self.spec.name,
            clipped(error),
            self.edit
        );
        refusal(
            500,
            "InternalError",
            &VerbError::Internal(message.clone()),
            message,
        )
    }
}

fn denial(name: &str, status: &Status) -> VerbError {
    let (message, reason) = (clipped(&status.message), clipped(&status.reason));
    let why = [message, reason].into_iter().find(|why| !why.is_empty());
    let why = why.map_or(" without explanation".to_owned(), |why| format!(": {why}"));
    let code = *status.code;
    VerbError::Status {
        code: code.filter(|code| (400..600).contains(code)).unwrap_or(400),
        reason: reason.to_owned(),
        message: format!("admission webhook {name:?} denied the request{why}"),
        causes: status.details.causes.clone(),
    }
}

fn clipped(text: &str) -> &str {
    &text[..text.floor_char_boundary(WEBHOOK_MESSAGE_BYTES)]
}

//! From one version of a custom kind to another: by a new `apiVersion` alone, or by a webhook.
//!
//! This module writes the `ConversionReview` and checks the answer. The caller sends it.

use crate::definition::Definition;
use crate::schema::{list, text};
use pontoon_api::kinds::untyped;
use serde_json::{Value, json};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

impl Definition {
    /// The `clientConfig` of its conversion webhook, if it has one.
    #[must_use]
    pub fn webhook(&self) -> Option<&Value> {
        self.conversion.pointer("/webhook/clientConfig")
    }

    /// Gives an object another `apiVersion`, and drops what that version does not know.
    pub fn relabel(&self, object: &mut Value, api_version: &str) {
        object["apiVersion"] = api_version.into();
        if let Some(schema) = self.schema_of(object) {
            // Embedded metadata that cannot be read stays as it is.
            let _ = schema.prune(object);
        }
    }

    /// The `ConversionReview` that asks the webhook for `objects` in `api_version`.
    #[must_use]
    pub fn review(&self, objects: Vec<Value>, api_version: &str) -> Value {
        // The uid follows from the content, so a write that is drafted again asks the same question.
        let mut hasher = DefaultHasher::new();
        (&objects, api_version).hash(&mut hasher);
        let uid = format!("00000000-0000-4000-8000-{:012x}", hasher.finish() >> 16);
        let mut understood = list(&self.conversion["webhook"]["conversionReviewVersions"])
            .iter()
            .map(text);
        let version = understood
            .find(|version| REVIEW_VERSIONS.contains(version))
            .unwrap_or("v1");
        let mut review = json!({
            "apiVersion": format!("apiextensions.k8s.io/{version}"), "kind": "ConversionReview",
            "request": {"uid": uid, "desiredAPIVersion": api_version},
        });
        review["request"]["objects"] = objects.into();
        review
    }

    /// The objects in the webhook's answer to `review`. Of their metadata, only labels and
    /// annotations are taken from the webhook.
    ///
    /// # Errors
    /// What the webhook reported, or what is wrong with its answer.
    pub fn converted(&self, review: &Value, answer: &Value) -> Result<Vec<Value>, String> {
        let (request, response) = (&review["request"], &answer["response"]);
        if !response.is_object() {
            return Err("the answer is not a ConversionReview with a response".into());
        }
        if review["apiVersion"] == "apiextensions.k8s.io/v1" && response["uid"] != request["uid"] {
            return Err(format!("response.uid must be {}", request["uid"]));
        }
        if response["result"]["status"] != "Success" {
            let message = response["result"]["message"].as_str();
            return Err(message
                .unwrap_or("response.result.status is not \"Success\"")
                .into());
        }
        let (sent, received) = (
            list(&request["objects"]),
            list(&response["convertedObjects"]),
        );
        if sent.len() != received.len() {
            return Err(format!(
                "it returned {} objects, expected {}",
                received.len(),
                sent.len()
            ));
        }
        let api_version = text(&request["desiredAPIVersion"]);
        sent.iter()
            .zip(received)
            .map(|(sent, received)| self.checked(sent, received, api_version))
            .collect()
    }

    fn checked(&self, sent: &Value, received: &Value, api_version: &str) -> Result<Value, String> {
        let name = &sent["metadata"]["name"];
        if received["apiVersion"] != api_version {
            return Err(format!("it did not return {name} in {api_version}"));
        }
        for path in [
            "/kind",
            "/metadata/name",
            "/metadata/namespace",
            "/metadata/uid",
        ] {
            if sent.pointer(path).map_or("", text) != received.pointer(path).map_or("", text) {
                return Err(format!("it changed {path} of {name}"));
            }
        }
        let mut object = received.clone();
        object["metadata"] = sent["metadata"].clone();
        for member in ["labels", "annotations"] {
            untyped::copy(&mut object["metadata"], &received["metadata"], member);
        }
        if let Some(error) = untyped::label_errors(&object["metadata"], "metadata").first() {
            return Err(format!("it returned {name} with invalid {error}"));
        }
        self.relabel(&mut object, api_version);
        Ok(object)
    }
}

/// The versions of `ConversionReview` that can be sent.
pub(crate) const REVIEW_VERSIONS: [&str; 2] = ["v1", "v1beta1"];

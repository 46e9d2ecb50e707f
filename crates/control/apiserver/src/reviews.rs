//! Answers to the questions of [`pontoon_api::reviews`], for both fronts.

mod access;

use crate::authenticate::{Identity, user_info};
use crate::error::VerbError;
use crate::server::ApiServer;
use pontoon_administration::accounts::Unrecognized;
use pontoon_api::Descriptor;
use pontoon_objects::rbac::Request;
use serde_json::{Value, json};

/// One question.
pub(crate) struct Question<'a> {
    pub(crate) asker: &'a Identity,
    pub(crate) kind: &'static Descriptor,
    /// Empty unless the kind has namespaces.
    pub(crate) namespace: &'a str,
    pub(crate) spec: &'a Value,
}

impl ApiServer {
    /// Demands the right to ask a question of this kind.
    pub(crate) async fn permit_review(
        &self,
        asker: &Identity,
        kind: &Descriptor,
        namespace: &str,
    ) -> Result<(), VerbError> {
        let right = Request {
            verb: "create",
            group: kind.group,
            resource: kind.plural,
            namespace,
            ..Request::default()
        };
        self.verbs.permit(asker, &right).await
    }

    /// The review with its status.
    ///
    /// # Errors
    /// 400, 403, 422, 503.
    pub(crate) async fn review(&self, question: Question<'_>) -> Result<Value, VerbError> {
        let Question {
            asker,
            kind,
            namespace,
            spec,
        } = question;
        self.permit_review(asker, kind, namespace).await?;
        let mut review =
            json!({"kind": kind.kind, "apiVersion": kind.api_version(), "metadata": {}});
        if kind.kind == "SelfSubjectReview" {
            review["metadata"]["creationTimestamp"] =
                format!("{:.0}", self.verbs.world.now()).into();
            review["status"] = json!({"userInfo": user_info(asker)});
            return Ok(review);
        }
        review["spec"] = spec.clone();
        review["status"] = match kind.kind {
            "TokenReview" => self.review_token(spec).await?,
            "SelfSubjectRulesReview" => {
                access::rules(&*self.verbs.replica.read().await?, &question)?
            }
            _ => access::decision(&self.verbs, &*self.verbs.replica.read().await?, &question)?,
        };
        Ok(review)
    }

    async fn review_token(&self, spec: &Value) -> Result<Value, VerbError> {
        let token = spec["token"].as_str().unwrap_or("");
        if token.is_empty() {
            return Err(VerbError::BadRequest(
                "token is required for TokenReview in authentication".into(),
            ));
        }
        let audiences = spec["audiences"].as_array().into_iter().flatten();
        let audiences: Vec<String> = audiences
            .filter_map(|audience| audience.as_str().map(str::to_owned))
            .collect();
        match self.bearer(token, &audiences).await {
            Ok(bearer) => Ok(json!({
                "authenticated": true, "user": user_info(&bearer.identity), "audiences": bearer.audiences,
            })),
            Err(Unrecognized::Refused(why)) => {
                Ok(json!({"user": {}, "error": format!("[invalid bearer token, {why}]")}))
            }
            Err(Unrecognized::Store(error)) => Err(error),
        }
    }
}

//! `can-i`: whether something is allowed, and which binding allows it or which rule is missing.

use crate::{console::Console, error::CliError, exit};
use k8s_openapi::api::authorization::v1::{
    SelfSubjectAccessReview, SubjectAccessReview, SubjectAccessReviewStatus,
};
use pontoon_client::{messages::WriteOptions, target};
use pontoon_diagnosis::rights;
use pontoon_operations::internal::Session;
use serde_json::{Value, json};

/// Arguments of `can-i`.
#[derive(Debug, clap::Args)]
pub struct CanIArgs {
    /// Such as get, list, create or '*'.
    pub verb: String,
    /// Such as pods, deploy/web, widgets.example.com or /metrics.
    #[arg(value_name = "TYPE | TYPE/NAME | /URL")]
    pub what: String,
    /// A part of the object, such as log or scale.
    #[arg(long, value_name = "NAME")]
    pub subresource: Option<String>,
    /// Ask about all namespaces.
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Ask about another user, such as system:serviceaccount:shop:robot.
    #[arg(long = "as", value_name = "USER")]
    pub user: Option<String>,
    /// A group of that user. Can be repeated.
    #[arg(long = "as-group", value_name = "GROUP", requires = "user")]
    pub groups: Vec<String>,
}

/// What both kinds of review answer.
#[derive(serde::Deserialize)]
struct Review {
    status: Option<SubjectAccessReviewStatus>,
}

impl CanIArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let (mut spec, missing) = self.question(session, console).await?;
        let mut kind = target::collection::<SelfSubjectAccessReview>("");
        if let Some(user) = self.user {
            kind = target::collection::<SubjectAccessReview>("");
            spec["groups"] = json!([self.groups, implied_groups(&user)].concat());
            spec["user"] = user.into();
        }
        let body = json!({"spec": spec}).to_string();
        let answer = session
            .client
            .create(kind, body.into(), WriteOptions::default())
            .await?;
        let review: Review = serde_json::from_slice(&answer.object.unwrap_or_default().json)
            .map_err(|error| {
                CliError::usage(format!("the server's answer cannot be read: {error}"))
            })?;
        let status = review.status.unwrap_or_default();
        console.line(if status.allowed { "yes" } else { "no" })?;
        match status.reason.as_deref().unwrap_or_default() {
            "" => {}
            reason => console.note(reason),
        }
        if status.allowed {
            return Ok(exit::OK);
        }
        console.note(&missing);
        Ok(exit::ERROR)
    }

    /// The spec of the review, and what is missing if the answer is no.
    async fn question(
        &self,
        session: &Session,
        console: &mut Console,
    ) -> Result<(Value, String), CliError> {
        let Self {
            verb,
            what,
            subresource,
            ..
        } = self;
        if what.starts_with('/') {
            let spec = json!({"nonResourceAttributes": {"verb": verb, "path": what}});
            return Ok((spec, rights::missing_path(verb, what)));
        }
        let (word, name) = what.split_once('/').unwrap_or((what, ""));
        let namespace = if self.all_namespaces {
            ""
        } else {
            &session.namespace
        };
        let known = session
            .served()
            .await?
            .find(word)
            .map(|kind| kind.target(namespace, name));
        let ((resource, group), namespace) = match &known {
            Some(known) => ((&*known.resource, &*known.group), &*known.namespace),
            // Rules also name what is not served, such as `users`.
            None => (word.split_once('.').unwrap_or((word, "")), namespace),
        };
        if known.is_none() && word != "*" {
            console.note(&format!("Warning: the server has no type {word:?}"));
        }
        let spec = json!({"resourceAttributes": {
            "verb": verb, "group": group, "resource": resource, "subresource": subresource,
            "namespace": namespace, "name": name,
        }});
        let whole = subresource
            .as_ref()
            .map_or_else(|| resource.to_owned(), |part| format!("{resource}/{part}"));
        Ok((spec, rights::missing(verb, group, &whole, namespace)))
    }
}

/// The groups that a user gets by signing in.
fn implied_groups(user: &str) -> Vec<String> {
    let mut groups = vec!["system:authenticated".to_owned()];
    if let ["system", "serviceaccount", namespace, _] = user.split(':').collect::<Vec<_>>()[..] {
        groups.extend([
            "system:serviceaccounts".to_owned(),
            format!("system:serviceaccounts:{namespace}"),
        ]);
    }
    groups
}

//! Questions about users ([`pontoon_api::reviews`]), and tokens for service accounts: all that is asked with POST and stored
//! nowhere.

use super::answer::Answer;
use super::{Asked, body, negotiate};
use crate::error::{VerbError, bad_request};
use crate::limits::SMALL_BODY_BYTES;
use crate::request::{Target, Verb};
use crate::reviews::Question;
use crate::server::ApiServer;
use http::{Method, StatusCode};
use pontoon_administration::accounts::Wanted;
use pontoon_api::Descriptor;
use pontoon_api::limits::BODY_BYTES;
use serde_json::Value;

/// Answers a question.
///
/// # Errors
/// 400, 403, 405 for another method than POST, 503.
pub(super) async fn answer(
    server: &ApiServer,
    mut asked: Asked,
    kind: &'static Descriptor,
    namespace: &str,
) -> Result<Answer, VerbError> {
    if asked.method != Method::POST {
        return Err(VerbError::MethodNotAllowed);
    }
    let negotiate::Form {
        encoding,
        shape: negotiate::Shape::Object,
    } = negotiate::form(&asked.parts.headers)?
    else {
        return Err(VerbError::NotAcceptable(
            "application/json, application/yaml",
        ));
    };
    let _permit = server.gates.request(&asked.caller.identity)?;
    server
        .permit_review(&asked.caller.identity, kind, namespace)
        .await?;
    // Every account may ask about itself.
    let most = if kind.kind.starts_with("Self") {
        SMALL_BODY_BYTES
    } else {
        BODY_BYTES
    };
    let sent = body::optional(&mut asked, most)
        .await?
        .map(|sent| sent.value)
        .unwrap_or_default();
    let question = Question {
        asker: &asked.caller.identity,
        kind,
        namespace,
        spec: &sent["spec"],
    };
    Ok(Answer::value(&server.review(question).await?, encoding)?.code(StatusCode::CREATED))
}

/// Issues a token for the service account `target`.
///
/// # Errors
/// What [`pontoon_administration::accounts::Accounts::issue`] says, 400 for a body that is no `TokenRequest`, 403.
pub(super) async fn issue(
    server: &ApiServer,
    asked: &mut Asked,
    target: &Target,
) -> Result<Value, VerbError> {
    server
        .verbs
        .permit_verb(&asked.caller, Verb::Create, target)
        .await?;
    let sent = body::document(asked).await?.value;
    for (member, own) in [("name", &target.name), ("namespace", &target.namespace)] {
        let given = sent["metadata"][member].as_str().unwrap_or("");
        if !given.is_empty() && given != own {
            return Err(bad_request(format!(
                "metadata.{member} is {given:?}, and the request is for the service account {}/{}: leave it out",
                target.namespace, target.name
            )));
        }
    }
    let wanted: Option<Wanted> = serde_json::from_value(sent["spec"].clone())
        .map_err(|error| bad_request(format!("the spec is not that of a TokenRequest: {error}")))?;
    let wanted = wanted.unwrap_or_default();
    let (namespace, name) = (&target.namespace, &target.name);
    if let Some(node) = asked.caller.identity.node()
        && !server
            .accounts
            .is_for_node(node.as_str(), namespace, &wanted)
            .await?
    {
        return Err(target.forbidden(
            "a node gets only tokens that are bound to one of its pods by name and uid, as a volume of that pod asks for them",
        ));
    }
    let granted = server.accounts.issue(namespace, name, &wanted).await?;
    Ok(granted.answer(&wanted))
}

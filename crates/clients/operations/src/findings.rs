//! The findings of `why` as values, for the console and for alerts.

mod surveys;

use crate::{
    diagnosis,
    error::OperationError,
    limits, servers,
    session::{Session, SessionSettings},
};
use futures::stream::LocalBoxStream;
use pontoon_client::Client;
use pontoon_diagnosis::{
    Subject,
    internal::{Finding, Survey},
};
use pontoon_identity::internal::ProcessorShare;
use pontoon_types::internal::suggest;
use serde_json::Value;
use std::time::Duration;

/// How long to wait before repeating a survey that `took` so long.
#[must_use]
pub fn rest_after(objects: usize, took: Duration) -> Duration {
    let objects = u32::try_from(objects).unwrap_or(u32::MAX);
    (took * limits::SURVEY_REST).min(limits::SURVEY_REST_EACH * objects)
}

/// What `why` says of an object.
pub async fn diagnose(client: &Client, object: &Value) -> Result<Finding, OperationError> {
    Box::pin(diagnosis::diagnose(&session(client), object)).await
}

/// What `why` says of a subject now. None if it is gone, or of no kind that the API serves.
pub async fn diagnose_again(
    client: &Client,
    subject: &Subject,
) -> Result<Option<Finding>, OperationError> {
    let session = session(client);
    let Some(resource) = session.served().await?.find(&subject.kind) else {
        return Ok(None);
    };
    match session
        .find_in(resource, &subject.namespace, &subject.name)
        .await?
    {
        Some(found) => diagnose(client, &found.value).await.map(Some),
        None => Ok(None),
    }
}

/// What `why` lists for a namespace, or for all if it is empty. Of a large cluster's pods it reads
/// a [sample](pontoon_diagnosis::Sample). It computes for long, so give it a thread.
pub async fn survey(client: &Client, namespace: &str) -> Result<Survey, OperationError> {
    let session = session(client);
    let (survey, faults) = tokio::join!(
        Box::pin(diagnosis::sampled_survey(&session, namespace)),
        Box::pin(servers::visible_faults(&session)),
    );
    let mut survey = survey?;
    survey.add_server_faults(faults.iter().map(servers::Fault::finding));
    Ok(survey)
}

/// A [`survey`] at once, and another after changes. They are made on threads of their
/// own until the stream is dropped. Call it inside a tokio runtime.
pub fn surveys(
    client: &Client,
    namespace: &str,
    share: ProcessorShare,
) -> LocalBoxStream<'static, Result<Survey, OperationError>> {
    surveys::start(client, namespace, share)
}

/// A new one for each question, because a session remembers which kinds are served.
fn session(client: &Client) -> Session {
    let settings = SessionSettings {
        namespace: "default".to_owned(),
        namespace_is_given: false,
        variable: |_| None,
        now: jiff::Timestamp::now,
        program: suggest!("pontoon"),
    };
    Session::new(client.clone(), settings).confined()
}

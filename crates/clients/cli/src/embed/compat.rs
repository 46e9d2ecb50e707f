//! Forms that released programs call: a verb's output and findings, both in words.
#![allow(deprecated)]

use crate::{
    embed::{Cluster, Error, confined, findings},
    exit,
    globals::{Globals, Surroundings},
    invocation::compat::invocation,
};
use futures::{StreamExt as _, stream::LocalBoxStream};
use pontoon_diagnosis::{Finding, Subject, Survey};
use serde_json::Value;
use std::time::Duration;

/// How long to wait before repeating a survey that `took` so long.
#[must_use]
#[deprecated(note = "use `pontoon why -o json`")]
pub fn rest_after(survey: &Survey, took: Duration) -> Duration {
    pontoon_operations::internal::findings::rest_after(survey.objects, took)
}

/// What a verb did.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[deprecated(note = "use the `pontoon` program")]
pub struct Outcome {
    /// See [`exit`].
    pub code: u8,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

impl Cluster {
    /// Runs the words behind `pontoon`, with `input` as standard input.
    #[deprecated(note = "use the `pontoon` program")]
    pub async fn run(&self, words: &[String], input: Vec<u8>) -> Outcome {
        let (mut console, printed) = confined::capture(input);
        let code = match confined::parse(words) {
            Ok((verb, invocation)) => {
                let open = || Ok(self.session_with(&invocation.globals));
                verb.run(&open, &invocation, &mut console).await
            }
            Err(complaint) => {
                console.note(&complaint.to_string());
                exit::TROUBLE
            }
        };
        let [out, err] = printed();
        Outcome { code, out, err }
    }

    /// The cluster of the user's kubeconfig. Call it inside a tokio runtime.
    ///
    /// # Errors
    /// When there is no kubeconfig that can be used.
    #[deprecated(note = "use `Cluster::new`")]
    pub fn open(globals: &Globals, surroundings: &Surroundings) -> Result<Self, Error> {
        Self::of(&invocation(globals.clone(), surroundings))
    }

    /// What `why` says of an object.
    ///
    /// # Errors
    /// When no server answers.
    #[deprecated(note = "use `pontoon why -o json`")]
    pub async fn diagnose(&self, object: &Value) -> Result<Finding, Error> {
        Ok((&findings::diagnose(self, object).await?).into())
    }

    /// What `why` says of a subject now. None if it is gone, or of no kind that the API serves.
    ///
    /// # Errors
    /// When no server answers.
    #[deprecated(note = "use `pontoon why -o json`")]
    pub async fn diagnose_again(&self, subject: &Subject) -> Result<Option<Finding>, Error> {
        Ok(findings::diagnose_again(self, subject)
            .await?
            .as_ref()
            .map(Finding::from))
    }

    /// What `why` lists for a namespace, or for all if it is empty. Of a large cluster's pods it reads
    /// a [sample](pontoon_diagnosis::Sample). It computes for long, so give it a thread.
    ///
    /// # Errors
    /// When no server answers.
    #[deprecated(note = "use `pontoon why -o json`")]
    pub async fn survey(&self, namespace: &str) -> Result<Survey, Error> {
        Ok((&findings::survey(self, namespace).await?).into())
    }

    /// A [survey](Self::survey) at once, and another after changes. They are made on threads of their
    /// own until the stream is dropped. Call it inside a tokio runtime.
    #[deprecated(note = "use `pontoon why -o json`")]
    pub fn surveys(&self, namespace: &str) -> LocalBoxStream<'static, Result<Survey, Error>> {
        findings::surveys(self, namespace, Default::default())
            .map(|it| Ok((&it?).into()))
            .boxed_local()
    }
}

//! The verbs and the findings of the command, for use inside another program.
//!
//! A verb that runs here is confined: it reads no file or variable of this machine, fetches no URL
//! and starts no program. So a server can run it for a user.

pub(crate) mod confined;
mod surveys;

pub use crate::compat::Outcome;
pub use crate::resources::Resource;

use crate::{
    Globals, command::Invocation, diagnosis, error::CliError, limits, session::Session, verbs,
};
use confined::CONFINED;
use futures::stream::LocalBoxStream;
use pontoon_client::{Client, ClientError};
use pontoon_diagnosis::{Finding, Subject, Survey};
use serde_json::Value;
use std::{fmt, time::Duration};

/// A cluster as one user sees it.
#[derive(Debug, Clone)]
pub struct Cluster {
    client: Client,
    namespace: String,
}

/// Why a question has no answer.
#[derive(Debug)]
pub struct Error(Box<CliError>);

/// An object as `get -o yaml` prints it.
#[must_use]
pub fn yaml(object: &Value) -> String {
    crate::output::yaml::block(object)
}

/// How long to wait before repeating a survey that `took` so long.
#[must_use]
pub fn rest_after(survey: &Survey, took: Duration) -> Duration {
    let objects = u32::try_from(survey.objects).unwrap_or(u32::MAX);
    (took * limits::SURVEY_REST).min(limits::SURVEY_REST_EACH * objects)
}

impl Invocation {
    /// The cluster of the user's kubeconfig. Call it inside a tokio runtime.
    ///
    /// # Errors
    /// When there is no kubeconfig that can be used.
    pub fn cluster(&self) -> Result<Cluster, Error> {
        // It names no session, so each verb is a change of its own in the history.
        let agent = format!("pontoon-console/{}", self.surroundings.version);
        let session = Session::open_as(&agent, self)?;
        session.learn_servers();
        let Session {
            client, namespace, ..
        } = session;
        Ok(Cluster { client, namespace })
    }
}

impl Cluster {
    /// The cluster of a client.
    #[must_use]
    pub fn new(client: Client) -> Self {
        let namespace = "default".to_owned();
        Self { client, namespace }
    }

    /// For requests that are no verb.
    #[must_use]
    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// The namespace of the kubeconfig's context.
    #[must_use]
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Every kind that is served now.
    ///
    /// # Errors
    /// When no server answers.
    pub async fn resources(&self) -> Result<Vec<Resource>, Error> {
        let kinds = self.client.kinds().await?;
        Ok(kinds.into_iter().map(Resource::from).collect())
    }

    /// What `why` says of an object.
    ///
    /// # Errors
    /// When no server answers.
    pub async fn diagnose(&self, object: &Value) -> Result<Finding, Error> {
        Ok(Box::pin(diagnosis::diagnose(&self.session(), object)).await?)
    }

    /// What `why` says of a subject now. None if it is gone, or of no kind that the API serves.
    ///
    /// # Errors
    /// When no server answers.
    pub async fn diagnose_again(&self, subject: &Subject) -> Result<Option<Finding>, Error> {
        let session = self.session();
        let Some(resource) = session.served().await?.find(&subject.kind) else {
            return Ok(None);
        };
        match session
            .find_in(resource, &subject.namespace, &subject.name)
            .await?
        {
            Some(found) => self.diagnose(&found.value).await.map(Some),
            None => Ok(None),
        }
    }

    /// What `why` lists for a namespace, or for all if it is empty. Of a large cluster's pods it reads
    /// a [sample](pontoon_diagnosis::Sample). It computes for long, so give it a thread.
    ///
    /// # Errors
    /// When no server answers.
    pub async fn survey(&self, namespace: &str) -> Result<Survey, Error> {
        let session = self.session();
        let (survey, faults) = tokio::join!(
            Box::pin(diagnosis::sampled_survey(&session, namespace)),
            Box::pin(verbs::cluster::conditions::visible_faults(&session)),
        );
        let mut survey = survey?;
        for fault in faults.iter().rev() {
            survey.add_server_fault(fault.member, &fault.message);
        }
        Ok(survey)
    }

    /// A [survey](Self::survey) at once, and another after changes. They are made on threads of their
    /// own until the stream is dropped. Call it inside a tokio runtime.
    #[must_use]
    pub fn surveys(&self, namespace: &str) -> LocalBoxStream<'static, Result<Survey, Error>> {
        surveys::start(self, namespace)
    }

    fn session(&self) -> Session {
        self.session_with(&Globals::NONE)
    }

    pub(crate) fn session_with(&self, globals: &Globals) -> Session {
        Session::over(self.client.clone(), &self.namespace, globals, &CONFINED).confined()
    }
}

impl Error {
    /// The reason of the server's refusal, such as `Forbidden`.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        match &*self.0 {
            CliError::Server(error) => error.reason(),
            _ => None,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            CliError::Server(error) => error.fmt(f),
            other => f.write_str(&other.explanation()),
        }
    }
}

impl std::error::Error for Error {}

impl From<CliError> for Error {
    fn from(error: CliError) -> Self {
        Self(Box::new(error))
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Self {
        CliError::Server(error).into()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::harness::Harness;
    use futures::StreamExt as _;

    const SERVICE: &str =
        "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {ports: [{port: 80}]}}";

    async fn start() -> (Harness, Cluster) {
        let harness = Harness::new().await;
        let cluster = Cluster::new(harness.cluster.client(&[harness.server.address]));
        (harness, cluster)
    }

    async fn run(cluster: &Cluster, line: &str) -> Outcome {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        cluster.run(&words, SERVICE.into()).await
    }

    #[tokio::test]
    async fn a_verb_reads_its_input_and_no_file_of_the_machine() {
        let (_harness, cluster) = start().await;
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, SERVICE).unwrap();
        for line in ["apply -f", "create configmap stolen --from-file"] {
            let done = run(&cluster, &format!("{line} {}", file.path().display())).await;
            assert_ne!(done.code, 0, "{done:?}");
        }
        assert_eq!(
            run(&cluster, "apply -f -").await.out,
            "service/web created\n"
        );
    }

    #[tokio::test]
    async fn surveys_follow_a_fault_that_comes_and_goes() {
        let (_harness, cluster) = start().await;
        let mut surveys = cluster.surveys("");
        let mut until = async |wanted: bool| {
            let is_named = |survey: Survey| survey.to_string().contains("Service default/web");
            while is_named(surveys.next().await.unwrap().unwrap()) != wanted {}
        };
        let story = async {
            until(false).await;
            run(&cluster, "apply -f -").await;
            until(true).await;
            run(&cluster, "delete service/web").await;
            until(false).await;
        };
        tokio::time::timeout(Duration::from_secs(60), story)
            .await
            .unwrap();
    }
}

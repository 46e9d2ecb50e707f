//! The verbs and the findings of the command, for use inside another program.
//!
//! A verb that runs here is confined: it reads no file or variable of this machine, fetches no URL
//! and starts no program. So a server can run it for a user.

mod compat;
pub(crate) mod confined;
pub(crate) mod findings;
pub(crate) mod preview;

#[allow(deprecated)]
pub use compat::{Outcome, rest_after};
pub use pontoon_operations::internal::Resource;

use crate::{error::CliError, globals::Globals, invocation::Invocation, session};
use confined::CONFINED;
use pontoon_client::{Client, ClientError};
use pontoon_operations::internal::{Catalog, OperationError, Session};
use serde_json::Value;
use std::fmt;

/// A cluster as one user sees it.
#[derive(Debug, Clone)]
pub struct Cluster {
    client: Client,
    namespace: String,
    server: Option<String>,
}

/// Why a question has no answer.
#[derive(Debug)]
pub struct Error(Box<CliError>);

/// An object as `get -o yaml` prints it.
#[must_use]
pub fn yaml(object: &Value) -> String {
    crate::output::yaml::block(object)
}

impl Cluster {
    /// The cluster of a client.
    #[must_use]
    pub fn new(client: Client) -> Self {
        let namespace = "default".to_owned();
        Self {
            client,
            namespace,
            server: None,
        }
    }

    /// The cluster of the user's kubeconfig.
    pub(crate) fn of(invocation: &Invocation) -> Result<Self, Error> {
        // It names no session, so each verb is a change of its own in the history.
        let agent = format!("pontoon-console/{}", invocation.surroundings.version);
        let session = session::open_as(&agent, invocation)?;
        session.learn_servers();
        let Session {
            client, namespace, ..
        } = session;
        let server = Some(crate::kubeconfig::read(invocation)?.base.server);
        Ok(Self {
            client,
            namespace,
            server,
        })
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
        Ok(Catalog::served(&self.client).await?.0)
    }

    fn session(&self) -> Session {
        self.session_with(&Globals::NONE)
    }

    pub(crate) fn session_with(&self, globals: &Globals) -> Session {
        session::over(self.client.clone(), &self.namespace, globals, &CONFINED).confined()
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

impl From<OperationError> for Error {
    fn from(error: OperationError) -> Self {
        CliError::from(error).into()
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Self {
        CliError::Server(error).into()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, deprecated)]
    use super::*;
    use crate::harness::{Harness, words};
    use futures::StreamExt as _;
    use pontoon_diagnosis::Survey;
    use std::time::Duration;

    const SERVICE: &str = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}";

    async fn run(cluster: &Cluster, line: &str) -> Outcome {
        cluster.run(&words(line), SERVICE.into()).await
    }

    #[tokio::test]
    async fn a_verb_reads_its_input_and_no_file_of_the_machine() {
        let at = Harness::new().await;
        let cluster = at.embedded();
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
        let at = Harness::new().await;
        let cluster = at.embedded();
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

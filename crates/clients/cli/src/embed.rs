//! The verbs and the findings of the command, for use inside another program.
//!
//! A verb that runs here is confined: it reads no file or variable of this machine, fetches no URL
//! and starts no program. So a server can run it for a user.

mod surveys;

pub use crate::resources::Resource;

use crate::command::{Invocation, Subcommand};
use crate::{
    Console, Globals, Surroundings, console::Terminal, diagnosis, error::CliError, exit, limits,
    session::Session, verbs,
};
use clap::{CommandFactory as _, Parser};
use futures::stream::LocalBoxStream;
use pontoon_client::{Client, ClientError};
use pontoon_diagnosis::{Finding, Subject, Survey};
use serde_json::Value;
use std::{fmt, io, sync::mpsc, time::Duration};

/// The verbs that need nothing of this machine.
const CONFINED_VERBS: [&str; 12] = [
    "apply",
    "cordon",
    "create job",
    "delete",
    "drain",
    "history",
    "plan",
    "replace",
    "rollout",
    "scale",
    "uncordon",
    "undo",
];

const CONFINED: Surroundings = Surroundings {
    now: jiff::Timestamp::now,
    command: Line::command,
    version: env!("CARGO_PKG_VERSION"),
    variable: |_| None,
};

#[derive(Parser)]
#[command(name = "pontoon", no_binary_name = true)]
struct Line {
    #[command(flatten)]
    globals: Globals,
    #[command(subcommand)]
    verb: Subcommand,
}

/// A cluster as one user sees it.
#[derive(Debug, Clone)]
pub struct Cluster {
    client: Client,
    namespace: String,
}

/// Why a question has no answer.
#[derive(Debug)]
pub struct Error(Box<CliError>);

/// What a verb did.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outcome {
    /// See [`exit`].
    pub code: u8,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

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

    /// Runs the words behind `pontoon`, with `input` as standard input.
    pub async fn run(&self, words: &[String], input: Vec<u8>) -> Outcome {
        let [(out, printed), (err, noted)] = [mpsc::channel(), mpsc::channel()];
        let no_terminal = Terminal {
            input: false,
            output: false,
            errors: false,
            colour: false,
        };
        let input = Box::new(io::Cursor::new(input));
        let mut console =
            Console::new(Box::new(Pipe(out)), Box::new(Pipe(err)), input, no_terminal);
        let code = match parse(words) {
            Ok(Line { globals, verb }) => {
                let open = || Ok(self.session_with(&globals));
                let invocation = Invocation {
                    globals: globals.clone(),
                    impersonation: Default::default(),
                    surroundings: CONFINED,
                };
                verb.run(&open, &invocation, &mut console).await
            }
            Err(complaint) => {
                console.note(&complaint);
                exit::TROUBLE
            }
        };
        let [out, err] = [printed, noted].map(|parts| {
            String::from_utf8_lossy(&Vec::from_iter(parts.try_iter()).concat()).into_owned()
        });
        Outcome { code, out, err }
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

    fn session_with(&self, globals: &Globals) -> Session {
        Session::over(self.client.clone(), &self.namespace, globals, &CONFINED).confined()
    }
}

fn parse(words: &[String]) -> Result<Line, String> {
    let matches = Line::command().try_get_matches_from(words);
    let matches = matches.map_err(|error| error.to_string())?;
    let verb = match matches.subcommand() {
        Some(("create", what)) => format!("create {}", what.subcommand_name().unwrap_or_default()),
        other => other.map_or("", |(verb, _)| verb).to_owned(),
    };
    if !CONFINED_VERBS.contains(&verb.as_str()) {
        return Err(format!(
            "error: `pontoon {verb}` runs only on the command line"
        ));
    }
    clap::FromArgMatches::from_arg_matches(&matches).map_err(|error| error.to_string())
}

/// Collects what a verb prints.
struct Pipe(mpsc::Sender<Vec<u8>>);

impl io::Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send(bytes.to_vec()).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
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
        match (&*self.0, self.0.report()) {
            (CliError::Server(_), _) | (_, None) => self.0.fmt(f),
            (_, Some(report)) => f.write_str(report.trim_start_matches("error: ")),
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

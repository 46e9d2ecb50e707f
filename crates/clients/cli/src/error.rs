//! What can go wrong, as it is told: a message, and where it helps a detail and a hint.

use crate::exit;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use pontoon_archive::ReadError;
use pontoon_client::{ClientError, transport::ConfigError};
use pontoon_compose_client::internal::ComposeError;
use pontoon_diagnosis::internal::Command;
use pontoon_identity::kubeconfig::KubeconfigError;
use pontoon_operations::internal::{Found, OperationError, Session, diagnosis};
use pontoon_proxy::ProxyError;
use pontoon_types::internal::suggest;
use std::{
    io,
    path::{Path, PathBuf},
};

/// Why a verb was not done.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// The server refused or could not be reached.
    #[error(transparent)]
    Server(#[from] ClientError),
    /// As [`CliError::Server`], while doing something with an object of a file.
    #[error("error when {doing} {place:?}: {error}")]
    Manifest {
        /// Such as `creating`.
        doing: &'static str,
        /// `FILE:LINE`.
        place: String,
        /// What is wrong with single fields, each with its own line. It stands for the refusal.
        mistakes: Vec<String>,
        /// The server's refusal.
        #[source]
        error: ClientError,
    },
    /// What was typed cannot be done.
    #[error("{message}")]
    Usage {
        /// What is wrong.
        message: String,
        /// What to do about it; may be empty.
        hint: String,
    },
    /// Pods must not leave a node without a flag.
    #[error("unable to drain node {node:?}: nothing was changed")]
    DrainBlocked {
        /// Its name.
        node: String,
        /// Each pod as `NAMESPACE/NAME`.
        blocked: Vec<(String, Obstacle)>,
        /// Opens the node, if it was cordoned before.
        undo: Command,
    },
    /// There is no kubeconfig at any place looked at.
    #[error("no cluster is configured")]
    NoKubeconfig {
        /// Where it was looked for.
        tried: Vec<PathBuf>,
    },
    /// The kubeconfig cannot be used.
    #[error(transparent)]
    Kubeconfig(#[from] KubeconfigError),
    /// The kubeconfig's server cannot be spoken to.
    #[error(transparent)]
    Transport(#[from] ConfigError),
    /// The proxy cannot start.
    #[error(transparent)]
    Proxy(#[from] ProxyError),
    /// A local file cannot be read or written.
    #[error("{}: {error}", path.display())]
    File {
        /// Which.
        path: PathBuf,
        /// Why.
        #[source]
        error: io::Error,
    },
    /// A backup cannot be read.
    #[error("{}: {error}", path.display())]
    Archive {
        /// Which.
        path: PathBuf,
        /// Why.
        #[source]
        error: ReadError,
    },
    /// Nobody reads the answer.
    #[error("the output cannot be written: {0}")]
    Output(#[from] io::Error),
    /// The failure was told already.
    #[error("failed")]
    Told(u8),
}

/// Why a drain does not evict a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("belongs to a DaemonSet (with --ignore-daemonsets it stays)")]
    DaemonSet,
    #[error("has no controller that replaces it (--force evicts it)")]
    NoController,
    #[error("would lose the data of its emptyDir volumes (--delete-emptydir-data evicts it)")]
    EmptyDir,
}

impl CliError {
    /// A mistake of the command line.
    pub fn usage(message: impl Into<String>) -> Self {
        Self::hinted(message, "")
    }

    /// A mistake of the command line, and what to do about it.
    pub fn hinted(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Usage {
            message: message.into(),
            hint: hint.into(),
        }
    }

    /// A wait that timed out, with the finding for what was waited for.
    pub(crate) async fn timed_out(session: &Session, found: &Found, message: String) -> Self {
        Self::usage(match diagnosis::present_finding(session, found).await {
            Some(finding) => format!("{message}\n{}", finding.to_string().trim_end()),
            None => message,
        })
    }

    /// Names the file of an I/O error, for `map_err`.
    pub(crate) fn file(path: &(impl AsRef<Path> + ?Sized)) -> impl Fn(io::Error) -> Self + Copy {
        move |error| Self::File {
            path: path.as_ref().to_owned(),
            error,
        }
    }

    /// What to exit with.
    pub fn code(&self) -> u8 {
        match self {
            Self::Told(code) => *code,
            // `pontoon get pods | head` is nobody's mistake.
            Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe => exit::OK,
            _ => exit::ERROR,
        }
    }

    /// Whether the object asked for does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Server(error) if error.is_not_found())
    }

    /// Whether the user lacks the right.
    pub(crate) fn is_forbidden(&self) -> bool {
        matches!(self, Self::Server(error) if error.reason() == Some("Forbidden"))
    }

    /// The text for standard error; none when there is nothing left to tell.
    pub fn report(&self) -> Option<String> {
        Some(match self {
            Self::Told(_) => return None,
            Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe => return None,
            Self::Server(error) => server(error, ""),
            Self::Manifest { mistakes, .. } if !mistakes.is_empty() => mistakes.join("\n"),
            Self::Manifest {
                doing,
                place,
                error,
                ..
            } => server(error, &format!("error when {doing} {place:?}: ")),
            other => format!("error: {}", other.explanation()),
        })
    }

    /// The message with its details and its hint.
    pub fn explanation(&self) -> String {
        match self {
            Self::Usage { message, hint } => with_hint(message.clone(), hint),
            Self::DrainBlocked { blocked, .. } => {
                let pods = blocked.iter().map(|(pod, why)| format!("\n  {pod} {why}"));
                format!("{self}:{}", pods.collect::<String>())
            }
            Self::NoKubeconfig { tried } => {
                let tried: String = tried
                    .iter()
                    .map(|path| format!("\n  {}", path.display()))
                    .collect();
                with_hint(
                    format!("{self}: there is no kubeconfig at{tried}"),
                    "start a cluster with `pontoon dev`, or name its kubeconfig with --kubeconfig or KUBECONFIG",
                )
            }
            other => with_sources(other),
        }
    }
}

impl From<OperationError> for CliError {
    fn from(error: OperationError) -> Self {
        let message = error.to_string();
        let hint = match error {
            OperationError::Server(error) => return Self::Server(error),
            OperationError::File { path, error } => return Self::File { path, error },
            OperationError::UnknownType { nearest, .. } => match nearest {
                Some(name) => format!("did you mean {name:?}?"),
                None => "objects are named by TYPE/NAME, such as deploy/web; `pontoon api-resources` lists every type".to_owned(),
            },
            OperationError::ComposeService { service, namespace, object, .. } => format!(
                "{service} is a compose service: write `{words}`, or use `{logs}` and `{exec}`",
                words = suggest!("-n {} {}", namespace, object),
                logs = suggest!("pontoon compose logs {}", service),
                exec = suggest!("pontoon compose exec {}", service),
            ),
            _ => String::new(),
        };
        Self::Usage { message, hint }
    }
}

impl From<ComposeError> for CliError {
    fn from(error: ComposeError) -> Self {
        match error {
            ComposeError::Operation(error) => error.into(),
            ComposeError::Frontend(error) => match error.downcast::<Self>() {
                Ok(own) => *own,
                Err(other) => Self::usage(other.to_string()),
            },
            other => Self::hinted(other.to_string(), other.hint()),
        }
    }
}

/// An error with its causes, each told once.
fn with_sources(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        let cause = error.to_string();
        if !text.contains(&cause) {
            text.push_str(": ");
            text.push_str(&cause);
        }
        source = error.source();
    }
    text
}

fn with_hint(message: String, hint: &str) -> String {
    if hint.is_empty() {
        message
    } else {
        format!("{message}\nhint: {hint}")
    }
}

/// A refusal in kubectl's words.
fn server(error: &ClientError, context: &str) -> String {
    match error {
        ClientError::Status(status) => refusal(status, context),
        ClientError::Unreachable(why) => with_hint(
            format!("error: {context}{}", why.trim_end()),
            "check that a server runs, and that this machine reaches its port. `pontoon config view` shows the kubeconfig",
        ),
        ClientError::Refused(why) => format!("error: {context}{}", why.trim_end()),
        ClientError::Deadline(_) => with_hint(
            format!("error: {context}the server gave {error}"),
            "the server may be overloaded, or too few servers are up. --request-timeout sets a longer time",
        ),
        ClientError::Lost(_) => with_hint(
            format!("error: {context}{error}"),
            "the change may have been made: check before you repeat the command",
        ),
        other => format!("error: {context}{other}"),
    }
}

fn refusal(status: &Status, context: &str) -> String {
    let reason = status.reason.as_deref().unwrap_or("");
    if reason == "Invalid"
        && let Some(details) = &status.details
        && let Some(causes) = details.causes.as_ref().filter(|causes| !causes.is_empty())
    {
        let kind = details.kind.as_deref().unwrap_or("object");
        let name = details.name.as_deref().unwrap_or("");
        let lines: Vec<String> = causes
            .iter()
            .map(|cause| {
                let message = cause.message.as_deref().unwrap_or("");
                match cause.field.as_deref().unwrap_or("") {
                    "" => message.to_owned(),
                    field => format!("{field}: {message}"),
                }
            })
            .collect();
        return match lines.as_slice() {
            [only] => format!("The {kind} {name:?} is invalid: {only}"),
            many => format!("The {kind} {name:?} is invalid: \n* {}", many.join("\n* ")),
        };
    }
    let message = status
        .message
        .as_deref()
        .unwrap_or("the server refused without saying why");
    let message = pontoon_api::manifest::in_plain_words(message);
    if reason.is_empty() {
        format!("Error from server: {context}{message}")
    } else {
        let hint = pontoon_diagnosis::rights::of_refusal(&message).unwrap_or_default();
        with_hint(
            format!("Error from server ({reason}): {context}{message}"),
            &hint,
        )
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    fn told(status: serde_json::Value) -> String {
        let status: Status = serde_json::from_value(status).unwrap();
        CliError::Server(ClientError::Status(Box::new(status)))
            .report()
            .unwrap()
    }

    #[test]
    fn a_refusal_reads_as_kubectl_prints_it() {
        assert_eq!(
            told(json!({"reason": "NotFound", "message": "pods \"x\" not found"})),
            "Error from server (NotFound): pods \"x\" not found"
        );
    }

    #[test]
    fn one_invalid_field_is_told_in_one_line_and_many_as_a_list() {
        let cause = |field: &str| json!({"field": field, "message": "Required value"});
        let status = |causes: Vec<serde_json::Value>| {
            json!({"reason": "Invalid", "message": "whatever",
                   "details": {"kind": "Pod", "name": "x", "causes": causes}})
        };
        assert_eq!(
            told(status(vec![cause("spec.a")])),
            "The Pod \"x\" is invalid: spec.a: Required value"
        );
        assert_eq!(
            told(status(vec![cause("a"), cause("b")])),
            "The Pod \"x\" is invalid: \n* a: Required value\n* b: Required value"
        );
    }

    #[test]
    fn an_unreachable_server_comes_with_a_hint() {
        let error =
            ClientError::Unreachable("no server can be reached:\n  https://a: refused".to_owned());
        let report = CliError::Server(error).report().unwrap();
        assert!(report.contains("https://a: refused"), "{report}");
        assert!(
            report.contains("hint: check that a server runs") && !report.contains("pontoon dev")
        );
    }

    #[test]
    fn a_file_that_cannot_be_read_is_told_with_the_reason() {
        let unreadable = pontoon_identity::FileError::Read {
            path: "/config".into(),
            source: io::Error::other("permission denied"),
        };
        let error = CliError::from(KubeconfigError::from(unreadable));
        assert_eq!(
            error.report().unwrap(),
            "error: cannot read /config: permission denied"
        );
    }

    #[test]
    fn a_closed_pipe_is_no_error() {
        let error = CliError::Output(io::Error::from(io::ErrorKind::BrokenPipe));
        assert_eq!((error.code(), error.report()), (0, None));
    }
}

//! A failure as the user reads it.

use pontoon_cli::embed;
use pontoon_cli::internal::{Failure, Style};
use pontoon_client::ClientError;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub text: String,
    /// The cluster did not answer, so what it said before still stands.
    pub is_transient: bool,
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self {
            lines: Style::Note.lines(&problem.text).collect(),
            needs_force: false,
        }
    }
}

impl From<String> for Problem {
    fn from(text: String) -> Self {
        Self {
            text,
            is_transient: false,
        }
    }
}

impl From<&str> for Problem {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Self {
        Self {
            text: error.to_string(),
            is_transient: error.is_transient(),
        }
    }
}

impl From<embed::Error> for Problem {
    fn from(error: embed::Error) -> Self {
        error.to_string().into()
    }
}

impl From<serde_json::Error> for Problem {
    fn from(error: serde_json::Error) -> Self {
        format!("The JSON cannot be read: {error}").into()
    }
}

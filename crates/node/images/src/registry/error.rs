//! What can go wrong with one registry.

use reqwest::Response;
use std::error::Error;
use std::time::{Duration, SystemTime};

use super::answer::{Reason, retry_after};

/// What went wrong with one registry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegistryError {
    /// It does not have it.
    #[error("not found{0}")]
    Absent(Reason),
    /// It does not show it to this login, or to nobody.
    #[error("pull access denied{0}")]
    Denied(Reason),
    /// It does not show it, and says why. A login may not be the cause.
    #[error("pull access denied{0}")]
    Forbidden(Reason),
    /// It refuses in another way.
    #[error("{0}")]
    Refused(String),
    /// It cannot answer at present. It may say how long to wait.
    #[error("{text}")]
    Busy {
        text: String,
        wait: Option<Duration>,
    },
    /// No connection, or a broken one. It may work again.
    #[error("{0}")]
    Network(String),
    /// It sent nothing for too long.
    #[error("it sent nothing for {} seconds", .0.as_secs_f32())]
    Silent(Duration),
    /// It answered something of no use.
    #[error("{0}")]
    Answer(String),
    /// Its settings on this node are wrong.
    #[error("{0}")]
    Settings(String),
}

impl RegistryError {
    /// The causes in one line. Addresses are left out, because those of blobs can have secrets.
    pub fn network(error: reqwest::Error) -> Self {
        let error = error.without_url();
        let mut text: String = error.to_string();
        let mut source: Option<&dyn Error> = error.source();
        while let Some(cause) = source {
            let cause_text = cause.to_string();
            if !text.contains(&cause_text) {
                text = format!("{text}: {cause_text}");
            }
            source = cause.source();
        }
        // These are the words of the libraries for every connection that fails.
        let mut text = text.replace("error sending request: client error (Connect): ", "");
        // rustls' word for an answer that is not TLS.
        if text.contains("InvalidContentType") {
            text = "it does not speak TLS; to use plain HTTP, write server = \"http://HOST:PORT\" \
                    into its hosts.toml on the node"
                .to_owned();
        } else if text.contains("UnknownIssuer") {
            text = "the node does not know the issuer of its certificate; name the issuer's \
                    certificate as ca in the registry's hosts.toml on the node"
                .to_owned();
        }
        Self::Network(text)
    }

    /// The error that an answer other than success means. `who` is the subject of its sentence.
    pub async fn of(response: Response, who: &str) -> Self {
        let status = response.status();
        let wait: Option<Duration> = retry_after(response.headers(), SystemTime::now());
        let reason = Reason::read(response).await;
        let number: u16 = status.as_u16();
        let answered = match status.canonical_reason() {
            Some(name) => format!("{who} answered {number} {name}{reason}"),
            None => format!("{who} answered {number}{reason}"),
        };
        match number {
            403 if !reason.is_empty() => Self::Forbidden(reason),
            401 | 403 => Self::Denied(reason),
            404 | 410 => Self::Absent(reason),
            408 | 429 | 500..=599 => Self::Busy {
                text: match wait {
                    Some(wait) => format!("{answered} (it asks to wait {}s)", wait.as_secs()),
                    None => answered,
                },
                wait,
            },
            _ => Self::Refused(answered),
        }
    }

    /// The same error of another server than the registry. `context` says which one it is.
    #[must_use]
    pub fn elsewhere(self, context: &str) -> Self {
        let text = format!("{context}: {self}");
        match self {
            Self::Busy { wait, .. } => Self::Busy { text, wait },
            Self::Absent(_) => Self::Absent(Reason::new(&text)),
            Self::Denied(_) | Self::Forbidden(_) | Self::Refused(_) => Self::Refused(text),
            Self::Network(_) => Self::Network(text),
            Self::Silent(_) | Self::Answer(_) | Self::Settings(_) => Self::Answer(text),
        }
    }

    /// Whether the same request can succeed a moment later.
    #[must_use]
    pub fn may_pass(&self) -> bool {
        matches!(
            self,
            Self::Network(_) | Self::Silent(_) | Self::Busy { wait: None, .. }
        )
    }
}

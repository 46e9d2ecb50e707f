//! The destination and the format of log lines.

use crate::StartError;
use std::io::IsTerminal as _;
use tracing::Subscriber;
use tracing_subscriber::{EnvFilter, Layer, registry::LookupSpan};

/// The filter when neither a flag nor `RUST_LOG` sets one. It shows state changes that matter to an
/// operator, and only warnings of libraries. openraft warns of each message that a dead member does
/// not answer, many times a second. These are left out, because `pontoon_consensus` logs once that
/// a member is silent.
pub const DEFAULT_FILTER: &str = "info,h2=warn,hyper=warn,hyper_util=warn,tower=warn,tonic=warn,rustls=warn,openraft=error,hickory_server=warn,rustic_core=warn,opentelemetry=warn";

/// The format of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// [`Format::Human`] on a terminal, otherwise [`Format::Json`].
    Auto,
    /// Readable text, with colours on a terminal.
    Human,
    /// One JSON object per line, for log collectors.
    Json,
}

impl std::str::FromStr for Format {
    type Err = UnknownFormat;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "auto" => Ok(Self::Auto),
            "human" | "text" => Ok(Self::Human),
            "json" => Ok(Self::Json),
            _ => Err(UnknownFormat(text.to_owned())),
        }
    }
}

/// The text is not the name of a log format.
#[derive(Debug, thiserror::Error)]
#[error("unknown log format {0:?}: use auto, human or json")]
pub struct UnknownFormat(String);

/// What is logged, and in which format.
#[derive(Debug, Clone)]
pub struct Config {
    /// The format of a line.
    pub format: Format,
    /// Directives like those of `RUST_LOG` (`info,pontoon_state=debug`). Without them, `RUST_LOG`
    /// is used, and without that, the [`DEFAULT_FILTER`].
    pub filter: Option<String>,
}

impl Config {
    /// The filter that applies.
    pub(crate) fn filter(&self) -> Result<EnvFilter, StartError> {
        let from_environment = || {
            std::env::var(EnvFilter::DEFAULT_ENV)
                .ok()
                .filter(|text| !text.is_empty())
        };
        let filter = self
            .filter
            .clone()
            .or_else(from_environment)
            .unwrap_or_else(|| DEFAULT_FILTER.to_owned());
        EnvFilter::try_new(&filter).map_err(|source| StartError::Filter { filter, source })
    }

    /// Uses standard error, because standard output belongs to the commands.
    pub(crate) fn layer<S>(&self) -> Box<dyn Layer<S> + Send + Sync>
    where
        S: Subscriber + for<'a> LookupSpan<'a>,
    {
        let terminal = std::io::stderr().is_terminal();
        let layer = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
        match self.format {
            Format::Human => layer.with_ansi(terminal).boxed(),
            Format::Auto if terminal => layer.with_ansi(true).boxed(),
            Format::Auto | Format::Json => layer.json().flatten_event(true).boxed(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_filter_that_is_none_is_refused_by_its_text() {
        let config = Config {
            format: Format::Json,
            filter: Some("pontoon=loud".to_owned()),
        };
        let error = config.filter().unwrap_err().to_string();
        assert!(error.contains("pontoon=loud"), "{error}");
    }

    #[test]
    fn the_default_filter_is_valid() {
        EnvFilter::try_new(DEFAULT_FILTER).unwrap();
    }

    #[test]
    fn an_unknown_format_is_refused_with_what_would_do() {
        let error = "xml".parse::<Format>().unwrap_err().to_string();
        assert_eq!(error, "unknown log format \"xml\": use auto, human or json");
    }
}

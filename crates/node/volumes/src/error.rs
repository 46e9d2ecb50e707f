//! Why a volume of a pod is not ready.

use pontoon_lifecycle::internal::ConfigError;
use std::io;

/// A volume could not be set up; the pod waits with a `FailedMount` event.
#[derive(Debug, thiserror::Error)]
#[error("volume {volume}: {message}")]
pub struct VolumeError {
    /// Its name.
    pub volume: String,
    /// In kubelet's words.
    pub message: String,
}

/// Why one volume could not be set up.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Problem {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("{0}")]
    Words(String),
    #[error("{what}: {source}")]
    Disk {
        what: String,
        #[source]
        source: io::Error,
    },
}

pub(crate) fn disk(what: impl Into<String>) -> impl FnOnce(io::Error) -> Problem {
    let what = what.into();
    move |source| Problem::Disk { what, source }
}

pub(crate) fn of_volume<E: ToString>(volume: &str) -> impl FnOnce(E) -> VolumeError {
    move |error| VolumeError {
        volume: volume.to_owned(),
        message: error.to_string(),
    }
}

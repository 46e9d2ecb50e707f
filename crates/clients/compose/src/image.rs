//! What an image's configuration adds to a service.

use std::{collections::BTreeSet, time::Duration};

/// An image as the cluster knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageConfig {
    /// What keeps a service on this image, as `sha256:…`.
    pub digest: String,
    /// The paths of VOLUME.
    pub volumes: BTreeSet<String>,
    /// The ports of EXPOSE, each with `TCP`, `UDP` or `SCTP`.
    pub exposed_ports: BTreeSet<(u16, String)>,
    /// Its HEALTHCHECK.
    pub healthcheck: Option<ImageHealthcheck>,
}

/// An image's HEALTHCHECK. Zero stands for Docker's default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageHealthcheck {
    /// `CMD`, `CMD-SHELL` or `NONE`, and then the command.
    pub test: Vec<String>,
    /// The time between two checks.
    pub interval: Duration,
    /// How long a check may take.
    pub timeout: Duration,
    /// How long failures do not count after the start.
    pub start_period: Duration,
    /// The time between two checks in the start period.
    pub start_interval: Duration,
    /// How many failures in a row make the container unhealthy.
    pub retries: u32,
}

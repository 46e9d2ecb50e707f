//! The annotations that give a pod the life cycle of a Docker container, and what its node reports.
//!
//! A container that has exited for good stays in its pod, whose phase stays `Running`. So no
//! controller replaces the pod, and its log stays.

use crate::duration;
use std::{fmt, time::Duration};

/// A [`Restart`] for the regular containers of a pod whose `restartPolicy` is `Always`.
pub const RESTART: &str = "pontoon/restart";

/// With [`RESTART`]: a [`RestartRequest`].
pub const RESTART_NOW: &str = "pontoon/restart-now";

/// With [`RESTART`]: a [`Hold`]. Its removal starts the containers, also those that had exited.
pub const HOLD: &str = "pontoon/hold";

/// On a ReplicaSet: its replicas whose replacements get a [`HOLD`], as `REPLICA=HOLD` with commas.
pub const EXITED_REPLICAS: &str = "pontoon/exited-replicas";

/// On a Deployment, its replicas before a stop. In a DaemonSet, a selector that no node matches.
pub const STOPPED_WORKLOAD: &str = "compose.pontoon/stopped";

/// The reason of an exit that somebody asked for.
pub const STOPPED: &str = "Stopped";

/// With `true`, a Deployment's pods get spares though its strategy allows no extra pod.
pub const SPARES: &str = "pontoon/spares";

/// How long after a container's start failed readiness probes do not make it [`UNHEALTHY`].
pub const START_PERIOD: &str = "pontoon/start-period";

/// With `false`, containers get no variables about Services, not even about the API server.
pub const SERVICE_VARIABLES: &str = "pontoon/service-variables";

/// The reason of Ready for a pod with a [`START_PERIOD`] whose readiness probe has failed.
pub const UNHEALTHY: &str = "ContainersUnhealthy";

/// Docker's restart policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    /// An exit is final.
    No,
    /// A failure restarts the container, at most so often if there is a number.
    OnFailure(Option<u16>),
    /// Every exit restarts it.
    Always,
}

/// How the containers of a pod have exited for good under [`RESTART`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// All with status 0.
    Completed,
    /// At least one with another status.
    Failed,
    /// A [`HOLD`] has stopped them.
    Stopped,
}

/// Stops a pod's containers, and keeps them from starting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hold {
    /// What the pod reports. The replacement of an exited pod reports the outcome of that pod.
    pub outcome: Outcome,
    /// Shortens the pod's grace period.
    pub grace: Duration,
}

/// Restarts containers in their pod. It names a run, so it acts once however often it is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestartRequest {
    /// The `restartCount` of the run that is to end.
    pub attempt: u32,
    /// Shortens the pod's grace period.
    pub grace: Duration,
}

impl Hold {
    /// Reads `true`, `SECONDS`, `completed` or `failed`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (outcome, grace) = match Outcome::ALL.into_iter().find(|it| it.hold() == text) {
            Some(outcome) => (outcome, Duration::MAX),
            None => (Outcome::Stopped, Duration::from_secs(text.parse().ok()?)),
        };
        Some(Self { outcome, grace })
    }
}

impl RestartRequest {
    /// Reads `COUNT[:SECONDS]`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (count, grace) = match text.split_once(':') {
            Some((count, seconds)) => (count, Duration::from_secs(seconds.parse().ok()?)),
            None => (text, Duration::MAX),
        };
        let attempt = count.parse().ok()?;
        Some(Self { attempt, grace })
    }
}

impl Restart {
    /// Reads `no`, `always` or `on-failure[:N]`. As in Docker, a limit of 0 is no limit.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "no" => Some(Self::No),
            "always" => Some(Self::Always),
            "on-failure" => Some(Self::OnFailure(None)),
            _ => {
                let most: u16 = text.strip_prefix("on-failure:")?.parse().ok()?;
                Some(Self::OnFailure((most > 0).then_some(most)))
            }
        }
    }

    /// Whether a container runs again that has been restarted `restarts` times.
    #[must_use]
    pub fn allows(self, exit_code: i32, restarts: u16) -> bool {
        match self {
            Self::No => false,
            Self::OnFailure(most) => exit_code != 0 && most.is_none_or(|it| restarts < it),
            Self::Always => true,
        }
    }
}

impl fmt::Display for Restart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::No => f.write_str("no"),
            Self::OnFailure(None) => f.write_str("on-failure"),
            Self::OnFailure(Some(most)) => write!(f, "on-failure:{most}"),
            Self::Always => f.write_str("always"),
        }
    }
}

impl Outcome {
    const ALL: [Self; 3] = [Self::Completed, Self::Failed, Self::Stopped];

    /// The value of [`HOLD`] with which a pod reports it.
    #[must_use]
    pub const fn hold(self) -> &'static str {
        match self {
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Stopped => "true",
        }
    }

    /// The reason of the pod's condition Ready.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Completed => "ContainersCompleted",
            Self::Failed => "ContainersFailed",
            Self::Stopped => "ContainersStopped",
        }
    }

    /// Reads the reason of the condition Ready.
    #[must_use]
    pub fn from_reason(reason: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.reason() == reason)
    }
}

/// Reads the value of [`EXITED_REPLICAS`].
pub fn exited_replicas(text: &str) -> impl Iterator<Item = (String, Outcome)> {
    text.split(',').filter_map(|entry| {
        let (replica, hold) = entry.split_once('=')?;
        Some((replica.to_owned(), Hold::parse(hold)?.outcome))
    })
}

/// Why the value of one of these annotations is wrong. `None` for all other annotations.
#[must_use]
pub fn mistake(name: &str, text: &str) -> Option<&'static str> {
    match name {
        RESTART if Restart::parse(text).is_none() => {
            Some("must be no, always, on-failure or on-failure:COUNT")
        }
        RESTART_NOW if RestartRequest::parse(text).is_none() => {
            Some("must be COUNT or COUNT:SECONDS")
        }
        HOLD if Hold::parse(text).is_none() => Some("must be true, SECONDS, completed or failed"),
        START_PERIOD if duration::parse(text).is_none() => Some("must be a duration such as 30s"),
        SERVICE_VARIABLES if !matches!(text, "true" | "false") => Some("must be true or false"),
        _ => None,
    }
}

//! Kubernetes' words for a state, as the Status column of a table and a container's reason give
//! them. Only a whole word counts, so a word that is not listed here is `Other`.

/// What a status says about its object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// A pod in this state may still be unready.
    Running,
    /// It is ready, active or bound.
    Available,
    /// It is starting, changing or ending.
    InProgress,
    /// A node that is ready, and takes no new pods.
    Cordoned,
    /// It needs a fix or a retry.
    Failed,
    /// It has ended or is suspended, or the word is unknown.
    Other,
}

const IN_PROGRESS: &[&str] = &[
    "ContainerCreating",
    "Pending",
    "PodInitializing",
    "RestartingAllContainers",
    "SchedulingGated",
    "Terminating",
    // Custom kinds.
    "Creating",
    "Deleting",
    "Initializing",
    "Progressing",
    "Provisioning",
    "Reconciling",
    "Restarting",
    "Scaling",
    "Starting",
    "Stopping",
    "Syncing",
    "Updating",
    "Upgrading",
    "Waiting",
];

const FAILED: &[&str] = &[
    "ContainerStatusUnknown",
    "CrashLoopBackOff",
    "CreateContainerConfigError",
    "CreateContainerError",
    "DeadlineExceeded",
    "ErrImageNeverPull",
    "ErrImagePull",
    "Error",
    "Evicted",
    "Failed",
    "FailureTarget",
    "ImageInspectError",
    "ImagePullBackOff",
    "Invalid",
    "InvalidImageName",
    "Lost",
    "NodeLost",
    "NotReady",
    "OOMKilled",
    "PostStartHookError",
    "PreCreateHookError",
    "PreStartHookError",
    "RunContainerError",
    "StartError",
    "UnexpectedAdmissionError",
    "Unknown",
    // Custom kinds.
    "Errored",
    "Failing",
    "Failure",
];

impl Status {
    /// Also reads a pod's `Init:REASON` and a node's `STATE,SchedulingDisabled`.
    pub fn parse(text: &str) -> Self {
        let unless_failed = |word: &str, otherwise: Self| match Self::of_word(word) {
            Self::Failed => Self::Failed,
            _ => otherwise,
        };
        if let Some(("Init", reason)) = text.split_once(':') {
            unless_failed(reason, Self::InProgress)
        } else if let Some((state, "SchedulingDisabled")) = text.split_once(',') {
            unless_failed(state, Self::Cordoned)
        } else {
            Self::of_word(text)
        }
    }

    fn of_word(word: &str) -> Self {
        match word {
            "Running" => Self::Running,
            "Ready" | "Active" | "Bound" | "Available" => Self::Available,
            _ if IN_PROGRESS.contains(&word) => Self::InProgress,
            _ if FAILED.contains(&word) => Self::Failed,
            _ => Self::Other,
        }
    }
}

//! Why a project was not read, built or taken over, and what to do about it.

use crate::frontend::FrontendError;
use pontoon_client::ClientError;
use pontoon_compose::{Place, Remark};
use pontoon_operations::internal::OperationError;
use pontoon_types::internal::{Command, suggest};
use std::{
    collections::BTreeSet,
    fmt::Display,
    io,
    path::{Path, PathBuf},
};

/// The hint for a take-over that failed and has left Docker as it was.
pub(crate) const REPEAT: &str =
    "Docker's data is unchanged. Remove the cause, and repeat the command";

/// Lets the projects of a namespace have the gateway's ports.
pub(crate) const GATEWAY_PORTS_LABEL: &str = "pontoon/gateway-ports=allowed";

/// Why a project was not read, built or taken over. A [`Remark`] names a line of its files.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "each message describes its variant")]
pub enum ComposeError {
    #[error(transparent)]
    Operation(#[from] OperationError),
    #[error("{0}")]
    Frontend(FrontendError),
    #[error("{0}")]
    Refused(Remark),
    #[error("{url} is a compose file, which can read this machine's files and variables")]
    RemoteFile { url: String },
    #[error("{}:{}: the PVC {claim} exists, and is not this project's", at.file, at.line)]
    ForeignClaim { at: Place, claim: String },
    #[error("{remark}")]
    HidesGateway { remark: Remark, namespace: String },
    #[error("the cluster is too old for this compose project; {why}")]
    ClusterTooOld { why: String },
    #[error("there is no compose file in this directory or above it")]
    NoFiles,
    #[error("{}", joined(failures, "\n"))]
    NotPulled { failures: Vec<Remark> },
    #[error("{}", joined(failures, "\nerror: "))]
    NoImages { failures: Vec<Remark> },
    #[error(
        "the image that {service} runs is unknown, and its container may have the only copy of a VOLUME's data: {why}"
    )]
    UnknownFormerImage {
        service: String,
        workload: Command,
        why: String,
    },
    #[error("--take-over works only on a node of the cluster, for a user who may list nodes")]
    NotOnNode,
    #[error("--take-over needs this machine's Docker: {error}")]
    NoDocker { error: io::Error },
    #[error("{}", joined(remarks, "\nerror: "))]
    Conflicts {
        remarks: Vec<Remark>,
        hints: BTreeSet<&'static str>,
    },
    #[error("the PVC {claim} got no volume on this machine")]
    NoVolume {
        claim: String,
        namespace: String,
        holder: String,
    },
    #[error("the PVC {claim} got data meanwhile, and is not overwritten")]
    ClaimFilled { claim: String },
    #[error("the pod {pod} does not belong to a take-over")]
    ForeignHolder { pod: String },
    #[error("the node does not remove the pod {pod}")]
    HolderStays { pod: String },
    #[error("{user} uses the PVC {claim}, and would see an incomplete copy")]
    ClaimInUse { user: String, claim: String },
    #[error("a take-over fills only local volumes, and the PVC {claim} has another kind")]
    VolumeNotLocal { claim: String },
    #[error("{} is not the directory of the PVC {claim}", path.display())]
    WrongDirectory { path: PathBuf, claim: String },
    #[error("docker failed: {error}")]
    Docker { error: io::Error },
    #[error("Docker started a container of the project during the copy")]
    StartedDuringCopy,
    #[error("something has started the Docker container {container} again")]
    StartedAgain { container: String },
    #[error("{remark}")]
    OtherImage {
        remark: Remark,
        id: String,
        name: String,
    },
    #[error("{name} did not reach every node")]
    ImageNotDistributed { name: String },
    #[error("{remark}")]
    VolumeRefused { remark: Remark, advice: String },
    #[error("{remark}")]
    PartialCopy {
        remark: Remark,
        namespace: String,
        holder: String,
        claim: String,
    },
    #[error("the project's Docker container {container} is no service of these files")]
    UnknownContainer { container: String },
    #[error("Docker has no container and no volume of the project {project}")]
    NothingToTakeOver { project: String },
}

impl ComposeError {
    /// What to do about it. It may be empty.
    pub fn hint(&self) -> String {
        match self {
            Self::RemoteFile { .. } => "download it, read it, and apply the copy".to_owned(),
            Self::ForeignClaim { .. } => {
                "give the volume another name, or set external: true to use that PVC".to_owned()
            }
            Self::HidesGateway { namespace, .. } => format!(
                "use x-pontoon: {{host: NAME}} or another port, or give the namespace {namespace} the label {GATEWAY_PORTS_LABEL}"
            ),
            Self::ClusterTooOld { .. } => {
                "nothing was changed. Until then, use the pontoon command of the older release".to_owned()
            }
            Self::NoFiles => {
                "go to the project's directory, or write `pontoon compose -f FILE`".to_owned()
            }
            Self::NotPulled { .. } => "running services keep their images".to_owned(),
            Self::NoImages { .. } => {
                "no service was changed. Check the name. For a private registry, run `docker login` and add --with-registry-auth. `pontoon image load` takes an archive".to_owned()
            }
            Self::UnknownFormerImage { workload, .. } => format!(
                "apply again when this is fixed, or give that data up with: {command}",
                command = suggest!("pontoon delete").followed_by(workload)
            ),
            Self::NotOnNode => "make Docker's machine a node, and run the command there".to_owned(),
            Self::Conflicts { hints, .. } => format!(
                "{}. --ignore-conflicts starts anyway", joined(hints, "; ")
            ),
            Self::NoVolume { namespace, holder, .. } => format!(
                "`{command}` tells why",
                command = suggest!("pontoon why -n {} pod/{}", namespace, holder)
            ),
            Self::ClaimInUse { .. } => "remove it first, as with `pontoon compose down`".to_owned(),
            Self::VolumeNotLocal { .. } => {
                "delete the PVC, and give the volume x-pontoon: {class: pontoon-local}".to_owned()
            }
            Self::Docker { .. } | Self::StartedDuringCopy | Self::ImageNotDistributed { .. } => {
                REPEAT.to_owned()
            }
            Self::StartedAgain { .. } => {
                "disable the systemd unit or updater that starts it, and repeat the command".to_owned()
            }
            Self::OtherImage { id, name, .. } => format!(
                "update it with `docker compose up -d` first, or keep its version: {command}",
                command = suggest!("docker tag {} {}", id, name)
            ),
            Self::VolumeRefused { advice, .. } => advice.clone(),
            Self::PartialCopy { namespace, holder, claim, .. } => format!(
                "repeat --take-over where Docker has the volume, or drop the copy: {command}",
                command = suggest!("pontoon delete -n {} --ignore-not-found pod/{} pvc/{}", namespace, holder, claim)
            ),
            Self::UnknownContainer { .. } => "add its file or --profile, or stop it".to_owned(),
            Self::NothingToTakeOver { .. } => {
                "`docker compose ls --all` lists its projects. Name one with --project-name, or leave --take-over out".to_owned()
            }
            _ => String::new(),
        }
    }

    /// Names the file of an I/O error, for `map_err`.
    pub(crate) fn file(path: &(impl AsRef<Path> + ?Sized)) -> impl Fn(io::Error) -> OperationError {
        move |error| OperationError::File {
            path: path.as_ref().to_owned(),
            error,
        }
    }
}

impl From<ClientError> for ComposeError {
    fn from(error: ClientError) -> Self {
        Self::Operation(error.into())
    }
}

impl From<FrontendError> for ComposeError {
    fn from(error: FrontendError) -> Self {
        Self::Frontend(error)
    }
}

fn joined(all: impl IntoIterator<Item: Display>, separator: &str) -> String {
    Vec::from_iter(all.into_iter().map(|it| it.to_string())).join(separator)
}

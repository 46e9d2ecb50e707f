//! Why the sandbox of a pod is not made or not removed.

use crate::devices::DeviceError;
use crate::network::policies::Unprotected;
use crate::pods::bandwidth::BadBandwidth;
use crate::pods::driver::bounds::LimitError;
use pontoon_network::dataplane::DataplaneError;
use pontoon_runtime::RuntimeError;
use pontoon_types::internal::traffic::NETWORK_OF;
use std::error::Error;
use std::io;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub(crate) enum SandboxError {
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error(transparent)]
    Limit(#[from] LimitError),
    #[error(transparent)]
    Bandwidth(#[from] BadBandwidth),
    #[error(transparent)]
    Device(#[from] DeviceError),
    #[error(transparent)]
    Volumes(io::Error),
    #[error("network: {0}")]
    Network(DataplaneError),
    #[error("network: {}{}", .0, cause(.0))]
    Attach(DataplaneError),
    #[error("network policies are not in force for the pod: {0}")]
    Policies(Unprotected),
    #[error("RuntimeClass \"{class}\" not found")]
    NoClass { class: String },
    #[error("no runtime for \"{handler}\" is configured")]
    NoRuntime { handler: String },
    #[error("the pod was begun by runtime \"{first}\" and cannot move to \"{handler}\"")]
    OtherRuntime { first: String, handler: String },
    #[error("{path}: {error}")]
    File { path: PathBuf, error: io::Error },
    #[error("{NETWORK_OF} excludes hostNetwork and hostUsers: false")]
    JoinExcluded,
    #[error("network of {name}: {error}")]
    Join { name: String, error: io::Error },
    #[error("{name} has no network namespace to share")]
    NothingToJoin { name: String },
    #[error("it uses the network of {name}, which does not run on this node")]
    OwnerAbsent { name: String },
    #[error("the runtime cannot join the network of {name}; give both pods the same runtime")]
    RuntimeCannotJoin { name: String },
    #[error("{key} {why}")]
    DnsAnnotation { key: String, why: String },
    #[error("the node's DNS server does not answer")]
    DnsSilent,
    /// The words of the parser of the annotation.
    #[error("{0}")]
    DnsServers(String),
    #[error("this node cannot enforce network policies, so it runs no pod of a rehearsal")]
    NoPolicies,
    #[error("no server has sent the rules that isolate the pod")]
    NoIsolation,
    #[error("the node's DNS server does not confine the pod")]
    DnsUnconfined,
}

fn cause(error: &DataplaneError) -> String {
    error
        .source()
        .map(|it| format!(": {it}"))
        .unwrap_or_default()
}

//! Why a namespace may not use a host, a port or a service of another.

use super::{EXTERNAL_NAMES_LABEL, SHARE_ANNOTATION};
use pontoon_types::internal::suggest;

#[derive(Debug, thiserror::Error)]
pub(crate) enum TenancyError {
    #[error("{what} is shared by host name with other namespaces: choose another port or address")]
    SharedPort { what: String },
    #[error(
        "port {port} of the nodes is for {usual}: choose another port, or give the Gateway an address of its own"
    )]
    UsualProtocol { port: u16, usual: &'static str },
    #[error("the object has too many hosts to claim this one")]
    TooManyHosts,
    #[error(
        "{what} belongs to namespace {owner} for an hour after its last use: an administrator hands it over at once with {grant}"
    )]
    Vacant {
        what: String,
        owner: String,
        grant: String,
    },
    #[error(
        "{what} belongs to namespace {owner}: its owner shares it with the annotation {SHARE_ANNOTATION}={namespace} on an object that names it, or an administrator with {grant}"
    )]
    Owned {
        what: String,
        owner: String,
        namespace: String,
        grant: String,
    },
    #[error(
        "Service {from}/{alias} leads to Service {namespace}/{service}, whose NetworkPolicy {policy} keeps namespace {from} out: admit all pods of that namespace in a policy, or have an administrator run `{command}`",
        command = suggest!("kubectl label namespace {} {}=anywhere", from, EXTERNAL_NAMES_LABEL)
    )]
    Isolated {
        from: String,
        alias: String,
        namespace: String,
        service: String,
        policy: String,
    },
}

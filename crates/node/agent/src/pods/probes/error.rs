//! Why a probe or a hook failed, in the words of kubelet where it has some.

use super::{grpc, words};
use crate::limits::REDIRECTS_COUNT;
use pontoon_runtime::RuntimeError;
use std::io;
use std::net::SocketAddr;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ProbeError {
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error(transparent)]
    Request(#[from] hyper::http::Error),
    #[error(transparent)]
    Http(#[from] hyper::Error),
    #[error(transparent)]
    Transport(#[from] tonic::transport::Error),
    #[error(transparent)]
    Tls(io::Error),
    #[error("the command's end was not seen")]
    EndNotSeen,
    #[error("the probe's port is not one of the container's")]
    UnknownPort,
    #[error("the pod has no address yet")]
    NoAddress,
    #[error("lookup {host}: {error}")]
    Lookup { host: String, error: io::Error },
    #[error("lookup {host}: no such host")]
    NoSuchHost { host: String },
    #[error("dial tcp {address}: connect: {}", words(error))]
    Connect {
        address: SocketAddr,
        error: io::Error,
    },
    #[error("Get {url:?}: {error}")]
    Get { url: String, error: Box<Self> },
    #[error("HTTP probe failed with statuscode: {status}")]
    Status { status: u16 },
    #[error("Get {url:?}: stopped after {REDIRECTS_COUNT} redirects")]
    Redirects { url: String },
    #[error("the probe's port is not a valid port")]
    InvalidPort,
    #[error("dial tcp {address}: connect: {}", grpc::innermost(error))]
    GrpcConnect {
        address: SocketAddr,
        error: tonic::transport::Error,
    },
    #[error(
        "error: this server does not implement the grpc health protocol (grpc.health.v1.Health): {message}"
    )]
    NoHealthProtocol { message: String },
    #[error("error: the server does not know the service {service:?}")]
    UnknownService { service: String },
    #[error("error: health rpc probe failed: {message}")]
    HealthCall { message: String },
    #[error("service unhealthy (responded with {status:?})")]
    Unhealthy { status: &'static str },
    #[error("command exited with {code}: {output}")]
    Exited { code: i32, output: String },
    #[error("no answer in time")]
    Timeout,
}

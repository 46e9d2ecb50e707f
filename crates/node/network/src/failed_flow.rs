//! Connections of pods that failed, as the kernel saw them.

use pontoon_types::internal::signals::ConnectionFailure;
use std::net::{Ipv4Addr, SocketAddrV4};

/// Attempts of one caller to reach one port, which failed in the same way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailedFlow {
    /// The caller.
    pub source: Ipv4Addr,
    /// The endpoint that a Service led to, or else what the caller asked for.
    pub destination: SocketAddrV4,
    /// `TCP`, `UDP` or `SCTP`.
    pub protocol: &'static str,
    /// What became of them.
    pub failure: ConnectionFailure,
}

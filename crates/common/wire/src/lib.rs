//! The gRPC messages and services that are generated from `proto/`.
//!
//! The modules `pontoon`, `node` and `raft` are frozen as released. `internal` follows `proto/`.
//!
//! This crate has no formats of stored data, which belong to `state`. It does not
//! have the types of Kubernetes either, which are sent as JSON.
#![allow(
    missing_docs,
    unused_qualifications,
    clippy::large_enum_variant,
    clippy::doc_lazy_continuation,
    rustdoc::all
)]

pub mod codec;
mod compat;
#[doc(hidden)]
mod current;
#[doc(hidden)]
pub mod internal;
mod outage;
mod pinned;
#[cfg(test)]
mod tests;

pub use compat::{
    LASTING, MOVE_TUNNEL, NO_MAJORITY, NO_ROOM, PAST_TUNNEL, SERVICE_DIGESTS, TUNNEL_ENDS,
};

/// The API for clients: objects, pods, cluster.
pub mod pontoon {
    pub mod v1 {
        tonic::include_proto!("pontoon.v1");
    }
}
/// Between servers and agents.
pub mod node {
    pub mod v1 {
        tonic::include_proto!("node.v1");
    }
}
/// Between replicas.
pub mod raft {
    pub mod v1 {
        tonic::include_proto!("raft.v1");
    }
}

/// The encoded `FileDescriptorSet` of `proto/`, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The largest gRPC message that each side accepts, in bytes. One transaction of objects fits, with
/// room for framing (see the limits of `state`).
pub const MAX_MESSAGE_BYTES: usize = 16 << 20;

/// The trailer with the index of the object that an apply has refused.
pub const OBJECT_INDEX_TRAILER: &str = "pontoon-object-index";

/// The topic of the routes that all nodes share: see `NodeRoutes` in `node.proto`.
pub const POD_ROUTES: &str = "pontoon-pod-routes";

/// In a tunnel to a node, kubelet's port leads to the pages of the agent, in plain HTTP.
pub const AGENT_PORT: u32 = 10_250;

/// How the name of a volume begins that a move makes.
pub const MOVED_VOLUME_PREFIX: &str = "pvc-moved-";

/// The header in which a node shows a server the signed epoch of a newer cluster.
pub const NEWER_EPOCH: &str = "pontoon-newer-epoch";

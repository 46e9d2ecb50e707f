//! The gRPC messages and services that are generated from `proto/`.
//!
//! This crate has no logic. It has no formats of stored data, which belong to `state`. It does not
//! have the types of Kubernetes either, which are sent as JSON.
#![allow(
    missing_docs,
    unused_qualifications,
    clippy::large_enum_variant,
    clippy::doc_lazy_continuation,
    rustdoc::all
)]

pub mod codec;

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

/// The encoded `FileDescriptorSet` of all files above, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The largest gRPC message that each side accepts, in bytes. One transaction of objects fits, with
/// room for framing (see the limits of `state`).
pub const MAX_MESSAGE_BYTES: usize = 16 << 20;

/// The trailer with the index of the object that an apply has refused.
pub const OBJECT_INDEX_TRAILER: &str = "pontoon-object-index";

/// The metadata of a `Tunnel` call whose agent says how each tunnel ends: see `node.proto`.
pub const TUNNEL_ENDS: &str = "pontoon-tunnel-ends";

/// The metadata of a `Session` call with the digests of the node's services: see `services.proto`.
pub const SERVICE_DIGESTS: &str = "pontoon-services-2-bin";

/// The metadata of a `Session` call with the digest of the node's routes, and the topic of the answers:
/// see `NodeRoutes` in `node.proto`.
pub const POD_ROUTES: &str = "pontoon-pod-routes";

/// In a tunnel to a node, kubelet's port leads to the pages of the agent, in plain HTTP.
pub const AGENT_PORT: u32 = 10_250;

/// In the place of a pod's uid, it opens the tunnel of a move: see `node/v1/moves.proto`.
pub const MOVE_TUNNEL: &str = "/move";

/// In the place of a pod's uid, it opens the tunnel of a question: see `node/v1/past.proto`.
pub const PAST_TUNNEL: &str = "/past";

/// How the name of a volume begins that a move makes.
pub const MOVED_VOLUME_PREFIX: &str = "pvc-moved-";

/// The header in which a node shows a server the signed epoch of a newer cluster.
pub const NEWER_EPOCH: &str = "pontoon-newer-epoch";

/// These words are in every refusal of a server that reaches no majority.
pub const NO_MAJORITY: &str = "no majority of the servers answers";

/// These words are in every refusal that lasts until somebody frees space on a server's disk.
pub const NO_ROOM: &str = "free some space on that server";

/// The words of refusals that a quick repetition does not change. They are part of the protocol:
/// released servers and clients pass a reason on as text, and know no code for these.
pub const LASTING: [&str; 2] = [NO_MAJORITY, NO_ROOM];

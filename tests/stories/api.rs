//! The Kubernetes and gRPC APIs, as their clients see them.

mod admission;
mod apply;
mod bad_input;
mod custom_resources;
mod grpc;
mod kube_rs;
mod kubectl;
mod plan;
mod pruning;
mod python;
pub(crate) mod refused_events;
mod scenes;
mod undo;

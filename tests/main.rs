//! Stories: what a user, an operator or an architect relies on, end to end.
#![allow(clippy::unwrap_used)]

mod access;
mod accounts;
mod admission;
mod agents;
mod apply;
mod autoscaling;
mod bad_input;
mod certificates;
mod containers;
mod continuity;
mod crash;
mod dev;
mod disks;
mod encryption;
mod grpc;
mod ha;
mod killed_agent;
mod kube_rs;
mod kubectl;
mod layers;
mod metrics;
mod network;
mod nodes;
mod plan;
mod pod_access;
mod python;
mod repair;
mod rollouts;
mod rootless;
mod runtimes;
mod scenes;
mod storage;
mod streams;
mod traces;
mod workloads;

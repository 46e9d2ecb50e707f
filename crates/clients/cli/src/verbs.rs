//! The verbs, one file each.

pub mod annotate;
pub mod api_resources;
pub mod apply;
pub mod attach;
pub mod backup;
pub mod can_i;
pub mod cluster;
pub mod completion;
pub mod config;
pub mod cordon;
pub mod cp;
pub mod create;
pub mod delete;
pub mod describe;
pub mod diff;
pub mod drain;
pub mod edit;
pub mod events;
pub mod exec;
pub mod explain;
pub mod expose;
pub mod get;
pub mod history;
pub mod image;
pub mod label;
pub mod logs;
pub mod patch;
pub mod plan;
pub mod port_forward;
pub mod proxy;
pub mod rebalance;
pub mod replace;
pub mod restore;
mod returned;
pub mod rollout;
pub mod run;
pub mod scale;
pub mod set;
pub mod taint;
pub mod top;
pub mod undo;
pub mod version;
pub mod wait;
pub mod why;

pub(crate) mod access;
pub(crate) mod ack;
mod changes;
pub(crate) mod compose;
mod dns_failover;
mod floating_address;
mod labelling;
pub(crate) mod volume;
mod written;

#[allow(deprecated)]
pub use crate::compat::verbs::{UserCommand, Verb};

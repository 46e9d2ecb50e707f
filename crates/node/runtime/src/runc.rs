//! What runtimes have in common whose daemon starts containers with runc: containerd and Docker.

pub mod account;
pub mod family;
pub mod probe;
pub mod refusal;
pub mod volumes;

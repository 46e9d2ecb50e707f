//! Handlers that an operator adds: another shim, or another program in the place of runc.

use prost::Message as _;
use std::str::FromStr;

use crate::proto::services::containers::v1::container::Runtime;

const RUNC_SHIM: &str = "io.containerd.runc.v2";

/// Read from `NAME=SHIM`, such as `kata=io.containerd.kata.v2`, or from `NAME=/PROGRAM`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handler {
    pub(crate) name: String,
    means: String,
}

/// The part of `containerd.runc.v1.Options` that is used.
#[derive(prost::Message)]
struct RuncOptions {
    #[prost(string, tag = "6")]
    binary_name: String,
}

impl FromStr for Handler {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, means) = text.split_once('=').unwrap_or_default();
        if !means.starts_with('/') && (!means.contains('.') || means.contains('/')) {
            return Err(
                "write NAME=SHIM, such as kata=io.containerd.kata.v2, or NAME=/PATH/OF/PROGRAM",
            );
        }
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if !(1..64).contains(&name.len()) || !name.chars().all(is_plain) {
            return Err("a name has up to 63 lower-case letters, digits and hyphens");
        }
        if ["process", "containerd", "docker"].contains(&name) {
            return Err("a runtime has this name; choose another");
        }
        Ok(Self {
            name: name.to_owned(),
            means: means.to_owned(),
        })
    }
}

/// What containerd is told for a handler, or for none.
pub(crate) fn runtime(handler: Option<&Handler>) -> Runtime {
    let means = handler
        .map_or(RUNC_SHIM, |handler| &handler.means)
        .to_owned();
    if !means.starts_with('/') {
        return Runtime {
            name: means,
            options: None,
        };
    }
    Runtime {
        name: RUNC_SHIM.to_owned(),
        options: Some(prost_types::Any {
            type_url: "containerd.runc.v1.Options".to_owned(),
            value: RuncOptions { binary_name: means }.encode_to_vec(),
        }),
    }
}

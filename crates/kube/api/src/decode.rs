//! Reads request bodies and manifests: JSON, YAML and protobuf.

mod protobuf;

pub use pontoon_types::decode::*;
pub use protobuf::{MEDIA_TYPE as PROTOBUF, protobuf};

//! Reads request bodies and manifests: JSON, YAML and protobuf.

pub use crate::protobuf::decode::{MEDIA_TYPE as PROTOBUF, protobuf};
pub use pontoon_types::decode::*;

//! Reads request bodies and manifests: JSON, YAML and protobuf.

#[doc(hidden)]
pub(crate) mod lenient;

pub use crate::protobuf::decode::{MEDIA_TYPE as PROTOBUF, protobuf};
pub use pontoon_types::decode::*;

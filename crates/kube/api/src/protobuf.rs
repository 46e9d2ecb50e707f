//! Kubernetes' protobuf encoding. Both directions follow the same schema.

pub(crate) mod decode;
#[doc(hidden)]
pub(crate) mod encode;

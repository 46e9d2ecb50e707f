//! The data plane of Ingress and Gateway API.

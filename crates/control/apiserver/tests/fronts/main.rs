//! The behaviour of the API server through both of its fronts, and what only one of them has.
#![allow(clippy::unwrap_used, missing_docs)]

mod access;
mod accounts;
mod audit;
mod broken_watches;
mod documents;
mod exchange;
mod golden;
mod grpc_only;
mod history;
mod host_image;
mod images;
mod long_lists;
mod node;
mod node_port;
mod node_restriction;
mod once;
mod outage;
mod protobuf;
mod releases;
mod rest_only;
mod servers;
mod sharing;
mod signals;
mod spdy;
mod store_quota;
mod streams;
mod suite;
mod tls;
mod transactions;

mod over_rest {
    use crate::suite;
    crate::behaviours!(suite::stage::Stage::over_rest);
}

mod over_grpc {
    use crate::suite;
    crate::behaviours!(suite::stage::Stage::new);
}

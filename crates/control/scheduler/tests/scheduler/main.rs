//! The scheduler, through its public interface.
#![allow(clippy::unwrap_used)]

mod model;
mod rebalance;
mod requests;
mod scenarios;

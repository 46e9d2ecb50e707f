//! What controllers plan for a given world: objects in, intents out, with no loop and no store behind them.
#![allow(clippy::unwrap_used, missing_docs)]

mod access;
mod arrivals;
mod autoscalers;
mod events;
mod garbage;
mod jobs;
mod load_balancers;
mod namespaces;
mod node_leases;
mod nodes;
mod pods;
mod preemption;
mod services;
mod sets;
mod successors;
mod suspicion;
mod trial_restore;
mod volumes;
mod wakes;
mod workloads;
mod world;

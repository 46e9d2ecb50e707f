//! Stories: what a user, an operator or an architect relies on, end to end.
//!
//! Each module of the first list is a subject, and a suite in `tests/suites/suites.toml`. A new story
//! goes into its subject. `make test` runs only the stories that the suite `core` names there.
#![allow(clippy::unwrap_used)]

mod api;
mod backups;
mod compose;
mod console;
mod dev;
mod diagnosis;
mod maintenance;
mod network;
mod nodes;
mod pods;
mod project;
mod security;
mod servers;
mod storage;
mod upgrades;
mod workloads;

// Steps that subjects share. They hold no test.
mod background;
mod cli;
mod dns_servers;
mod expect;
mod files;
mod kube_client;
mod links;
mod manifests;
mod membership;
mod registry;
mod visitor;

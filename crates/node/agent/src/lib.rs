//! The node agent. It runs the pods that servers assign to this node, and reports their status.
//!
//! It drives the pure state machines of `lifecycle`. A session brings assignments and services. One
//! task per pod passes the actions of its machine to a runtime and to the data plane, and statuses
//! go back to the server. A ledger on the disk lets the pods continue when the servers or the agent
//! are down.
//!
//! The agent decides nothing about a pod (`lifecycle` does) and places no pods (the scheduler
//! does). It reads only objects that a server sent. It opens connections to servers, and never
//! listens for them. Its one port serves metrics to those whom a server allows.
//!
//! Invariants:
//! - a container has at most one attempt that runs, also after a restart of the agent: nothing
//!   starts before every runtime has listed its containers;
//! - containers that run when the agent starts continue to run, unless the synced session says that
//!   their pod does not exist;
//! - a pod's status is reported until a server has committed it; of two statuses the later one
//!   wins;
//! - a local pod leaves the services of this node as soon as it is not ready or begins to end;
//! - every queue has a limit; [`limits`] says what happens when it is full.

mod admission;
pub mod agent;
mod authorities;
mod backups;
mod bandwidth;
mod clock;
mod container;
mod context;
mod csi;
mod devices;
mod driver;
mod encryption;
pub mod enrol;
pub mod environment;
mod gateway;
mod hooks;
mod housekeeping;
mod images;
mod kubelet_port;
pub mod ledger;
pub mod limits;
mod logs;
mod machine;
pub mod metrics;
mod moves;
pub mod node;
mod nodes;
mod observed;
mod options;
mod other_nodes;
mod overlap;
mod past;
mod paths;
mod pod;
mod pods;
mod policies;
mod privileges;
mod probes;
mod protections;
mod provisioner;
mod published_logs;
pub mod references;
mod report;
pub mod services;
mod session;
mod termination;
mod topics;
mod trash;
mod tunnel;
mod upkeep;
mod usage;
mod view;
pub mod volumes;

pub use agent::{Agent, Config, Memory, StartError};
pub use housekeeping::Housekeeping;
pub use node::Reserve;
pub use options::Options;
pub use services::{Names, NoNames};
pub use session::{Connection, Dial};

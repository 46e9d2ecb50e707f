//! A process of this program that serves sockets and outlives its agent (ADR 23). The agent has its
//! [`Home`], and the process has its [`Lifetime`]. This crate does not know what they say to each other.
//!
//! The agent makes a control socket at `run/next`, and starts the process with it. When the process
//! serves, the agent renames the socket to `run/control`. Whenever no agent is connected, a process
//! looks at these files. If its socket is not at `run/control`, it drains. If their directory is
//! gone, it ends at once. So exactly one process stays, wherever an agent is killed.

mod channel;
mod home;
mod lifetime;
mod limits;

pub use channel::{Channel, Sockets};
pub use home::Home;
pub use lifetime::Lifetime;

const RUN: &str = "run";
const CONTROL: &str = "run/control";
const NEXT: &str = "run/next";

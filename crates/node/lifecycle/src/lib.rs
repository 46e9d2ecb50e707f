//! One pod on one node as a pure state machine. Inputs and the time go in. Actions, reports, events
//! and timers come out.
//!
//! It makes every decision that a kubelet makes about a pod on its node: when each container
//! starts, which container restarts and after which delay, what the result of a probe means, in
//! which order a pod ends, and what its status says in the words of Kubernetes.
//!
//! It starts nothing, reads no file and no clock, and knows no runtime. A driver carries out each
//! [`Action`] and answers it with one [`Input`]. Each input comes with the time, and
//! [`Machine::poll_timeout`] says when the driver must call again. That time must be steady: it is
//! the time of day when the machine is made, and follows the monotonic clock from then on.
//! [`Machine::set_time_of_day`] gives the time that statuses show.
//!
//! Invariants ([`invariant`]), checked after every input:
//! - a pod's phase only moves forward, and a pod that has ended stays ended;
//! - a container has at most one attempt that may be alive, and a number always names the same
//!   attempt;
//! - only a running container is ready, and a pod is ready only if its containers are;
//! - a pod is given up only when no part of it can be alive.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

pub mod action;
mod bring_up;
mod conditions;
mod environment;
pub mod ephemeral;
pub mod eviction;
mod exits;
mod fence;
pub mod fit;
mod hold;
pub mod input;
pub mod invariant;
pub mod limits;
pub mod machine;
pub mod phase;
mod probe;
mod pull;
pub mod qos;
mod references;
pub mod resize;
pub mod restart;
mod restart_all;
mod shutdown;
mod slot;
mod spec;
mod status;

pub use action::{Action, Event, EventType};
pub use input::{
    Exit, Input, NodeFacts, ProbeKind, ProbeOutcome, Recovered, RecoveredContainer, RecoveredState,
    StartFailure,
};
pub use machine::{Machine, TimerReason};
pub use phase::Phase;
pub use pull::PullStep;

#[doc(hidden)]
pub mod internal {
    pub use crate::conditions::was_suspended;
    pub use crate::environment::{ConfigError, Facts, build, expand};
    pub use crate::fence::{blame_fence, blame_fence_if_killed, may_be_fenced};
    pub use crate::fit::resize_queue::ResizeQueue;
    pub use crate::machine::note::unwitnessed;
    pub use crate::references::{BadReference, PodObjects, References};
    pub use crate::spec::{container_spec, containers, security, volumes};
}

//! Records what clients asked and got while faults were injected, and checks it.
//!
//! A [`Recorder`] records operations as they happen. The checker of a workload reads the finished
//! list and returns a [`Verdict`]. Checkers are pure: the same history gives the same verdict and
//! the same text. They do not ask the product anything and share no code with it. So a fault of the
//! product cannot hide in a checker.
//!
//! * [`register`]: one value per key with compare-and-set, ordered by revisions. When the revisions
//!   cannot decide, [`search`] looks for any valid order. [`brief`] makes a counter-example small.
//! * [`set`]: added elements stay. [`once`]: a thing that was asked for once exists once.
//!   [`append`]: lists over transactions, checked with `adya` and with a second method.
//! * [`watch`]: nine guarantees of a stream of changes. [`paging`]: all pages of a list show the
//!   same moment.
//! * [`lock`]: a client that was fenced off writes nothing. [`availability`]: there are never two
//!   where there must be one, and never fewer than promised.
//! * [`holding`]: a thing, such as an index of a Job or a volume, has one holder at a time.
//! * [`outage`]: soon after a fault of a machine, requests succeed or `pontoon why` names it.
//! * [`durability`]: a volume keeps the writes that it acknowledged.
//! * [`edn`] writes histories in the format of Jepsen.
//!
//! Invariants:
//! * an outcome that nobody can know is [`Outcome::Indeterminate`], never a failure;
//! * a checker that cannot decide returns [`Verdict::Unknown`], and never guesses.

pub mod append;
pub mod availability;
pub mod brief;
pub mod durability;
pub mod edn;
pub mod holding;
pub mod ledger;
pub mod limits;
pub mod lock;
pub mod once;
pub mod operation;
pub mod outage;
pub mod paging;
pub mod register;
pub mod search;
pub mod set;
pub mod verdict;

pub mod watch;

pub use operation::{Moment, Operation, Outcome, Recorder, Ticket};
pub use verdict::{Anomaly, Verdict};

//! The replicated state machine: commands go in, revisions and changes come out.
//!
//! It is pure: no clock, no random numbers, no files, no sockets. [`Machine::apply`] is
//! deterministic: the same commands over the same store give the same bytes on every replica. It is
//! also total: a mistake of a client is an [`Outcome`], not an error. An error means that the store
//! cannot be read or written. The process then stops.
//!
//! Invariants:
//! - a revision belongs to exactly one committed transaction, and no reader sees a part of one;
//! - a view holds exactly what the store holds at its revision;
//! - equal digests mean equal objects, and a store whose objects do not match its digest does not
//!   open;
//! - a request with an id is done once, as long as the id is remembered;
//! - the change feed has every committed transaction after the compacted one, once and in order.
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

pub mod apply;
pub mod change;
pub mod command;
mod compression;
mod delta;
mod derived;
pub mod digest;
pub mod encoding;
pub mod epoch;
pub mod feed;
mod index;
#[doc(hidden)]
pub mod internal;
pub mod invariant;
pub mod journal;
pub mod key;
pub mod keys;
pub mod kv;
pub mod level;
pub mod limits;
#[doc(hidden)]
mod marker;
pub mod membership;
pub mod object;
pub mod outcome;
mod packing;
#[doc(hidden)]
mod quota;
mod raw;
pub mod records;
pub mod replica;
pub mod requests;
pub mod restore;
pub mod seeded;
#[doc(hidden)]
mod server_name;
mod slot;
pub mod solo;
mod span;
mod summary;
pub mod tally;
mod typed;
pub mod view;

pub use apply::{Entry, Machine};
pub use change::{Change, ChangeSet};
pub use command::{Command, Precondition, Transaction, Write};
pub use digest::Digest;
pub use encoding::encode;
pub use feed::{Feed, Watch, WatchEnd};
pub use key::Key;
pub use keys::{Keys, KeysError};
pub use kv::{Family, Kv, KvError, MemKv};
pub use membership::{Membership, MembershipError, Progress};
pub use object::{DecodeError, Meta, Object, Owner};
pub use outcome::{Outcome, Refusal};
pub use raw::RawJson;
pub use replica::{Leadership, ProposeError, ReadError, Replica};
pub use requests::{Done, RequestId, RequestTag};
pub use restore::{Origin, RestoreError, Restoring};
pub use solo::Solo;
pub use summary::Summary;
pub use typed::{Dynamic, Lister, ObjectRef, Stored};
pub use view::View;

//! What restores ask of objects: of a whole store, in a trial, and in a rehearsal.

#[doc(hidden)]
pub(crate) mod scratch;
#[doc(hidden)]
pub(crate) mod store;
#[doc(hidden)]
pub(crate) mod trial;

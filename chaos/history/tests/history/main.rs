//! The checkers of histories.
#![allow(clippy::unwrap_used)]

mod crosscheck;
mod mutations;

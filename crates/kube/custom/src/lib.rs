//! Custom resources: their definitions, and the kinds that are made from them.
//!
//! [`definitions`] is the kind CustomResourceDefinition. A stored one is read as a [`Definition`],
//! and each of its versions is a [`CustomKind`]. The crate is pure and does not know the store.
//!
//! Invariants:
//! - reading a definition compiles nothing: a schema is compiled when an object first needs it;
//! - the work for one object has a limit, whatever the schema says ([`limits`]).
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

pub mod columns;
pub mod conversion;
mod definition;
pub mod definitions;
mod intern;
mod kind;
pub mod limits;
pub mod openapi;
pub mod scale;
mod schema;

#[cfg(test)]
mod tests;

pub use definition::{Definition, Edition, Names, version_order};
pub use kind::CustomKind;

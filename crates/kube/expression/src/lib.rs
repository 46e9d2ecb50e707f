//! Expressions in CEL with the functions of Kubernetes and a limit on their cost.
//!
//! A [`Program`] is compiled once and evaluated over borrowed JSON. The functions for strings,
//! lists, quantities, URLs, addresses and versions come from `kube-cel`. Parsing and evaluation
//! are done here, because the interpreter below `kube-cel` has no cost limit, copies a value at
//! each field access, and cannot build the objects that mutating policies are made of.
//!
//! ```
//! use pontoon_expression::{Bindings, Budget, Program};
//!
//! let program = Program::compile("self.min <= self.max")?;
//! let object = serde_json::json!({"min": 1, "max": 3});
//! assert!(program.test(&Bindings::new().json("self", &object), &mut Budget::default())?);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
#![cfg_attr(
    not(test),
    deny(
        clippy::disallowed_macros,
        clippy::disallowed_methods,
        clippy::disallowed_types
    )
)]

mod authorizer;
mod bindings;
mod budget;
mod check;
mod evaluate;
mod functions;
mod lexer;
mod library;
pub mod limits;
mod operators;
mod parser;
mod pattern;
mod program;
mod syntax;
#[cfg(test)]
mod tests;
mod types;
mod value;

pub use authorizer::{AccessCheck, Authorize};
pub use bindings::Bindings;
pub use budget::Budget;
pub use check::Checked;
pub use pattern::Pattern;
pub use program::{CompileError, EvalError, Program};
pub use types::Type;

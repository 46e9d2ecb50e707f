//! Cargo gives a library the features that the selected packages ask for, and compiles it again for
//! each such set. Selecting this package beside `pontoon` yields the set of `cargo test --workspace`,
//! so the program and the tests share all libraries. Releases do not select it.
//!
//! Only its manifest matters. The story `project::builds` says when that lacks something.

fn main() {}

//! The names of the scratch namespaces in which restores are rehearsed.
//!
//! Admission reserves these names. So the name alone isolates a pod, on servers and on nodes, and
//! no late or lost record can open it.

const PREFIX: &str = "pontoon-rehearsal-";

/// The annotation of a scratch namespace and of its pods that names the original namespace.
pub const ORIGINAL: &str = "pontoon/rehearsal-of";

/// The name with this random number.
#[must_use]
pub fn scratch_name(number: u64) -> String {
    format!("{PREFIX}{number:016x}")
}

/// Whether a namespace has such a name.
#[must_use]
pub fn is_scratch(namespace: &str) -> bool {
    let number = namespace.strip_prefix(PREFIX);
    number.is_some_and(|it| it.len() == 16 && it.bytes().all(|digit| digit.is_ascii_hexdigit()))
}

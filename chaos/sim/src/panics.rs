//! Panics of members: tokio contains them, a simulation must not.

use parking_lot::Mutex;

/// Assertions of openraft's that released programs do not have, and without which it does no harm:
/// `Raft` in `consensus/src/types.rs` says why. Where they are checked, the member's life ends.
const NOT_RELEASED: [&str; 2] = [
    "read_log_entries received reversed range",
    "< new_submitted:",
];

static SEEN: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Has every panic noted.
pub fn watch() {
    std::panic::set_hook(Box::new(|panic| SEEN.lock().push(panic.to_string())));
}

/// Whether there was one, since this was last asked, that released programs would not have had.
pub fn take_unreleased() -> bool {
    let mut seen = SEEN.lock();
    let before = seen.len();
    seen.retain(|panic| !NOT_RELEASED.iter().any(|known| panic.contains(known)));
    seen.len() != before
}

/// Those since this was last asked.
pub fn take() -> Vec<String> {
    let seen = std::mem::take(&mut *SEEN.lock());
    seen.into_iter()
        .map(|panic| format!("panic: {panic}"))
        .collect()
}

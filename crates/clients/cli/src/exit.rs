//! Exit codes, for scripts.
//!
//! | code | when |
//! |---|---|
//! | 0 | done; of `plan` and `diff`: applying would change nothing |
//! | 1 | an error; a wait that timed out; of `plan` and `diff`: applying would change something |
//! | 2 | of `plan` and `diff`: an error, so that 1 can only mean a difference; any command line that cannot be read |
//! | 1, 2 | of `why --exit-code`: a fault was found; an error |
//! | 130 | interrupted while waiting |
//! | any | of `exec` and `run -i`: the command's own code |

/// Done.
pub const OK: u8 = 0;

/// An error, which was told on standard error.
pub const ERROR: u8 = 1;

/// `plan` or `diff` found something to change: as `diff` and `kubectl diff` say it.
pub const DIFFERENT: u8 = 1;

/// `plan` or `diff` could not tell: as `diff` says it.
pub const TROUBLE: u8 = 2;

/// A signal ended the command, as shells say it of Ctrl-C.
pub(crate) const INTERRUPTED: u8 = 130;

//! `--as` for the functions that released programs call.

use super::Invocation;
use crate::globals::{Globals, Surroundings, impersonation};
use clap::ArgMatches;
use pontoon_identity::kubeconfig::Impersonation;
use std::sync::OnceLock;

/// The released functions have no parameter for `--as`.
static ADOPTED: OnceLock<Impersonation> = OnceLock::new();

/// Takes the flags of this process's command line. Only the first call counts.
#[deprecated(note = "use the `pontoon` program")]
pub fn adopt(matches: &ArgMatches) {
    ADOPTED.get_or_init(|| impersonation::read(matches));
}

pub(crate) fn invocation(globals: Globals, surroundings: &Surroundings) -> Invocation {
    Invocation {
        globals,
        impersonation: ADOPTED.get().cloned().unwrap_or_default(),
        surroundings: *surroundings,
    }
}

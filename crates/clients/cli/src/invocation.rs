//! The flags and the surroundings of one run.

pub(crate) mod compat;

use crate::globals::{Globals, Surroundings, impersonation};
use clap::{ArgMatches, FromArgMatches as _};
use pontoon_identity::kubeconfig::Impersonation;

/// What holds for every verb of one run. Reading a kubeconfig takes it, so no connection goes without
/// `--as`.
#[derive(Debug, Clone)]
pub(crate) struct Invocation {
    pub globals: Globals,
    pub impersonation: Impersonation,
    pub surroundings: Surroundings,
}

impl Invocation {
    pub(crate) fn read(
        matches: &ArgMatches,
        surroundings: Surroundings,
    ) -> Result<Self, clap::Error> {
        Ok(Self {
            globals: Globals::from_arg_matches(matches)?,
            impersonation: impersonation::read(matches),
            surroundings,
        })
    }

    pub(crate) fn with(&self, globals: Globals) -> Self {
        Self {
            globals,
            ..self.clone()
        }
    }
}

/// An environment variable, unless it is unset or empty.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

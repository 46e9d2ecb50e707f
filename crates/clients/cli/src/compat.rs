//! Forms that released programs call.

use crate::{Console, Globals, Surroundings, UserCommand, Verb, run_verb};
use std::process::ExitCode;

/// [`run_verb`] for a [`UserCommand`].
pub async fn run(
    verb: UserCommand,
    globals: Globals,
    surroundings: &Surroundings,
    console: &mut Console,
) -> ExitCode {
    run_verb(Verb::User(verb), globals, surroundings, console).await
}

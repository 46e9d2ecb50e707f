//! What verbs that change something say of it.

use crate::{
    console::Console,
    error::CliError,
    output::{self, Format},
};
use pontoon_client::{api::Patch, messages::applied::Action};
use pontoon_operations::internal::{Found, Session, Subject, found};
use pontoon_types::internal::suggest;
use serde_json::Value;

/// Whether to do it, or only to say what would be done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub enum DryRun {
    /// Do it.
    #[default]
    None,
    /// Print what would be sent, and send nothing.
    Client,
    /// Let the server check everything and change nothing.
    Server,
}

/// `--dry-run`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::Args)]
pub struct DryRunArgs {
    /// Change nothing. client only prints the result, server also checks it.
    #[arg(
        long,
        value_enum,
        default_value = "none",
        default_missing_value = "client",
        num_args = 0..=1,
        require_equals = true
    )]
    pub dry_run: DryRun,
}

impl DryRun {
    /// What messages say behind the action.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Client => " (dry run)",
            Self::Server => " (server dry run)",
        }
    }
}

/// Patches an object, prints the server's warnings, and gives the result. A dry run on the client gives
/// the object unchanged.
pub async fn patch(
    session: &Session,
    console: &mut Console,
    object: Found,
    patch: Patch,
    dry_run: DryRun,
) -> Result<Found, CliError> {
    if dry_run == DryRun::Client {
        return Ok(object);
    }
    let target = Subject::from(&object).target();
    let options = session.write_options(dry_run == DryRun::Server);
    let response = session.client.patch(target, patch, options).await?;
    warn(console, &response.warnings);
    Ok(found(
        &object.resource,
        &response.object.unwrap_or_default(),
    )?)
}

/// A JSON merge patch.
pub fn merge(patch: &Value) -> Patch {
    Patch::Merge(patch.to_string().into())
}

/// Prints objects that were written: as `-o` says, or else `deployment.apps/web configured` each.
pub fn report(
    console: &mut Console,
    format: Option<&Format>,
    written: &[(Found, &str)],
    dry_run: DryRun,
) -> Result<(), CliError> {
    match format {
        None => {
            for (found, action) in written {
                let name = output::name::line(&found.resource, &found.value);
                console.line(&format!("{} {action}{}", name.trim_end(), dry_run.suffix()))?;
            }
        }
        Some(format) => {
            let objects: Vec<Found> = written.iter().map(|(found, _)| found.clone()).collect();
            let text = match objects.as_slice() {
                [only] => output::document(format, only, false)?,
                many => output::documents(format, many, false)?,
            };
            console.print(&text)?;
        }
    }
    Ok(())
}

/// As [`report`], for objects that were applied.
pub fn report_applied(
    console: &mut Console,
    format: Option<&Format>,
    applied: &[(Found, Action)],
    dry_run: DryRun,
) -> Result<(), CliError> {
    let worded = applied
        .iter()
        .map(|(found, action)| (found.clone(), word(*action)));
    report(console, format, &Vec::from_iter(worded), dry_run)
}

/// What an apply did to an object, as kubectl says it.
pub const fn word(action: Action) -> &'static str {
    match action {
        Action::Created => "created",
        Action::Unchanged => "unchanged",
        Action::Configured | Action::Unspecified => "configured",
    }
}

/// Warnings that the server gave.
pub fn warn(console: &mut Console, warnings: &[String]) {
    let yellow = console.terminal().errors && console.terminal().colour;
    for warning in warnings {
        if yellow {
            console.note(&format!("\u{1b}[33mWarning:\u{1b}[0m {warning}"));
        } else {
            console.note(&format!("Warning: {warning}"));
        }
    }
}

/// Says why an object was not deleted with the others, and how to delete it.
pub fn kept(session: &Session, console: &mut Console, object: &Subject, why: &str) {
    let shown = object.shown();
    let command = suggest!(session.program() => "delete {}", shown).in_namespace(&object.namespace);
    let told = format!("{shown} is kept: {why}").replace(char::is_control, "\u{fffd}");
    console.note(&format!("{told}. To delete it: {command}"));
}

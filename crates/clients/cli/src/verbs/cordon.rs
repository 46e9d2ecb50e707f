//! `cordon` and `uncordon`: whether a node takes new pods.

use super::written::{self, DryRun, DryRunArgs};
use crate::{console::Console, error::CliError, exit};
use k8s_openapi::api::core::v1::Node;
use pontoon_operations::internal::{Found, Session};
use pontoon_types::internal::CORDONED_BY;
use serde_json::json;

/// Arguments of both.
#[derive(Debug, clap::Args)]
pub struct CordonArgs {
    /// The names of the nodes.
    #[arg(value_name = "NODE")]
    pub nodes: Vec<String>,
    /// Choose the nodes with these labels.
    #[arg(
        short = 'l',
        long = "selector",
        value_name = "SELECTOR",
        conflicts_with = "nodes"
    )]
    pub labels: Option<String>,
    /// `--dry-run`.
    #[command(flatten)]
    pub dry_run: DryRunArgs,
}

impl CordonArgs {
    pub(crate) async fn run(
        self,
        close: bool,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        for node in self.find(session).await? {
            set(session, console, node, close, self.dry_run.dry_run).await?;
        }
        Ok(exit::OK)
    }

    /// The nodes that are named or selected.
    pub(super) async fn find(&self, session: &Session) -> Result<Vec<Found>, CliError> {
        let kind = session.builtin("nodes");
        if let Some(labels) = &self.labels {
            return Ok(session.select("nodes", "", labels, "").await?);
        }
        if self.nodes.is_empty() {
            return Err(CliError::hinted(
                "you must name a node",
                "`pontoon get nodes` lists the nodes, and -l chooses them by labels",
            ));
        }
        let mut found = Vec::with_capacity(self.nodes.len());
        for name in &self.nodes {
            // `node/one` is what -o name prints.
            let name = name.strip_prefix("node/").unwrap_or(name);
            found.push(session.get(&kind, name).await?);
        }
        Ok(found)
    }
}

/// Closes a node to new pods, or opens it, and says so.
pub(super) async fn set(
    session: &Session,
    console: &mut Console,
    node: Found,
    close: bool,
    dry_run: DryRun,
) -> Result<(), CliError> {
    let done = if close { "cordoned" } else { "uncordoned" };
    if close {
        let warning = super::floating_address::warning(&node.typed::<Node>()?);
        written::warn(console, warning.as_slice());
    }
    if is_already(node.typed()?, close) {
        let already = format!("already {done}");
        return written::report(console, None, &[(node, already.as_str())], DryRun::None);
    }
    let patch = written::merge(&json!({
        "metadata": {"annotations": {CORDONED_BY: null}},
        "spec": {"unschedulable": close.then_some(true)},
    }));
    let after = written::patch(session, console, node, patch, dry_run).await?;
    written::report(console, None, &[(after, done)], dry_run)
}

/// A reboot lifts a cordon that has its mark, so the operator's cordon must take the mark away.
fn is_already(node: Node, close: bool) -> bool {
    let is_marked = node
        .metadata
        .annotations
        .is_some_and(|it| it.contains_key(CORDONED_BY));
    !is_marked
        && node
            .spec
            .and_then(|it| it.unschedulable)
            .unwrap_or_default()
            == close
}

//! `rebalance`: the moves of pods that even out the load of nodes.
//!
//! The scheduler's crate chooses them from a snapshot. To make one, this verb only creates the new
//! pod. A controller of the server does the rest, so an interrupted run leaves nothing behind.

pub(super) mod snapshot;
pub(super) mod successor;

use crate::{console::Console, error::CliError, exit, globals::duration, output::sheet::align};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Session;
use pontoon_scheduler::rebalance::{self, Move};
use snapshot::{Movable, Snapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Arguments of `rebalance`.
#[derive(Debug, clap::Args)]
#[non_exhaustive]
pub struct RebalanceArgs {
    /// Show the moves, and make none.
    #[arg(long)]
    pub dry_run: bool,
    /// Also move pods with emptyDir volumes, whose data is lost.
    #[arg(long)]
    pub delete_emptydir_data: bool,
    /// Take a move back when it is not done after this long (0 leaves that to the server).
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "5m")]
    pub timeout: Duration,
}

impl RebalanceArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let snapshot = Snapshot::read(session).await?;
        let (movable, staying) = snapshot.sort(self.delete_emptydir_data);
        let successors: Vec<_> = movable.iter().map(Movable::unpinned).collect();
        let moves = rebalance::moves(
            snapshot.cluster(),
            &snapshot.nodes,
            &snapshot.pods,
            &successors,
        );
        console.print(&table(&moves, &movable))?;
        console.print(&reasons(&staying))?;
        if moves.is_empty() {
            console.line("No move would even out the load.")?;
        } else if self.dry_run {
            console.line("Nothing was changed (dry run).")?;
        } else {
            return self.make(session, console, &moves, &movable).await;
        }
        Ok(exit::OK)
    }

    async fn make(
        &self,
        session: &Session,
        console: &mut Console,
        moves: &[Move],
        movable: &[Movable<'_>],
    ) -> Result<u8, CliError> {
        let timeout = Some(self.timeout).filter(|timeout| !timeout.is_zero());
        let (mut made, mut failed_sets) = (0, BTreeSet::new());
        for step in moves {
            let old = &movable[step.pod];
            // The next pod of the same template would only fail in the same way.
            let set = fields::text(old.set, "/metadata/uid");
            if failed_sets.contains(set) {
                continue;
            }
            match successor::replace(session, console, old, &step.to, timeout).await? {
                Ok(new) => {
                    made += 1;
                    console.line(&format!("pod {} moved to {} as {new}", old.path(), step.to))?;
                }
                Err(why) => {
                    failed_sets.insert(set);
                    console.note(&format!("pod {} did not move: {why}", old.path()));
                }
            }
        }
        if made < moves.len() {
            return Err(CliError::hinted(
                format!("{made} of {} moves were made", moves.len()),
                "`pontoon events -A` shows what happened to the new pods",
            ));
        }
        Ok(exit::OK)
    }
}

fn table(moves: &[Move], movable: &[Movable<'_>]) -> String {
    let rows = moves
        .iter()
        .map(|step| format!("{}\t{}\t{}\n", movable[step.pod].path(), step.from, step.to));
    headed("POD\tFROM\tTO\n", &rows.collect::<String>())
}

fn reasons(staying: &BTreeMap<&str, usize>) -> String {
    let rows = staying
        .iter()
        .map(|(why, count)| format!("{count}\t{why}\n"));
    headed("PODS\tCANNOT MOVE\n", &rows.collect::<String>())
}

/// A table and an empty line, or nothing.
fn headed(heading: &str, rows: &str) -> String {
    if rows.is_empty() {
        return String::new();
    }
    align(&format!("{heading}{rows}"), 0, 3) + "\n"
}

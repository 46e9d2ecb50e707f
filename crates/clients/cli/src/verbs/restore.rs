//! `restore`: a claim or a namespace from the backup target.

use super::backup::follow::{self, Follower};
use crate::limits::TARGET_DEADLINE;
use crate::output::table;
use crate::session::{Session, Wanted};
use crate::{console::Console, error::CliError, exit};
use indicatif::HumanBytes;
use pontoon_client::messages::{
    CancelRestoreRequest, RestorePlan, RestoreProgress, RestoreRequest,
};
use std::collections::{BTreeMap, BTreeSet};

/// Arguments of `restore`.
#[derive(Debug, clap::Args)]
pub struct RestoreArgs {
    /// pvc/NAME or namespace/NAME. Without it: wait for the restores that are under way.
    #[arg(value_name = "pvc/NAME | namespace/NAME")]
    object: Vec<String>,
    /// The backup: its id, or a time such as 2026-05-01T14:00Z [default: the newest that has the object].
    #[arg(long, value_name = "ID | TIME", requires = "object")]
    backup: Option<String>,
    /// Restore under this name.
    #[arg(long = "as", id = "new_name", value_name = "NAME", requires = "object")]
    new_name: Option<String>,
    /// Put the volumes on this node.
    #[arg(long, value_name = "NODE", requires = "object")]
    node: Option<String>,
    /// Show what would be done, and do nothing.
    #[arg(long, requires = "object")]
    dry_run: bool,
    /// Do not ask.
    #[arg(short, long)]
    yes: bool,
    /// End the restore of a claim. The claim keeps the volume that it has.
    #[arg(long, requires = "object", conflicts_with_all = ["backup", "new_name", "node", "dry_run"])]
    cancel: bool,
}

impl RestoreArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        if self.object.is_empty() {
            let namespace = if session.namespace_is_given {
                &session.namespace
            } else {
                ""
            };
            return wait(session, console, namespace, None).await;
        }
        let (namespace, claim) = self.named(session).await?;
        if self.cancel {
            if claim.is_empty() {
                return Err(CliError::usage("--cancel takes one claim: pvc/NAME"));
            }
            let line = format!("The restore of claim {namespace}/{claim} is cancelled.");
            session
                .client
                .cancel_restore(CancelRestoreRequest { namespace, claim })
                .await?;
            console.line(&line)?;
            return Ok(exit::OK);
        }
        let renamed = self.new_name.clone().filter(|_| claim.is_empty());
        let destination = renamed.unwrap_or_else(|| namespace.clone());
        let mut request = RestoreRequest {
            namespace,
            claim,
            backup: self.backup.unwrap_or_default(),
            new_name: self.new_name.unwrap_or_default(),
            node: self.node.unwrap_or_default(),
            dry_run: true,
        };
        let client = session.client.clone().with_deadline(TARGET_DEADLINE);
        let plan = client.restore(request.clone()).await?;
        console.print(&preview(&plan, &destination))?;
        if !plan
            .items
            .iter()
            .any(|it| matches!(&*it.action, "create" | "replace"))
        {
            console.line("Nothing is to be restored.")?;
            return Ok(exit::OK);
        } else if self.dry_run {
            return Ok(exit::OK);
        } else if !self.yes && !console.confirm("Restore this?").await? {
            return Err(CliError::hinted(
                "nothing was restored",
                "--yes restores without a question",
            ));
        }
        (request.backup, request.dry_run) = (plan.backup.unwrap_or_default().id, false);
        let items = client.restore(request).await?.items;
        let filled = items
            .iter()
            .filter_map(|it| Some((format!("{destination}/{}", it.name), it.bytes?)));
        let filled: BTreeMap<String, u64> = filled.collect();
        let created = items.iter().filter(|it| it.action == "create").count();
        console.line(&format!(
            "Objects created: {created}. Volumes to fill: {}.",
            filled.len()
        ))?;
        let mut code = wait(session, console, &destination, Some(filled)).await?;
        for item in items.iter().filter(|it| it.lacks_data) {
            console.note(&format!(
                "error: claim {destination}/{} has no data, and its pods wait",
                item.name
            ));
            code = exit::ERROR;
        }
        Ok(code)
    }

    /// The namespace, and the claim if one is named.
    async fn named(&self, session: &Session) -> Result<(String, String), CliError> {
        if let Wanted::Objects(objects) = session.asked(&self.object).await?
            && let [(resource, name)] = &objects[..]
        {
            if *resource == session.builtin("namespaces") {
                return Ok((name.clone(), String::new()));
            } else if *resource == session.builtin("persistentvolumeclaims") {
                return Ok((session.namespace.clone(), name.clone()));
            }
        }
        Err(CliError::hinted(
            "name one claim or one namespace: pvc/NAME or namespace/NAME",
            "`pontoon cluster restore` restores a whole cluster",
        ))
    }
}

fn preview(plan: &RestorePlan, namespace: &str) -> String {
    let rows = plan.items.iter().map(|item| {
        let size = item.bytes.map(|bytes| HumanBytes(bytes).to_string());
        let object = format!("{}/{}", item.kind.to_lowercase(), item.name);
        vec![
            item.action.clone(),
            object,
            size.unwrap_or_else(|| "-".into()),
            item.notes.join(" "),
        ]
    });
    let backup = plan.backup.as_ref().map_or("", |it| &it.id);
    let table = table::plain(
        &["ACTION", "OBJECT", "DATA", "NOTE"],
        &Vec::from_iter(rows),
        true,
    );
    format!("From backup {backup} into namespace {namespace}:\n{table}")
}

fn path(restore: &RestoreProgress) -> String {
    format!("{}/{}", restore.namespace, restore.claim)
}

/// Waits for these claims with their bytes, or for all that are being restored. A claim that was
/// asked for is waited for until its first failure.
async fn wait(
    session: &Session,
    console: &mut Console,
    namespace: &str,
    asked: Option<BTreeMap<String, u64>>,
) -> Result<u8, CliError> {
    let mut follower = Follower::new(session, console, namespace);
    let mut restores = follower.next().await?.restores;
    let is_patient = asked.is_none();
    let mut left = asked.unwrap_or_else(|| {
        let open = restores.iter().filter(|it| !it.is_given_up);
        open.map(|it| (path(it), it.total_bytes)).collect()
    });
    if is_patient && left.is_empty() {
        console.line("No restore is under way.")?;
    }
    let (total, mut code, mut told) = (left.values().sum::<u64>(), exit::OK, BTreeSet::new());
    loop {
        let open: BTreeMap<String, &RestoreProgress> =
            restores.iter().map(|it| (path(it), it)).collect();
        let mut missing = 0;
        for (claim, bytes) in std::mem::take(&mut left) {
            let Some(restore) = open.get(&claim) else {
                follower
                    .progress
                    .pause(|| console.line(&format!("Claim {claim} is restored.")))?;
                continue;
            };
            let mut tell = |text: String| {
                if told.insert(text.clone()) {
                    follower.progress.pause(|| console.note(&text));
                }
            };
            if restore.is_given_up {
                tell(format!(
                    "error: claim {claim} is not restored: {}",
                    restore.error
                ));
            } else if !restore.error.is_empty() {
                tell(format!(
                    "error: claim {claim} is not restored yet: {}. The cluster tries again.",
                    restore.error
                ));
            } else if !restore.waiting.is_empty() {
                tell(format!("Claim {claim} waits: {}.", restore.waiting));
            }
            if restore.is_given_up || !(is_patient || restore.error.is_empty()) {
                code = exit::ERROR;
            } else {
                missing += bytes.saturating_sub(restore.done_bytes);
                left.insert(claim, bytes);
            }
        }
        if left.is_empty() {
            return Ok(code);
        }
        follower.show(
            total - missing,
            total,
            &follow::share(total - missing, total),
        );
        restores = follower.next().await?.restores;
    }
}

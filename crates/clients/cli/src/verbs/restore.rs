//! `restore`: a PVC, a host path, a namespace or the volumes of a lost node from the backup target.
//! `returned` has the form that needs no backup.

use super::backup::follow::{self, Follower};
use crate::arguments::Wanted;
use crate::output::table;
use crate::{
    arguments,
    limits::{TARGET_DEADLINE, VERIFY_DEADLINE},
};
use crate::{console::Console, error::CliError, exit, progress::Progress};
use indicatif::HumanBytes;
use pontoon_client::internal::Backups;
use pontoon_client::internal::messages::{
    CancelRestoreRequest, ClaimBackup, RestoreItem, RestorePlan, RestoreProgress, RestoreRequest,
    ReturnVolumesRequest,
};
use pontoon_operations::internal::{Session, backup_status};
use pontoon_types::internal::suggest;
use std::collections::{BTreeMap, BTreeSet};

/// How the name of a host path begins. It is no kind of the API.
const HOST_PATH: &str = "hostpath/";

/// How the notes begin that a preview shows below its table.
const WARNING: &str = "WARNING: ";

/// Arguments of `restore`.
#[derive(Debug, clap::Args)]
pub struct RestoreArgs {
    /// pvc/NAME, hostpath/NAME as in `backup list ID`, namespace/NAME, or node/NAME for all volumes of a lost node. pv/NAME gives a Released volume back to its PVC, without a backup. Without any: wait for the restores that are under way, and name the PVCs that are left without data.
    #[arg(value_name = "pvc/NAME | hostpath/NAME | namespace/NAME | node/NAME | pv/NAME...")]
    object: Vec<String>,
    /// The backup: its id, or a time such as 2026-05-01T14:00Z [default: the newest that has the object].
    #[arg(long, value_name = "ID | TIME", requires = "object")]
    backup: Option<String>,
    /// Restore under this name. A host path becomes a new PVC.
    #[arg(long = "as", id = "new_name", value_name = "NAME", requires = "object")]
    new_name: Option<String>,
    /// Put the volumes on this node.
    #[arg(long, value_name = "NODE", requires = "object")]
    node: Option<String>,
    /// Also take copies that are not crash-consistent.
    #[arg(long, requires = "object")]
    allow_inconsistent: bool,
    /// If no node has the disk space for both volumes: read the whole copy, then delete the current data of the PVC and of its pods' other PVCs, which are restored with it.
    #[arg(long, requires = "object")]
    discard_current_data: bool,
    /// Restore into a namespace that may be another team's, because it has another uid.
    #[arg(long, requires = "object")]
    hand_over: bool,
    /// Leave out what cannot be restored, and restore the rest.
    #[arg(long, requires = "object")]
    partial: bool,
    /// Show what would be done and what would fail, and do nothing.
    #[arg(long, requires = "object")]
    dry_run: bool,
    /// Do not ask.
    #[arg(short, long)]
    yes: bool,
    /// End the restore of a PVC and of the other PVCs of its pods. They keep their former volumes.
    #[arg(long, requires = "object", conflicts_with_all = ["backup", "new_name", "node", "dry_run", "discard_current_data"])]
    cancel: bool,
}

/// What a restore does with an item. The wire has only a word for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ItemAction {
    Create,
    Replace,
    Load,
    /// It is kept or skipped.
    Nothing,
}

impl ItemAction {
    fn of(item: &RestoreItem) -> Self {
        match item.action.as_str() {
            "create" => Self::Create,
            "replace" => Self::Replace,
            "load" => Self::Load,
            _ => Self::Nothing,
        }
    }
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
            let code = wait(session, console, namespace, None).await?;
            let status = Box::pin(backup_status(session, namespace)).await?;
            let (lines, missing) = left_without_data(&status.unwrap_or_default().claims);
            for line in lines {
                console.note(&line);
            }
            return Ok(code.max(missing));
        }
        if let Some(volumes) = self.volumes(session).await? {
            let dry_run = self.dry_run;
            let request = ReturnVolumesRequest { volumes, dry_run };
            return Box::pin(super::returned::restore(
                session, console, request, !self.yes,
            ))
            .await;
        }
        let mut request = self.request(session).await?;
        if self.cancel {
            return cancel(session, console, request).await;
        }
        // It is empty for a node.
        let destination = match request.claim.is_empty() && !request.new_name.is_empty() {
            true => request.new_name.clone(),
            false => request.namespace.clone(),
        };
        let client = session.client.clone().with_deadline(TARGET_DEADLINE);
        let progress = Progress::new(console, "reading the backup target".into());
        let plan = Backups(&client).restore(request.clone()).await?;
        drop(progress);
        console.print(&preview(&plan, &destination))?;
        refuse_obstacles(console, &plan, &request)?;
        let has_work = plan
            .items
            .iter()
            .any(|it| ItemAction::of(it) != ItemAction::Nothing);
        if !has_work {
            console.line("Nothing is to be restored.")?;
        } else if !request.lost_node.is_empty() {
            console.line("WARNING: Make sure that the machine is off. If it is only cut off, its pods will run twice, and the restored volumes lack all that they wrote since the backup.")?;
        }
        if self.dry_run || !has_work {
            return Ok(report_missing_data(console, &plan.items, &destination));
        } else if !self.yes && !console.confirm("Restore this?").await? {
            return Err(CliError::hinted(
                "nothing was restored",
                "--yes restores without a question",
            ));
        }
        (request.backup, request.dry_run) = (plan.backup.unwrap_or_default().id, false);
        let client = match self.discard_current_data {
            true => client.with_deadline(VERIFY_DEADLINE),
            false => client,
        };
        let items = Backups(&client).restore(request).await?.items;
        let filled = items
            .iter()
            .filter_map(|it| Some((item_path(it, &destination), it.bytes?)));
        let filled: BTreeMap<String, u64> = filled.collect();
        let created = items
            .iter()
            .filter(|it| ItemAction::of(it) == ItemAction::Create && it.kind != "HostPath")
            .count();
        console.line(&format!(
            "Objects created: {created}. Volumes to fill: {}.",
            filled.len()
        ))?;
        let code = wait(session, console, &destination, Some(filled)).await?;
        Ok(code.max(report_missing_data(console, &items, &destination)))
    }

    /// The names, if all objects are PersistentVolumes.
    async fn volumes(&self, session: &Session) -> Result<Option<Vec<String>>, CliError> {
        if self.object.iter().any(|it| it.starts_with(HOST_PATH)) {
            return Ok(None);
        }
        let Wanted::Objects(objects) = arguments::asked(session, &self.object).await? else {
            return Ok(None);
        };
        if objects
            .iter()
            .any(|(kind, _)| *kind != session.builtin("persistentvolumes"))
        {
            return Ok(None);
        }
        let named = [&self.backup, &self.new_name, &self.node].map(Option::is_some);
        let flags = [
            self.allow_inconsistent,
            self.discard_current_data,
            self.hand_over,
            self.partial,
            self.cancel,
        ];
        if named.contains(&true) || flags.contains(&true) {
            return Err(CliError::usage(
                "pv/NAME reads no backup, and takes only --dry-run and --yes",
            ));
        }
        Ok(Some(objects.into_iter().map(|(_, name)| name).collect()))
    }

    /// The request for the preview.
    async fn request(&self, session: &Session) -> Result<RestoreRequest, CliError> {
        let mut request = RestoreRequest {
            backup: self.backup.clone().unwrap_or_default(),
            new_name: self.new_name.clone().unwrap_or_default(),
            node: self.node.clone().unwrap_or_default(),
            dry_run: true,
            allow_inconsistent: self.allow_inconsistent,
            discard_current_data: self.discard_current_data,
            hand_over: self.hand_over,
            partial: self.partial,
            ..RestoreRequest::default()
        };
        if let [name] = &self.object[..]
            && name.starts_with(HOST_PATH)
        {
            (request.namespace, request.claim) = (session.namespace.clone(), name.clone());
        } else if let Wanted::Objects(objects) = arguments::asked(session, &self.object).await?
            && let [(resource, name)] = &objects[..]
        {
            if *resource == session.builtin("namespaces") {
                request.namespace.clone_from(name);
            } else if *resource == session.builtin("persistentvolumeclaims") {
                (request.namespace, request.claim) = (session.namespace.clone(), name.clone());
            } else if *resource == session.builtin("nodes") {
                request.lost_node.clone_from(name);
            }
        }
        if request.namespace.is_empty() && request.lost_node.is_empty() {
            return Err(CliError::hinted(
                "name one PVC, namespace or node: pvc/NAME, namespace/NAME or node/NAME",
                "`pontoon restore cluster` restores a whole cluster",
            ));
        }
        Ok(request)
    }
}

async fn cancel(
    session: &Session,
    console: &mut Console,
    named: RestoreRequest,
) -> Result<u8, CliError> {
    let (namespace, claim) = (named.namespace, named.claim);
    if claim.is_empty() {
        return Err(CliError::usage("--cancel takes one PVC: pvc/NAME"));
    }
    let line = format!("The restore of PVC {namespace}/{claim} is cancelled.");
    Backups(&session.client)
        .cancel_restore(CancelRestoreRequest { namespace, claim })
        .await?;
    console.line(&line)?;
    Ok(exit::OK)
}

fn preview(plan: &RestorePlan, namespace: &str) -> String {
    let rows = plan.items.iter().map(|item| {
        let size = item.bytes.map(|bytes| HumanBytes(bytes).to_string());
        let action = match (item.kind.as_str(), ItemAction::of(item)) {
            _ if !item.obstacle.is_empty() => "BLOCKED",
            // Only the node sees the path, and a preview does not ask it.
            ("HostPath", ItemAction::Create) => "fill if empty",
            _ => item.action.as_str(),
        };
        let mut notes = item.notes.clone();
        notes.retain(|it| !it.starts_with(WARNING));
        vec![
            action.to_owned(),
            object(item, namespace),
            size.unwrap_or_else(|| "-".into()),
            notes.join(" "),
        ]
    });
    let backup = plan.backup.as_ref().map_or("", |it| &it.id);
    let mut table = table::headed(&["ACTION", "OBJECT", "DATA", "NOTE"], rows);
    for item in &plan.items {
        let name = object(item, namespace);
        let warnings = item.notes.iter().filter_map(|it| it.strip_prefix(WARNING));
        table.extend(warnings.map(|it| format!("{WARNING}{name}: {it}\n")));
    }
    match namespace {
        "" => format!("From backup {backup}:\n{table}"),
        _ => format!("From backup {backup} into namespace {namespace}:\n{table}"),
    }
}

/// It has its own namespace only if the restore is of several.
fn object(item: &RestoreItem, namespace: &str) -> String {
    let (kind, name) = (item.kind.to_lowercase(), &item.name);
    match namespace {
        "" if !item.namespace.is_empty() => {
            suggest!("{}/{} -n {}", kind, name, item.namespace).to_string()
        }
        _ => format!("{kind}/{name}"),
    }
}

fn item_path(item: &RestoreItem, destination: &str) -> String {
    let namespace = if destination.is_empty() {
        item.namespace.as_str()
    } else {
        destination
    };
    let prefix = if item.kind == "HostPath" {
        HOST_PATH
    } else {
        ""
    };
    format!("{namespace}/{prefix}{}", item.name)
}

fn refuse_obstacles(
    console: &mut Console,
    plan: &RestorePlan,
    request: &RestoreRequest,
) -> Result<(), CliError> {
    let blocked: Vec<_> = plan
        .items
        .iter()
        .filter(|it| !it.obstacle.is_empty())
        .collect();
    if blocked.is_empty() {
        return Ok(());
    }
    for item in blocked {
        let object = object(item, &request.namespace);
        console.note(&format!(
            "error: {object} is not restored: {}",
            item.obstacle
        ));
    }
    let hint = match request.claim.is_empty() && !request.partial {
        true => "fix that, or add --partial to restore the rest",
        false => "fix that, and run the command again",
    };
    Err(CliError::hinted("nothing was changed", hint))
}

fn report_missing_data(console: &mut Console, items: &[RestoreItem], destination: &str) -> u8 {
    let mut code = exit::OK;
    for item in items.iter().filter(|it| it.lacks_data) {
        let claim = item_path(item, destination);
        console.note(&format!(
            "error: PVC {claim} has no data, and its pods wait"
        ));
        code = exit::ERROR;
    }
    code
}

/// A line for each PVC that lacks its data or may lack it, and the exit code.
fn left_without_data(claims: &[ClaimBackup]) -> (Vec<String>, u8) {
    let (mut lines, mut code) = (Vec::new(), exit::OK);
    for claim in claims {
        let Some(missing) = &claim.missing_data else {
            continue;
        };
        let (namespace, name, why) = (&claim.namespace, &claim.name, &missing.reason);
        if missing.is_certain {
            lines.push(format!("error: PVC {namespace}/{name} has no data: {why}"));
            code = exit::ERROR;
        } else {
            lines.push(format!(
                "warning: PVC {namespace}/{name} may have no data: {why}"
            ));
        }
    }
    (lines, code)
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
            let (title, noun) = match claim.contains(&format!("/{HOST_PATH}")) {
                true => ("Host path", "host path"),
                false => ("PVC", "PVC"),
            };
            let Some(restore) = open.get(&claim) else {
                follower
                    .progress
                    .pause(|| console.line(&format!("{title} {claim} is restored.")))?;
                continue;
            };
            let mut tell = |text: String| {
                if told.insert(text.clone()) {
                    follower.progress.pause(|| console.note(&text));
                }
            };
            if !restore.misfit.is_empty() {
                tell(format!(
                    "error: PVC {claim} is restored, but its pods cannot run: {}",
                    restore.misfit
                ));
            } else if restore.is_given_up {
                tell(format!(
                    "error: {noun} {claim} is not restored: {}",
                    restore.error
                ));
            } else if !restore.error.is_empty() {
                tell(format!(
                    "error: PVC {claim} is not restored yet: {}. The cluster tries again.",
                    restore.error
                ));
            } else if !restore.waiting.is_empty() {
                tell(format!("PVC {claim} waits: {}.", restore.waiting));
            }
            if restore.is_given_up
                || !restore.misfit.is_empty()
                || !(is_patient || restore.error.is_empty())
            {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pvc_without_data_is_named_and_fails_the_command_if_that_is_certain() {
        for (is_certain, expected) in [(true, exit::ERROR), (false, exit::OK)] {
            let mut claim = ClaimBackup {
                namespace: "shop".into(),
                name: "db".into(),
                ..ClaimBackup::default()
            };
            claim.missing_data.get_or_insert_default().is_certain = is_certain;
            let (lines, code) = left_without_data(&[claim, ClaimBackup::default()]);
            assert_eq!((lines.len(), code), (1, expected));
            assert!(lines[0].contains("PVC shop/db"), "{lines:?}");
        }
    }

    #[test]
    fn a_preview_does_not_promise_a_host_path() {
        let item = RestoreItem {
            kind: "HostPath".into(),
            action: "create".into(),
            ..RestoreItem::default()
        };
        let plan = RestorePlan {
            backup: None,
            items: vec![item],
        };
        let text = preview(&plan, "shop");
        assert!(text.contains("fill if empty"), "{text}");
    }

    #[test]
    fn warnings_come_last_in_a_preview() {
        let item = RestoreItem {
            kind: "Pod".into(),
            name: "db".into(),
            notes: vec!["WARNING: It writes.".into(), "It moves.".into()],
            ..RestoreItem::default()
        };
        let plan = RestorePlan {
            backup: None,
            items: vec![item],
        };
        let text = preview(&plan, "shop");
        assert!(
            text.ends_with("It moves.\nWARNING: pod/db: It writes.\n"),
            "{text}"
        );
    }
}

//! `cluster remove`: takes a machine out of the cluster, alive or dead.
//!
//! Each step can be repeated, so the command can be run again after a failure.

mod stakes;

use super::machines::{self, is_silent};
use super::members::Shown;
use crate::verbs::cordon::CordonArgs;
use crate::verbs::drain::{DrainArgs, DrainOptions};
use crate::verbs::written::{self, DryRun, DryRunArgs};
use crate::{console::Console, error::CliError, exit};
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_client::internal::messages::{Member, RevokeCertificatesRequest, StatusResponse};
use pontoon_client::{DeleteOptions, target};
use pontoon_identity::internal::MACHINE_REMOVED;
use pontoon_operations::internal::{Session, Subject, watching};
use pontoon_types::internal::suggest;
use serde_json::Value;
use stakes::{answering_nodes, data_on, held_pods, is_confirmed_down, is_daemon, path, pods_on};
use std::time::Duration;

/// No move takes a volume along that no PVC uses.
const FORMER: &str = "`pontoon delete pv NAME` gives a former volume up";

/// Remove a machine for good, alive or dead: its server, its node and its certificates.
///
/// A living machine is drained first. The pods of a dead one start elsewhere at once, so it must be off.
#[derive(Debug, clap::Args)]
pub(crate) struct RemoveOptions {
    /// The machine's name. The id of a server removes only that server.
    #[arg(value_name = "NAME")]
    pub(super) machine: String,
    /// Take its local volumes to other nodes first.
    #[arg(long)]
    pub(super) move_volumes: bool,
    /// Also evict pods with emptyDir volumes, whose data is lost.
    #[arg(long)]
    pub(super) delete_emptydir_data: bool,
    /// Go on when too few other servers answer, when pods or data cannot leave, and when the machine may still run. PDBs still hold.
    #[arg(long)]
    pub(super) force: bool,
    /// Do not ask whether a dead machine is off.
    #[arg(short, long)]
    pub(super) yes: bool,
}

impl RemoveOptions {
    pub(super) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let status = Box::pin(pontoon_client::internal::status(&session.client)).await?;
        if let Ok(id) = self.machine.parse() {
            Box::pin(self.remove_server(id, &status, session, console)).await?;
            return Ok(exit::OK);
        }
        let name = self.machine.strip_prefix("node/").unwrap_or(&self.machine);
        let found = session.find_in(&session.builtin("nodes"), "", name).await?;
        let node = found.as_ref().map(|it| it.typed::<Node>()).transpose()?;
        let server = machines::server_on(&status.members, name, node.as_ref())?;
        if server.is_none() && node.is_none() {
            return Err(CliError::hinted(
                format!("there is no machine {name:?}"),
                "`pontoon get nodes` and `pontoon cluster status` list them",
            ));
        }
        if let Some(server) = server {
            self.check_quorum(server, &status)?;
        }
        if let Some(found) = &found {
            Box::pin(self.empty(name, &found.value, session, console)).await?;
        }
        if let Some(server) = server {
            session.client.remove(server.id, self.force).await?;
            console.line(&format!("server/{name} removed"))?;
        }
        if node.is_some() {
            Box::pin(remove_node(name, session, console)).await?;
        }
        console.note("If the machine still runs or comes back, run `pontoon-uninstall` on it.");
        Ok(exit::OK)
    }

    async fn remove_server(
        &self,
        id: u64,
        status: &StatusResponse,
        session: &Session,
        console: &mut Console,
    ) -> Result<(), CliError> {
        session.client.remove(id, self.force).await?;
        console.line(&format!("member/{id} removed"))?;
        let name = pontoon_operations::internal::servers::name_of(&status.members, id);
        // Most servers of this kind have no node, and the caller may lack the right.
        if name != id.to_string() && machines::mark_server(session, &name, false).await.is_ok() {
            let command = suggest!(session.program() => "cluster remove {}", name);
            console.note(&format!(
                "The node {name} stays. `{command}` removes it too."
            ));
        }
        Ok(())
    }

    /// The server checks this too, but only after the drain.
    fn check_quorum(&self, server: &Member, status: &StatusResponse) -> Result<(), CliError> {
        let shown = Shown::of(status);
        let staying = Vec::from_iter(
            status
                .members
                .iter()
                .filter(|it| it.voter && it.id != server.id),
        );
        let up = staying.iter().filter(|it| shown.state(it) == "up").count();
        let (refusal, hint) = match staying.len() {
            0 => (
                "it is the last server, and without it there is no cluster".to_owned(),
                "join another server first",
            ),
            all if up <= all / 2 && !self.force => (
                format!("only {up} of the {all} other servers answer, which is no quorum"),
                "bring them back, or remove the dead ones first",
            ),
            _ => return Ok(()),
        };
        Err(CliError::hinted(
            format!("{} is not removed: {refusal}", self.machine),
            hint,
        ))
    }

    /// Sees to it that the removal ends no pod and loses no data by surprise.
    async fn empty(
        &self,
        name: &str,
        node: &Value,
        session: &Session,
        console: &mut Console,
    ) -> Result<(), CliError> {
        if !is_silent(node) {
            if !self.move_volumes {
                self.refuse_data(
                    name,
                    session,
                    &format!("nothing was changed; --move-volumes takes volumes along. {FORMER}"),
                )
                .await?;
            }
            let pods = pods_on(name, session).await?;
            if !pods.iter().all(is_daemon) && answering_nodes(session).await? == 1 {
                let reason = "no other node could run its pods".to_owned();
                self.refuse(name, &[reason], "nothing was changed; add a machine first")?;
            }
            // Servers need some seconds to notice that a machine has died.
            let watched = Subject::new(&session.builtin("nodes"), "", name);
            let dies = watching::until(session, &watched, None, |node| {
                Ok::<_, CliError>(node.is_none_or(is_silent).then_some(()))
            });
            tokio::select! {
                drained = Box::pin(self.drain(name).run(session, console)) => {
                    drained?;
                    return self.refuse_leftovers(name, session).await;
                }
                died = Box::pin(dies) => drop(died?),
            }
            let undo = suggest!(session.program() => "uncordon {}", name);
            console.note(&format!("{name} has stopped answering, so its drain has ended. `{undo}` lets it take pods again."));
        }
        self.confirm_off(name, session, console).await
    }

    /// The pods of a silent machine start elsewhere at once, whether or not they have ended.
    async fn confirm_off(
        &self,
        name: &str,
        session: &Session,
        console: &mut Console,
    ) -> Result<(), CliError> {
        let mut risks = data_on(name, session).await?;
        let held = held_pods(name, session).await?;
        risks.extend(
            held.iter()
                .map(|pod| format!("pod {pod} runs twice if {name} is only cut off")),
        );
        written::warn(console, &risks);
        if !held.is_empty() && !self.force && !is_confirmed_down(name, session).await? {
            return Err(CliError::hinted(
                format!(
                    "{name} is not removed: its agent is silent, but no other node has seen the machine go down, so its pods may run"
                ),
                "start its agent again, or switch the machine off. If it is certainly off, add --force",
            ));
        }
        if risks.is_empty() || self.yes {
            return Ok(());
        }
        match console
            .confirm(&format!("Is {name} switched off for good?"))
            .await?
        {
            true => Ok(()),
            false => Err(CliError::hinted(
                format!("{name} does not answer, and is not removed"),
                "switch it off, and add --yes",
            )),
        }
    }

    fn drain(&self, name: &str) -> DrainOptions {
        let nodes = CordonArgs {
            nodes: vec![name.to_owned()],
            labels: None,
            dry_run: DryRunArgs {
                dry_run: DryRun::None,
            },
        };
        DrainOptions {
            args: DrainArgs {
                nodes,
                force: self.force,
                delete_emptydir_data: self.delete_emptydir_data,
                ignore_daemonsets: true,
                pod_selector: None,
                grace_period: -1,
                timeout: Duration::ZERO,
            },
            move_volumes: self.move_volumes,
            no_spares: false,
            no_prefetch: false,
        }
    }

    async fn refuse_data(&self, name: &str, session: &Session, hint: &str) -> Result<(), CliError> {
        let data = data_on(name, session).await?;
        self.refuse(name, &data, hint)
    }

    /// A drain leaves the pods that no other node can take, and data that no move can.
    async fn refuse_leftovers(&self, name: &str, session: &Session) -> Result<(), CliError> {
        let mut left = data_on(name, session).await?;
        let pods = pods_on(name, session).await?;
        let pods = pods
            .iter()
            .filter(|it| it.metadata.deletion_timestamp.is_none() && !is_daemon(it));
        left.extend(pods.map(|it| format!("pod {} is still there", path(it))));
        let undo = suggest!(session.program() => "uncordon {}", name);
        self.refuse(
            name,
            &left,
            &format!("it is drained, and `{undo}` undoes that. {FORMER}"),
        )
    }

    fn refuse(&self, name: &str, reasons: &[String], hint: &str) -> Result<(), CliError> {
        if reasons.is_empty() || self.force {
            return Ok(());
        }
        Err(CliError::hinted(
            format!("{name} is not removed:\n  {}", reasons.join("\n  ")),
            format!("{hint}. --force goes on all the same"),
        ))
    }
}

/// The revocation comes first, because a connected agent would register again.
async fn remove_node(name: &str, session: &Session, console: &mut Console) -> Result<(), CliError> {
    let request = RevokeCertificatesRequest {
        target: format!("node/{name}"),
        reason: MACHINE_REMOVED.to_owned(),
        expires: String::new(),
    };
    session.client.revoke_certificates(request).await?;
    let has_data = !data_on(name, session).await?.is_empty();
    let node = target::named::<Node>("", name);
    Box::pin(session.client.delete(node, DeleteOptions::default())).await?;
    // The collector would leave them for a while, and without their Node they would count as ready.
    for pod in pods_on(name, session).await? {
        let ObjectMeta {
            namespace,
            name,
            uid,
            ..
        } = pod.metadata;
        let options = DeleteOptions {
            grace_period_seconds: Some(0),
            uid: uid.unwrap_or_default(),
            ..DeleteOptions::default()
        };
        let pod = target::named::<Pod>(&namespace.unwrap_or_default(), &name.unwrap_or_default());
        match Box::pin(session.client.delete(pod, options)).await {
            Err(error) if !matches!(error.reason(), Some("NotFound" | "Conflict")) => {
                return Err(error.into());
            }
            _ => {}
        }
    }
    console.line(&format!("node/{name} removed"))?;
    if has_data {
        let command = suggest!(session.program() => "restore node/{}", name);
        console.note(&format!("Some data was only on {name}. Keep its disk until `{command}` has got that from a backup."));
    }
    Ok(())
}

//! `cluster remove`: takes a machine out of the cluster, alive or dead.
//!
//! Each step can be repeated, so the command can be run again after a failure.

use super::{machines, members::Shown};
use crate::verbs::cordon::CordonArgs;
use crate::verbs::drain::{DrainArgs, DrainOptions};
use crate::verbs::written::{self, DryRun, DryRunArgs};
use crate::{console::Console, error::CliError, exit};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use pontoon_client::internal::messages::{Member, RevokeCertificatesRequest, StatusResponse};
use pontoon_client::{DeleteOptions, Selection, target};
use pontoon_diagnosis::internal::{NodeHealth, Object};
use pontoon_identity::internal::MACHINE_REMOVED;
use pontoon_operations::internal::{Session, Subject, controller_reference, watching};
use pontoon_types::internal::suggest;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;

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
    /// Go on when too few other servers answer, and when pods or data cannot leave.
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
                    "nothing was changed; --move-volumes takes volumes along",
                )
                .await?;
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
        }
        let mut risks = data_on(name, session).await?;
        let held = held_pods(name, session).await?;
        risks.extend(
            held.iter()
                .map(|pod| format!("pod {pod} runs twice if {name} is only cut off")),
        );
        if risks.is_empty() || self.yes {
            return Ok(());
        }
        written::warn(console, &risks);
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
                delete_emptydir_data: true,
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
            .filter(|it| it.metadata.deletion_timestamp.is_none());
        left.extend(pods.map(|it| format!("pod {} is still there", path(it))));
        let undo = suggest!(session.program() => "uncordon {}", name);
        self.refuse(
            name,
            &left,
            &format!("it is drained, and `{undo}` undoes that"),
        )
    }

    fn refuse(&self, name: &str, reasons: &[String], hint: &str) -> Result<(), CliError> {
        if reasons.is_empty() || self.force {
            return Ok(());
        }
        Err(CliError::hinted(
            format!("{name} is not removed:\n  {}", reasons.join("\n  ")),
            format!("{hint}. --force leaves all that behind"),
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
    let node = target::named::<Node>("", name);
    Box::pin(session.client.delete(node, DeleteOptions::default())).await?;
    console.line(&format!("node/{name} removed"))?;
    if has_data {
        let command = suggest!(session.program() => "restore node/{}", name);
        console.note(&format!("Some data was only on {name}. Keep its disk until `{command}` has got that from a backup."));
    }
    Ok(())
}

fn is_silent(node: &Value) -> bool {
    NodeHealth::of(&Object::from(node)).is_some_and(|it| it.is_silent() || !it.has_reported())
}

/// What only this node has. The server warns of it when a Node is deleted.
async fn data_on(name: &str, session: &Session) -> Result<Vec<String>, CliError> {
    let options = DeleteOptions {
        dry_run: true,
        ..DeleteOptions::default()
    };
    let node = target::named::<Node>("", name);
    Ok(Box::pin(session.client.delete_with_warnings(node, options))
        .await?
        .warnings)
}

/// Without those of DaemonSets, and those that have ended.
async fn pods_on(name: &str, session: &Session) -> Result<Vec<Pod>, CliError> {
    let selection = Selection {
        fields: format!("spec.nodeName={name},status.phase!=Succeeded,status.phase!=Failed"),
        ..Selection::default()
    };
    let mut pods = Box::pin(session.client.list_everywhere::<Pod>(&selection))
        .await?
        .items;
    pods.retain(|it| {
        controller_reference(&it.metadata).is_none_or(|owner| owner.kind != "DaemonSet")
    });
    Ok(pods)
}

/// The pods that must not run twice: all with a successor, but those of Deployments that roll without a PVC.
async fn held_pods(name: &str, session: &Session) -> Result<Vec<String>, CliError> {
    let deployments = Box::pin(
        session
            .client
            .list_everywhere::<Deployment>(&Selection::default()),
    )
    .await?;
    let recreating = BTreeSet::from_iter(deployments.items.into_iter().filter_map(|it| {
        let is_recreate = it.spec?.strategy?.type_? == "Recreate";
        is_recreate.then_some((it.metadata.namespace?, it.metadata.name?))
    }));
    let is_held = |pod: &&Pod| {
        let Some(owner) = controller_reference(&pod.metadata) else {
            return false;
        };
        let deployment = owner.name.rsplit_once('-').unwrap_or_default().0.to_owned();
        let mut volumes = pod.spec.iter().flat_map(|it| &it.volumes).flatten();
        owner.kind != "ReplicaSet"
            || volumes.any(|it| it.persistent_volume_claim.is_some())
            || recreating.contains(&(
                pod.metadata.namespace.clone().unwrap_or_default(),
                deployment,
            ))
    };
    Ok(pods_on(name, session)
        .await?
        .iter()
        .filter(is_held)
        .map(path)
        .collect())
}

fn path(pod: &Pod) -> String {
    let [namespace, name] =
        [&pod.metadata.namespace, &pod.metadata.name].map(|it| it.as_deref().unwrap_or_default());
    format!("{namespace}/{name}")
}

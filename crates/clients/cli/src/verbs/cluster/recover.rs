//! `cluster recover`: has the last server make a cluster of itself, and waits for it.

use crate::limits::{RECOVER_PAUSE, RECOVER_TIMEOUT};
use crate::{console::Console, error::CliError, exit};
use pontoon_client::messages::{RecoveryPlan, StatusResponse};
use pontoon_operations::internal::{Session, servers};
use pontoon_types::internal::suggest;

/// Make a cluster of the last server, when a quorum of the servers is lost for good.
///
/// It says what may be missing, and asks. The server keeps its old files. Nodes follow, and their pods
/// keep running. The other servers stop for good when they come back.
#[derive(Debug, clap::Args)]
#[non_exhaustive]
pub struct RecoverArgs {
    /// Do not ask.
    #[arg(short, long)]
    yes: bool,
}

impl RecoverArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let plan = session.client.plan_recovery().await?;
        console.print(&described(&plan))?;
        if !self.yes && !console.confirm("Recover?").await? {
            return Err(CliError::hinted(
                "nothing was changed",
                "--yes recovers without asking",
            ));
        }
        session.client.recover(&plan).await?;
        let waited = tokio::time::timeout(RECOVER_TIMEOUT, recovered(session, &plan)).await;
        let status = waited.map_err(|_| {
            CliError::hinted(
                format!("the new cluster does not answer after {RECOVER_TIMEOUT:?}"),
                "the server goes on with the recovery by itself: see its log",
            )
        })??;
        let api = plan.survivor.unwrap_or_default().api;
        console.line(&format!(
            "\nRecovered: https://{api} is member {} of the new cluster {}, and takes writes.\n\
             Next: give kubectl the admin.kubeconfig of this server, and join two servers with empty data directories \
             (`{token}`). Backups to a target are paused until `{backup}`.",
            status.answered_by,
            status.cluster_id,
            token = suggest!(session.program() => "cluster token create --role server"),
            backup = suggest!(session.program() => "backup target --take-over")
        ))?;
        Ok(exit::OK)
    }
}

fn described(plan: &RecoveryPlan) -> String {
    let survivor = plan.survivor.clone().unwrap_or_default();
    let others = plan
        .others
        .iter()
        .map(|it| format!("member {} (https://{})", it.member, it.api));
    let missing = match plan.alone_seconds {
        Some(seconds) => format!(
            "It was last part of a quorum {seconds} s ago. Writes that the others acknowledged in the moments before, or at \
             any time since, may be missing."
        ),
        None => "It has not been part of a quorum since it started. Every write that the others acknowledged after it \
                 stopped is missing."
            .to_owned(),
    };
    format!(
        "Member {} (https://{}) becomes a cluster of one.\n\
         Kept:     {} objects at revision {}. Writes among them that may never have been acknowledged: {}.\n\
         Missing:  {missing} Join tokens, old versions of objects and the history for `undo` are dropped.\n\
         Left out: {}. They stop for good when they meet the new cluster. If they still run behind a broken network, repair that \
         instead.\n",
        survivor.member,
        survivor.api,
        plan.objects,
        plan.revision,
        plan.unconfirmed_writes,
        others.collect::<Vec<_>>().join(", "),
    )
}

/// Waits until the new cluster has recorded its server, which is a write.
async fn recovered(session: &Session, plan: &RecoveryPlan) -> Result<StatusResponse, CliError> {
    let member = plan.survivor.as_ref().map_or(0, |server| server.member);
    loop {
        tokio::time::sleep(RECOVER_PAUSE).await;
        // The server starts again meanwhile.
        let Ok(status) = session.client.status().await else {
            continue;
        };
        if status.cluster_id != plan.cluster_id {
            if status.members.iter().any(|member| !member.api.is_empty()) {
                return Ok(status);
            }
            continue;
        }
        let faults = servers::faults(session).await.unwrap_or_default();
        if let Some(fault) = faults
            .iter()
            .find(|it| it.member == member && it.subject == "recovery")
        {
            return Err(CliError::usage(&fault.message));
        }
    }
}

//! `cluster rotate authorities`: begins the replacement, shows its steps, and takes the caller's
//! kubeconfig along.

use crate::{console::Console, error::CliError, exit, kubeconfig};
use crate::{globals::duration, invocation::Invocation};
use crate::{
    limits::{AUTHORITIES_PAUSE, AUTHORITIES_REPEAT, AUTHORITIES_SILENCE, AUTHORITIES_STALLED},
    session,
};
use pontoon_client::messages::{AuthoritiesStatus, ReplaceAuthoritiesRequest};
use pontoon_diagnosis::internal::Command;
use pontoon_identity::authority::generations::is_issued_by;
use pontoon_identity::authority::{ADMINISTRATOR, key_request};
use pontoon_identity::{CertificateSummary, Credentials, pem};
use pontoon_types::internal::suggest;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const GOES_ON: &str = "the servers go on by themselves: copy admin.kubeconfig from one, and run this command again to watch";

/// Replace the certificate authorities and all keys that a server holds, while the cluster runs.
///
/// Servers, nodes, the files in pods and your kubeconfig follow. Other certificates, tokens and join
/// tokens stop working. If a server fell into wrong hands, block it in the firewall and remove it
/// first. While a replacement is under way, this command only watches it.
#[derive(Debug, clap::Args)]
#[non_exhaustive]
pub struct ReplaceAuthoritiesArgs {
    /// How long programs in pods have to read their new ca.crt and token.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "2m")]
    grace: Duration,
    /// Do not wait for nodes that are ready and do not follow. They must join again.
    #[arg(long)]
    leave_behind: bool,
    /// Do not ask.
    #[arg(short, long)]
    yes: bool,
}

/// The caller's kubeconfig, and the key for its next certificate.
struct Caller<'a> {
    invocation: &'a Invocation,
    key: String,
    request: String,
}

impl ReplaceAuthoritiesArgs {
    pub(crate) async fn run(
        self,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let client = session::open(invocation)?.client;
        let before = client.authorities_status().await?;
        let begins = before.step == 0 || !before.finished.is_empty();
        if begins {
            console.print(&planned(&invocation.globals.program(), &before))?;
            if !self.yes && !console.confirm("Replace?").await? {
                return Err(CliError::hinted(
                    "nothing was changed",
                    "--yes replaces without asking",
                ));
            }
        }
        let (key, request) =
            key_request(ADMINISTRATOR).map_err(|error| CliError::usage(error.to_string()))?;
        let asked = ReplaceAuthoritiesRequest {
            request: if begins {
                request.clone()
            } else {
                String::new()
            },
            grace_seconds: self.grace.as_secs(),
            leave_behind: self.leave_behind,
        };
        let status = client.replace_authorities(asked).await?;
        if status.request != request {
            console.note(&format!(
                "This replacement began at {} with another call. Only that call and the servers' admin.kubeconfig get a new certificate.",
                status.began
            ));
        }
        let caller = Caller {
            invocation,
            key,
            request,
        };
        let status = caller.watch(status, self.grace, console).await?;
        console.print(&outcome(&status, caller.renew(&status)?))?;
        Ok(exit::OK)
    }
}

impl Caller<'_> {
    async fn watch(
        &self,
        mut status: AuthoritiesStatus,
        grace: Duration,
        console: &mut Console,
    ) -> Result<AuthoritiesStatus, CliError> {
        let (mut step, mut waiting) = (0, Vec::new());
        let (mut began, mut printed) = (None, Instant::now());
        while status.finished.is_empty() {
            if std::mem::replace(&mut step, status.step) != step {
                console.line(&format!("{step}/{} {}", status.steps, status.activity))?;
                began = Some(Instant::now());
                waiting.clear();
            }
            let is_due =
                waiting.len() != status.waiting.len() || printed.elapsed() > AUTHORITIES_REPEAT;
            if is_due && waiting != status.waiting {
                waiting.clone_from(&status.waiting);
                printed = Instant::now();
                if !waiting.is_empty() {
                    console.line(&format!("    waiting for {}", waiting.join(", ")))?;
                }
            }
            if began
                .take_if(|at| at.elapsed().saturating_sub(grace) > AUTHORITIES_STALLED)
                .is_some()
            {
                console.note("Start or remove a member that does not answer. Upgrade an old agent, or run this command with --leave-behind in another terminal.");
            }
            let is_cut_off = !self.renew(&status)? && status.step + 1 >= status.steps;
            status = self.next_status(is_cut_off).await?;
        }
        Ok(status)
    }

    /// Each call reads the kubeconfig again, because it changes on the way. `is_cut_off` says that
    /// the cluster is about to refuse it.
    async fn next_status(&self, is_cut_off: bool) -> Result<AuthoritiesStatus, CliError> {
        let latest = Instant::now() + AUTHORITIES_SILENCE;
        loop {
            sleep(AUTHORITIES_PAUSE).await;
            let session = session::open(self.invocation)?;
            match session.client.authorities_status().await {
                Ok(status) => return Ok(status),
                Err(_) if is_cut_off => {
                    return Err(CliError::hinted(
                        "the last step shuts this kubeconfig out, because only the first call gets a new certificate",
                        "copy admin.kubeconfig from a server: `pontoon cluster check` then tells whether the replacement is done, and which nodes are left behind",
                    ));
                }
                Err(error) if Instant::now() > latest => {
                    return Err(CliError::hinted(error.to_string(), GOES_ON));
                }
                // A server may be starting again, or the leader may be changing.
                Err(_) => {}
            }
        }
    }

    /// Gives the kubeconfig what the cluster has announced. Says whether it has the new authority's
    /// certificate then.
    fn renew(&self, status: &AuthoritiesStatus) -> Result<bool, CliError> {
        let Ok(announced) = pem::certificates("the cluster", status.certificates.as_bytes()) else {
            return Ok(false);
        };
        let present = kubeconfig::read(self.invocation)?.base;
        // The kubeconfig of a proxy has an authority of its own.
        if !present
            .authorities
            .iter()
            .any(|known| announced.contains(known))
        {
            return Ok(false);
        }
        let own = present.credentials.as_ref();
        let own = own.and_then(|own| CertificateSummary::of(&own.chain()[0]).ok());
        let is_new = own
            .zip(announced.last())
            .is_some_and(|(own, new)| is_issued_by(&own, new));
        let issued = Credentials::from_pem(
            "the cluster",
            status.administrator.clone(),
            self.key.clone(),
        );
        let issued = issued
            .ok()
            .filter(|_| !is_new && status.request == self.request);
        if issued.is_some() || present.authorities != announced {
            let globals = &self.invocation.globals;
            let mut contexts = kubeconfig::contexts(globals, &self.invocation.surroundings)?;
            let context = globals
                .context
                .as_deref()
                .unwrap_or(contexts.current())
                .to_owned();
            let written = contexts.renew(&context, &status.certificates, issued.as_ref());
            written.map_err(|error| CliError::hinted(error.to_string(), GOES_ON))?;
        }
        Ok(is_new || issued.is_some())
    }
}

fn planned(pontoon: &Command, status: &AuthoritiesStatus) -> String {
    let mut text = format!(
        "These servers get the new keys: {}.\n",
        status.servers.join(", ")
    );
    if !status.nodes_down.is_empty() {
        text += &format!(
            "These nodes are not ready, and must join again unless they return in time: {}.\n",
            status.nodes_down.join(", ")
        );
    }
    for node in &status.nodes_of_removed_servers {
        text += &format!(
            "Node {node} has the address of a removed server, and would get a new certificate. If that machine is in wrong \
             hands, first run `{command}`.\n",
            command = suggest!(pontoon => "cluster revoke node/{}", node)
        );
    }
    text + "Other copies of admin.kubeconfig, certificates of users, issued tokens and join tokens will stop working.\n\
            Later backups have the new keys. If somebody else can read the backup target, choose another first.\n"
}

fn outcome(status: &AuthoritiesStatus, is_renewed: bool) -> String {
    let own = if is_renewed {
        "Your kubeconfig is renewed"
    } else {
        "Your kubeconfig is not renewed"
    };
    let mut text = format!(
        "\nThe CAs are replaced. {own}; each server has a new admin.kubeconfig.\nLeft behind:\n"
    );
    for node in &status.nodes_left_behind {
        text += &format!("  - node {node}: {}\n", way_back(node));
    }
    text + "  - other kubeconfigs: copy admin.kubeconfig again. Users ask for a new certificate, and all need the new CA.\n  \
            - programs in pods that read ca.crt or their token only at their start: restart them.\n\
            If a server was compromised, change all Secrets. Make a backup: earlier ones have the old keys.\n"
}

/// How a node returns that was left behind.
pub(super) fn way_back(node: &str) -> String {
    format!(
        "run `{command}`, delete the agent's enrolment.json, and start it with \
         that token.",
        command = suggest!("pontoon cluster token create --role agent --node {}", node)
    )
}

//! `cluster`: the servers themselves: how they are doing, who they are, who may join.

mod acme;
mod authorities;
mod backup;
mod certificates;
mod check;
#[cfg(not(feature = "machine"))]
mod client_alone;
mod gateway_api;
mod keys;
mod maintenance;
mod members;
mod recover;
mod setup;
mod token;
pub(crate) mod trial;

pub use authorities::ReplaceAuthoritiesArgs;
pub use recover::RecoverArgs;

use crate::{console::Console, error::CliError, exit, invocation::Invocation};
use members::Shown;
use pontoon_operations::internal::{Session, servers};

/// The verbs of `cluster`. Add one here, because programs may match [`Cluster`] whole.
#[derive(Debug, clap::Subcommand)]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
pub(crate) enum ClusterCommand {
    #[command(flatten)]
    Common(Cluster),
    Recover(RecoverArgs),
    ReplaceAuthorities(ReplaceAuthoritiesArgs),
    /// Install a signed release on all machines, in a safe order.
    Upgrade(maintenance::UpgradeArgs),
    /// Reboot machines one at a time, with spares for their pods.
    Reboot(maintenance::RebootArgs),
}

/// What there is to do with the cluster itself.
#[derive(Debug, clap::Subcommand)]
pub enum Cluster {
    /// Make this machine the first server and node of a cluster, with the package's systemd units.
    Init(setup::InitArgs),
    /// Add this machine to a cluster, with the package's systemd units.
    Join(setup::JoinArgs),
    /// Say what is wrong with the cluster, or with this machine: time, ports, kernel, disk,
    /// firewall.
    Check(check::CheckArgs),
    /// Name an ACME server, from which Ingresses and Gateways get certificates.
    Acme(Box<acme::AcmeArgs>),
    /// Show the state of the control plane.
    Status(OutputArgs),
    /// List the servers.
    Members(OutputArgs),
    /// Create, list and revoke the tokens with which servers and agents join.
    #[command(subcommand)]
    Token(token::Token),
    /// List certificate authorities and revoked certificates, and revoke one.
    #[command(subcommand)]
    Certificates(certificates::Certificates),
    /// Revoke all certificates of a node or a user, or one certificate.
    Revoke(certificates::RevokeArgs),
    /// Give a vote to a server that has none.
    Promote(IdArgs),
    /// Remove a server for good. Its id is never used again.
    Remove(RemoveArgs),
    /// Make another server the leader.
    Transfer(TransferArgs),
    /// Add the kinds of Gateway API, and the GatewayClass pontoon.
    EnableGatewayApi,
    /// Show the keys with which servers encrypt their data.
    Keys(OutputArgs),
    /// Encrypt the data of every server with a new key. Existing data is rewritten in the
    /// background.
    RotateKey(keys::RotateArgs),
    /// Sign the tokens of service accounts with a new key. Existing tokens keep working.
    RotateTokenKey {
        /// Make no key, and remove all but the newest. Their tokens stop working.
        #[arg(long)]
        retire: bool,
    },
    /// Back up the running cluster to a file, check a backup, or list those on the servers' disks.
    Backup(backup::BackupArgs),
}

/// How to print.
#[derive(Debug, clap::Args)]
pub struct OutputArgs {
    /// Output format: json.
    #[arg(short, long, value_parser = ["json"])]
    pub output: Option<String>,
}

/// A server.
#[derive(Debug, clap::Args)]
pub struct IdArgs {
    /// The server's id, as `pontoon cluster members` shows it.
    pub id: u64,
}

/// Arguments of `cluster remove`.
#[derive(Debug, clap::Args)]
pub struct RemoveArgs {
    /// The server's id, as `pontoon cluster members` shows it.
    pub id: u64,
    /// Remove it also when too few of the other servers answer. It goes as soon as they do.
    #[arg(long)]
    pub force: bool,
}

/// Arguments of `cluster transfer`.
#[derive(Debug, clap::Args)]
pub struct TransferArgs {
    /// The id of the new leader [default: the server with the longest log].
    pub id: Option<u64>,
}

impl ClusterCommand {
    pub(crate) async fn run(
        self,
        open: &dyn Fn() -> Result<Session, CliError>,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        match self {
            Self::Common(Cluster::Init(args)) => Box::pin(args.run(invocation, console)).await,
            Self::Common(Cluster::Join(args)) => Box::pin(args.run(invocation, console)).await,
            Self::Common(Cluster::Check(args)) => {
                Box::pin(args.run(open(), &invocation.surroundings, console)).await
            }
            Self::Common(Cluster::Backup(args)) if args.verify.is_some() => args.check(console),
            Self::Common(verb) => Box::pin(verb.run(&open()?, console)).await,
            Self::Upgrade(args) => Box::pin(args.run(&open()?, console)).await,
            Self::Reboot(args) => Box::pin(args.run(&open()?, console)).await,
            Self::Recover(args) => Box::pin(args.run(&open()?, console)).await,
            Self::ReplaceAuthorities(args) => Box::pin(args.run(invocation, console)).await,
        }
    }
}

impl Cluster {
    async fn run(self, session: &Session, console: &mut Console) -> Result<u8, CliError> {
        let client = &session.client;
        match self {
            Self::Init(_) | Self::Join(_) | Self::Check(_) => {
                return Err(CliError::usage("this verb needs no session"));
            }
            Self::Acme(args) => return args.run(session, console).await,
            Self::Status(args) => {
                let status = client.status().await?;
                let mut shown = Shown::of(&status);
                shown.faults = servers::faults(session).await.unwrap_or_default();
                let usage = Box::pin(pontoon_client::internal::store_usage(client)).await;
                shown.store = usage.unwrap_or_default();
                if status.leader_id != 0 {
                    shown.trial = Box::pin(trial::notice(session)).await;
                }
                match args.output {
                    Some(_) => shown.print_json(&status, console)?,
                    None => shown.print_status(&status, console)?,
                }
                return Ok(if shown.commits() {
                    exit::OK
                } else {
                    exit::ERROR
                });
            }
            Self::Members(args) => {
                let status = client.status().await?;
                let shown = Shown::of(&status);
                match args.output {
                    Some(_) => shown.print_json(&status, console)?,
                    None => shown.print_members(console)?,
                }
            }
            Self::Token(token) => return token.run(session, console).await,
            Self::Certificates(certificates) => return certificates.run(session, console).await,
            Self::Revoke(args) => return args.run(session, console).await,
            Self::Promote(args) => {
                client.promote(args.id).await?;
                console.line(&format!("member/{} votes", args.id))?;
            }
            Self::Remove(args) => {
                client.remove(args.id, args.force).await?;
                console.line(&format!("member/{} removed", args.id))?;
            }
            Self::EnableGatewayApi => return gateway_api::enable(session, console).await,
            Self::Keys(args) => return keys::show(args.output.is_some(), session, console).await,
            Self::RotateKey(args) => return keys::rotate(&args, session, console).await,
            Self::RotateTokenKey { retire } => {
                let older = client.rotate_token_key(retire).await?.saturating_sub(1);
                console.line(&format!("the newest key signs tokens; older keys: {older}"))?;
            }
            Self::Transfer(args) => {
                let answer = client.transfer(args.id.unwrap_or(0)).await?;
                console.line(&format!("member/{} leads", answer.leader_id))?;
            }
            Self::Backup(args) => return args.run(session, console).await,
        }
        Ok(exit::OK)
    }
}

//! `cluster`: the machines themselves: how they are doing, who they are, who may join.

mod acme;
mod authorities;
pub(crate) mod backup;
mod certificates;
mod check;
#[cfg(not(feature = "machine"))]
mod client_alone;
mod compat;
mod gateway_api;
mod keys;
mod machines;
mod maintenance;
mod members;
mod recover;
mod remove;
mod setup;
mod token;
pub(crate) mod trial;

pub use authorities::ReplaceAuthoritiesArgs;
pub use compat::{Cluster, IdArgs, RemoveArgs, TransferArgs};
pub use recover::RecoverArgs;

use crate::{console::Console, error::CliError, exit, invocation::Invocation};
use pontoon_operations::internal::Session;

/// The file in a server's state directory that lets it found a cluster under systemd.
#[doc(hidden)]
pub const FOUNDING_PERMIT: &str = "init";

/// The verbs of `cluster`. The hidden ones are earlier names.
#[derive(Debug, clap::Subcommand)]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
pub(crate) enum ClusterCommand {
    /// Make this machine the first server and node of a cluster, or start a restored one.
    Init(setup::InitArgs),
    /// Add this machine to a cluster, or replace a dead one.
    Join(setup::JoinArgs),
    /// Create, list and revoke the tokens with which machines join.
    #[command(subcommand)]
    Token(token::Token),
    /// Show the servers, and whether they have a quorum.
    Status(OutputArgs),
    Remove(remove::RemoveOptions),
    /// Install a signed release on all machines, in a safe order.
    Upgrade(maintenance::UpgradeArgs),
    /// Reboot machines one at a time, with spares for their pods.
    Reboot(maintenance::RebootArgs),
    /// Check a machine's time, ports, kernel, disk and firewall, or the cluster's set-up.
    Check(check::CheckArgs),
    /// Name an ACME server, from which Ingresses and Gateways get certificates.
    Acme(Box<acme::AcmeArgs>),
    /// Add the kinds of Gateway API, and the GatewayClass pontoon.
    EnableGatewayApi,
    /// List certificate authorities and revoked certificates.
    #[command(subcommand)]
    Certificates(certificates::Certificates),
    /// Revoke all certificates of a node or a user, or one certificate.
    Revoke(certificates::RevokeOneArgs),
    /// Replace the key of stored data, the key of tokens, or the certificate authorities.
    #[command(subcommand)]
    Rotate(Rotate),
    /// Show the keys with which servers encrypt their data.
    Keys(OutputArgs),
    /// Make another server the leader.
    Transfer {
        /// The new leader's name or id [default: the server with the longest log].
        machine: Option<String>,
    },
    /// Give a vote to a server that has none.
    Promote {
        /// The server's name or id.
        machine: String,
    },
    Recover(RecoverArgs),
    /// List the servers.
    #[command(hide = true)]
    Members(OutputArgs),
    #[command(hide = true)]
    RotateKey(keys::RotateArgs),
    #[command(hide = true)]
    RotateTokenKey(keys::RotateTokenArgs),
    #[command(hide = true)]
    ReplaceAuthorities(ReplaceAuthoritiesArgs),
    #[command(hide = true)]
    Backup(backup::BackupArgs),
}

/// What `cluster rotate` replaces.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Rotate {
    DataKey(keys::RotateArgs),
    TokenKey(keys::RotateTokenArgs),
    Authorities(ReplaceAuthoritiesArgs),
}

/// How to print.
#[derive(Debug, clap::Args)]
pub struct OutputArgs {
    /// Output format: json.
    #[arg(short, long, value_parser = ["json"])]
    pub output: Option<String>,
}

impl ClusterCommand {
    pub(crate) async fn run(
        self,
        open: &dyn Fn() -> Result<Session, CliError>,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        match self {
            Self::Init(args) => Box::pin(args.run(invocation, console)).await,
            Self::Join(args) => Box::pin(args.run(invocation, console)).await,
            Self::Token(args) => Box::pin(args.run(&open()?, console)).await,
            Self::Status(args) => Box::pin(members::status(&args, &open()?, console)).await,
            Self::Members(args) => Box::pin(members::list(&args, &open()?, console)).await,
            Self::Remove(args) => Box::pin(args.run(&open()?, console)).await,
            Self::Upgrade(args) => Box::pin(args.run(&open()?, console)).await,
            Self::Reboot(args) => Box::pin(args.run(&open()?, console)).await,
            Self::Check(args) => {
                Box::pin(args.run(open(), &invocation.surroundings, console)).await
            }
            Self::Acme(args) => Box::pin(args.run(&open()?, console)).await,
            Self::EnableGatewayApi => Box::pin(gateway_api::enable(&open()?, console)).await,
            Self::Certificates(args) => Box::pin(args.run(&open()?, console)).await,
            Self::Revoke(args) => Box::pin(args.run(&open()?, console)).await,
            Self::Rotate(Rotate::DataKey(args)) | Self::RotateKey(args) => {
                Box::pin(keys::rotate(&args, &open()?, console)).await
            }
            Self::Rotate(Rotate::TokenKey(args)) | Self::RotateTokenKey(args) => {
                Box::pin(args.run(&open()?, console)).await
            }
            Self::Rotate(Rotate::Authorities(args)) | Self::ReplaceAuthorities(args) => {
                Box::pin(args.run(invocation, console)).await
            }
            Self::Keys(args) => {
                Box::pin(keys::show(args.output.is_some(), &open()?, console)).await
            }
            Self::Transfer { machine } => {
                Box::pin(machines::transfer(machine.as_deref(), &open()?, console)).await?;
                Ok(exit::OK)
            }
            Self::Promote { machine } => {
                Box::pin(machines::promote(&machine, &open()?, console)).await?;
                Ok(exit::OK)
            }
            Self::Recover(args) => Box::pin(args.run(&open()?, console)).await,
            Self::Backup(args) if args.verify.is_some() => args.check(console),
            Self::Backup(args) => Box::pin(args.run(&open()?, console)).await,
        }
    }
}

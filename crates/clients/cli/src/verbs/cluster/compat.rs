//! The closed list of `cluster` verbs, which released programs match.

use super::{
    ClusterCommand, OutputArgs, acme, backup, certificates, check, keys, remove, setup, token,
};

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

impl From<Cluster> for ClusterCommand {
    fn from(verb: Cluster) -> Self {
        match verb {
            Cluster::Init(args) => Self::Init(args),
            Cluster::Join(args) => Self::Join(args),
            Cluster::Check(args) => Self::Check(args),
            Cluster::Acme(args) => Self::Acme(args),
            Cluster::Status(args) => Self::Status(args),
            Cluster::Members(args) => Self::Members(args),
            Cluster::Token(args) => Self::Token(args),
            Cluster::Certificates(args) => Self::Certificates(args),
            Cluster::Revoke(args) => Self::Revoke(certificates::RevokeOneArgs {
                serial: Some(args.target),
                filename: None,
                reason: args.reason,
                output: args.output,
            }),
            Cluster::Promote(args) => Self::Promote {
                machine: args.id.to_string(),
            },
            Cluster::Remove(args) => Self::Remove(remove::RemoveOptions {
                machine: args.id.to_string(),
                move_volumes: false,
                delete_emptydir_data: false,
                force: args.force,
                yes: false,
            }),
            Cluster::Transfer(args) => Self::Transfer {
                machine: args.id.filter(|id| *id != 0).map(|id| id.to_string()),
            },
            Cluster::EnableGatewayApi => Self::EnableGatewayApi,
            Cluster::Keys(args) => Self::Keys(args),
            Cluster::RotateKey(args) => Self::RotateKey(args),
            Cluster::RotateTokenKey { retire } => {
                Self::RotateTokenKey(keys::RotateTokenArgs { retire })
            }
            Cluster::Backup(args) => Self::Backup(args),
        }
    }
}

//! `cluster init` and `cluster join`: check this machine, write the settings of the package's
//! systemd units, start them and wait. Both can be run again after a failure.

#[cfg(feature = "machine")]
mod naming;
#[cfg(feature = "machine")]
mod progress;
#[cfg(feature = "machine")]
mod state_directory;
mod units;

use super::acme::FirstAuthority;
use super::check::server_url;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// Arguments of `cluster init`.
#[derive(Debug, clap::Args)]
pub struct InitArgs {
    #[command(flatten)]
    machine: MachineArgs,
    #[command(flatten)]
    authority: FirstAuthority,
}

#[derive(Debug, clap::Args)]
struct MachineArgs {
    /// Run only a server here, and no pods.
    #[arg(long)]
    no_node: bool,
    /// The address at which other machines reach this server [default: --node-ip, or what the routes choose].
    #[arg(long, value_name = "HOST[:PORT]", value_parser = host_and_port)]
    advertise: Option<String>,
    /// The address of this machine at which other nodes reach it [default: the one on the way to the server].
    #[arg(long, value_name = "IP", conflicts_with = "no_node")]
    node_ip: Option<IpAddr>,
    /// Do not run `pontoon cluster check` first.
    #[arg(long)]
    skip_checks: bool,
    /// Where the units have etc/ and var/.
    #[arg(long, value_name = "DIR", default_value = "/", hide = true)]
    root: PathBuf,
}

/// Arguments of `cluster join`.
#[derive(Debug, clap::Args)]
pub struct JoinArgs {
    /// A server of the cluster, as https://HOST:PORT.
    #[arg(value_parser = server_url)]
    url: reqwest::Url,
    /// From `pontoon cluster token create`. With a server's token the machine is a server and a node.
    #[arg(env = "PONTOON_TOKEN", hide_env_values = true)]
    token: String,
    #[command(flatten)]
    machine: MachineArgs,
}

/// Reads `HOST`, `HOST:PORT`, `[V6]` or `[V6]:PORT`.
fn host_and_port(text: &str) -> Result<String, &'static str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-.:[]".contains(c);
    let url = reqwest::Url::parse(&format!("https://{text}")).ok();
    let host = url.as_ref().and_then(|url| url.host_str());
    let is_wildcard = |host| {
        format!("{host}:1")
            .parse()
            .is_ok_and(|at: SocketAddr| at.ip().is_unspecified())
    };
    match host {
        Some(host) if text.chars().all(is_plain) && !is_wildcard(host) => Ok(text.to_owned()),
        _ => Err("use HOST or HOST:PORT, such as 10.0.0.1"),
    }
}

//! The settings of `dev`, `server` and `agent`, checked. `table.rs` lists them, and `values.rs` finds
//! the text of each.

mod access;
mod address;
mod console;
mod file;
mod node_timing;
pub(crate) mod settings;
pub(crate) mod table;
mod values;

use crate::limits::{HISTORY_SECONDS, LEAST_STORE_QUOTA_BYTES, SNAPSHOT_ENTRIES};
use address::host_and_port;
use clap::ArgMatches;
use ipnet::Ipv4Net;
use pontoon_api::quantity::Quantity;
use pontoon_identity::enrolment::Enrolment;
use pontoon_identity::{KeySource, Wrapping};
use pontoon_telemetry::log::Format;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) use settings::Role;
pub(crate) use values::{Source, Values};

/// A setting that cannot be used: which, where it came from, and what would do.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("configuration file {path}: {why}")]
    File {
        /// Which file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// A value does not fit its setting.
    #[error("{name} (from {from}): {value:?} {why}")]
    Value {
        /// The setting.
        name: &'static str,
        /// Where the value came from.
        from: Source,
        /// The value.
        value: String,
        /// What would do.
        why: String,
    },
}

/// The settings of a command, with their sources.
#[derive(Debug, Clone)]
pub struct Config {
    pub(crate) values: Values,
    /// What only a node needs.
    pub(crate) node: Box<crate::agent::Options>,
    pub(crate) console: console::Console,
    /// The directory of manifests that are kept applied.
    pub(crate) manifests_dir: Option<PathBuf>,
    /// Where everything is kept.
    pub data_dir: PathBuf,
    /// Where the API is served.
    pub listen: SocketAddr,
    /// Where other servers are answered.
    pub peer_listen: SocketAddr,
    /// Where clients reach the API: host, and port if it is another.
    pub advertise: Option<(String, Option<u16>)>,
    /// The address that one of the servers holds at a time.
    pub shared_address: Option<IpAddr>,
    /// More names and addresses for the API's certificate.
    pub tls_san: Vec<String>,
    /// The address at which other servers reach this server: host, and port if it is another.
    pub peer_advertise: Option<(String, Option<u16>)>,
    /// A server of the cluster to join.
    pub join: Option<String>,
    /// What to join with.
    pub token: Option<String>,
    /// Log entries between two snapshots.
    pub snapshot_entries: u64,
    /// How long old revisions are kept.
    pub history: Duration,
    /// This server's capacity in bytes, in place of the default. Zero for no limit.
    pub(crate) store_quota: Option<u64>,
    /// How long the leader waits for silent nodes.
    pub node_timing: pontoon_controllers::node_health::Timing,
    /// What the keyring is wrapped with.
    pub wrapping: Wrapping,
    /// Sign-in and the audit log.
    pub access: access::Access,
    /// Whether a server whose log or state is damaged has itself replaced.
    pub repair: bool,
    /// Whether the cluster may write forms of data that the version before cannot read.
    pub new_formats: bool,
    /// That of the machine's updater.
    pub(crate) updater_dir: Option<PathBuf>,
    /// The node's name.
    pub node_name: String,
    /// The address at which other nodes reach this one.
    pub node_ip: Option<IpAddr>,
    /// The domain of services' names.
    pub cluster_domain: String,
    /// Addresses of services.
    pub service_cidr: String,
    /// Addresses of pods.
    pub pod_cidr: String,
    /// How logs look.
    pub log_format: Format,
    /// What is logged.
    pub log_filter: Option<String>,
    /// Where traces go.
    pub otlp_endpoint: Option<String>,
}

impl Config {
    /// Reads the settings of a command from its flags, `environment` and the file they name.
    /// Without a `role`, those of all commands are read.
    ///
    /// # Errors
    /// [`ConfigError`] names the setting and where its value came from.
    pub(crate) fn read(
        role: Option<Role>,
        matches: &ArgMatches,
        environment: impl Fn(&str) -> Option<String>,
        default_data_dir: &Path,
    ) -> Result<Self, ConfigError> {
        let values = Values::read(role, matches, environment, default_data_dir)?;
        let given = |name: &'static str| values.given(name);
        let wrong = |name: &'static str, why: &str| values.wrong(name, why);
        let address = |name: &'static str| {
            let parsed = values.text(name).parse::<SocketAddr>();
            parsed.map_err(|_| wrong(name, "is not ADDRESS:PORT, such as 127.0.0.1:6443"))
        };
        let reached = |text: &str| {
            host_and_port(text).ok_or("write HOST or HOST:PORT, such as 10.0.0.1:6443")
        };
        let network = |name: &'static str| {
            let text = given(name).filter(|text| ipv4_network(text).is_some());
            text.ok_or_else(|| wrong(name, "is not an IPv4 network, such as 10.96.0.0/16"))
        };
        let listen = address("listen")?;
        Ok(Self {
            node: Box::new(crate::agent::Options::read(&values)?),
            console: console::Console::read(&values)?,
            manifests_dir: given("manifests-dir").map(PathBuf::from),
            data_dir: values.text("data-dir").into(),
            listen,
            peer_listen: match values.text("peer-listen") {
                "" => next_port(listen),
                _ => address("peer-listen")?,
            },
            advertise: values.parsed("advertise", reached)?,
            shared_address: values.parsed("shared-address", unicast)?,
            tls_san: values.list("tls-san", server_name)?,
            peer_advertise: values.parsed("peer-advertise", reached)?,
            join: values.parsed("join", server_url)?,
            token: given("token"),
            snapshot_entries: values.number("snapshot-entries", SNAPSHOT_ENTRIES)?,
            history: values.duration("history-seconds", HISTORY_SECONDS, "")?,
            store_quota: values.parsed("store-quota", store_quota)?,
            node_timing: node_timing::read(&values)?,
            wrapping: wrapping(&values)?,
            access: access::Access::read(&values)?,
            repair: values.is("repair", "auto", "off")?,
            new_formats: values.is("new-formats", "auto", "off")?,
            updater_dir: updater_dir(&values),
            node_name: node_name(role, &values)?,
            node_ip: values.parsed("node-ip", str::parse::<IpAddr>)?,
            cluster_domain: values.text("cluster-domain").to_owned(),
            service_cidr: network("service-cidr")?,
            pod_cidr: network("pod-cidr")?,
            log_format: match values.text("log-format") {
                "auto" => Format::Auto,
                "human" => Format::Human,
                "json" => Format::Json,
                _ => return Err(wrong("log-format", "is not auto, human or json")),
            },
            log_filter: given("log-filter"),
            otlp_endpoint: given("otlp-endpoint"),
            values,
        })
    }

    /// Takes on what the cluster is set to. A setting that somebody gave must agree.
    ///
    /// # Errors
    /// [`ConfigError`] names the setting that does not.
    pub fn adopt(
        &mut self,
        service_cidr: &str,
        pod_cidr: &str,
        cluster_domain: &str,
    ) -> Result<(), ConfigError> {
        for (name, of_cluster, mine) in [
            ("service-cidr", service_cidr, &mut self.service_cidr),
            ("pod-cidr", pod_cidr, &mut self.pod_cidr),
            ("cluster-domain", cluster_domain, &mut self.cluster_domain),
        ] {
            if *self.values.source(name) != Source::Default && self.values.text(name) != of_cluster
            {
                let why = format!(
                    "differs from the cluster's setting, which is {of_cluster}: leave it out"
                );
                return Err(self.values.wrong(name, &why));
            }
            of_cluster.clone_into(mine);
        }
        Ok(())
    }
}

/// What the keyring is wrapped with: each key comes from one place.
fn wrapping(values: &Values) -> Result<Wrapping, ConfigError> {
    let given = |name: &str| values.given(name);
    let source = |file: &'static str, command: &'static str| match (given(file), given(command)) {
        (Some(_), Some(_)) => Err(values.wrong(
            command,
            &format!("and {file} are two sources of one key: give one of them"),
        )),
        (Some(path), None) => Ok(Some(KeySource::File(path.into()))),
        (None, command) => Ok(command.map(KeySource::Command)),
    };
    let key = source("encryption-key-file", "encryption-key-command")?;
    let old_name = "encryption-old-key-file";
    let old_key = source(old_name, "encryption-old-key-command")?;
    if key.is_none() && old_key.is_some() {
        return Err(values.wrong(
            old_name,
            "needs the new key too: set encryption-key-file or encryption-key-command",
        ));
    }
    Ok(Wrapping { key, old_key })
}

/// `pontoon dev` has none, so it never reboots its machine.
pub(crate) fn updater_dir(values: &Values) -> Option<PathBuf> {
    values
        .given("updater-dir")
        .filter(|_| values.has("updater-dir"))
        .map(PathBuf::from)
}

impl Config {
    /// Whether `node-name` was set, and is not only the name of the host.
    pub(crate) fn has_own_name(&self) -> bool {
        *self.values.source("node-name") != Source::Default
    }
}

/// The name of the node that has used a data directory. The agent reports a damaged file.
fn stored_node_name(role: Role, data_dir: &Path) -> Option<String> {
    match role {
        Role::Agent => Some(Enrolment::read(data_dir).ok()??.node().as_str().to_owned()),
        Role::Dev => crate::dev::node_name(data_dir),
        Role::Server => None,
    }
}

/// Without the setting, a node keeps its name when the host gets another.
fn node_name(role: Option<Role>, values: &Values) -> Result<String, ConfigError> {
    let fine = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.';
    let why = "is not a DNS name of lower case letters, digits, '-' and '.'";
    let role = role.filter(|_| *values.source("node-name") == Source::Default);
    let stored = role.and_then(|it| stored_node_name(it, Path::new(values.text("data-dir"))));
    let name = stored.or_else(|| values.given("node-name"));
    name.filter(|name| name.len() <= 253 && name.chars().all(fine))
        // A server needs the host's name only for its certificate, so any host name lets it start.
        .or_else(|| (role == Some(Role::Server)).then(|| "localhost".to_owned()))
        .ok_or_else(|| values.wrong("node-name", why))
}

fn server_name(text: &str) -> Result<String, &'static str> {
    let name = pontoon_identity::ServerNames::takes(text).then(|| text.to_owned());
    name.ok_or("an entry is neither a DNS name nor an IP address: separate the entries with commas, without ports")
}

fn server_url(text: &str) -> Result<String, &'static str> {
    let url = text.starts_with("https://").then(|| text.to_owned());
    url.ok_or("use https://HOST:PORT")
}

fn unicast(text: &str) -> Result<IpAddr, &'static str> {
    let address = text.parse::<IpAddr>().ok();
    address
        .filter(|ip| pontoon_api::pool::is_unicast(&(*ip..=*ip)))
        .ok_or("it is not an IP address of a network, without a port, such as 10.0.0.100")
}

pub(crate) fn size(text: &str) -> Result<u64, &'static str> {
    // `1000m` is one byte, and nobody means that.
    let amount = text
        .parse::<Quantity>()
        .ok()
        .filter(|_| !text.ends_with('m'));
    amount
        .and_then(|amount| u64::try_from(amount.units()).ok())
        .ok_or("write a size such as 512Mi or 2Gi, or 0")
}

fn store_quota(text: &str) -> Result<u64, &'static str> {
    match size(text)? {
        1..LEAST_STORE_QUOTA_BYTES => Err("write at least 1Mi, or 0 for no limit"),
        bytes => Ok(bytes),
    }
}

/// The address with the next port; any free one where that is asked for.
const fn next_port(address: SocketAddr) -> SocketAddr {
    let mut next = address;
    next.set_port(match address.port() {
        0 => 0,
        port => port.wrapping_add(1),
    });
    next
}

/// The network that `text` names, such as `10.96.0.0/16`, without host bits. One of fewer than four
/// addresses is refused: it has no room for anybody.
pub(crate) fn ipv4_network(text: &str) -> Option<Ipv4Net> {
    let network: Ipv4Net = text.parse().ok()?;
    (network.prefix_len() <= 30).then(|| network.trunc())
}

#[cfg(test)]
pub(crate) mod tests;

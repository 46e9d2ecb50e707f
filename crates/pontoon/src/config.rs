//! Settings: each value, checked, and where it came from. A flag wins over the environment, which
//! wins over the file, which wins over the default.

mod access;
mod address;
mod node_timing;
pub mod settings;

use crate::limits::{HISTORY_SECONDS, SNAPSHOT_ENTRIES};
use address::host_and_port;
use clap::ArgMatches;
use ipnet::Ipv4Net;
use pontoon_identity::{KeySource, Wrapping};
use serde_json::{Map, Value};
use settings::{NODE_IP, SECRET, SETTINGS, Setting, variable};
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where a value came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// Given on the command line.
    Flag,
    /// Given in this environment variable.
    Environment(String),
    /// Given in this file.
    File(PathBuf),
    /// Nobody gave it.
    Default,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag => f.write_str("flag"),
            Self::Environment(name) => write!(f, "environment {name}"),
            Self::File(path) => write!(f, "file {}", path.display()),
            Self::Default => f.write_str("default"),
        }
    }
}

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

/// The settings of a server, with their sources.
#[derive(Debug, Clone)]
pub struct Config {
    values: BTreeMap<&'static str, (String, Source)>,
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
    /// The node's name.
    pub node_name: String,
    /// The address at which other nodes reach this one.
    pub node_ip: Option<Ipv4Addr>,
    /// The domain of services' names.
    pub cluster_domain: String,
    /// Addresses of services.
    pub service_cidr: String,
    /// Addresses of pods.
    pub pod_cidr: String,
    /// How logs look.
    pub log_format: pontoon_telemetry::log::Format,
    /// What is logged.
    pub log_filter: Option<String>,
    /// Where traces go.
    pub otlp_endpoint: Option<String>,
}

impl Config {
    /// Reads the settings of a command from its flags, `environment` and the file they name.
    ///
    /// # Errors
    /// [`ConfigError`] names the setting and where its value came from.
    pub fn read(
        matches: &ArgMatches,
        environment: impl Fn(&str) -> Option<String>,
        default_data_dir: &Path,
    ) -> Result<Self, ConfigError> {
        // A command has not the flags of every setting.
        let flag = |name: &str| matches.try_get_one::<String>(name).ok().flatten();
        let file = flag("config")
            .cloned()
            .or_else(|| environment("PONTOON_CONFIG"));
        let (path, from_file) = match file {
            Some(path) => (PathBuf::from(&path), read_file(Path::new(&path))?),
            None => (PathBuf::new(), Map::new()),
        };
        let mut values = BTreeMap::new();
        for setting in SETTINGS {
            let found = if let Some(value) = flag(setting.name) {
                (value.clone(), Source::Flag)
            } else if let Some(value) =
                environment(&variable(setting.name)).filter(|value| !value.is_empty())
            {
                (value, Source::Environment(variable(setting.name)))
            } else if let Some(value) = from_file.get(setting.name).filter(|value| !value.is_null())
            {
                (text(value), Source::File(path.clone()))
            } else {
                (default_of(setting, default_data_dir), Source::Default)
            };
            values.insert(setting.name, found);
        }
        Self::typed(values)
    }

    fn typed(values: BTreeMap<&'static str, (String, Source)>) -> Result<Self, ConfigError> {
        let text = |name: &'static str| values[name].0.clone();
        let given = |name: &'static str| Some(text(name)).filter(|value| !value.is_empty());
        let wrong = |name: &'static str, why: &str| {
            let (value, from) = values[name].clone();
            ConfigError::Value {
                name,
                from,
                value,
                why: why.to_owned(),
            }
        };
        let listen: SocketAddr = text("listen")
            .parse()
            .map_err(|_| wrong("listen", "is not ADDRESS:PORT, such as 127.0.0.1:6443"))?;
        let peer_listen = match given("peer-listen") {
            None => next_port(listen),
            Some(address) => address
                .parse()
                .map_err(|_| wrong("peer-listen", "is not ADDRESS:PORT, such as 10.0.0.1:6444"))?,
        };
        let reached = |name: &'static str| match given(name) {
            None => Ok(None),
            Some(address) => host_and_port(&address)
                .map(Some)
                .ok_or_else(|| wrong(name, "is not HOST or HOST:PORT, such as 10.0.0.1:6443")),
        };
        let mut tls_san = Vec::new();
        let listed = text("tls-san");
        for name in listed
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
        {
            if !pontoon_identity::ServerNames::takes(name) {
                return Err(wrong(
                    "tls-san",
                    "has an entry that is neither a DNS name nor an IP address: separate the entries with commas, without ports",
                ));
            }
            tls_san.push(name.to_owned());
        }
        let shared_address = given("shared-address").map(|text| {
            let address = text
                .parse::<IpAddr>()
                .ok()
                .filter(|ip| pontoon_api::pool::is_unicast(&(*ip..=*ip)));
            address.ok_or_else(|| {
                wrong(
                    "shared-address",
                    "is not an IP address of a network, without a port, such as 10.0.0.100",
                )
            })
        });
        let join = given("join");
        if join
            .as_ref()
            .is_some_and(|url| !url.starts_with("https://"))
        {
            return Err(wrong("join", "is not a server: use https://HOST:PORT"));
        }
        let log_format = match text("log-format").as_str() {
            "auto" => pontoon_telemetry::log::Format::Auto,
            "human" => pontoon_telemetry::log::Format::Human,
            "json" => pontoon_telemetry::log::Format::Json,
            _ => return Err(wrong("log-format", "is not auto, human or json")),
        };
        let is_auto = |name: &'static str| match text(name).as_str() {
            "auto" => Ok(true),
            "off" => Ok(false),
            _ => Err(wrong(name, "is neither auto nor off")),
        };
        for name in ["service-cidr", "pod-cidr"] {
            if ipv4_network(&text(name)).is_none() {
                return Err(wrong(name, "is not an IPv4 network, such as 10.96.0.0/16"));
            }
        }
        let snapshot_entries = text("snapshot-entries")
            .parse()
            .ok()
            .filter(|entries| SNAPSHOT_ENTRIES.contains(entries))
            .ok_or_else(|| wrong("snapshot-entries", "is not a number from 100 to 10000000"))?;
        let history_seconds = text("history-seconds")
            .parse()
            .ok()
            .filter(|seconds| HISTORY_SECONDS.contains(seconds))
            .ok_or_else(|| wrong("history-seconds", "is not a number from 10 to 604800"))?;
        let node_name = text("node-name");
        let fine = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.';
        if node_name.is_empty() || node_name.len() > 253 || !node_name.chars().all(fine) {
            return Err(wrong(
                "node-name",
                "is not a DNS name of lower case letters, digits, '-' and '.'",
            ));
        }
        let node_ip = given(NODE_IP).map(|text| text.parse()).transpose();
        Ok(Self {
            data_dir: PathBuf::from(text("data-dir")),
            listen,
            peer_listen,
            advertise: reached("advertise")?,
            shared_address: shared_address.transpose()?,
            tls_san,
            peer_advertise: reached("peer-advertise")?,
            join,
            token: given(SECRET),
            snapshot_entries,
            history: Duration::from_secs(history_seconds),
            node_timing: node_timing::read(text, wrong)?,
            wrapping: wrapping(given, wrong)?,
            access: access::Access::read(given, wrong)?,
            repair: is_auto("repair")?,
            new_formats: is_auto("new-formats")?,
            node_name,
            node_ip: node_ip
                .map_err(|_| wrong(NODE_IP, "is not an IPv4 address, such as 10.0.0.2"))?,
            cluster_domain: text("cluster-domain"),
            service_cidr: text("service-cidr"),
            pod_cidr: text("pod-cidr"),
            log_format,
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
            let (value, from) = self.values[name].clone();
            if from != Source::Default && value != of_cluster {
                return Err(ConfigError::Value {
                    name,
                    from,
                    value,
                    why: format!(
                        "differs from the cluster's setting, which is {of_cluster}: leave it out"
                    ),
                });
            }
            of_cluster.clone_into(mine);
        }
        Ok(())
    }

    /// Every setting, its value and where it came from, a line each.
    pub fn show(&self) -> String {
        let width = SETTINGS
            .iter()
            .map(|setting| setting.name.len())
            .max()
            .unwrap_or(0);
        let line = |setting: &Setting| {
            let (value, source) = &self.values[setting.name];
            let value = match value.as_str() {
                "" => "(unset)",
                _ if setting.name == SECRET => "(not shown)",
                value => value,
            };
            format!("{:width$}  {value}  ({source})\n", setting.name)
        };
        SETTINGS.iter().map(line).collect()
    }
}

/// What the keyring is wrapped with: each key comes from one place.
fn wrapping(
    given: impl Fn(&'static str) -> Option<String>,
    wrong: impl Fn(&'static str, &str) -> ConfigError,
) -> Result<Wrapping, ConfigError> {
    let source = |file: &'static str, command: &'static str| match (given(file), given(command)) {
        (Some(_), Some(_)) => Err(wrong(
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
        return Err(wrong(
            old_name,
            "needs the new key too: set encryption-key-file or encryption-key-command",
        ));
    }
    Ok(Wrapping { key, old_key })
}

fn default_of(setting: &Setting, default_data_dir: &Path) -> String {
    match setting.name {
        "data-dir" => default_data_dir.display().to_string(),
        "node-name" => nix::unistd::gethostname().map_or_else(
            |_| "node".into(),
            |name| name.to_string_lossy().to_lowercase(),
        ),
        _ => setting.default.to_owned(),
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

fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(several) => several.iter().map(text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// The network that `text` names, such as `10.96.0.0/16`, without host bits. One of fewer than four
/// addresses is refused: it has no room for anybody.
pub(crate) fn ipv4_network(text: &str) -> Option<Ipv4Net> {
    let network: Ipv4Net = text.parse().ok()?;
    (network.prefix_len() <= 30).then(|| network.trunc())
}

fn read_file(path: &Path) -> Result<Map<String, Value>, ConfigError> {
    let wrong = |why: String| ConfigError::File {
        path: path.to_owned(),
        why,
    };
    let bytes = std::fs::read(path).map_err(|error| wrong(error.to_string()))?;
    let text = pontoon_api::text::read(&bytes).map_err(|error| wrong(error.to_string()))?;
    let document =
        pontoon_api::decode::yaml(text.as_bytes()).map_err(|error| wrong(error.to_string()))?;
    if let Some(twice) = document.duplicates.first() {
        return Err(wrong(format!("{twice} is given twice")));
    }
    let Value::Object(settings) = document.value else {
        return Err(wrong(match document.value.is_null() {
            true => "is not a map of settings: it is empty. For the defaults, write {}".into(),
            false => "is not a map of settings: write lines such as `data-dir: /data`".into(),
        }));
    };
    if let Some(unknown) = settings
        .keys()
        .find(|name| !SETTINGS.iter().any(|setting| setting.name == *name))
    {
        let known: Vec<&str> = SETTINGS.iter().map(|setting| setting.name).collect();
        return Err(wrong(format!(
            "no setting is named {unknown:?}; there are {}",
            known.join(", ")
        )));
    }
    Ok(settings)
}

#[cfg(test)]
mod tests;

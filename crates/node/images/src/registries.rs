//! The settings of registries, in the format of containerd's `hosts.toml` (its document
//! `hosts.md`).
//!
//! They lie in `DIR/HOST/hosts.toml`, `DIR/HOST:PORT/hosts.toml`, `DIR/HOST_PORT_/hosts.toml`, or
//! for all others in `DIR/_default/hosts.toml`. They are read for each pull.
//!
//! Unlike in containerd, a file with a mistake stops the pull instead of being left out.

use pontoon_types::internal::duration::{GO_UNITS, parse_go};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use toml::{Table, Value};

use crate::limits::CONNECT_TIME;

/// What is wrong in a `hosts.toml`.
#[derive(Debug, thiserror::Error)]
enum HostsError {
    #[error(transparent)]
    Syntax(#[from] toml::de::Error),
    #[error("{}", .0.to_string().trim().replace('\n', " "))]
    Field(toml::de::Error),
    #[error("\"server\" must be a text")]
    ServerType,
    #[error("\"host\" must be written as [host.\"https://...\"]")]
    HostType,
    #[error("host.{address:?}: {error}")]
    Host { address: String, error: Box<Self> },
    #[error("server {address:?}: {error}")]
    Server { address: String, error: Box<Self> },
    #[error("the address must begin with https://, not {scheme}://")]
    Scheme { scheme: String },
    #[error("the address must be https://HOST:PORT, perhaps with a path")]
    Address,
    #[error("dial_timeout: {text:?} is not a duration such as \"5s\" or \"500ms\"")]
    DialTimeout { text: String },
    #[error("header.{name}: it must be a text or a list of texts")]
    Header { name: String },
}

/// Where an image can be asked for: the registry itself or a mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The address of its API, without a slash at the end: `https://registry-1.docker.io/v2`.
    pub base: String,
    /// `None` for the registry itself, else the host of the mirror with its port.
    pub mirror: Option<String>,
    /// Whether it may say which image a tag means.
    pub resolves: bool,
    /// Whether it has blobs.
    pub pulls: bool,
    /// Files with further authorities.
    pub authorities: Vec<PathBuf>,
    /// Files with certificates of this node and their keys; without a key, it is in the same file.
    pub certificates: Vec<(PathBuf, Option<PathBuf>)>,
    /// Its certificate may be anybody's.
    pub skip_verify: bool,
    /// Sent with each request.
    pub headers: Vec<(String, String)>,
    /// How long it may take to accept a connection.
    pub connect_time: Duration,
}

/// The settings of a registry are wrong.
#[derive(Debug, thiserror::Error)]
#[error("{}: {message}", file.display())]
pub struct BadSettings {
    /// Where.
    pub file: PathBuf,
    /// Which field, and what would be right.
    pub message: String,
}

/// What can be said of each host.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Fields {
    capabilities: Option<Vec<Capability>>,
    ca: Many<PathBuf>,
    client: Many<Certificate>,
    skip_verify: bool,
    header: Table,
    override_path: bool,
    dial_timeout: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Capability {
    Pull,
    Resolve,
    Push,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "expected a text or a list")]
enum Many<T> {
    One(T),
    Several(Vec<T>),
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "expected a file or [certificate, key]")]
enum Certificate {
    Joined(PathBuf),
    Pair([PathBuf; 2]),
}

impl<T> Default for Many<T> {
    fn default() -> Self {
        Self::Several(Vec::new())
    }
}

impl<T> Many<T> {
    fn all(self) -> Vec<T> {
        match self {
            Self::One(one) => vec![one],
            Self::Several(several) => several,
        }
    }
}

/// Where the images of a registry can be asked for, in the order to try.
///
/// # Errors
/// [`BadSettings`].
pub fn endpoints(directory: &Path, registry: &str) -> Result<Vec<Endpoint>, BadSettings> {
    for base in places(directory, registry) {
        let file: PathBuf = base.join("hosts.toml");
        match fs::read_to_string(&file) {
            Ok(text) => {
                let read = parse(&text, registry, &base);
                return read.map_err(|error| BadSettings {
                    file,
                    message: error.to_string(),
                });
            }
            Err(error) if is_absent(&error) => {}
            Err(error) => {
                let message = format!("it cannot be read: {error}");
                return Err(BadSettings { file, message });
            }
        }
    }
    let usual = endpoint(&own_address(registry), Fields::default(), Path::new(""));
    let mut usual = usual.map_err(|error| BadSettings {
        file: directory.to_owned(),
        message: error.to_string(),
    })?;
    usual.mirror = None;
    Ok(vec![usual])
}

/// Whether a file says how to reach a registry.
pub(crate) fn has_settings(directory: &Path, registry: &str) -> bool {
    let places = places(directory, registry);
    places.iter().any(|it| it.join("hosts.toml").exists())
}

/// The directories that may have the settings of a registry. The first counts.
fn places(directory: &Path, registry: &str) -> [PathBuf; 3] {
    let underscored = match registry.rsplit_once(':') {
        Some((host, port)) => format!("{host}_{port}_"),
        None => registry.to_owned(),
    };
    [underscored.as_str(), registry, "_default"].map(|name| directory.join(name))
}

fn is_absent(error: &io::Error) -> bool {
    let kinds = [io::ErrorKind::NotFound, io::ErrorKind::NotADirectory];
    kinds.contains(&error.kind())
}

/// Where a registry is when no file says so. Docker's has its API elsewhere.
fn own_address(registry: &str) -> String {
    match registry {
        "docker.io" => "https://registry-1.docker.io".to_owned(),
        other => format!("https://{other}"),
    }
}

/// The mirrors of a file in their order, then the registry itself. `base` is where its paths begin.
fn parse(text: &str, registry: &str, base: &Path) -> Result<Vec<Endpoint>, HostsError> {
    let mut file: Table = text.parse()?;
    let server: Option<String> = match file.remove("server") {
        None => None,
        Some(Value::String(server)) => Some(server).filter(|text| !text.is_empty()),
        Some(_) => return Err(HostsError::ServerType),
    };
    let hosts: Table = match file.remove("host") {
        None => Table::new(),
        Some(Value::Table(hosts)) => hosts,
        Some(_) => return Err(HostsError::HostType),
    };
    let mut endpoints: Vec<Endpoint> = Vec::new();
    for (address, fields) in hosts {
        let place = |error| HostsError::Host {
            address: address.clone(),
            error: Box::new(error),
        };
        let fields: Fields = fields_of(fields).map_err(place)?;
        endpoints.push(endpoint(&address, fields, base).map_err(place)?);
    }
    let address: String = server.unwrap_or_else(|| own_address(registry));
    let own = endpoint(&address, fields_of(Value::Table(file))?, base);
    let mut own = own.map_err(|error| HostsError::Server {
        address,
        error: Box::new(error),
    })?;
    own.mirror = None;
    endpoints.push(own);
    Ok(endpoints)
}

fn fields_of<T: DeserializeOwned>(value: Value) -> Result<T, HostsError> {
    value.try_into().map_err(HostsError::Field)
}

fn endpoint(address: &str, fields: Fields, base: &Path) -> Result<Endpoint, HostsError> {
    let whole = match address.contains("://") {
        true => address.to_owned(),
        false => format!("https://{address}"),
    };
    let (scheme, rest) = whole.split_once("://").unwrap_or_default();
    if !matches!(scheme, "http" | "https") {
        return Err(HostsError::Scheme {
            scheme: scheme.to_owned(),
        });
    }
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    if host.is_empty() || whole.contains(['?', '#', '@', ' ']) {
        return Err(HostsError::Address);
    }
    let path: &str = path.trim_matches('/');
    let versioned = path == "v2" || path.ends_with("/v2") || fields.override_path;
    let api = match (path, versioned) {
        ("", true) => String::new(),
        ("", false) => "/v2".to_owned(),
        (path, true) => format!("/{path}"),
        (path, false) => format!("/{path}/v2"),
    };
    let can = |wanted: Capability| match fields.capabilities.as_deref() {
        None | Some([]) => true,
        Some(given) => given.contains(&wanted),
    };
    let certificate = |given: Certificate| match given {
        Certificate::Joined(file) => (base.join(file), None),
        Certificate::Pair([file, key]) if key.as_os_str().is_empty() => (base.join(file), None),
        Certificate::Pair([file, key]) => (base.join(file), Some(base.join(key))),
    };
    Ok(Endpoint {
        base: format!("{scheme}://{host}{api}"),
        mirror: Some(host.to_owned()),
        resolves: can(Capability::Resolve),
        pulls: can(Capability::Pull),
        headers: headers(&fields.header)?,
        connect_time: match fields.dial_timeout.as_deref() {
            None => CONNECT_TIME,
            Some(text) => duration(text)
                .filter(|time| !time.is_zero())
                .ok_or_else(|| HostsError::DialTimeout {
                    text: text.to_owned(),
                })?,
        },
        authorities: fields.ca.all().iter().map(|file| base.join(file)).collect(),
        certificates: fields.client.all().into_iter().map(certificate).collect(),
        skip_verify: fields.skip_verify,
    })
}

fn headers(table: &Table) -> Result<Vec<(String, String)>, HostsError> {
    let mut headers: Vec<(String, String)> = Vec::new();
    for (name, value) in table {
        let values: &[Value] = match value {
            Value::Array(values) => values,
            one => std::slice::from_ref(one),
        };
        for value in values {
            let Value::String(value) = value else {
                return Err(HostsError::Header { name: name.clone() });
            };
            headers.push((name.clone(), value.clone()));
        }
    }
    Ok(headers)
}

/// A duration as Go writes it: numbers with units, one after another.
pub(crate) fn duration(text: &str) -> Option<Duration> {
    parse_go(text, GO_UNITS)
}

#[cfg(test)]
mod tests;

//! The settings of a node's gateway, which `agent` and `dev` share.

use crate::GATEWAY;
use crate::config::{ConfigError, Values};
use anyhow::Context as _;
use parking_lot::Mutex;
use pontoon_gateway::{Settings, Supervisor};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

pub(crate) type Gateway = Arc<Mutex<Supervisor>>;

pub(crate) fn settings(values: &Values) -> Result<Settings, ConfigError> {
    let mut settings = Settings {
        trusted_proxies: values.list("gateway-trusted-proxies", Settings::parse_range)?,
        access_log: values.is("gateway-access-log", "all", "failed")?,
        ..Settings::default()
    };
    if !nix::unistd::geteuid().is_root() {
        settings.ports.extend(
            [80, 443].map(|port| (port, SocketAddr::from((Ipv4Addr::LOCALHOST, 8000 + port)))),
        );
    }
    let moved = values.list("gateway-ports", Settings::parse_port)?;
    settings.ports.extend(moved);
    Ok(settings)
}

/// Where this machine reaches Ingresses, in words.
pub(crate) fn urls(settings: &Settings) -> String {
    let url = |scheme: &str, port: u16| match settings.ports.get(&port) {
        None => format!("{scheme}://127.0.0.1"),
        Some(moved) if moved.ip().is_unspecified() => {
            format!("{scheme}://127.0.0.1:{}", moved.port())
        }
        Some(moved) => format!("{scheme}://{moved}"),
    };
    format!("{} and {}", url("http", 80), url("https", 443))
}

/// Call it before the process enters other namespaces.
pub(crate) fn prepare(data_dir: &Path, settings: Settings) -> anyhow::Result<Gateway> {
    let mut supervisor = Supervisor::new(data_dir.join("gateway"), GATEWAY, settings);
    supervisor
        .pin_ports()
        .context("--gateway-ports: a socket cannot be made")?;
    Ok(Arc::new(Mutex::new(supervisor)))
}

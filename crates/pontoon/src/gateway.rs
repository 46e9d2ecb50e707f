//! The flags of a node's gateway, which `agent` and `dev` share.

use crate::GATEWAY;
use anyhow::Context as _;
use clap::{Arg, ArgMatches};
use parking_lot::Mutex;
use pontoon_gateway::{Settings, Supervisor};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

const PORTS: &str = "gateway-ports";
const TRUSTED_PROXIES: &str = "gateway-trusted-proxies";
const ACCESS_LOG: &str = "gateway-access-log";

pub(crate) type Gateway = Arc<Mutex<Supervisor>>;

pub(crate) fn arguments() -> [Arg; 3] {
    let flag =
        |name: &'static str, value: &'static str| Arg::new(name).long(name).value_name(value);
    [
        flag(PORTS, "PORT=[ADDR:]PORT[,...]")
            .help("Serve these ports of Ingresses and Gateways elsewhere [default without root: 80=127.0.0.1:8080,443=127.0.0.1:8443]")
            .value_parser(Settings::parse_port)
            .value_delimiter(',')
            .env("PONTOON_GATEWAY_PORTS"),
        flag(TRUSTED_PROXIES, "CIDR[,CIDR]")
            .help("Proxies in front of the node whose X-Forwarded headers are believed")
            .value_parser(Settings::parse_range)
            .value_delimiter(',')
            .env("PONTOON_GATEWAY_TRUSTED_PROXIES"),
        flag(ACCESS_LOG, "WHICH")
            .help("Which requests are written to gateway/access.log in the data directory")
            .value_parser(["failed", "all"])
            .default_value("failed")
            .env("PONTOON_GATEWAY_ACCESS_LOG"),
    ]
}

pub(crate) fn settings(matches: &ArgMatches) -> Settings {
    let proxies = matches.get_many::<String>(TRUSTED_PROXIES);
    let mut settings = Settings {
        trusted_proxies: proxies.into_iter().flatten().cloned().collect(),
        access_log: matches
            .get_one::<String>(ACCESS_LOG)
            .is_some_and(|which| which == "all"),
        ..Settings::default()
    };
    if !nix::unistd::geteuid().is_root() {
        settings.ports.extend(
            [80, 443].map(|port| (port, SocketAddr::from((Ipv4Addr::LOCALHOST, 8000 + port)))),
        );
    }
    settings.ports.extend(
        matches
            .get_many::<(u16, SocketAddr)>(PORTS)
            .into_iter()
            .flatten()
            .copied(),
    );
    settings
}

/// Call it before the process enters other namespaces.
pub(crate) fn prepare(data_dir: &Path, settings: Settings) -> anyhow::Result<Gateway> {
    let mut supervisor = Supervisor::new(data_dir.join("gateway"), GATEWAY, settings);
    supervisor
        .pin_ports()
        .context("--gateway-ports: a socket cannot be made")?;
    Ok(Arc::new(Mutex::new(supervisor)))
}

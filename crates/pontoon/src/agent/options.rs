//! What `pontoon agent` is told besides the settings that every command has.

use crate::runtimes::Engine;
use anyhow::Context as _;
use clap::{Arg, ArgMatches};
use pontoon_api::text;
use pontoon_containerd::Handler;
use pontoon_runtime::sysctls;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// What `--runtime` can name.
pub(super) const RUNTIMES: [&str; 4] = ["process", "containerd", "docker", "hollow"];

/// What runs the node's pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RuntimeChoice {
    /// These. The first one runs pods without a RuntimeClass.
    Real(Vec<Engine>),
    /// Nothing: pods are simulated.
    Hollow,
}

impl fmt::Display for RuntimeChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Real(engines) => {
                let names: Vec<String> = engines.iter().map(ToString::to_string).collect();
                f.write_str(&names.join(" and "))
            }
            Self::Hollow => f.write_str("hollow"),
        }
    }
}

/// See the module.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    /// Servers to ask, each as `https://HOST:PORT`; none where the node has joined.
    pub(crate) servers: Vec<String>,
    token: Option<String>,
    token_file: Option<PathBuf>,
    /// What runs pods.
    pub(crate) runtime: RuntimeChoice,
    /// How long pods have when the machine shuts down. With zero they are left alone.
    pub(crate) shutdown_grace: Duration,
    /// How Ingresses and Gateways are served.
    pub(crate) gateway: pontoon_gateway::Settings,
    /// How many nodes are played.
    pub(crate) nodes: u32,
    /// Where metrics and health are told, if anywhere.
    pub(crate) metrics_listen: Option<SocketAddr>,
    /// What is passed on to the agent.
    pub(crate) agent: pontoon_agent::Options,
}

/// The flags.
pub(crate) fn arguments() -> Vec<Arg> {
    let flag = |name: &'static str, value: &'static str, help: &'static str| {
        Arg::new(name).long(name).value_name(value).help(help)
    };
    let mut flags = vec![
        flag(
            "server",
            "URL[,URL]",
            "The servers, each as https://HOST:PORT. One is enough: the agent learns the others from it",
        )
        .value_delimiter(',')
        .env("PONTOON_SERVER"),
        flag(
            "token",
            "TOKEN",
            "The join token, from `pontoon cluster token create --role agent`. Only the first start needs it",
        )
        .env("PONTOON_TOKEN")
        .hide_env_values(true),
        flag(
            "token-file",
            "FILE",
            "A file with one token on each line. It keeps tokens out of the process list, and --nodes needs it",
        )
        .env("PONTOON_TOKEN_FILE")
        .conflicts_with("token"),
        flag(
            "runtime",
            "RUNTIME[,RUNTIME]",
            "The runtimes for pods. A pod chooses one with a RuntimeClass, or gets the first. hollow only simulates pods",
        )
        .value_parser(RUNTIMES)
        .value_delimiter(',')
        .default_value("process")
        .env("PONTOON_RUNTIME"),
        flag(
            "containerd-socket",
            "PATH",
            "With --runtime containerd: its socket",
        )
        .default_value("/run/containerd/containerd.sock")
        .env("PONTOON_CONTAINERD_SOCKET"),
        flag(
            "containerd-handler",
            "NAME=SHIM|NAME=/PROGRAM",
            "With --runtime containerd: one more handler for RuntimeClasses, with another shim or another program than runc",
        )
        .value_parser(str::parse::<Handler>)
        .value_delimiter(',')
        .action(clap::ArgAction::Append)
        .env("PONTOON_CONTAINERD_HANDLERS"),
        flag("docker-socket", "PATH", "With --runtime docker: its socket")
            .default_value("/var/run/docker.sock")
            .env("PONTOON_DOCKER_SOCKET"),
        flag(
            "allowed-unsafe-sysctls",
            "NAME[,PREFIX*]",
            "Kernel parameters that pods may set beside the safe ones, such as net.core.somaxconn",
        )
        .value_parser(unsafe_sysctl)
        .value_delimiter(',')
        .env("PONTOON_ALLOWED_UNSAFE_SYSCTLS"),
        flag(
            "shutdown-grace",
            "SECONDS",
            "How long pods have to end when the machine shuts down; 0 leaves them alone",
        )
        // The systemd unit waits for 15 minutes.
        .value_parser(clap::value_parser!(u64).range(..=840))
        .default_value("30")
        .env("PONTOON_SHUTDOWN_GRACE"),
        flag(
            "nodes",
            "N",
            "With --runtime hollow: the number of simulated nodes, named NODE-NAME-1, NODE-NAME-2 and so on. Each needs its own token",
        )
        .value_parser(clap::value_parser!(u32).range(1..=10_000))
        .default_value("1"),
        flag(
            "metrics-listen",
            "ADDR:PORT",
            "Serve /metrics, /livez and /readyz at this address, over HTTP without authentication [default: off]",
        )
        .value_parser(clap::value_parser!(SocketAddr))
        .env("PONTOON_METRICS_LISTEN"),
        flag(
            "container-logs",
            "DIR",
            "Keep the logs of containers in DIR/pods and DIR/containers [default for root: /var/log]",
        )
        .env("PONTOON_CONTAINER_LOGS"),
        flag(
            "kubelet-dir",
            "DIR",
            "Where device plugins, CSI drivers and backup tools look for kubelet [default for root: /var/lib/kubelet]",
        )
        .env("PONTOON_KUBELET_DIR"),
        flag(
            "kubelet-port",
            "on|off",
            "Whether port 10250 of the node's address serves metrics and statistics, over TLS to those whose roles allow it",
        )
        .value_parser(["on", "off"])
        .hide_possible_values(true)
        .default_value("on")
        .env("PONTOON_KUBELET_PORT"),
    ];
    flags.push(super::runtime_aliases::argument());
    flags.push(super::host_image::argument());
    flags.extend(super::housekeeping::arguments());
    flags.extend(crate::gateway::arguments());
    flags.extend(crate::credential_providers::arguments());
    flags
}

impl Options {
    /// Reads the flags.
    ///
    /// # Errors
    /// What does not go together.
    pub(crate) fn read(matches: &ArgMatches) -> anyhow::Result<Self> {
        let text = |name: &str| matches.get_one::<String>(name).cloned();
        let servers = matches.get_many::<String>("server").into_iter().flatten();
        let runtime = runtimes(matches)?;
        let nodes = matches.get_one::<u32>("nodes").copied().unwrap_or(1);
        anyhow::ensure!(
            nodes == 1 || runtime == RuntimeChoice::Hollow,
            "--nodes {nodes}: only hollow nodes can be several in one process: add --runtime hollow"
        );
        Ok(Self {
            servers: servers
                .map(|server| server.trim().to_owned())
                .filter(|server| !server.is_empty())
                .collect(),
            shutdown_grace: Duration::from_secs(*matches.get_one("shutdown-grace").unwrap_or(&0)),
            token: text("token"),
            token_file: text("token-file").map(PathBuf::from),
            runtime,
            gateway: crate::gateway::settings(matches),
            nodes,
            agent: agent(matches)?,
            metrics_listen: matches.get_one("metrics-listen").copied(),
        })
    }

    /// Every token that was given, in order.
    ///
    /// # Errors
    /// The file cannot be read.
    pub(crate) fn tokens(&self) -> anyhow::Result<Vec<String>> {
        let Some(path) = &self.token_file else {
            return Ok(self.token.clone().into_iter().collect());
        };
        let unreadable = || format!("token-file {} cannot be read", path.display());
        let bytes = std::fs::read(path).with_context(unreadable)?;
        let text = text::read(&bytes).with_context(unreadable)?;
        let lines = text::lines(&text).map(str::trim);
        Ok(lines
            .filter(|line| !line.is_empty())
            .map(str::to_owned)
            .collect())
    }
}

fn agent(matches: &ArgMatches) -> anyhow::Result<pontoon_agent::Options> {
    let directory = |flag: &str, for_root: &str| {
        let given = matches.get_one::<String>(flag).map(String::as_str);
        let usual = nix::unistd::geteuid().is_root().then_some(for_root);
        let path = given.or(usual).map(std::path::absolute).transpose();
        path.with_context(|| format!("--{flag} needs a directory"))
    };
    let mut options = pontoon_agent::Options::default();
    let allowed = matches.get_many::<String>("allowed-unsafe-sysctls");
    options.unsafe_sysctls = allowed.into_iter().flatten().cloned().collect();
    options.runtime_aliases = super::runtime_aliases::read(matches)?;
    options.refuses_host_image = super::host_image::is_off(matches);
    options.housekeeping = super::housekeeping::read(matches);
    options.log_root = directory("container-logs", "/var/log")?;
    options.kubelet_dir = directory("kubelet-dir", "/var/lib/kubelet")?;
    let port = matches.get_one::<String>("kubelet-port");
    options.serves_kubelet_port = port.is_some_and(|value| value == "on");
    Ok(options)
}

fn runtimes(matches: &ArgMatches) -> anyhow::Result<RuntimeChoice> {
    let names = matches.get_many::<String>("runtime").into_iter().flatten();
    let names: Vec<&str> = names.map(String::as_str).collect();
    let handlers = matches.get_many::<Handler>("containerd-handler");
    let handlers: Vec<Handler> = handlers.into_iter().flatten().cloned().collect();
    anyhow::ensure!(
        handlers.is_empty() || names.contains(&"containerd"),
        "--containerd-handler needs --runtime containerd"
    );
    if names == ["hollow"] {
        return Ok(RuntimeChoice::Hollow);
    }
    let mut engines = Vec::new();
    for name in names {
        let engine = match name {
            "process" => Engine::Process,
            "containerd" => {
                let socket = matches.get_one::<String>("containerd-socket");
                Engine::Containerd(
                    socket.map(PathBuf::from).unwrap_or_default(),
                    handlers.clone(),
                )
            }
            "docker" => {
                let socket = matches.get_one::<String>("docker-socket");
                Engine::Docker(socket.map(PathBuf::from).unwrap_or_default())
            }
            _ => anyhow::bail!("--runtime: a hollow node has no other runtime beside hollow"),
        };
        anyhow::ensure!(!engines.contains(&engine), "--runtime names {name} twice");
        engines.push(engine);
    }
    Ok(RuntimeChoice::Real(engines))
}

fn unsafe_sysctl(pattern: &str) -> Result<String, &'static str> {
    let hint = "pods have their own values only of net.*, kernel.shm*, kernel.msg*, kernel.sem and fs.mqueue.*";
    Some(sysctls::dotted(pattern.trim()))
        .filter(|name| sysctls::is_namespaced(name))
        .ok_or(hint)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn read(flags: &[&str]) -> anyhow::Result<Options> {
        let command = clap::Command::new("agent").args(arguments());
        let flags = std::iter::once(&"agent").chain(flags);
        Options::read(&command.try_get_matches_from(flags).unwrap())
    }

    #[test]
    fn servers_are_a_list_and_tokens_come_from_a_flag_or_a_file() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("tokens");
        std::fs::write(&file, "one\n\n two \n").unwrap();
        let file = file.to_str().unwrap();
        let options = read(&["--server", "https://a:1, https://b:2", "--token", "t"]).unwrap();
        assert_eq!(options.servers, ["https://a:1", "https://b:2"]);
        assert_eq!(options.tokens().unwrap(), ["t"]);
        let options = read(&["--token-file", file, "--runtime", "hollow", "--nodes", "2"]).unwrap();
        assert_eq!(options.tokens().unwrap(), ["one", "two"]);
        assert_eq!((options.runtime, options.nodes), (RuntimeChoice::Hollow, 2));
    }

    #[test]
    fn a_node_can_have_several_runtimes() {
        let runtime = |flags: &[&str]| read(flags).map(|options| options.runtime);
        let process = RuntimeChoice::Real(vec![Engine::Process]);
        assert_eq!(runtime(&[]).unwrap(), process);
        let both = [
            "--runtime",
            "containerd,process",
            "--containerd-socket",
            "/c",
        ];
        let engines = vec![Engine::Containerd("/c".into(), Vec::new()), Engine::Process];
        assert_eq!(runtime(&both).unwrap(), RuntimeChoice::Real(engines));
        for wrong in ["process,hollow", "process,process"] {
            let error = runtime(&["--runtime", wrong]).unwrap_err().to_string();
            assert!(error.starts_with("--runtime"), "{error}");
        }
    }

    #[test]
    fn kubelets_port_is_open_unless_it_is_switched_off() {
        let is_open = |flags: &[&str]| read(flags).unwrap().agent.serves_kubelet_port;
        assert!(is_open(&[]) && !is_open(&["--kubelet-port", "off"]));
    }

    #[test]
    fn only_hollow_nodes_can_be_several() {
        let error = read(&["--nodes", "2"]).unwrap_err().to_string();
        assert!(error.contains("--runtime hollow"), "{error}");
    }
}

//! What `cluster init` and `cluster join` do with the package's systemd units.

use super::progress::Growth;
use super::{InitArgs, JoinArgs, MachineArgs, naming, state_directory};
use crate::progress::Progress;
use crate::verbs::cluster::acme;
use crate::verbs::cluster::check::{Machine, Networks};
use crate::verbs::cluster::machines;
use crate::{console::Console, error::CliError, exit};
use crate::{globals::Globals, invocation::Invocation};
use crate::{
    limits::{SERVER_START_TIMEOUT, SETUP_PAUSE},
    session,
};
use pontoon_client::internal::messages::Member;
use pontoon_client::messages::{self, CreateTokenRequest};
use pontoon_diagnosis::internal::{NodeHealth, Object};
use pontoon_identity::{JoinToken, Role};
use pontoon_network::interfaces::Interfaces;
use pontoon_operations::internal::Session;
use pontoon_types::internal::suggest;
use serde_json::Value;
use std::path::Path;
use std::time::Instant;

/// A unit of the package.
struct Unit {
    name: &'static str,
    settings: &'static str,
    /// How the lines with the server and with the token begin.
    keys: [&'static str; 2],
    /// It appears when the unit is part of a cluster.
    proof: &'static str,
}

const SERVER: Unit = Unit {
    name: "pontoon-server",
    settings: "etc/pontoon/server.yaml",
    keys: ["join: ", "token: "],
    proof: "var/lib/pontoon/admin.kubeconfig",
};

const AGENT: Unit = Unit {
    name: "pontoon-agent",
    settings: "etc/pontoon/agent.env",
    keys: ["PONTOON_SERVER=", "PONTOON_TOKEN="],
    proof: "var/lib/pontoon-agent/enrolment.json",
};

impl JoinArgs {
    pub(crate) async fn run(
        self,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let token =
            JoinToken::parse(&self.token).map_err(|error| CliError::usage(error.to_string()))?;
        let (machine, url) = (self.machine, self.url.origin().ascii_serialization());
        if token.role == Role::Agent && machine.no_node {
            return Err(CliError::usage(
                "--no-node needs a server's token, and this one is for an agent",
            ));
        }
        if token.role == Role::Agent && machine.advertise.is_some() {
            return Err(CliError::usage(
                "--advertise needs a server's token, and this one is for an agent: give its address with --node-ip",
            ));
        }
        machine
            .check(token.role, Some(self.url), invocation, console)
            .await?;
        let unit = if token.role == Role::Server {
            SERVER
        } else {
            AGENT
        };
        unit.configure(&machine.root, [&url, &token.reveal()])?;
        machine.set_addresses(token.role, has_only_ipv6())?;
        if token.role == Role::Server {
            machine.name_server()?;
            SERVER.start(&machine.root, console).await?;
            machine
                .add_node(Some(&token.id), invocation, console)
                .await?;
        } else {
            machine.start_node(console).await?;
        }
        Ok(exit::OK)
    }
}

impl InitArgs {
    pub(crate) async fn run(
        self,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let (machine, authority) = (self.machine, self.authority.settings()?);
        let kubeconfig = machine.root.join(SERVER.proof);
        let directory = machine.root.join("var/lib/pontoon");
        // A restored server has no kubeconfig before its first start.
        let is_new = !directory.join("server/cluster-id").exists() && !kubeconfig.exists();
        if is_new && machine.root.join(AGENT.proof).exists() {
            return Err(CliError::hinted(
                "this machine is a node of a cluster already",
                "`pontoon cluster join` with a server's token adds a server here",
            ));
        }
        machine
            .check(Role::Server, None, invocation, console)
            .await?;
        machine.set_addresses(Role::Server, has_only_ipv6())?;
        machine.name_server()?;
        let permit = state_directory::prepare(&directory).map_err(CliError::file(&directory))?;
        SERVER.start(&machine.root, console).await?;
        drop(permit);
        console.line(match is_new {
            true => "It has founded a new, empty cluster.",
            false => "It has the data that was on this machine.",
        })?;
        let url = machine.add_node(None, invocation, console).await?;
        if let Some(settings) = authority {
            let session = machine.session(invocation)?;
            acme::store(acme::DEFAULT, &settings, &session, console).await?;
        }
        let program = match crate::kubeconfig::finds(&kubeconfig, invocation.surroundings.variable)
        {
            true => suggest!("pontoon"),
            false => suggest!("pontoon --kubeconfig {}", kubeconfig.display()),
        };
        console.line(&format!(
            "\nTo run an application, as root:\n  {apply}\n\
             For kubectl:\n  {export}\nTo add a machine:\n  \
             here:  pontoon cluster token create --role server    (or agent, for only a node)\n  \
             there: {join}",
            apply = suggest!(program => "apply -f compose.yaml"),
            export = suggest!("export KUBECONFIG={}", kubeconfig.display()),
            join = suggest!("pontoon cluster join {} TOKEN", url),
        ))?;
        Ok(exit::OK)
    }
}

/// The next command may load an image, or ask which node this machine is.
async fn await_node(name: &str, session: &Session, console: &mut Console) -> Result<(), CliError> {
    // A node that this machine replaces stays suspected for a moment.
    let is_ready = |node: &Value| {
        NodeHealth::of(&Object::from(node)).is_some_and(|it| it.has_reported() && !it.is_down())
    };
    let progress = Progress::new(console, format!("waiting for node {name}"));
    let ready = naming::await_node(name, session, SERVER_START_TIMEOUT, |node| {
        node.is_some_and(is_ready)
    })
    .await?;
    drop(progress);
    if !ready {
        console.note("Warning: the node is not ready yet. `pontoon why` says what it lacks.");
    }
    Ok(())
}

fn has_only_ipv6() -> bool {
    Interfaces::read().is_ok_and(|it| it.has_only_ipv6())
}

impl MachineArgs {
    async fn check(
        &self,
        role: Role,
        server: Option<reqwest::Url>,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<(), CliError> {
        AGENT.read(&self.root)?;
        let machine = Machine {
            is_server: role == Role::Server,
            is_node: !self.no_node,
            data_dir: self.root.join("var/lib/pontoon"),
            server,
            networks: self.networks(),
        };
        if self.skip_checks
            || machine
                .check(invocation.surroundings.now)
                .await
                .print(console)?
                == exit::OK
        {
            return Ok(());
        }
        Err(CliError::hinted(
            "this machine has problems, and nothing was changed",
            "fix them, or add --skip-checks",
        ))
    }

    fn networks(&self) -> Networks {
        Networks {
            root: self.root.clone(),
            node_ip: self.node_ip,
            is_advertised: self.advertise.is_some() || self.node_ip.is_some(),
            ..Networks::default()
        }
    }

    /// Writes `--advertise` and `--node-ip` into the units' settings. A new server that is reached over
    /// IPv6 listens on both families.
    fn set_addresses(&self, role: Role, has_only_ipv6: bool) -> Result<(), CliError> {
        let networks = self.networks();
        let is_new = !self.root.join(SERVER.proof).exists();
        let is_open = is_new && !networks.has_server_address();
        let node_ip = self.node_ip.map(|ip| ip.to_string());
        let host = self.node_ip.map(|ip| match ip.is_ipv6() {
            true => format!("[{ip}]"),
            false => ip.to_string(),
        });
        let advertise = self
            .advertise
            .as_ref()
            .or(host.as_ref().filter(|_| is_open));
        let advertised = advertise.cloned().or_else(|| networks.setting("advertise"));
        let uses_ipv6 = advertised.is_some_and(|it| it.starts_with('[')) || has_only_ipv6;
        if role == Role::Server
            && is_new
            && uses_ipv6
            && let Some(listen) = networks.setting("listen")
            && let Some(port) = listen.strip_prefix("0.0.0.0:")
        {
            let cure = "set `listen` in /etc/pontoon/server.yaml";
            SERVER.set(&self.root, "listen:", &format!(" \"[::]:{port}\""), cure)?;
        }
        if let Some(address) = advertise.filter(|_| role == Role::Server)
            && networks.setting("advertise").as_ref() != Some(address)
        {
            let cure = "a server keeps its address: remove it from the cluster, and join it again";
            SERVER.set(&self.root, "advertise:", &format!(" \"{address}\""), cure)?;
        }
        if let Some(ip) = node_ip {
            let cure = "set PONTOON_NODE_IP in /etc/pontoon/agent.env, and run `systemctl restart pontoon-agent`";
            AGENT.set(&self.root, "PONTOON_NODE_IP=", &ip, cure)?;
        }
        Ok(())
    }

    /// A new server takes the name that the settings give the node.
    fn name_server(&self) -> Result<(), CliError> {
        let is_open = !self.root.join(SERVER.proof).exists()
            && self.networks().setting("node-name").is_none();
        match naming::in_settings(&AGENT.read(&self.root)?).filter(|_| is_open) {
            Some(name) => SERVER.set(&self.root, "node-name:", &format!(" {name:?}"), ""),
            None => Ok(()),
        }
    }

    async fn start_node(&self, console: &mut Console) -> Result<(), CliError> {
        let is_new = !self.root.join(AGENT.proof).exists();
        let started = AGENT.enable(&self.root, console).await;
        if is_new && let Some(overlap) = self.networks().refusal() {
            return Err(CliError::hinted(
                format!("{} does not start: {overlap}", AGENT.name),
                "move that network out of the range, and run `systemctl restart pontoon-agent`",
            ));
        }
        started?;
        Ok(console.line(&format!("{} runs.", AGENT.name))?)
    }

    /// As the administrator, with this machine's server.
    fn session(&self, invocation: &Invocation) -> Result<Session, CliError> {
        session::open(&invocation.with(Globals {
            kubeconfig: Some(self.root.join(SERVER.proof)),
            ..Globals::NONE
        }))
    }

    /// Starts a node beside this machine's server, under the same name. Gives the server's URL.
    async fn add_node(
        &self,
        token_id: Option<&str>,
        invocation: &Invocation,
        console: &mut Console,
    ) -> Result<String, CliError> {
        let session = self.session(invocation)?;
        let client = &session.client;
        // A server that starts on old data has its kubeconfig before it listens.
        let began = Instant::now();
        let status = loop {
            let status = Box::pin(pontoon_client::internal::status(client)).await;
            if status.is_ok()
                || began.elapsed() > SERVER_START_TIMEOUT
                || !SERVER.systemctl(&["is-active"])?
            {
                break status?;
            }
            tokio::time::sleep(SETUP_PAUSE).await;
        };
        let own = status
            .members
            .into_iter()
            .find(|member| member.id == status.answered_by);
        let Member { api: url, name, .. } = own.unwrap_or_default();
        if self.no_node {
            return Ok(url);
        }
        if !self.root.join(AGENT.proof).exists() {
            let set = naming::in_settings(&AGENT.read(&self.root)?);
            if set.is_none() && naming::differs_from_host(&name) {
                AGENT.set(&self.root, naming::SETTING, &name, "")?;
            }
            let name = set.unwrap_or(name);
            let replaces =
                Box::pin(naming::replaces_node(&name, token_id, &session, console)).await?;
            let wanted = CreateTokenRequest {
                role: messages::Role::Agent.into(),
                node_name: if replaces { name } else { String::new() },
                ..CreateTokenRequest::default()
            };
            AGENT.configure(
                &self.root,
                [&url, &client.create_token(wanted).await?.token],
            )?;
        }
        self.start_node(console).await?;
        let node = naming::enrolled(&self.root.join("var/lib/pontoon-agent"))?;
        Box::pin(await_node(&node, &session, console)).await?;
        if let Err(error) = machines::mark_server(&session, &node, true).await {
            console.note(&format!(
                "Warning: node {node} did not get the role control-plane: {error}"
            ));
        }
        Ok(url)
    }
}

impl Unit {
    fn read(&self, root: &Path) -> Result<String, CliError> {
        let path = root.join(self.settings);
        std::fs::read_to_string(&path).map_err(|error| {
            CliError::hinted(
                format!("{}: {error}", path.display()),
                "install Pontoon's package, and run this as root",
            )
        })
    }

    /// Sets server and token. Other lines stay, and so do the file's owner and mode.
    fn configure(&self, root: &Path, [url, token]: [&str; 2]) -> Result<(), CliError> {
        let (old, proof) = (self.read(root)?, root.join(self.proof));
        if proof.exists() && !old.contains(token) {
            return Err(CliError::usage(format!(
                "this machine is part of a cluster already: {} exists",
                proof.display()
            )));
        }
        let kept: Vec<_> = old
            .lines()
            .filter(|line| !self.keys.iter().any(|key| line.starts_with(key)))
            .collect();
        let [url_key, token_key] = self.keys;
        let (path, text) = (
            root.join(self.settings),
            format!("{}\n{url_key}{url}\n{token_key}{token}\n", kept.join("\n")),
        );
        std::fs::write(&path, text).map_err(|error| CliError::File { path, error })
    }

    /// Sets one line. A unit that has joined takes no other value; `cure` says what to do then.
    fn set(&self, root: &Path, key: &str, value: &str, cure: &str) -> Result<(), CliError> {
        let (old, wanted) = (self.read(root)?, format!("{key}{value}"));
        if old.lines().any(|line| line == wanted) {
            return Ok(());
        }
        if root.join(self.proof).exists() {
            let message = format!(
                "{} is part of a cluster already, without `{wanted}`",
                self.name
            );
            return Err(CliError::hinted(message, cure));
        }
        let kept: Vec<_> = old.lines().filter(|line| !line.starts_with(key)).collect();
        let (path, text) = (
            root.join(self.settings),
            format!("{}\n{wanted}\n", kept.join("\n")),
        );
        std::fs::write(&path, text).map_err(|error| CliError::File { path, error })
    }

    async fn start(&self, root: &Path, console: &mut Console) -> Result<(), CliError> {
        self.enable(root, console).await?;
        Ok(console.line(&format!("{} runs.", self.name))?)
    }

    /// Starts the unit, and waits until it has joined.
    async fn enable(&self, root: &Path, console: &Console) -> Result<(), CliError> {
        let name = self.name;
        let failed = |what: &str| {
            CliError::hinted(
                format!("{name} {what}{}", self.last_error().unwrap_or_default()),
                format!(
                    "`{command}` says why",
                    command = suggest!("journalctl -u {} -n 20", name)
                ),
            )
        };
        if !self.systemctl(&["enable", "--now"])? {
            return Err(failed("cannot be started"));
        }
        let proof = root.join(self.proof);
        let _progress = Progress::new(console, format!("waiting for {name}"));
        let mut growth = Growth::new(proof.with_file_name(""), Instant::now());
        while !proof.exists() {
            tokio::time::sleep(SETUP_PAUSE).await;
            if !self.systemctl(&["is-active"])? || growth.has_stalled(Instant::now()) {
                // The next run starts it with the settings of that run.
                self.systemctl(&["stop"])?;
                return Err(failed("has not joined"));
            }
        }
        Ok(())
    }

    /// The latest error that the unit has printed, as the end of a message.
    fn last_error(&self) -> Option<String> {
        let mut journalctl = std::process::Command::new("journalctl");
        journalctl.args([
            "--since=-2min",
            "--lines=20",
            "--output=cat",
            "--unit",
            self.name,
        ]);
        let log = String::from_utf8(journalctl.output().ok()?.stdout).ok()?;
        let error = log
            .lines()
            .rev()
            .find_map(|it| it.strip_prefix("error: "))?;
        Some(format!(": {error}"))
    }

    fn systemctl(&self, verb: &[&str]) -> Result<bool, CliError> {
        let status = std::process::Command::new("systemctl")
            .args(verb)
            .args(["--quiet", self.name])
            .status();
        Ok(status.map_err(CliError::file("systemctl"))?.success())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn only_a_new_server_with_ipv6_gets_another_wildcard_to_listen_on() {
        let (ipv4, both) = ("0.0.0.0:7443", "[::]:7443");
        let advertised = "0.0.0.0:7443\nadvertise: '[fd00::1]'";
        for (listen, node_ip, has_only_ipv6, proof, wanted) in [
            (ipv4, "", false, None, ipv4),
            (ipv4, "192.0.2.1", false, None, ipv4),
            (ipv4, "fd00::1", false, None, both),
            (ipv4, "", true, None, both),
            (advertised, "", false, None, both),
            (ipv4, "", true, Some(SERVER.proof), ipv4),
            ("127.0.0.1:7443", "", true, None, "127.0.0.1:7443"),
        ] {
            let root = tempfile::tempdir().unwrap();
            for file in [AGENT.settings].into_iter().chain(proof) {
                let path = root.path().join(file);
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, "").unwrap();
            }
            let settings = format!("listen: {listen}\n");
            std::fs::write(root.path().join(SERVER.settings), settings).unwrap();
            let machine = MachineArgs {
                no_node: false,
                advertise: None,
                node_ip: node_ip.parse().ok(),
                skip_checks: true,
                root: root.path().to_owned(),
            };
            machine.set_addresses(Role::Server, has_only_ipv6).unwrap();
            let found = machine.networks().setting("listen").unwrap();
            assert_eq!(
                found, wanted,
                "{listen} {node_ip} {has_only_ipv6} {proof:?}"
            );
        }
    }
}

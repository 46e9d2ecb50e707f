//! `cluster check`: what is wrong with this machine or with a cluster, and what to do about it.

mod admission;
mod authorities;
mod backups;
mod encryption;
mod exposure;
#[cfg(feature = "machine")]
mod firewall;
#[cfg(feature = "machine")]
mod machine;
mod members;
#[cfg(feature = "machine")]
mod networks;
pub(super) mod server;
mod traffic;

#[cfg(feature = "machine")]
pub(super) use machine::Machine;
#[cfg(feature = "machine")]
pub(super) use networks::Networks;

use crate::{console::Console, error::CliError, exit, globals::Surroundings, output::json};
use pontoon_diagnosis::internal::Check;
use pontoon_operations::internal::Session;
use serde_json::{Value, json};
use std::path::PathBuf;

/// Arguments of `cluster check`.
#[derive(Debug, clap::Args)]
pub struct CheckArgs {
    /// Check this machine, not the cluster. That is the default without a kubeconfig.
    #[arg(long)]
    machine: bool,
    /// Check this machine, its way to this server and both clocks.
    #[arg(long, value_name = "URL", value_parser = server_url)]
    server: Option<reqwest::Url>,
    /// What the machine is for [default: both].
    #[arg(long, value_parser = ["server", "agent"])]
    role: Option<String>,
    /// The directory whose disk is checked.
    #[arg(long, value_name = "DIR", default_value = "/var/lib/pontoon")]
    data_dir: PathBuf,
    /// Check this machine against this range of services [default: the cluster's, or the package's setting].
    #[arg(long, value_name = "CIDR")]
    service_cidr: Option<ipnet::Ipv4Net>,
    /// The same for the range of pods.
    #[arg(long, value_name = "CIDR")]
    pod_cidr: Option<ipnet::Ipv4Net>,
    /// Print the results with their codes and fields.
    #[arg(short, long, value_name = "FORMAT", value_parser = ["json"])]
    output: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
enum Verdict {
    Ok,
    Warning,
    Problem,
}

/// Verdicts, each with its subject and what was seen.
#[derive(Debug, Default)]
pub(super) struct Findings(Vec<(Verdict, &'static str, Check)>);

impl CheckArgs {
    pub(crate) async fn run(
        self,
        session: Result<Session, CliError>,
        surroundings: &Surroundings,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let has_no_cluster = matches!(session, Err(CliError::NoKubeconfig { .. }));
        let is_json = self.output.is_some();
        let has_range = self.service_cidr.or(self.pod_cidr).is_some();
        let findings = if self.machine
            || has_range
            || self.server.is_some()
            || self.role.is_some()
            || (has_no_cluster && cfg!(feature = "machine"))
        {
            self.this_machine(surroundings).await?
        } else {
            members::check(&session?, surroundings.now).await?
        };
        if !is_json {
            return findings.print(console);
        }
        console.print(&json::pretty(&findings.document()))?;
        Ok(findings.exit_code())
    }

    #[cfg(feature = "machine")]
    async fn this_machine(self, surroundings: &Surroundings) -> Result<Findings, CliError> {
        let machine = Machine {
            is_server: self.role.as_deref() != Some("agent"),
            is_node: self.role.as_deref() != Some("server"),
            data_dir: self.data_dir,
            server: self.server,
            networks: Networks {
                root: "/".into(),
                services: self.service_cidr,
                pods: self.pod_cidr,
                ..Networks::default()
            },
        };
        Ok(machine.check(surroundings.now).await)
    }
}

/// Reads `https://HOST:PORT`.
pub(super) fn server_url(text: &str) -> Result<reqwest::Url, String> {
    let url = reqwest::Url::parse(text)
        .ok()
        .filter(|url| url.scheme() == "https");
    url.ok_or_else(|| "use https://HOST:PORT, such as https://10.0.0.1:6443".to_owned())
}

impl Findings {
    /// Gives the exit code.
    pub(super) fn print(&self, console: &mut Console) -> Result<u8, CliError> {
        for (verdict, subject, check) in &self.0 {
            let label = match verdict {
                Verdict::Ok => "ok",
                Verdict::Warning => "warning",
                Verdict::Problem => "PROBLEM",
            };
            console.line(&format!("{label:8} {subject:9} {check}"))?;
        }
        Ok(self.exit_code())
    }

    fn document(&self) -> Value {
        let checks = self
            .0
            .iter()
            .map(|(level, area, state)| json!({"level": level, "area": area, "state": state}));
        json!({"problems": self.problems(), "checks": Vec::from_iter(checks)})
    }

    /// An error for problems, not for warnings.
    fn exit_code(&self) -> u8 {
        match self.problems() {
            0 => exit::OK,
            _ => exit::ERROR,
        }
    }

    fn problems(&self) -> usize {
        self.0.iter().filter(|it| it.0 == Verdict::Problem).count()
    }

    /// Says that a subject is well, unless something was found.
    fn otherwise(&mut self, subject: &'static str, check: Check) {
        if self.0.iter().all(|(_, other, _)| *other != subject) {
            self.ok(subject, check);
        }
    }

    fn ok(&mut self, subject: &'static str, check: Check) {
        self.0.push((Verdict::Ok, subject, check));
    }

    fn warning(&mut self, subject: &'static str, check: Check) {
        self.0.push((Verdict::Warning, subject, check));
    }

    fn problem(&mut self, subject: &'static str, check: Check) {
        self.0.push((Verdict::Problem, subject, check));
    }
}

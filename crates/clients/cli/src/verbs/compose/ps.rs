//! `compose ps`: a row for each pod, and for each service that has none.

use super::scope::{Scope, WORKLOADS, is_one_off, unreachable_node};
use crate::{console::Console, error::CliError, exit, output::table};
use pontoon_compose::internal::{Health, ServiceState, service_of, stop_patch};
use pontoon_compose_client::internal::Sources;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, clap::Args)]
pub(super) struct PsArgs {
    /// The services; all by default.
    #[arg(value_name = "SERVICE")]
    names: Vec<String>,
    /// Also list what does not run, and the pods of `run`.
    #[arg(short, long)]
    all: bool,
    /// Print only names, which `pontoon exec` and `pontoon logs` take.
    #[arg(short, long)]
    quiet: bool,
    /// Print only the names of the services.
    #[arg(long)]
    services: bool,
    /// Only those in this state: created, running, restarting, exited or removing; may be repeated.
    #[arg(long, alias = "filter", value_name = "STATE", value_parser = state)]
    status: Vec<String>,
    /// Has no effect: nothing is cut.
    #[arg(long = "no-trunc", hide = true)]
    _no_trunc: bool,
    /// The output format. json prints one object in each line.
    #[arg(long, value_parser = ["table", "json"], default_value = "table")]
    format: String,
}

/// The fields have Docker's names.
#[derive(serde::Serialize)]
#[serde(rename_all = "PascalCase")]
struct Row {
    #[serde(rename = "ID")]
    id: String,
    name: String,
    image: String,
    project: String,
    service: String,
    created_at: String,
    state: &'static str,
    status: String,
    health: &'static str,
    exit_code: i64,
    ports: String,
    publishers: Vec<Publisher>,
}

#[derive(Clone, serde::Serialize)]
#[serde(rename_all = "PascalCase")]
struct Publisher {
    #[serde(rename = "URL")]
    address: String,
    target_port: i64,
    published_port: i64,
    protocol: String,
}

impl PsArgs {
    pub async fn run(
        &self,
        session: &Session,
        console: &mut Console,
        sources: &Sources,
    ) -> Result<u8, CliError> {
        let scope = Scope::open(session, console, sources).await?;
        let rows = self.rows(&scope).await?;
        if self.services {
            for service in BTreeSet::from_iter(rows.iter().map(|it| &it.service)) {
                console.line(service)?;
            }
        } else if self.quiet {
            rows.iter().try_for_each(|it| console.line(&it.name))?;
        } else if self.format == "json" {
            rows.iter()
                .try_for_each(|it| console.line(&json!(it).to_string()))?;
        } else {
            let cells = Vec::from_iter(rows.into_iter().map(|it| {
                vec![
                    it.name,
                    it.image,
                    it.service,
                    it.created_at,
                    it.status,
                    it.ports,
                ]
            }));
            let headings = ["NAME", "IMAGE", "SERVICE", "CREATED", "STATUS", "PORTS"];
            console.print(&table::headed(&headings, cells))?;
        }
        Ok(exit::OK)
    }

    async fn rows(&self, scope: &Scope<'_>) -> Result<Vec<Row>, CliError> {
        let chosen = scope.choose(&self.names)?;
        let (pods, workloads) = (scope.list(&["pods"]).await?, scope.list(&WORKLOADS).await?);
        let services = scope.list(&["services"]).await?;
        let mut published = BTreeMap::<_, Vec<Publisher>>::new();
        for Found { value, .. } in &services {
            let outer = if value["spec"]["type"] == "LoadBalancer" {
                "port"
            } else {
                "nodePort"
            };
            let ports = fields::list(value, "/spec/ports")
                .iter()
                .filter_map(|it| Publisher::of(it, outer, "targetPort"));
            published.entry(part(value)).or_default().extend(ports);
        }
        let with_pods = BTreeSet::from_iter(pods.iter().map(|it| part(&it.value)));
        let idle = workloads
            .iter()
            .filter(|it| !with_pods.contains(&part(&it.value)));
        let mut rows = Vec::new();
        for Found { value, .. } in pods.iter().chain(idle) {
            let row = Row::of(
                scope,
                value,
                published.get(&part(value)).cloned().unwrap_or_default(),
            );
            let is_named =
                self.names.is_empty() || service_of(value).is_some_and(|it| chosen.contains(it));
            let has_state = if self.status.is_empty() {
                self.all || matches!(row.state, "running" | "restarting" | "unknown")
            } else {
                self.status.iter().any(|it| it == row.state)
            };
            if is_named && has_state && (self.all || !is_one_off(value)) {
                rows.push(row);
            }
        }
        rows.sort_by(|a, b| a.service.cmp(&b.service));
        Ok(rows)
    }
}

impl Row {
    fn of(scope: &Scope<'_>, object: &Value, mut publishers: Vec<Publisher>) -> Self {
        let (name, pod, state) = if object["kind"] == "Pod" {
            (
                fields::name(object).to_owned(),
                object,
                ServiceState::of(object),
            )
        } else {
            let has_failed = fields::condition(object, "Failed").is_some();
            let state = stop_patch(object).map_or(ServiceState::Exited(has_failed.into()), |_| {
                ServiceState::Created
            });
            (
                super::startup::reference(object),
                &object["spec"]["template"],
                state,
            )
        };
        let own = fields::list(pod, "/spec/containers/0/ports").iter();
        publishers.extend(own.filter_map(|it| Publisher::of(it, "hostPort", "containerPort")));
        publishers.retain(|_| matches!(state, ServiceState::Running(_)));
        let ports = Vec::from_iter(publishers.iter().map(|it| {
            format!(
                "{}:{}->{}/{}",
                it.address, it.published_port, it.target_port, it.protocol
            )
        }));
        let (status, health, exit_code) = match state {
            ServiceState::Created => ("Created".to_owned(), "", 0),
            ServiceState::Removing => ("Removal In Progress".to_owned(), "", 0),
            ServiceState::Running(None) => ("Up".to_owned(), "", 0),
            ServiceState::Running(Some(Health::Starting)) => {
                ("Up (health: starting)".to_owned(), "starting", 0)
            }
            ServiceState::Running(Some(Health::Healthy)) => {
                ("Up (healthy)".to_owned(), "healthy", 0)
            }
            ServiceState::Running(Some(Health::Unhealthy)) => {
                ("Up (unhealthy)".to_owned(), "unhealthy", 0)
            }
            ServiceState::Restarting(code) => (format!("Restarting ({code})"), "", code),
            ServiceState::Exited(code) => (format!("Exited ({code})"), "", code),
        };
        let (state, status, health) = match unreachable_node(pod) {
            Some(node) => ("unknown", format!("Unknown ({node} is unreachable)"), ""),
            None => (state.word(), status, health),
        };
        let image = fields::text(pod, "/spec/containers/0/image");
        Self {
            id: name.clone(),
            name,
            image: image
                .split_once('@')
                .or(image.rsplit_once("-pinned-"))
                .map_or(image, |it| it.0)
                .to_owned(),
            project: scope.name.clone(),
            service: scope.key(object).to_owned(),
            created_at: fields::text(object, "/metadata/creationTimestamp").to_owned(),
            state,
            status,
            health,
            exit_code,
            ports: ports.join(", "),
            publishers,
        }
    }
}

impl Publisher {
    fn of(port: &Value, outer: &str, inner: &str) -> Option<Self> {
        Some(Self {
            address: port["hostIP"].as_str().unwrap_or("0.0.0.0").to_owned(),
            target_port: port[inner].as_i64()?,
            published_port: port[outer].as_i64()?,
            protocol: fields::text(port, "/protocol").to_lowercase(),
        })
    }
}

fn part(object: &Value) -> (Option<&str>, bool) {
    (service_of(object), is_one_off(object))
}

fn state(text: &str) -> Result<String, &'static str> {
    match text.strip_prefix("status=").unwrap_or(text) {
        word @ ("created" | "running" | "restarting" | "exited" | "removing" | "paused"
        | "dead" | "unknown") => Ok(word.to_owned()),
        _ => Err("use created, running, restarting, exited or removing"),
    }
}

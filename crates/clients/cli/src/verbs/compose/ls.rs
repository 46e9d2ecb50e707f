//! `compose ls`: a row for each project.

use super::scope::{WORKLOADS, is_one_off};
use crate::{console::Console, error::CliError, exit, output::table};
use pontoon_compose::PROJECT_LABEL;
use pontoon_compose::internal::{ServiceState, service_of, stop_patch};
use pontoon_operations::internal::{Found, Session, metadata};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, clap::Args)]
pub(super) struct LsArgs {
    /// Also list projects in which nothing runs.
    #[arg(short, long)]
    all: bool,
    /// Print only names.
    #[arg(short, long)]
    quiet: bool,
    /// Only projects whose name contains this text.
    #[arg(long, value_name = "name=TEXT", value_parser = name_filter)]
    filter: Option<String>,
    /// The output format.
    #[arg(long, value_parser = ["table", "json"], default_value = "table")]
    format: String,
}

/// The first two fields are Docker's.
#[derive(serde::Serialize)]
#[serde(rename_all = "PascalCase")]
struct Row {
    name: String,
    status: String,
    namespace: String,
}

impl LsArgs {
    pub async fn run(&self, session: &Session, console: &mut Console) -> Result<u8, CliError> {
        let rows = self.rows(session).await?;
        if self.quiet {
            rows.iter().try_for_each(|it| console.line(&it.name))?;
        } else if self.format == "json" {
            console.line(&json!(rows).to_string())?;
        } else {
            let cells = rows
                .into_iter()
                .map(|it| vec![it.name, it.status, it.namespace]);
            console.print(&table::headed(&["NAME", "STATUS", "NAMESPACE"], cells))?;
        }
        Ok(exit::OK)
    }

    async fn rows(&self, session: &Session) -> Result<Vec<Row>, CliError> {
        let mut projects = BTreeMap::<(String, String), BTreeMap<&str, usize>>::new();
        let mut with_pods = BTreeSet::new();
        for kind in ["pods"].into_iter().chain(WORKLOADS) {
            for Found { value, .. } in members(session, kind).await? {
                let own = metadata(&value);
                let name = own.labels.and_then(|mut it| it.remove(PROJECT_LABEL));
                let project = (name.unwrap_or_default(), own.namespace.unwrap_or_default());
                let service = (project.clone(), service_of(&value).map(str::to_owned));
                let state = match kind {
                    _ if is_one_off(&value) => continue,
                    "pods" => ServiceState::of(&value),
                    _ if with_pods.contains(&service) => continue,
                    _ => stop_patch(&value)
                        .map_or(ServiceState::Exited(0), |_| ServiceState::Created),
                };
                with_pods.insert(service);
                *projects
                    .entry(project)
                    .or_default()
                    .entry(state.word())
                    .or_default() += 1;
            }
        }
        let text = self.filter.as_deref().unwrap_or_default();
        projects.retain(|(name, _), counts| {
            let runs = counts.contains_key("running") || counts.contains_key("restarting");
            name.contains(text) && (self.all || runs)
        });
        let row = |((name, namespace), counts): (_, BTreeMap<&str, usize>)| {
            let counts = counts
                .iter()
                .map(|(state, count)| format!("{state}({count})"));
            let status = Vec::from_iter(counts).join(", ");
            Row {
                name,
                status,
                namespace,
            }
        };
        Ok(projects.into_iter().map(row).collect())
    }
}

/// Those of all namespaces, unless one is named or the user sees only that.
async fn members(session: &Session, kind: &str) -> Result<Vec<Found>, CliError> {
    if !session.namespace_is_given {
        match Box::pin(session.select(kind, "", PROJECT_LABEL, "")).await {
            Err(error) if error.is_forbidden() => {}
            all => return Ok(all?),
        }
    }
    Ok(Box::pin(session.select(kind, &session.namespace, PROJECT_LABEL, "")).await?)
}

fn name_filter(text: &str) -> Result<String, &'static str> {
    let name = text.strip_prefix("name=");
    name.map(str::to_owned).ok_or("write it as name=shop")
}

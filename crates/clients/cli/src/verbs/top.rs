//! `top`: what nodes and pods use of processors and memory.

use crate::{console::Console, error::CliError, exit, output::table};
use pontoon_api::{Kind, quantity::Quantity, usage};
use pontoon_client::Selection;
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Resource, Session};
use serde_json::Value;
use std::{cmp::Reverse, collections::BTreeMap};

/// What there is to measure.
#[derive(Debug, clap::Subcommand)]
pub enum Top {
    /// Show what nodes use.
    #[command(visible_alias = "nodes", alias = "no")]
    Node(TopArgs),
    /// Show what pods use.
    #[command(visible_alias = "pods", alias = "po")]
    Pod {
        #[command(flatten)]
        #[allow(
            missing_docs,
            reason = "clap shows the documentation of the fields within"
        )]
        args: TopArgs,
        /// Show the pods of all namespaces.
        #[arg(short = 'A', long, conflicts_with = "name")]
        all_namespaces: bool,
        /// Show each container.
        #[arg(long)]
        containers: bool,
    },
}

/// Arguments of both.
#[derive(Debug, clap::Args)]
pub struct TopArgs {
    /// Show only this one.
    pub name: Option<String>,
    /// Show only those with these labels.
    #[arg(
        short = 'l',
        long = "selector",
        value_name = "SELECTOR",
        conflicts_with = "name"
    )]
    pub labels: Option<String>,
    /// Put those first that use most of this.
    #[arg(long, value_parser = ["cpu", "memory"])]
    pub sort_by: Option<String>,
    /// Print no headings.
    #[arg(long)]
    pub no_headers: bool,
}

/// Thousandths of a core, and bytes.
type Amounts = [i64; 2];

type Row = (Amounts, Vec<String>);

impl Top {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let (args, headings, mut rows) = match &self {
            Self::Node(args) => {
                let headings = vec!["NAME", "CPU(cores)", "CPU(%)", "MEMORY(bytes)", "MEMORY(%)"];
                (args, headings, nodes(args, session).await?)
            }
            Self::Pod {
                args,
                all_namespaces,
                containers,
            } => {
                let namespace = if *all_namespaces {
                    ""
                } else {
                    session.namespace.as_str()
                };
                let pods = args.measured(session, &usage::PODS, namespace).await?;
                let mut rows: Vec<Row> = pods
                    .iter()
                    .flat_map(|pod| pod_rows(pod, *containers))
                    .collect();
                let mut headings = vec!["NAMESPACE", "NAME", "CPU(cores)", "MEMORY(bytes)"];
                if *containers {
                    headings.insert(1, "POD");
                }
                if !all_namespaces {
                    headings.remove(0);
                    for (_, cells) in &mut rows {
                        cells.remove(0);
                    }
                }
                (args, headings, rows)
            }
        };
        if rows.is_empty() {
            console.note("Nothing is measured there. A new pod or node appears within 20 seconds.");
            return Ok(exit::OK);
        }
        if let Some(resource) = &args.sort_by {
            rows.sort_by_key(|(amounts, _)| Reverse(amounts[usize::from(resource == "memory")]));
        }
        let rows: Vec<_> = rows.into_iter().map(|(_, cells)| cells).collect();
        console.print(&table::plain(&headings, &rows, !args.no_headers))?;
        Ok(exit::OK)
    }
}

impl TopArgs {
    async fn measured(
        &self,
        session: &Session,
        kind: &'static dyn Kind,
        namespace: &str,
    ) -> Result<Vec<Value>, CliError> {
        self.find(session, &Resource::from(kind), namespace).await
    }

    async fn find(
        &self,
        session: &Session,
        resource: &Resource,
        namespace: &str,
    ) -> Result<Vec<Value>, CliError> {
        if let Some(name) = &self.name {
            return Ok(vec![session.get(resource, name).await?.value]);
        }
        let selection = Selection {
            labels: self.labels.clone().unwrap_or_default(),
            ..Selection::default()
        };
        let (found, _) = session.list(resource, namespace, &selection).await?;
        Ok(found.into_iter().map(|found| found.value).collect())
    }
}

async fn nodes(args: &TopArgs, session: &Session) -> Result<Vec<Row>, CliError> {
    let nodes = args.find(session, &session.builtin("nodes"), "").await?;
    let measured = args.measured(session, &usage::NODES, "").await?;
    let measured: BTreeMap<_, _> = measured
        .iter()
        .map(|it| (fields::name(it), amounts(&it["usage"])))
        .collect();
    let row = |node: &Value| {
        let name = fields::name(node);
        let Some(&used) = measured.get(name) else {
            let cells = [name].into_iter().chain(["<unknown>"; 4]);
            return ([0, 0], cells.map(str::to_owned).collect());
        };
        let whole = amounts(&node["status"]["allocatable"]);
        let share = |at: usize| format!("{}%", used[at].saturating_mul(100) / whole[at].max(1));
        let [cpu, memory] = shown(used);
        (used, vec![name.to_owned(), cpu, share(0), memory, share(1)])
    };
    Ok(nodes.iter().map(row).collect())
}

fn pod_rows(pod: &Value, each_container: bool) -> Vec<Row> {
    let names = [
        pod["metadata"]["namespace"].as_str().unwrap_or(""),
        fields::name(pod),
    ];
    let row = |container: Option<&str>, used: Amounts| {
        let names = names.into_iter().chain(container).map(str::to_owned);
        (used, names.chain(shown(used)).collect())
    };
    if each_container {
        let containers = pod["containers"].as_array().into_iter().flatten();
        return containers
            .map(|it| row(it["name"].as_str(), amounts(&it["usage"])))
            .collect();
    }
    vec![row(
        None,
        [
            usage::total(pod, "cpu").millis(),
            usage::total(pod, "memory").units(),
        ],
    )]
}

fn amounts(resources: &Value) -> Amounts {
    let amount = |name: &str| {
        resources[name]
            .as_str()
            .and_then(|it| it.parse().ok())
            .unwrap_or(Quantity::ZERO)
    };
    [amount("cpu").millis(), amount("memory").units()]
}

fn shown([millis, bytes]: Amounts) -> [String; 2] {
    [format!("{millis}m"), format!("{}Mi", bytes >> 20)]
}

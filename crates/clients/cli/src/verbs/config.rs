//! `config`: the contexts of the kubeconfigs. It asks no server.

use crate::{
    console::Console,
    error::CliError,
    exit,
    globals::{Globals, Surroundings},
    kubeconfig,
    output::{self, Format, table},
};
use pontoon_diagnosis::fields;
use pontoon_identity::kubeconfig::contexts::Contexts;
use serde_json::Value;

/// What to do with the kubeconfigs.
#[derive(Debug, clap::Subcommand)]
pub enum Config {
    /// Print the merged kubeconfig.
    View(ViewArgs),
    /// List the contexts.
    GetContexts(GetContextsArgs),
    /// Print the name of the current context.
    CurrentContext,
    /// Choose the current context.
    #[command(visible_alias = "use")]
    UseContext {
        /// The name of the context.
        #[arg(value_name = "CONTEXT")]
        name: String,
    },
    /// Change the namespace of a context, which --namespace gives.
    SetContext {
        /// The name of the context.
        #[arg(value_name = "CONTEXT", required_unless_present = "current")]
        name: Option<String>,
        /// Change the current context.
        #[arg(long, conflicts_with = "name")]
        current: bool,
    },
}

/// Arguments of `config view`.
#[derive(Debug, clap::Args)]
pub struct ViewArgs {
    /// Print keys and certificates, too.
    #[arg(long)]
    pub raw: bool,
    /// Print only what the current context uses.
    #[arg(long)]
    pub minify: bool,
    /// json, yaml, jsonpath=TEMPLATE.
    #[arg(short, long, value_name = "FORMAT", value_parser = Format::parse, default_value = "yaml")]
    pub output: Format,
}

/// Arguments of `config get-contexts`.
#[derive(Debug, clap::Args)]
pub struct GetContextsArgs {
    /// Output format: name.
    #[arg(short, long, value_parser = ["name"])]
    pub output: Option<String>,
    /// Print no headings.
    #[arg(long)]
    pub no_headers: bool,
}

/// Fields that nobody should see by accident, and what is printed in their place.
const SECRETS: [(&str, &str); 5] = [
    ("certificate-authority-data", "DATA+OMITTED"),
    ("client-certificate-data", "DATA+OMITTED"),
    ("client-key-data", "DATA+OMITTED"),
    ("token", "REDACTED"),
    ("password", "REDACTED"),
];

impl Config {
    pub(crate) fn run(
        self,
        globals: &Globals,
        surroundings: &Surroundings,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let mut contexts = kubeconfig::contexts(globals, surroundings)?;
        let current = globals.context.clone();
        let current = current.unwrap_or_else(|| contexts.current().to_owned());
        match self {
            Self::View(args) => args.run(&contexts, &current, console)?,
            Self::GetContexts(args) => args.run(&contexts, &current, console)?,
            Self::CurrentContext if current.is_empty() => {
                return Err(CliError::hinted("current-context is not set", CHOOSE));
            }
            Self::CurrentContext => console.line(&current)?,
            Self::UseContext { name } => {
                contexts.switch(&name)?;
                console.line(&format!("Switched to context {name:?}."))?;
            }
            Self::SetContext { name, .. } => {
                let Some(namespace) = &globals.namespace else {
                    return Err(CliError::usage("give the new namespace with --namespace"));
                };
                let name = name.unwrap_or(current);
                contexts.set_namespace(&name, namespace)?;
                console.line(&format!("Context {name:?} modified."))?;
            }
        }
        Ok(exit::OK)
    }
}

const CHOOSE: &str =
    "`pontoon config get-contexts` lists the contexts, and `pontoon config use-context` sets one";

impl ViewArgs {
    fn run(
        &self,
        contexts: &Contexts,
        current: &str,
        console: &mut Console,
    ) -> Result<(), CliError> {
        let mut shown = contexts.merged();
        if self.minify {
            minify(&mut shown, current)?;
        }
        if !self.raw {
            for (list, part) in [("clusters", "cluster"), ("users", "user")] {
                for entry in shown[list].as_array_mut().into_iter().flatten() {
                    let fields = entry.get_mut(part).and_then(Value::as_object_mut);
                    for (name, value) in fields.into_iter().flatten() {
                        if let Some((_, omitted)) =
                            SECRETS.iter().find(|(secret, _)| secret == name)
                        {
                            *value = (*omitted).into();
                        }
                    }
                }
            }
        }
        Ok(console.print(&output::value(&self.output, &shown)?)?)
    }
}

/// Leaves one context, with its cluster and its user.
fn minify(config: &mut Value, current: &str) -> Result<(), CliError> {
    let contexts = fields::list(config, "/contexts");
    let context = fields::find(contexts, "name", current)
        .ok_or_else(|| CliError::hinted(format!("there is no context {current:?}"), CHOOSE))?;
    let name = |pointer: &str| fields::text(context, pointer).to_owned();
    let kept = [
        ("contexts", current.to_owned()),
        ("clusters", name("/context/cluster")),
        ("users", name("/context/user")),
    ];
    for (list, name) in kept {
        if let Some(entries) = config[list].as_array_mut() {
            entries.retain(|entry| entry["name"] == name.as_str());
        }
    }
    config["current-context"] = current.into();
    Ok(())
}

impl GetContextsArgs {
    fn run(
        &self,
        contexts: &Contexts,
        current: &str,
        console: &mut Console,
    ) -> Result<(), CliError> {
        let merged = contexts.merged();
        let contexts = fields::list(&merged, "/contexts");
        if self.output.is_some() {
            for context in contexts {
                console.line(fields::text(context, "/name"))?;
            }
            return Ok(());
        }
        let row = |context: &Value| {
            let name = fields::text(context, "/name");
            let mark = if name == current { "*" } else { "" };
            let text = |pointer| fields::text(context, pointer).to_owned();
            vec![
                mark.to_owned(),
                name.to_owned(),
                text("/context/cluster"),
                text("/context/user"),
                text("/context/namespace"),
            ]
        };
        let rows: Vec<Vec<String>> = contexts.iter().map(row).collect();
        let headings = ["CURRENT", "NAME", "CLUSTER", "AUTHINFO", "NAMESPACE"];
        Ok(console.print(&table::plain(&headings, &rows, !self.no_headers))?)
    }
}

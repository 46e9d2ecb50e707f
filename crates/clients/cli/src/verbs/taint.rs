//! `taint`: marks on nodes that keep pods away.

use super::written::{self, DryRunArgs};
use crate::{console::Console, error::CliError, exit, subjects::SubjectArgs};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::{Found, Session};
use serde_json::{Value, json};

/// What a taint does to pods that do not tolerate it.
const EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];

/// Arguments of `taint`.
#[derive(Debug, clap::Args)]
pub struct TaintArgs {
    /// The nodes, then `KEY[=VALUE]:EFFECT` to set a taint and `KEY[:EFFECT]-` to remove one.
    #[command(flatten)]
    pub subjects: SubjectArgs,
    /// Replace taints that have the same key and effect.
    #[arg(long)]
    pub overwrite: bool,
    /// `--dry-run`.
    #[command(flatten)]
    pub dry_run: DryRunArgs,
}

/// One change of a node's taints.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Change {
    Set {
        key: String,
        value: String,
        effect: String,
    },
    /// Of one effect, or of all.
    Remove { key: String, effect: Option<String> },
}

impl TaintArgs {
    pub(crate) async fn run(
        mut self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let is_change =
            |argument: &String| argument.contains([':', '=']) || argument.ends_with('-');
        let named = &mut self.subjects.resources;
        let first = named.iter().position(is_change).unwrap_or(named.len());
        let changes = named.split_off(first);
        let changes: Vec<Change> = changes
            .iter()
            .map(|text| Change::parse(text))
            .collect::<Result<_, _>>()?;
        if changes.is_empty() {
            return Err(CliError::usage("at least one taint update is required"));
        }
        for subject in self.subjects.find(session, console).await? {
            if subject.resource.kind != "Node" {
                return Err(CliError::usage(format!(
                    "{} cannot have taints: only nodes can",
                    subject.shown()
                )));
            }
            let node = subject.get(session).await?;
            self.change(session, console, node, &changes).await?;
        }
        Ok(exit::OK)
    }

    async fn change(
        &self,
        session: &Session,
        console: &mut Console,
        node: Found,
        changes: &[Change],
    ) -> Result<(), CliError> {
        let before = fields::list(&node.value, "/spec/taints");
        let mut taints = before.to_vec();
        for change in changes {
            change.apply(&mut taints, self.overwrite).map_err(|why| {
                CliError::usage(format!("node {}: {why}", fields::name(&node.value)))
            })?;
        }
        let done = match taints.len().cmp(&before.len()) {
            std::cmp::Ordering::Less => "untainted",
            std::cmp::Ordering::Equal => "modified",
            std::cmp::Ordering::Greater => "tainted",
        };
        let dry_run = self.dry_run.dry_run;
        // The version makes sure that no taint of somebody else is lost.
        let version = fields::text(&node.value, "/metadata/resourceVersion");
        let taints = (!taints.is_empty()).then_some(taints);
        let patch = json!({"metadata": {"resourceVersion": version}, "spec": {"taints": taints}});
        let patch = written::merge(&patch);
        let after = written::patch(session, console, node, patch, dry_run).await?;
        written::report(console, None, &[(after, done)], dry_run)
    }
}

impl Change {
    fn parse(text: &str) -> Result<Self, CliError> {
        let wrong = || {
            CliError::hinted(
                format!("{text:?} is not a taint"),
                format!(
                    "write KEY=VALUE:EFFECT to set a taint and KEY:EFFECT- to remove it. Effects are {}",
                    EFFECTS.join(", ")
                ),
            )
        };
        let removed = text.strip_suffix('-');
        let (name, effect) = match removed.unwrap_or(text).split_once(':') {
            Some((name, effect)) if EFFECTS.contains(&effect) => (name, Some(effect.to_owned())),
            Some(_) => return Err(wrong()),
            None => (removed.unwrap_or(text), None),
        };
        let (key, value) = name.split_once('=').unwrap_or((name, ""));
        let key = key.to_owned();
        match (removed, effect) {
            _ if key.is_empty() => Err(wrong()),
            (Some(_), effect) => Ok(Self::Remove { key, effect }),
            (None, Some(effect)) => Ok(Self::Set {
                key,
                value: value.to_owned(),
                effect,
            }),
            (None, None) => Err(wrong()),
        }
    }

    fn apply(&self, taints: &mut Vec<Value>, overwrite: bool) -> Result<(), String> {
        let same = |taint: &Value, key: &str, effect: Option<&str>| {
            taint["key"] == key && effect.is_none_or(|effect| taint["effect"] == effect)
        };
        match self {
            Self::Set { key, value, effect } => {
                let mut taint = json!({"key": key, "effect": effect});
                if !value.is_empty() {
                    taint["value"] = value.clone().into();
                }
                let place = taints
                    .iter()
                    .position(|taint| same(taint, key, Some(effect)));
                match place {
                    Some(place) if overwrite || taints[place] == taint => taints[place] = taint,
                    Some(_) => {
                        return Err(format!(
                            "the taint {key}:{effect} exists with another value, and --overwrite is false"
                        ));
                    }
                    None => taints.push(taint),
                }
            }
            Self::Remove { key, effect } => {
                let count = taints.len();
                taints.retain(|taint| !same(taint, key, effect.as_deref()));
                if taints.len() == count {
                    return Err(format!("taint {key:?} not found"));
                }
            }
        }
        Ok(())
    }
}

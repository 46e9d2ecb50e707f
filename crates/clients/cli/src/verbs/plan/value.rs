//! What an apply or an undo would do, and its two renderings: lines and JSON.

use super::pods;
use crate::output::lines::{Line, Style, joined};
use crate::verbs::history::printable;
use pontoon_client::messages::{PlanResponse, planned_pod::Change};
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub(crate) const NOTHING_TO_UNDO: &str = "There is nothing to undo.";

/// What an apply or an undo would do.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Which verb it is for.
    pub purpose: Purpose,
    /// One for each object.
    pub steps: Vec<Step>,
    pub(crate) forecast: Option<PlanResponse>,
    /// Pods of this namespace are shown without it.
    pub(crate) namespace: String,
    pub(crate) notes: Vec<String>,
}

/// Which verb a plan is for.
#[derive(Debug, Clone)]
pub enum Purpose {
    /// `apply`.
    Apply {
        /// With `--prune`.
        prunes: bool,
    },
    /// `undo`.
    Undo {
        /// Which change it is, for people.
        heading: String,
    },
}

/// What would become of one object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Step {
    /// Such as `deployment.apps`.
    pub kind: String,
    /// Empty for a kind without namespaces.
    pub namespace: String,
    /// The object's name.
    pub name: String,
    /// What would be done.
    pub action: Action,
    /// Why an undo would overwrite a later change.
    pub conflict: Option<String>,
    /// The server's remarks.
    pub notes: Vec<String>,
    /// Of the YAML, without the values of Secrets.
    pub diff: Vec<Line>,
}

/// The names are the codes of `plan -o json`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub enum Action {
    #[default]
    Keep,
    Create,
    Change,
    Delete,
    Replace,
    Prune,
}

impl Plan {
    /// Whether any object would change.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        self.count(Action::Keep) < self.steps.len()
    }

    /// For people. A summary has no diffs and no table of pods.
    #[must_use]
    pub fn lines(&self, is_summary: bool) -> Vec<Line> {
        let mut lines = Vec::new();
        for step in &self.steps {
            lines.push(Style::Subject.line(self.subject(step)));
            let conflict = step.conflict.iter().map(|it| format!("  conflict: {it}"));
            let notes = step.notes.iter().map(|it| format!("  note: {it}"));
            lines.extend(
                conflict
                    .chain(notes)
                    .map(|it| Style::Plain.line(printable(&it))),
            );
            lines.extend(step.diff.iter().filter(|_| !is_summary).cloned());
        }
        lines.push(Style::Total.line(self.total()));
        if let Some(forecast) = &self.forecast {
            let (table, counts) = pods::table(&forecast.pods, &self.namespace);
            lines.extend(Style::Plain.lines(&table).filter(|_| !is_summary));
            lines.extend(Style::Plain.lines(&counts));
            let warnings = forecast.warnings.iter();
            lines.extend(warnings.map(|it| Style::Note.line(format!("warning: {it}"))));
            if !forecast.complete {
                let note = "note: the forecast of pods is not complete. More pods may change.";
                lines.push(Style::Note.line(note));
            }
        }
        lines.extend(self.notes.iter().map(|it| Style::Note.line(it)));
        lines
    }

    /// What a reader of a long plan could miss: the server's remarks, and pods without a node.
    #[must_use]
    pub fn risks(&self) -> Vec<String> {
        let mut risks = Vec::new();
        for step in &self.steps {
            risks.extend(
                step.notes
                    .iter()
                    .map(|it| format!("{}/{}: {it}", step.kind, step.name)),
            );
        }
        let namespaces = BTreeSet::from_iter(self.steps.iter().map(|it| &it.namespace));
        let all = self.forecast.iter().flat_map(|it| &it.pods);
        let own = Vec::from_iter(all.filter(|it| namespaces.contains(&it.namespace)).cloned());
        risks.extend(pods::unschedulable(&own));
        risks
    }

    /// For programs. docs/guides/manifests.md describes the fields.
    pub(super) fn document(&self, is_summary: bool) -> Value {
        let objects = self.steps.iter().map(|it| {
            json!({
                "type": it.kind, "namespace": it.namespace, "name": it.name, "action": it.action,
                "diff": (!is_summary && !it.diff.is_empty()).then(|| joined(&it.diff)),
            })
        });
        let forecast = self.forecast.clone().unwrap_or_default();
        let pods = forecast.pods.iter().map(|it| {
            let action = match it.change() {
                Change::Made | Change::Unspecified => "Create",
                Change::Placed => "Schedule",
                Change::Removed => "Delete",
            };
            let [node, message] = [&it.node, &it.reason].map(|it| (!it.is_empty()).then_some(it));
            json!({
                "namespace": it.namespace, "name": it.name, "action": action,
                "node": node, "message": message,
            })
        });
        json!({
            "objects": objects.collect::<Value>(), "pods": pods.collect::<Value>(),
            "podsComplete": forecast.complete, "warnings": forecast.warnings,
        })
    }

    fn count(&self, action: Action) -> usize {
        self.steps.iter().filter(|it| it.action == action).count()
    }

    fn subject(&self, step: &Step) -> String {
        let place = match self.purpose {
            Purpose::Undo { .. } if !step.namespace.is_empty() => format!(" in {}", step.namespace),
            _ => String::new(),
        };
        let action = match step.action {
            Action::Keep => "stay as it is",
            Action::Create => "be created",
            Action::Change => "be changed",
            Action::Delete => "be deleted",
            Action::Replace => "be deleted and created again",
            Action::Prune => "be pruned",
        };
        printable(&format!(
            "{}/{}{place} would {action}",
            step.kind, step.name
        ))
    }

    fn total(&self) -> String {
        let [change, prune, keep] =
            [Action::Change, Action::Prune, Action::Keep].map(|it| self.count(it));
        let [create, delete] =
            [Action::Create, Action::Delete].map(|it| self.count(it) + self.count(Action::Replace));
        let has_conflicts = self.steps.iter().any(|it| it.conflict.is_some());
        let removals = match self.purpose {
            Purpose::Apply { prunes: false } if prune == 0 => String::new(),
            Purpose::Apply { .. } => format!("{prune} to prune, "),
            Purpose::Undo { .. } if self.has_changes() || has_conflicts => {
                format!("{delete} to delete, ")
            }
            Purpose::Undo { .. } => return NOTHING_TO_UNDO.to_owned(),
        };
        format!("Plan: {create} to create, {change} to change, {removals}{keep} unchanged.")
    }
}

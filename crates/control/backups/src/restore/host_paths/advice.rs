//! Names the command that restores a host path: in plans, in the status, and to waiting pods. Pure.

use super::{KIND, keep_own, pairs, source};
use crate::claims;
use crate::host_paths::{name_of, recorded};
use crate::records::{self, Series, Source, Stage};
use crate::restore::lost_node::is_lost;
use crate::restore::plan::Plan;
use pontoon_state::View;
use pontoon_types::internal::{Command, suggest};
use pontoon_wire::internal::node::v1::HostPathCopy;
use pontoon_wire::internal::pontoon::v1 as wire;
use std::cmp::Reverse;
use std::collections::BTreeSet;

fn command(series: &str) -> Command {
    let (namespace, name) = claims::split(series);
    suggest!("pontoon restore {} -n {}", name, namespace)
}

/// The newest copy that the namespace may have, if it has any data.
fn restorable(view: &View, name: &str, mut series: Series) -> Option<Source> {
    keep_own(view, name, &mut series);
    source(name, &series, &series.entries.last()?.backup, false).filter(|it| it.copy.bytes > 0)
}

/// The lines that the plan for a PVC, a namespace or a node gets about host paths.
pub(in crate::restore) fn of_plan(
    view: &View,
    plan: &Plan,
    asked: &wire::RestoreRequest,
) -> Vec<wire::RestoreItem> {
    let is_original =
        asked.new_name.is_empty() || (asked.claim.is_empty() && asked.new_name == asked.namespace);
    if !is_original || plan.writes_host_paths() {
        return Vec::new();
    }
    let restores = plan.items.iter().flat_map(|it| &it.restore);
    let partners: BTreeSet<&String> = restores
        .flat_map(|it| &it.source.copy.captured_with)
        .collect();
    let namespace = Some(asked.namespace.as_str()).filter(|it| !it.is_empty());
    let (backup, mut items) = (&plan.backup, Vec::new());
    for (name, place, series) in recorded(view, namespace) {
        let is_listed = asked.claim.is_empty()
            && series.entry(backup).is_some()
            && (namespace.is_some() || place.node == asked.lost_node);
        if !(is_listed || partners.contains(&name))
            || source(&name, &series, backup, true).is_none()
        {
            continue;
        }
        let backup = pairs::backup_for(plan, &name);
        let mut restore = suggest!(command(&name) => "--backup {}", backup);
        if is_lost(view, &place.node) {
            restore = suggest!(restore => "--node NODE");
        }
        let mut notes = vec![format!(
            "{place} is not changed. If it is missing, its pods wait for `{restore}`."
        )];
        if partners.contains(&name) {
            notes.push(
                "Its present files may not match the restored PVCs: move them away first.".into(),
            );
        }
        items.push(wire::RestoreItem {
            kind: KIND.into(),
            namespace: claims::split(&name).0.to_owned(),
            name: name_of(&name).unwrap_or_default().to_owned(),
            action: "skip".into(),
            notes,
            ..wire::RestoreItem::default()
        });
    }
    items
}

/// A sentence for each host path that the backup of a restored cluster lists.
pub(crate) fn of_cluster(view: &View, backup: &str) -> Vec<String> {
    let mut all = recorded(view, None);
    all.retain(|(name, _, it)| {
        it.entry(backup).is_some() && source(name, it, backup, true).is_some()
    });
    let sentences = all.into_iter().map(|(name, place, _)| {
        format!(
            "Host path {place} is not restored. Where it is missing, its pods wait for `{}`.",
            suggest!(command(&name) => "--backup {} --node NODE", backup)
        )
    });
    sentences.collect()
}

/// The way back for a host path whose node is lost.
pub(crate) fn of_lost_node(view: &View, name: &str) -> Option<wire::BackupProblem> {
    let series: Series = records::get(view, name)?;
    series
        .host_path
        .as_ref()
        .filter(|it| is_lost(view, &it.node))?;
    restorable(view, name, series).map(|_| wire::BackupProblem {
        summary: "can be restored, if that node is gone for good.".into(),
        next: suggest!(command(name) => "--node NODE").to_string(),
    })
}

/// The paths that the pods of a namespace must not start without on a node: its own, and those of
/// lost nodes, whose pods it may have got. Outer paths and newer copies come first.
pub(crate) fn for_node(view: &View, namespace: &str, node: &str) -> Vec<HostPathCopy> {
    let mut all = Vec::new();
    for (name, place, series) in recorded(view, Some(namespace)) {
        let is_restoring = records::restore(view, &name)
            .is_some_and(|it| it.stage != Stage::GivenUp && it.node.as_deref() == Some(node));
        let may_have_moved =
            is_lost(view, &place.node) && !place.workload.starts_with("daemonset/");
        let is_needed =
            (place.node == node || may_have_moved) && claims::uid(view, &name).is_some();
        let backup = restorable(view, &name, series).map(|it| it.backup);
        if is_restoring || (is_needed && backup.is_some()) {
            let command = suggest!(command(&name) => "--node {}", node).to_string();
            all.push((!is_restoring, place.path, Reverse(backup), command));
        }
    }
    all.sort();
    let copies = all
        .into_iter()
        .map(|(is_idle, path, _, command)| HostPathCopy {
            path,
            command,
            is_restoring: !is_idle,
        });
    copies.collect()
}

//! Loaded images as subjects of backups (ADR 47). Pure.
//!
//! Nodes report what they have, into one record for each name. Each digest that a workload uses has
//! a series. One node copies it once, and later backups list that copy while it is whole.
//!
//! A report is only a node's word. So no other node gets a copy until a restore releases it.

pub(crate) mod inventory;
pub(crate) mod release;
mod uses;

use crate::claims::{Place, Subject};
use crate::error::readable;
use crate::limits::IMAGES_NAMED;
use crate::records::{self, Backup, Job, Origin, Outcome, Series, VolumeCopy};
use k8s_openapi::api::core::v1::Node;
use pontoon_objects::summaries::NodeSummary;
use pontoon_state::View;
use pontoon_state::records::Record;
use pontoon_wire::internal::{node::v1 as node, pontoon::v1 as wire};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uses::Uses;

/// How the name of an image's series begins. No namespace has such a name.
const PREFIX: &str = "_images/";

/// The uid of every image: its digest is in the name of its series.
pub(crate) const UID: &str = "_image";

/// What nodes have loaded under one name, which in its normal form names the record.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ImageName {
    /// The oldest first.
    versions: Vec<Version>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Version {
    digest: String,
    architecture: String,
    /// Those that have it, up to a limit. It is empty when they are lost.
    nodes: BTreeSet<String>,
    /// The namespaces whose pods get it from the target. An empty name means all.
    released: BTreeSet<String>,
}

impl Record for ImageName {
    const RESOURCE: &'static str = "backupimages.pontoon";
    const KIND: &'static str = "BackupImage";
}

/// All records, decoded once.
#[derive(Default)]
struct Index {
    names: BTreeMap<String, ImageName>,
    /// By series: the nodes that have the image, and what to ask each of them for.
    holders: BTreeMap<String, BTreeMap<String, node::LoadedImage>>,
}

impl Index {
    fn of(view: &View) -> Arc<Self> {
        view.derived(&[ImageName::RESOURCE], |view, _| {
            let mut index = Self::default();
            for (name, record) in ImageName::all(view) {
                for version in &record.versions {
                    let image = node::LoadedImage {
                        name: name.clone(),
                        digest: version.digest.clone(),
                    };
                    let holders = index.holders.entry(version.series()).or_default();
                    holders.extend(version.nodes.iter().map(|it| (it.clone(), image.clone())));
                }
                index.names.insert(name, record);
            }
            index
        })
    }
}

impl Version {
    /// The digest of an index is the same on all architectures, and a node has only its own layers.
    fn series(&self) -> String {
        let hex = self.digest.trim_start_matches("sha256:");
        format!("{PREFIX}{hex}-{}", self.architecture)
    }
}

pub(crate) fn is_image(path: &str) -> bool {
    path.starts_with(PREFIX)
}

pub(crate) fn repository_of(path: &str) -> Option<String> {
    Some(format!("images/{}", path.strip_prefix(PREFIX)?))
}

/// The series of the images that workloads use, each with one of its names.
pub(crate) fn used(view: &View) -> BTreeMap<String, String> {
    let (index, mut found) = (Index::of(view), BTreeMap::new());
    if index.names.is_empty() {
        return found;
    }
    let uses = Uses::of_cluster(view);
    for (name, record) in &index.names {
        let used = record
            .versions
            .iter()
            .filter(|it| uses.weight(name, it).is_some());
        found.extend(used.map(|it| (it.series(), name.clone())));
    }
    found
}

pub(crate) fn subjects(view: &View) -> Vec<Subject> {
    used(view)
        .keys()
        .filter_map(|path| find(view, path))
        .collect()
}

/// `None` if neither a node nor the target has the image.
pub(crate) fn find(view: &View, path: &str) -> Option<Subject> {
    let series: Series = records::get(view, path).unwrap_or_default();
    let node = holder(view, path, series.failures);
    // The series of an imported target can name a copy that went with its last backup.
    let running = records::state(view).backup.running.unwrap_or_default().id;
    let is_kept = |id: &str| id == running || view.get(&Backup::key(id)).is_some();
    let mut kept = series
        .entries
        .iter()
        .rev()
        .filter(|it| node.is_none() || is_kept(&it.backup));
    let copy = kept.find_map(|it| it.copy()).cloned();
    let place = match (copy, node) {
        (Some(copy), _) if series.damage.is_empty() => Err(Outcome::Copied(VolumeCopy {
            added_bytes: 0,
            ..copy
        })),
        (_, Some(node)) => Ok(Place {
            node,
            volume: String::new(),
        }),
        (Some(_), None) => Err(Outcome::Failed(
            "its copy is damaged, and no node has it".into(),
        )),
        (None, None) => return None,
    };
    Some(Subject {
        path: path.to_owned(),
        uid: UID.to_owned(),
        place,
    })
}

/// A node that has the image, and is reachable if any is. Each failure moves on to the next.
fn holder(view: &View, path: &str, failures: u32) -> Option<String> {
    let (index, mut reachable, mut lost) = (Index::of(view), Vec::new(), None);
    for name in index.holders.get(path)?.keys() {
        let node = view.of::<Node>().find("", name);
        match node.and_then(|it| readable(it.summary::<NodeSummary>())) {
            Some(summary) if summary.is_unknown => lost = Some(name),
            Some(_) => reachable.push(name),
            None => {}
        }
    }
    let turn = failures as usize % reachable.len().max(1);
    reachable.get(turn).copied().or(lost).cloned()
}

/// Whether an image counts as present for jobs and retention: until a backup goes without it. That
/// needs no look at all pods.
pub(crate) fn exists(view: &View, path: &str) -> bool {
    let newest = view.list(Backup::RESOURCE, None).last();
    let last = records::get::<Series>(view, path).and_then(|mut it| it.entries.pop());
    last.is_some_and(|last| newest.is_none_or(|it| *last.backup >= *it.key.name))
        || Job::all(view).any(|(_, job)| job.series == path)
}

/// What the node of a job is to export. An empty one makes the job fail: the image has gone.
pub(crate) fn order(view: &View, job: &Job) -> Option<node::LoadedImage> {
    is_image(&job.series).then(|| {
        let index = Index::of(view);
        let holders = index.holders.get(&job.series);
        holders
            .and_then(|it| it.get(&job.node))
            .cloned()
            .unwrap_or_default()
    })
}

/// The names of some used images whose last attempt has failed.
pub(crate) fn failing(view: &View) -> Vec<String> {
    let failing = used(view).into_iter().filter(|(path, _)| {
        let series: Series = records::get(view, path).unwrap_or_default();
        series
            .last_result(UID)
            .is_some_and(|it| it.outcome.is_failure())
            && find(view, path).is_some()
    });
    failing.map(|(_, name)| name).take(IMAGES_NAMED).collect()
}

/// The images of a backup.
pub(crate) fn listed(view: &View, backup: &str) -> Vec<wire::ImageBackup> {
    let all = view.list(Series::RESOURCE, None).filter_map(|object| {
        let repository = repository_of(&object.key.name)?;
        let series = Series::read(object)?;
        let entry = series.entry(backup)?;
        let (result, detail) = match &entry.outcome {
            Outcome::Copied(_) => ("copied", ""),
            _ if entry.origin == Origin::Pending => ("pending", ""),
            Outcome::Failed(why) | Outcome::NotCovered(why) => ("failed", why.as_str()),
        };
        Some(wire::ImageBackup {
            name: series.image.clone(),
            repository,
            result: result.to_owned(),
            detail: detail.to_owned(),
            bytes: entry.copy().map_or(0, |it| it.bytes),
        })
    });
    all.collect()
}

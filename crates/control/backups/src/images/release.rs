//! A restore releases the images of its workloads. A node that lacks one then reads its copy when
//! a pod needs it, because only the scheduler knows where pods go. Pure.

use super::uses::{self, Uses};
use super::{ImageName, Index, UID, Version};
use crate::records::{self, Fill, Job, Series, VolumeCopy};
use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_objects::Draft;
use pontoon_objects::json::namespace_key;
use pontoon_state::records::Record as _;
use pontoon_state::{Key, Object, View, Write};
use pontoon_wire::internal::{node::v1 as node, pontoon::v1 as wire};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How the id of a download begins. It has no record: it is open while its pod may have the image.
const DOWNLOAD: &str = "image ";

/// The versions of one name that a restore brings back.
pub(crate) struct Release {
    name: String,
    /// Empty for all.
    namespace: String,
    /// The one that the tag means on its architecture comes last.
    versions: Vec<Version>,
}

/// For all workloads of a cluster.
pub(crate) fn of_cluster(view: &View) -> Vec<Release> {
    let index = Index::of(view);
    if index.names.is_empty() {
        return Vec::new();
    }
    choose(&index.names, &Uses::of_cluster(view), "")
}

/// For the workloads among objects of a backup, by the records among them.
pub(crate) fn of_backup(objects: &BTreeMap<Key, Arc<Object>>, into: &str) -> Vec<Release> {
    let records = objects
        .values()
        .filter(|it| &*it.key.resource == ImageName::RESOURCE);
    let records = records.filter_map(|it| Some((it.key.name.to_string(), ImageName::read(it)?)));
    choose(
        &records.collect(),
        &Uses::of(objects.values().cloned()),
        into,
    )
}

fn choose(records: &BTreeMap<String, ImageName>, uses: &Uses, namespace: &str) -> Vec<Release> {
    let all = records.iter().map(|(name, record)| {
        let mut versions = record.versions.clone();
        versions.retain(|it| uses.weight(name, it).is_some());
        versions.sort_by_key(|it| (uses.weight(name, it), it.nodes.len()));
        Release {
            name: name.clone(),
            namespace: namespace.to_owned(),
            versions,
        }
    });
    all.filter(|it| !it.versions.is_empty()).collect()
}

impl Release {
    /// For a store that serves nobody yet.
    pub(crate) fn put(&self, view: &View) -> Write {
        Write::Put(
            ImageName::key(&self.name),
            self.applied(view).encoded(&self.name),
        )
    }

    pub(crate) fn draft(&self, draft: &mut Draft<'_>) {
        let record = self.applied(draft.view);
        records::put(draft, &self.name, &record);
    }

    fn applied(&self, view: &View) -> ImageName {
        let mut record: ImageName = records::get(view, &self.name).unwrap_or_default();
        for version in &mut record.versions {
            version.released.retain(|it| {
                let exists = it.is_empty() || view.get(&namespace_key(it)).is_some();
                exists && *it != self.namespace && !self.namespace.is_empty()
            });
        }
        for chosen in &self.versions {
            let mut version = match record
                .versions
                .iter()
                .position(|it| it.series() == chosen.series())
            {
                Some(at) => record.versions.remove(at),
                None => Version {
                    nodes: BTreeSet::new(),
                    released: BTreeSet::new(),
                    ..chosen.clone()
                },
            };
            version.released.insert(self.namespace.clone());
            record.versions.push(version);
        }
        record
    }

    /// A sentence, if the target lacks the image.
    pub(crate) fn warning(&self, series: impl Fn(&str) -> Option<Series>) -> Option<String> {
        let found = series(&self.versions.last()?.series());
        let text = format!(
            "Image {} has no copy: load it again with `pontoon image load`.",
            self.name
        );
        found
            .is_none_or(|it| it.newest_copy(UID).is_none())
            .then_some(text)
    }

    /// Its line in a plan, unless it is released already or every node has the name.
    pub(crate) fn shown(&self, view: &View) -> Option<wire::RestoreItem> {
        let present: ImageName = records::get(view, &self.name).unwrap_or_default();
        let has = |node: &str| present.versions.iter().any(|it| it.nodes.contains(node));
        let nodes = view.of::<Node>();
        let is_everywhere = nodes.count(None) > 0 && nodes.list(None).all(|it| has(&it.key().name));
        if is_everywhere || self.applied(view) == present {
            return None;
        }
        let (action, note) = match self.warning(|path| records::get(view, path)) {
            Some(warning) => ("skip", warning),
            None => (
                "load",
                format!(
                    "A node without this name gets {}.",
                    self.versions.last()?.digest
                ),
            ),
        };
        Some(wire::RestoreItem {
            kind: "Image".into(),
            name: self.name.clone(),
            action: action.into(),
            notes: vec![note],
            ..wire::RestoreItem::default()
        })
    }
}

/// The copy that a node may read for one of its pods.
pub(crate) fn find(
    view: &View,
    node: &str,
    asked: &node::FindImageCopy,
) -> Option<node::ImageCopy> {
    let node::FindImageCopy {
        namespace,
        pod,
        image,
        architecture,
    } = asked;
    let version = released(
        view,
        node,
        [namespace, pod, image, architecture].map(String::as_str),
    )?;
    let (master_key, copy) = copy_of(view, &version)?;
    Some(node::ImageCopy {
        job: format!("{DOWNLOAD}{namespace} {pod} {image} {architecture}"),
        master_key: master_key.into(),
        snapshot: copy.snapshot,
        digest: version.digest,
        bytes: copy.bytes,
    })
}

/// The job with an id that [`find`] gave. It reads one repository.
pub(crate) fn download(view: &View, node: &str, id: &str) -> Option<Job> {
    let parts: Vec<&str> = id.strip_prefix(DOWNLOAD)?.splitn(4, ' ').collect();
    let version = released(view, node, parts.try_into().ok()?)?;
    let (master_key, copy) = copy_of(view, &version)?;
    Some(Job {
        node: node.to_owned(),
        series: version.series(),
        master_key,
        fill: Some(Fill {
            snapshot: copy.snapshot,
            bytes: copy.bytes,
            enforce_size: false,
            replaces: String::new(),
        }),
        ..Job::default()
    })
}

fn copy_of(view: &View, version: &Version) -> Option<(String, VolumeCopy)> {
    let series: Series = records::get(view, &version.series())?;
    let copy = series.newest_copy(UID)?.1.clone();
    Some((series.master_key, copy))
}

fn released(
    view: &View,
    node: &str,
    [namespace, pod, image, architecture]: [&str; 4],
) -> Option<Version> {
    let (index, image) = (Index::of(view), uses::normal(image));
    let mut versions: Vec<&Version> = Vec::new();
    let repository = uses::repository(&image);
    let records = index.names.range(repository.to_owned()..);
    for (name, record) in records.take_while(|it| it.0.starts_with(repository)) {
        let fits = |it: &&Version| {
            it.architecture == architecture
                && (*name == image || uses::exact(name, &it.digest) == image)
        };
        versions.extend(record.versions.iter().filter(fits));
    }
    let last = |scope: &str| {
        versions
            .iter()
            .copied()
            .rfind(|it| it.released.contains(scope))
    };
    let version = last(namespace).or_else(|| last(""))?;
    let key = Key::of::<Pod>(namespace, pod);
    let pod = view.of::<Pod>().on_node(node).find(|it| *it.key() == key)?;
    let uses = Uses::of([pod.object()]);
    let is_named = uses.names().any(|it| it == image);
    is_named.then(|| version.clone())
}

//! Applies a node's report to the records of loaded images. Pure.
//!
//! A version that a person has removed from its last node goes. One that its nodes have lost stays,
//! so that backups keep its copy.

use super::uses::normal;
use super::{ImageName, Index, Version};
use crate::claims;
use crate::limits::{
    IMAGE_HOLDERS, IMAGE_NAME_BYTES, IMAGE_NAMES, IMAGE_VERSIONS, IMAGES_NAMED, IMAGES_PER_WRITE,
};
use crate::records::{self, Series};
use pontoon_objects::Draft;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::node::v1::LoadedImagesReport;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Report {
    node: String,
    architecture: String,
    /// By name.
    digests: BTreeMap<String, BTreeSet<String>>,
    changed: BTreeSet<String>,
    is_partial: bool,
}

impl Report {
    /// `None` if it is malformed. Its texts become paths in the target, and reach terminals.
    pub(crate) fn parse(node: String, sent: LoadedImagesReport) -> Option<Self> {
        let mut digests = BTreeMap::<String, BTreeSet<String>>::new();
        for image in sent.images {
            let hex = image.digest.strip_prefix("sha256:")?;
            if hex.len() != 64
                || !hex.bytes().all(|it| it.is_ascii_hexdigit())
                || !(1..=IMAGE_NAME_BYTES).contains(&image.name.len())
                || !image.name.bytes().all(|it| it.is_ascii_graphic())
            {
                return None;
            }
            digests.entry(image.name).or_default().insert(image.digest);
        }
        let is_word = (1..=32).contains(&sent.architecture.len())
            && sent
                .architecture
                .bytes()
                .all(|it| it.is_ascii_alphanumeric() || it == b'_');
        let changed = sent.changed.iter().map(|it| normal(it)).collect();
        is_word.then_some(Self {
            node,
            architecture: sent.architecture,
            digests,
            changed,
            is_partial: sent.is_partial,
        })
    }

    /// Gives some of the names that are beyond a limit, or `None` if it needs another write.
    pub(crate) fn draft(&self, draft: &mut Draft<'_>) -> Option<Vec<String>> {
        let (view, index) = (draft.view, Index::of(draft.view));
        let new = self
            .digests
            .keys()
            .filter(|it| !index.names.contains_key(*it));
        let (mut free, mut refused) = (IMAGE_NAMES.saturating_sub(index.names.len()), Vec::new());
        let (is_full, blank) = (free == 0, ImageName::default());
        for (name, before) in index.names.iter().chain(new.map(|it| (it, &blank))) {
            let (mut record, is_new) = (before.clone(), before.versions.is_empty());
            if ((is_new && free == 0) || !self.apply(view, name, &mut record))
                && refused.len() < IMAGES_NAMED
            {
                refused.push(name.clone());
            }
            // Not sooner, because series are missing while a target is imported.
            if is_full {
                (record.versions).retain(|it| {
                    !it.nodes.is_empty() || view.get(&Series::key(&it.series())).is_some()
                });
            }
            if record == *before {
                continue;
            } else if record.versions.is_empty() {
                records::require(draft, &ImageName::key(name));
                records::remove::<ImageName>(draft, name);
                free += 1;
            } else {
                records::put(draft, name, &record);
                free -= usize::from(is_new);
            }
            if draft.transaction.writes.len() >= IMAGES_PER_WRITE {
                return None;
            }
        }
        Some(refused)
    }

    /// Tells whether the record takes all that the node has of the name.
    fn apply(&self, view: &View, name: &str, record: &mut ImageName) -> bool {
        let mut held = self.digests.get(name).cloned().unwrap_or_default();
        record.versions.retain_mut(|version| {
            let is_alike = version.architecture == self.architecture;
            (version.nodes)
                .retain(|it| *it == self.node || view.get(&claims::node_key(it)).is_some());
            if is_alike && held.remove(&version.digest) {
                if version.nodes.len() < IMAGE_HOLDERS {
                    version.nodes.insert(self.node.clone());
                }
            } else if !self.is_partial {
                version.nodes.remove(&self.node);
                if is_alike && self.changed.contains(name) {
                    version.released.clear();
                    return !version.nodes.is_empty();
                }
            }
            true
        });
        held.into_iter().all(|digest| {
            record.add(Version {
                digest,
                architecture: self.architecture.clone(),
                nodes: BTreeSet::from([self.node.clone()]),
                released: BTreeSet::new(),
            })
        })
    }
}

impl ImageName {
    /// It takes the place of versions that nobody can get. Tells whether it fits.
    fn add(&mut self, new: Version) -> bool {
        self.versions.retain(|it| {
            it.architecture != new.architecture || !it.nodes.is_empty() || !it.released.is_empty()
        });
        let fits = self.versions.len() < IMAGE_VERSIONS;
        self.versions.extend(fits.then_some(new));
        fits
    }
}

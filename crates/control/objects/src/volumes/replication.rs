//! The record of a replicated volume, and what makes a PersistentVolume one.

use k8s_openapi::api::core::v1::{Node, PersistentVolume};
use pontoon_api::volume::{annotation, local};
use pontoon_replication::internal::{
    self as protocol, Condition, Config, Nodes, Phase, Progress, REPLICATE,
};
use pontoon_state::encoding::Encoded;
use pontoon_state::records::Record;
use pontoon_state::{DecodeError, Object, Summary, View, Write, encode, level};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;

pub use pontoon_replication::internal::{CLASS, NODE_REPLICATES, REPLICAS};

/// The annotation of a PersistentVolume during a switchover. The scheduler holds its pods back.
pub const SWITCHING: &str = "pontoon/switching-to";

/// A leader below this level would promote no replica.
const LEVEL: u32 = level::REPLICATED_VOLUMES;

/// It has the name of its PersistentVolume. Times are in seconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicatedVolume {
    pub volume_uid: String,
    pub protocol: protocol::Record,
    /// The capacity of the PersistentVolume.
    pub bytes: u64,
    pub progress: Progress,
    /// Why replicas have no process, for people.
    pub failures: BTreeMap<String, String>,
    /// The replicas that have reported, for this config, that their image is missing.
    #[serde(default)]
    pub missing: Nodes,
    /// The sources of a conversion whose last report says that they have no image to convert.
    #[serde(default)]
    pub imageless: Nodes,
    /// When each replica first failed since it was last current.
    pub failing_since: BTreeMap<String, i64>,
    pub sealed_since: Option<i64>,
    pub degraded_since: Option<i64>,
    /// Former replicas that keep their image until the volume is redundant again.
    pub replaced: Nodes,
    /// Former replicas that must delete their image. None rejoins before it has confirmed that.
    pub retired: Nodes,
    pub switchover: Option<Switchover>,
    pub refusal: Option<String>,
    pub is_deleting: bool,
}

/// A change of the primary that has begun.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Switchover {
    pub to: String,
    pub since: i64,
    /// Only a switchover that was asked for evicts pods.
    pub is_requested: bool,
}

/// Why a cluster replicates no further volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unsupported {
    #[error("volumes can be replicated when all servers are upgraded to this version")]
    OldServer,
    #[error("a trial restore replicates no volumes")]
    Trial,
    #[error(
        "a replicated volume needs two nodes with the label pontoon/replicated-volumes, and the cluster has {0}; servers set it on each node whose agent can keep replicas, and the annotation pontoon/no-replicas says why one cannot"
    )]
    TooFewNodes(usize),
}

impl Record for ReplicatedVolume {
    const RESOURCE: &'static str = "replicatedvolumes.pontoon";
    const KIND: &'static str = "ReplicatedVolume";

    /// Its labels let the store find the records of a node.
    fn encoded(&self, name: &str) -> Encoded {
        let config = self.config();
        let rebuilds = (config.replicas.difference(&config.current))
            .filter(|it| config.phase != Phase::Sealed && !self.failing_since.contains_key(*it))
            .map(|it| rebuild_label(it));
        let labels = self.nodes().map(|it| image_label(it)).chain(rebuilds);
        let labels: BTreeMap<_, _> = labels.map(|it| (it, "true")).collect();
        let object = json!({
            "apiVersion": "pontoon/v1", "kind": Self::KIND,
            "metadata": {"name": name, "labels": labels}, "record": self,
        });
        encode(&object).expect("the metadata has a name")
    }
}

impl Summary for ReplicatedVolume {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        #[derive(Deserialize)]
        struct Stored {
            record: ReplicatedVolume,
        }
        Ok(object.select::<Stored>()?.record)
    }
}

impl ReplicatedVolume {
    #[must_use]
    pub fn new(volume_uid: &str, config: Config) -> Self {
        Self {
            volume_uid: volume_uid.to_owned(),
            protocol: protocol::Record::new(config),
            bytes: 0,
            progress: Progress::default(),
            failures: BTreeMap::new(),
            missing: Nodes::new(),
            imageless: Nodes::new(),
            failing_since: BTreeMap::new(),
            sealed_since: None,
            degraded_since: None,
            replaced: Nodes::new(),
            retired: Nodes::new(),
            switchover: None,
            refusal: None,
            is_deleting: false,
        }
    }

    /// Each version is decoded once.
    #[must_use]
    pub fn get(view: &View, name: &str) -> Option<Arc<Self>> {
        view.summary(view.find(Self::RESOURCE, "", name)?).ok()
    }

    /// The volumes of which a node has an image, with their names.
    #[must_use]
    pub fn on_node(view: &View, node: &str) -> Vec<(String, Arc<Self>)> {
        view.labelled(Self::RESOURCE, None, &image_label(node), "true")
            .filter_map(|it| Some((it.key.name.to_string(), view.summary(it).ok()?)))
            .collect()
    }

    #[must_use]
    pub fn images_on(view: &View, node: &str) -> usize {
        view.labelled(Self::RESOURCE, None, &image_label(node), "true")
            .count()
    }

    /// How many healthy replicas of a node are being filled.
    #[must_use]
    pub fn rebuilds_on(view: &View, node: &str) -> usize {
        view.labelled(Self::RESOURCE, None, &rebuild_label(node), "true")
            .count()
    }

    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.protocol.config
    }

    /// All nodes that have an image.
    pub fn nodes(&self) -> impl Iterator<Item = &String> {
        self.config()
            .replicas
            .iter()
            .chain(&self.replaced)
            .chain(&self.retired)
    }

    #[must_use]
    pub fn has_image_on(&self, node: &str) -> bool {
        self.nodes().any(|it| it == node)
    }

    /// Whether a replica has reported that it has no usable data, and knows no newer config.
    #[must_use]
    pub fn is_blank(&self, node: &str) -> bool {
        self.missing.contains(node)
            || self.protocol.reports.get(node).is_some_and(|it| {
                it.state.condition == Condition::Inconsistent && it.config() == Some(self.config())
            })
    }

    /// The replicas that may have data. Whoever deletes a node gives its replica up.
    #[must_use]
    pub fn possible_sources(&self, view: &View) -> Nodes {
        let mut nodes = self.config().replicas.clone();
        nodes.retain(|it| !self.is_blank(it) && view.of::<Node>().find("", it).is_some());
        nodes
    }

    /// Whether only the primary's image is left to delete.
    #[must_use]
    pub fn is_released(&self) -> bool {
        self.is_deleting && self.retired.is_empty()
    }

    /// Stores it in place of the record that the draft's view has, if that differs.
    pub fn save(&self, draft: &mut crate::Draft<'_>, name: &str) {
        let key = Self::key(name);
        match draft.view.get(&key) {
            Some(stored) if Self::get(draft.view, name).as_deref() == Some(self) => {
                draft.require(stored);
            }
            _ => draft.put(&key, self.encoded(name)),
        }
    }
}

/// The number of replicas that a volume asks for, as it is written.
#[must_use]
pub fn requested(volume: &PersistentVolume) -> Option<&str> {
    let source = volume.spec.as_ref().and_then(|it| it.csi.as_ref());
    let attribute = source.and_then(|it| it.volume_attributes.as_ref()?.get(REPLICAS));
    let text = annotation(&volume.metadata, REPLICATE).or(attribute.map(String::as_str));
    text.filter(|_| local::is_local(volume))
}

/// The attributes for the restored copy of a volume. They keep a converted volume replicated.
#[must_use]
pub fn attributes(volume: &PersistentVolume) -> BTreeMap<String, String> {
    let source = volume.spec.as_ref().and_then(|it| it.csi.as_ref());
    let mut all = source
        .and_then(|it| it.volume_attributes.clone())
        .unwrap_or_default();
    if let Some(copies) = requested(volume).and_then(copies)
        && enforces_size(volume)
    {
        all.remove(local::ENFORCE_SIZE);
        all.insert(REPLICAS.to_owned(), copies.to_string());
    }
    all
}

/// Also true for a directory that became an image to be replicated. A promotion removes the
/// reported directory for a while.
#[must_use]
pub fn enforces_size(volume: &PersistentVolume) -> bool {
    let directory = annotation(&volume.metadata, local::DIRECTORY);
    crate::volumes::has_parameter(volume, local::ENFORCE_SIZE)
        || (requested(volume).is_some() && directory.is_none_or(|it| it.ends_with("/mount/data")))
}

/// Parses a number of replicas.
#[must_use]
pub fn copies(text: &str) -> Option<u8> {
    text.parse().ok().filter(|it| matches!(it, 2 | 3))
}

#[must_use]
pub fn is_capable(node: &Object) -> bool {
    crate::labels::has_label(&node.meta, NODE_REPLICATES, "true")
}

/// The names of the nodes that can keep a replica.
pub fn capable_nodes(view: &View) -> impl Iterator<Item = &str> {
    let nodes = view.of::<Node>().labelled(None, NODE_REPLICATES, "true");
    nodes.map(|it| &*it.key().name)
}

pub fn check_cluster(view: &View) -> Result<(), Unsupported> {
    match capable_nodes(view).take(2).count() {
        _ if level::of(view) < LEVEL => Err(Unsupported::OldServer),
        _ if crate::restore::trial::is_trial(view) => Err(Unsupported::Trial),
        2 => Ok(()),
        count => Err(Unsupported::TooFewNodes(count)),
    }
}

/// The writes to a restored or recovered store before its first server runs. Disks may know newer
/// configs, in which a retired node is current again.
pub fn distrust(view: &View) -> impl Iterator<Item = Write> {
    ReplicatedVolume::all(view).map(|(name, mut record)| {
        record.protocol.distrust();
        record.replaced.append(&mut record.retired);
        record.failures.clear();
        record.missing.clear();
        record.imageless.clear();
        record.failing_since.clear();
        (record.switchover, record.is_deleting) = (None, false);
        Write::Put(ReplicatedVolume::key(&name), record.encoded(&name))
    })
}

fn image_label(node: &str) -> String {
    format!("image/{node}")
}

fn rebuild_label(node: &str) -> String {
    format!("rebuild/{node}")
}

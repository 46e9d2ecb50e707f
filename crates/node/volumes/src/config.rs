//! The settings of a node's storage.

use pontoon_lifecycle::eviction::Thresholds;
use pontoon_types::name::NodeName;
use pontoon_world::World;
use std::path::PathBuf;

/// What storage is opened with.
pub struct Config {
    /// The node's name.
    pub node: NodeName,
    /// The agent's directory.
    pub directory: PathBuf,
    /// Where plugins look for kubelet. Without it the node has no CSI drivers.
    pub kubelet_dir: Option<PathBuf>,
    /// Volumes leave more of the disk free than these.
    pub thresholds: Thresholds,
    /// The file with the epoch of the newest cluster that the node has reached.
    pub epoch_file: Option<PathBuf>,
    /// A hollow node looks at no disk and no driver.
    pub is_hollow: bool,
    /// The clock.
    pub world: World,
}

impl Config {
    pub(crate) fn pod_directory(&self, uid: &str) -> PathBuf {
        self.directory.join("pods").join(uid)
    }
}

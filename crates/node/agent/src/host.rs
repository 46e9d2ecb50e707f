//! What is fixed while an agent runs: its settings, the machine, its runtimes and directories.

pub mod node;
pub(crate) mod options;

use node::Capacity;
use pontoon_runtime::Runtime;
use pontoon_world::World;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct Host {
    pub(crate) world: World,
    pub(crate) directory: PathBuf,
    pub(crate) capacity: Capacity,
    pub(crate) runtimes: BTreeMap<String, Arc<dyn Runtime>>,
    pub(crate) default_handler: String,
    pub(crate) runtime_aliases: BTreeMap<String, String>,
}

impl Host {
    /// A hollow node only simulates pods, and touches no file for them.
    pub(crate) fn is_hollow(&self) -> bool {
        !self.default_runtime().uses_files()
    }

    pub(crate) fn monotonic(&self) -> Duration {
        self.world.clock().monotonic()
    }

    pub(crate) fn default_runtime(&self) -> Arc<dyn Runtime> {
        let runtime = self.runtimes.get(&self.default_handler);
        Arc::clone(runtime.expect("the default handler is one of the runtimes: checked at start"))
    }

    /// Every handler that a RuntimeClass can name, with its runtime.
    pub(crate) fn handlers(&self) -> BTreeMap<String, Arc<dyn Runtime>> {
        let mut all = self.runtimes.clone();
        for runtime in self.runtimes.values() {
            for name in runtime.other_handlers() {
                all.insert(name, Arc::clone(runtime));
            }
        }
        for (alias, name) in &self.runtime_aliases {
            if let Some(runtime) = self.runtimes.get(name) {
                all.insert(alias.clone(), Arc::clone(runtime));
            }
        }
        all
    }

    /// The runtime's name for an alias, and any other handler as it is.
    pub(crate) fn resolve_alias<'a>(&'a self, handler: &'a String) -> &'a String {
        self.runtime_aliases.get(handler).unwrap_or(handler)
    }

    /// Where a pod's volumes and files are.
    pub(crate) fn pod_directory(&self, uid: &str) -> PathBuf {
        self.directory.join("pods").join(uid)
    }

    /// Where a pod's logs are: `NAMESPACE_NAME_UID`, as kubelet names them.
    pub(crate) fn log_directory(&self, namespace: &str, name: &str, uid: &str) -> PathBuf {
        self.directory
            .join("logs")
            .join(format!("{namespace}_{name}_{uid}"))
    }
}

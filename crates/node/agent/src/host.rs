//! What every part of the agent shares.

use crate::admission::Admission;
use crate::driver::pulls::Pulls;
use crate::housekeeping::Pressure;
use crate::ledger::{Ledger, Settings};
use crate::node::Capacity;
use crate::nodes::Nodes;
use crate::observed::Observed;
use crate::options::Options;
use crate::other_nodes::OtherNodes;
use crate::policies::Policies;
use crate::provisioner::Provisioner;
use crate::report::Reporter;
use crate::services::{Names, Services};
use crate::session::Connection;
use crate::topics::Topics;
use crate::trash::Trash;
use crate::usage::Meter;
use parking_lot::RwLock;
use pontoon_devices::Devices;
use pontoon_dns::resolv::ResolvConf;
use pontoon_network::dataplane::Dataplane;
use pontoon_runtime::Runtime;
use pontoon_types::name::NodeName;
use pontoon_world::World;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

pub(crate) struct Context {
    pub(crate) node: NodeName,
    pub(crate) world: World,
    pub(crate) directory: PathBuf,
    pub(crate) options: Options,
    pub(crate) runtimes: BTreeMap<String, Arc<dyn Runtime>>,
    pub(crate) default_handler: String,
    pub(crate) admission: Admission,
    pub(crate) dataplane: Arc<dyn Dataplane>,
    /// `None` where the data plane cannot enforce them.
    pub(crate) policies: Option<Arc<Policies>>,
    pub(crate) encryption: crate::encryption::Encryption,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) reporter: Arc<Reporter>,
    pub(crate) services: Arc<Services>,
    pub(crate) nodes: Arc<Nodes>,
    pub(crate) topics: Arc<Topics>,
    /// The ids of keys whose tokens are due, however young they are.
    pub(crate) old_token_keys: watch::Sender<Vec<String>>,
    pub(crate) others: OtherNodes,
    pub(crate) provisioner: Arc<Provisioner>,
    pub(crate) csi: crate::csi::Csi,
    pub(crate) pressure: Pressure,
    pub(crate) observed: Observed,
    pub(crate) meter: Meter,
    pub(crate) past: Arc<crate::past::Past>,
    pub(crate) pulls: Pulls,
    pub(crate) trash: Arc<Trash>,
    /// `None` on a node without plugins.
    pub(crate) devices: Option<Arc<Devices>>,
    /// `None` on a node without plugins.
    pub(crate) claims: Option<pontoon_devices::claims::Claims>,
    pub(crate) names: Arc<dyn Names>,
    /// The connection of the session, while there is one.
    pub(crate) line: watch::Sender<Option<Connection>>,
    pub(crate) settings: RwLock<Option<Settings>>,
    pub(crate) capacity: Capacity,
    /// The node's own resolver configuration, as it was when the agent started.
    pub(crate) resolv_conf: Arc<ResolvConf>,
}

impl Context {
    /// The node's addresses, the first is the `hostIP`.
    pub(crate) fn host_ips(&self) -> Vec<IpAddr> {
        vec![self.dataplane.node_address()]
    }

    /// The node's own resolver configuration at this moment.
    pub(crate) fn node_resolv_conf(&self) -> Arc<ResolvConf> {
        let present = self.names.node_resolv_conf();
        present.unwrap_or_else(|| Arc::clone(&self.resolv_conf))
    }

    pub(crate) fn default_runtime(&self) -> Arc<dyn Runtime> {
        let runtime = self.runtimes.get(&self.default_handler);
        Arc::clone(runtime.expect("the default handler is one of the runtimes: checked at start"))
    }

    /// Every handler that a RuntimeClass can name, with its runtime.
    pub(crate) fn handlers(&self) -> BTreeMap<String, Arc<dyn Runtime>> {
        let mut all = self.runtimes.clone();
        for runtime in self.runtimes.values() {
            all.extend(
                runtime
                    .other_handlers()
                    .into_iter()
                    .map(|name| (name, Arc::clone(runtime))),
            );
        }
        for (alias, name) in &self.options.runtime_aliases {
            if let Some(runtime) = self.runtimes.get(name) {
                all.insert(alias.clone(), Arc::clone(runtime));
            }
        }
        all
    }

    /// The runtime's name for an alias, and any other handler as it is.
    pub(crate) fn resolve_alias<'a>(&'a self, handler: &'a String) -> &'a String {
        self.options.runtime_aliases.get(handler).unwrap_or(handler)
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

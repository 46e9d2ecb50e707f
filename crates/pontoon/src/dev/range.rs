//! The pod range of the node of `pontoon dev`.
//!
//! Its network is made before the server runs, so it begins with the first range. The server gives
//! it another when an earlier Node has that one, as after a change of the host's name.

use crate::config::ipv4_network;
use crate::node::Ground;
use anyhow::anyhow;
use pontoon_agent::{Connection, Dial};
use pontoon_client::transport::Transport;
use std::path::{Path, PathBuf};
use tokio::sync::watch;

const FILE: &str = "pod-range";

/// The way to the server, which also notes the range that it gives.
pub(super) struct RangeDial {
    transport: Transport,
    file: PathBuf,
    used: String,
    cluster: String,
    refusal: watch::Sender<Option<String>>,
}

/// Has the node use the range that an earlier run was given.
pub(super) fn recall(ground: &mut Ground, data_dir: &Path) {
    if let Ok(range) = std::fs::read_to_string(data_dir.join(FILE))
        && is_within(&range, &ground.cluster_cidr)
    {
        ground.pod_cidr = range;
    }
}

fn is_within(range: &str, cluster: &str) -> bool {
    let both = ipv4_network(range).zip(ipv4_network(cluster));
    both.is_some_and(|(range, cluster)| cluster.contains(&range))
}

impl RangeDial {
    pub(super) fn new(transport: Transport, ground: &Ground, data_dir: &Path) -> Self {
        Self {
            transport,
            file: data_dir.join(FILE),
            used: ground.pod_cidr.clone(),
            cluster: ground.cluster_cidr.clone(),
            refusal: watch::Sender::new(None),
        }
    }

    /// Returns when the server has given another range than the node uses.
    pub(super) async fn differs(&self) -> anyhow::Error {
        let mut refusal = self.refusal.subscribe();
        let words = refusal.wait_for(Option::is_some).await;
        anyhow!(words.ok().and_then(|it| it.clone()).unwrap_or_default())
    }
}

impl Dial for RangeDial {
    fn connection(&self) -> Connection {
        Dial::connection(&self.transport)
    }

    fn turn_away(&self) {
        Dial::turn_away(&self.transport);
    }

    fn learn(&self, servers: &[String]) {
        Dial::learn(&self.transport, servers);
    }

    fn refusal(&self) -> Option<String> {
        Dial::refusal(&self.transport)
    }

    fn learn_range(&self, given: &str) {
        if given == self.used {
            return;
        }
        let cure = if !is_within(given, &self.cluster) {
            "Use the --pod-cidr of the first start, or another --data-dir".to_owned()
        } else if let Err(error) = std::fs::write(&self.file, given) {
            format!("{} cannot be written: {error}", self.file.display())
        } else {
            "Start `pontoon dev` again, and it uses that range".to_owned()
        };
        let used = &self.used;
        let words =
            format!("the cluster gives this node the pod range {given}, not {used}. {cure}");
        self.refusal.send_replace(Some(words));
    }
}

//! What nodes and their pods use. It is soft state and never in the log. Each server passes the
//! reports of its agents on to all others, so every server answers from its own memory, and a new
//! leader can scale at once.

use crate::limits::{USAGE_BYTES, USAGE_KEPT, USAGE_SHARE_PERIOD};
use crate::others::Others;
use crate::signals::SignalStore;
use bytes::Bytes;
use k8s_openapi::api::core::v1::Node;
use parking_lot::{Mutex, RwLock};
use pontoon_api::Resource as _;
use pontoon_api::usage::{Report, kept::Index};
use pontoon_state::Replica;
use pontoon_wire::internal::node::v1::relay_client::RelayClient;
use pontoon_wire::internal::node::v1::{NodeUsage, ServerDenials, UsageRequest};
use pontoon_world::World;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// The last report of each node.
#[derive(Default)]
#[non_exhaustive]
pub struct Readings {
    /// With the monotonic time of its arrival.
    last: RwLock<HashMap<String, (Duration, Arc<Report>)>>,
    /// Those that the other servers have not been sent.
    unshared: Mutex<HashMap<String, Bytes>>,
    /// What each node keeps. It stays while a node is away, to tell which answers then have a gap.
    indexes: RwLock<HashMap<String, Arc<Index>>>,
    signals: SignalStore,
}

/// The part of a report that older agents do not send.
#[derive(serde::Deserialize)]
struct Indexed {
    kept: Arc<Index>,
}

impl Readings {
    /// The signals of all nodes and servers.
    #[doc(hidden)]
    pub const fn signals(&self) -> &SignalStore {
        &self.signals
    }

    pub(crate) fn index(&self, node: &str) -> Option<Arc<Index>> {
        self.indexes.read().get(node).cloned()
    }

    /// The last report of a node, unless it is too old at this monotonic time.
    pub fn of(&self, node: &str, now: Duration) -> Option<Arc<Report>> {
        let (came, report) = self.last.read().get(node)?.clone();
        (now < came + USAGE_KEPT).then_some(report)
    }
}

/// Keeps the readings of this server current, and passes them on.
pub(crate) struct UsageRelay {
    pub(crate) usage: Arc<Readings>,
    pub(crate) replica: Arc<dyn Replica>,
    pub(crate) world: World,
    pub(crate) others: Arc<dyn Others>,
}

impl UsageRelay {
    /// Passes reports of usage on to the other servers, until it is dropped.
    pub(crate) async fn run(&self) {
        loop {
            tokio::time::sleep(USAGE_SHARE_PERIOD).await;
            let now = self.monotonic();
            self.usage
                .last
                .write()
                .retain(|_, (came, _)| now < *came + USAGE_KEPT);
            self.usage.signals.expire(now);
            let mut requests = requests(std::mem::take(&mut *self.usage.unshared.lock()));
            if let Some(json) = self.usage.signals.own_denials(now) {
                let member = self.others.me();
                requests.push(UsageRequest {
                    nodes: Vec::new(),
                    denials: Some(ServerDenials { member, json }),
                });
            }
            let sends = self
                .others
                .ids()
                .into_iter()
                .map(|id| self.share(id, &requests));
            // A server that misses reports gets the next ones.
            let _ =
                tokio::time::timeout(USAGE_SHARE_PERIOD, futures::future::join_all(sends)).await;
        }
    }

    fn monotonic(&self) -> Duration {
        self.world.clock().monotonic()
    }

    /// Takes what another server passes on.
    pub(crate) fn take_relayed(&self, UsageRequest { nodes, denials }: UsageRequest) {
        if let Some(ServerDenials { member, json }) = denials {
            self.usage
                .signals
                .keep_denials(member, &json, self.monotonic());
        }
        for usage in nodes {
            self.keep_usage(&usage.node, &usage.report);
        }
    }

    /// Takes the report of an agent that has its session here.
    pub(crate) fn take_usage(&self, node: &str, json: Bytes) {
        if self.keep_usage(node, &json) {
            self.usage.unshared.lock().insert(node.to_owned(), json);
        }
    }

    fn keep_usage(&self, node: &str, json: &[u8]) -> bool {
        let Some(Ok(report)) = (json.len() <= USAGE_BYTES).then(|| serde_json::from_slice(json))
        else {
            tracing::warn!(
                node,
                bytes = json.len(),
                "a report of usage is too large or malformed"
            );
            return false;
        };
        self.usage
            .last
            .write()
            .insert(node.to_owned(), (self.monotonic(), Arc::new(report)));
        self.keep_index(node, json);
        self.usage.signals.keep_report(node, json, self.monotonic());
        true
    }

    fn keep_index(&self, node: &str, json: &[u8]) {
        let indexed = serde_json::from_slice::<Indexed>(json);
        let mut indexes = self.usage.indexes.write();
        if !indexes.contains_key(node) && indexes.len() == indexes.capacity() {
            let view = self.replica.view();
            indexes.retain(|name, _| view.find(Node::RESOURCE, "", name).is_some());
        }
        match indexed {
            Ok(indexed) => indexes.insert(node.to_owned(), indexed.kept),
            Err(_) => indexes.remove(node),
        };
    }

    async fn share(&self, member: u64, requests: &[UsageRequest]) -> Result<(), Status> {
        for request in requests {
            let mut client = RelayClient::new(self.others.channel(member).await?);
            client.usage(request.clone()).await.inspect_err(|status| {
                if status.code() != tonic::Code::Unimplemented {
                    self.others.forget(member);
                }
            })?;
        }
        Ok(())
    }
}

fn requests(reports: HashMap<String, Bytes>) -> Vec<UsageRequest> {
    let mut requests: Vec<UsageRequest> = Vec::new();
    let mut bytes = 0;
    for (node, report) in reports {
        bytes += node.len() + report.len();
        let usage = NodeUsage { node, report };
        match requests.last_mut() {
            Some(request) if bytes <= USAGE_BYTES => request.nodes.push(usage),
            _ => {
                bytes = 0;
                requests.push(UsageRequest {
                    nodes: vec![usage],
                    denials: None,
                });
            }
        }
    }
    requests
}

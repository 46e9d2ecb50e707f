//! The API server over consensus with one member, and direct writes to its store.

use crate::fixtures::{self, NAMESPACE};
use crate::inline_log::InlineLog;
use pontoon_apiserver::authorize::BuiltIn;
use pontoon_apiserver::planner::Forecast;
use pontoon_apiserver::{Alone, ApiServer, Parts, Planner, bootstrap};
use pontoon_consensus::transport::Tcp;
use pontoon_consensus::{Config, Consensus, Disk, Tuning};
use pontoon_identity::{Keyring, Vault};
use pontoon_state::{Key, Object, Replica as _, Transaction, View, level};
use pontoon_storage::Identity;
use pontoon_telemetry::{Health, Metrics};
use pontoon_world::{World, manual};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

const CLUSTER: &str = "test";
const MEMBER: u64 = 1;
const VERSION: &str = "0.0.0";

/// Objects in one transaction that fills the store.
const FILL_WRITES: usize = 5_000;

pub struct Server {
    pub api: Arc<ApiServer>,
    store: Arc<Consensus>,
}

struct NoForecast;

impl Server {
    /// RocksDB keeps the state in `directory`.
    pub async fn start(directory: &Path) -> Self {
        // Flow control reads this clock. It stands still, so no request counts as slow.
        let (world, _) = manual::world(fixtures::NOW.parse().unwrap(), 1);
        let metrics = Metrics::install();
        let store = open_store(directory, world.clone()).await;
        let parts = Parts {
            replica: store.clone(),
            world,
            authorizer: Arc::new(BuiltIn),
            plugins: Vec::new(),
            planner: Arc::new(NoForecast),
            service_cidr: "10.96.0.0/16".into(),
            pod_cidr: "10.244.0.0/16".into(),
            cluster_domain: "cluster.local".into(),
            advertise: None,
            others: Arc::new(Alone),
            health: Health::with_ping(),
            metrics,
            cluster_id: CLUSTER.into(),
            membership: store.clone(),
            keys: store.clone(),
            authorities: None,
            version: VERSION.into(),
        };
        let api = ApiServer::new(parts).unwrap();
        // A store compresses only when it has the record of a member.
        Box::pin(api.registrar().register("", "", VERSION, level::LEVEL))
            .await
            .unwrap();
        assert!(level::compresses(&store.view()));
        Box::pin(bootstrap(&api)).await.unwrap();
        Self { api, store }
    }

    pub async fn stop(&self) {
        self.api.end();
        self.store.shutdown().await;
    }

    /// Adds objects until the store has `size`.
    pub async fn fill(&self, size: usize) {
        let present = self.store.view().len();
        for first in (present..size).step_by(FILL_WRITES) {
            let objects = (first..size).take(FILL_WRITES).map(fixtures::filler);
            let puts = objects.fold(Transaction::default(), |all, (key, it)| all.put(key, it));
            self.commit(puts).await;
        }
        assert_eq!(self.store.view().len(), size);
    }

    pub async fn commit(&self, transaction: Transaction) {
        let outcome = self.store.propose(transaction).await.unwrap();
        outcome.committed().unwrap();
    }

    pub fn pod(&self, name: &str) -> Arc<Object> {
        let key = Key::new("pods", NAMESPACE, name);
        self.store.view().get(&key).unwrap().clone()
    }

    pub fn revision(&self) -> u64 {
        self.store.view().revision().0
    }
}

impl Planner for NoForecast {
    fn forecast(&self, _: &View, _: Transaction) -> Forecast {
        Forecast::nothing()
    }
}

/// Returns when the member leads.
async fn open_store(directory: &Path, world: World) -> Arc<Consensus> {
    let vault = Arc::new(Vault::in_memory(Keyring::generate().unwrap()).unwrap());
    let identity = Identity {
        cluster: CLUSTER.into(),
        node: MEMBER,
    };
    let mut disk = Disk::open(directory, &identity, &vault).unwrap();
    disk.log = Arc::new(InlineLog::open(vault.clone()));
    let config = Config {
        node: MEMBER,
        cluster: CLUSTER.into(),
        data_dir: directory.into(),
        founders: Some(BTreeMap::from([(MEMBER, String::new())])),
        tls: None,
        tuning: Tuning::standard(),
        world,
        vault,
    };
    let store = Consensus::open_on(config, disk, Arc::new(Tcp))
        .await
        .unwrap();
    let mut leadership = store.leadership();
    while !leadership.ready {
        leadership = store.leadership_changed(leadership).await;
    }
    store
}

//! Real API servers over one store in memory, behind TLS on the loopback: what tests of clients
//! stand on.
//!
//! There are no controllers: a test writes what they would, past the rules that hold for clients. A
//! server can be killed, and [`Faults`] make it misbehave.
#![allow(clippy::unwrap_used, reason = "only tests use it")]

mod node;
mod server;
mod store;

pub use server::Server;
pub use store::Faults;

use futures::FutureExt as _;
use pontoon_api::{Kind, Revision, kinds};
use pontoon_apiserver::request::Target;
use pontoon_client::{Client, Transport, transport};
use pontoon_identity::{Authorities, Presented, Roots, tls};
use pontoon_state::{Command, Key, Replica as _, Solo, Transaction};
use pontoon_world::World;
use serde_json::{Value, json};
use std::{net::SocketAddr, sync::Arc};

/// A cluster, for as long as a test keeps it.
pub struct Cluster {
    store: Arc<Solo>,
    faults: Arc<Faults>,
    world: World,
    /// They issue the certificates of its servers and clients.
    pub authorities: Arc<Authorities>,
    _pki: tempfile::TempDir,
}

impl Cluster {
    /// An empty cluster in a world.
    ///
    /// # Panics
    /// When its certificate authorities cannot be made.
    #[must_use]
    pub fn new(world: World) -> Self {
        let pki = tempfile::tempdir().unwrap();
        let authorities = Authorities::open(pki.path(), &world).unwrap();
        let cluster = Self {
            store: Solo::new(),
            faults: Arc::default(),
            world,
            authorities: Arc::new(authorities),
            _pki: pki,
        };
        // Pods are admitted only with a service account, which a controller makes.
        let metadata = json!({"name": "default", "namespace": "default"});
        cluster.put(json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}));
        cluster
    }

    /// What servers do wrong.
    #[must_use]
    pub fn faults(&self) -> &Faults {
        &self.faults
    }

    /// The newest revision.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.store.view().revision().0
    }

    /// An administrator's client of the servers at these addresses, in this order.
    ///
    /// # Panics
    /// Never: the certificates are good.
    #[must_use]
    pub fn client(&self, addresses: &[SocketAddr]) -> Client {
        let authority = &self.authorities.cluster;
        let admin = authority.administrator(self.world.now()).unwrap();
        let roots = Roots::new([authority.certificate()]).unwrap();
        let admin = Presented::new(&admin).unwrap();
        let config = transport::Config {
            servers: addresses
                .iter()
                .map(|address| format!("https://{address}"))
                .collect(),
            server_name: None,
            tls: tls::client(&roots, Some(admin), tls::GRPC_PROTOCOLS, &self.world).unwrap(),
            user_agent: "test".to_owned(),
        };
        Client::new(&Transport::new(&config).unwrap())
    }

    /// Stores an object with defaults, a uid and a time of creation. Its status is what the test
    /// says.
    ///
    /// # Panics
    /// When it is of no kind that the API has.
    pub fn put(&self, mut value: Value) {
        let text = |value: &Value| value.as_str().unwrap_or("").to_owned();
        let kind = kinds::by_kind(&text(&value["apiVersion"]), &text(&value["kind"])).unwrap();
        if let Ok(admitted) = kind.create(value.clone()) {
            for (name, filled) in admitted.object.as_object().unwrap() {
                if !["metadata", "status"].contains(&name.as_str()) {
                    value[name] = filled.clone();
                }
            }
        }
        let metadata = value["metadata"].as_object_mut().unwrap();
        let name = text(&metadata["name"]);
        let namespace = metadata.get("namespace").map(text).unwrap_or_default();
        let defaults = [
            ("uid", format!("uid-{name}")),
            ("creationTimestamp", self.world.now().to_string()),
        ];
        for (field, default) in defaults {
            metadata.entry(field).or_insert_with(|| default.into());
        }
        let object = pontoon_state::encode(&value).unwrap();
        let put = Transaction::default().put(key(kind, &namespace, &name), object);
        self.submit(Command::Transact(put));
    }

    /// Takes an object away, as whoever had to finish with it.
    pub fn remove(&self, plural: &str, namespace: &str, name: &str) {
        let delete = Transaction::default().delete(key(by_plural(plural), namespace, name));
        self.submit(Command::Transact(delete));
    }

    /// Forgets all revisions but the newest.
    pub fn compact(&self) {
        self.submit(Command::Compact(Revision(self.revision())));
    }

    fn submit(&self, command: Command) {
        let done = self.store.submit(command).now_or_never();
        done.expect("a store in memory answers at once").unwrap();
    }

    /// An object as it is.
    ///
    /// # Panics
    /// When no kind has this plural.
    #[must_use]
    pub fn get(&self, plural: &str, namespace: &str, name: &str) -> Option<Value> {
        let view = self.store.view();
        let found = view.get(&key(by_plural(plural), namespace, name))?;
        Some(found.value().unwrap())
    }

    /// Waits until an object of the default namespace is as wished.
    ///
    /// # Panics
    /// When the store closes before.
    pub async fn until(&self, plural: &str, name: &str, wish: impl Fn(&Value) -> bool) {
        loop {
            let next = Revision(self.revision()).next();
            let found = self.get(plural, "default", name);
            if found.is_some_and(|object| wish(&object)) {
                return;
            }
            self.store.reached(next).await.unwrap();
        }
    }
}

fn by_plural(plural: &str) -> &'static dyn Kind {
    let mut all = kinds::all().iter().copied();
    all.find(|kind| kind.descriptor().plural == plural).unwrap()
}

fn key(kind: &'static dyn Kind, namespace: &str, name: &str) -> Key {
    Target::new(kind, namespace, name).key()
}

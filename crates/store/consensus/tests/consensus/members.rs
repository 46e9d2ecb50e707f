//! Members of a cluster under test: each with its own disk and port.

pub mod cuts;
mod pinning;
pub mod weather;

use cuts::{Cuts, Cuttable};
use parking_lot::Mutex;
use pontoon_consensus::internal::set_election_timer;
use pontoon_consensus::{Config, Consensus, Disk, Sealed, TlsParts, Tuning, serve};
use pontoon_fixtures::{Edit as _, PATIENCE, object, until};
use pontoon_identity::{
    Authorities, KeyId, Keyring, Member, Presented, Roots, Secret, Vault, Wrapping,
};
use pontoon_state::{
    Command, Entry, Key, Leadership, Machine, Replica as _, Transaction, encode, invariant,
};
use pontoon_storage::{DataDir, Identity, OpenError, Position, StateStore};
use pontoon_types::{Revision, Term};
use pontoon_world::World;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use weather::Weather;

/// Quick elections. A test that relies on who leads calls [`Members::pin_leader`].
pub fn brisk() -> Tuning {
    Tuning {
        heartbeat: Duration::from_millis(100),
        election_min: Duration::from_millis(400),
        election_max: Duration::from_millis(800),
        compare: Duration::from_millis(100),
        ..Tuning::standard()
    }
}

/// No election time-out and no lease ends during a test. Only a sole founder gets elected.
pub fn patient() -> Tuning {
    Tuning {
        election_min: Duration::from_mins(10),
        election_max: Duration::from_mins(20),
        ..brisk()
    }
}

/// A snapshot after so many entries, behind which the log keeps some.
pub fn snapshots_every(snapshot_entries: u64, kept_entries: u64, tuning: Tuning) -> Tuning {
    Tuning {
        snapshot_entries,
        kept_entries,
        ..tuning
    }
}

/// Panics if it hangs: the machine may be slow, not that slow.
pub async fn in_time<T>(future: impl Future<Output = T>) -> T {
    let ended = tokio::time::timeout(PATIENCE, Box::pin(future)).await;
    ended.expect("it does not hang")
}

/// Waits until a replica leads and is ready.
pub async fn leading(replica: &Consensus) -> Leadership {
    let mut known = Leadership::default();
    while !known.ready {
        known = replica.leadership_changed(known).await;
    }
    known
}

/// Repeats a call until it succeeds. After a stall, a leader refuses until its lease is renewed.
pub async fn retry<T, E: std::fmt::Debug, F: Future<Output = Result<T, E>>>(
    call: impl Fn() -> F,
) -> T {
    let attempt = async || Box::pin(call()).await.map_err(|it| format!("{it:?}"));
    until("the call succeeds", attempt).await
}

pub fn key(name: &str) -> Key {
    Key::new("configmaps", "a", name)
}

pub fn put(name: &str, value: &str) -> Transaction {
    let map = object("v1", "ConfigMap", &format!("a/{name}")).set("/data/v", value);
    Transaction::default().put(key(name), encode(&map).unwrap())
}

/// Proposes once. The transaction must be committed.
pub async fn commit(replica: &Consensus, transaction: Transaction) -> Revision {
    let outcome = replica.propose(transaction).await.unwrap();
    outcome.committed().unwrap().0
}

/// The same for every member and every start.
pub fn first_keyring() -> Keyring {
    Keyring::single(KeyId::new(1 << 32), Secret::new([7; 32]))
}

fn identity(node: u64) -> Identity {
    let cluster = "test".into();
    Identity { cluster, node }
}

struct Running {
    replica: Arc<Consensus>,
    stop: oneshot::Sender<()>,
    server: JoinHandle<()>,
}

impl Running {
    async fn end(self) {
        self.server.abort();
        drop(self.stop);
        let _ = self.server.await;
        self.replica.shutdown().await;
    }
}

pub struct Members {
    roots: BTreeMap<u64, tempfile::TempDir>,
    addresses: BTreeMap<u64, String>,
    running: BTreeMap<u64, Running>,
    founders: Vec<u64>,
    tuning: Tuning,
    authorities: Option<Authorities>,
    pub cuts: Arc<Cuts>,
    weathers: BTreeMap<u64, Arc<Weather>>,
    pinned: Mutex<Option<u64>>,
}

impl Members {
    /// A cluster of these members, without TLS.
    pub async fn founded(ids: &[u64], tuning: Tuning) -> Self {
        Self::founded_by(ids, tuning, None, Arc::default()).await
    }

    /// A cluster of these members, each with a certificate of its own.
    pub async fn certified(ids: &[u64], tuning: Tuning) -> Self {
        Self::distant(ids, tuning, Duration::ZERO).await
    }

    /// The same, of members that are so far from each other.
    pub async fn distant(ids: &[u64], tuning: Tuning, round_trip: Duration) -> Self {
        let authorities = Authorities::generate(&World::real()).unwrap();
        let cuts = Arc::<Cuts>::default();
        cuts.stretch(round_trip);
        Self::founded_by(ids, tuning, Some(authorities), cuts).await
    }

    async fn founded_by(
        ids: &[u64],
        tuning: Tuning,
        authorities: Option<Authorities>,
        cuts: Arc<Cuts>,
    ) -> Self {
        let mut members = Self {
            roots: BTreeMap::new(),
            addresses: BTreeMap::new(),
            running: BTreeMap::new(),
            founders: ids.to_vec(),
            tuning,
            authorities,
            cuts,
            weathers: BTreeMap::new(),
            pinned: Mutex::new(None),
        };
        let mut listeners = Vec::new();
        for id in ids {
            listeners.push((*id, members.listen(*id).await));
        }
        for (id, listener) in listeners {
            members.run(id, listener).await;
        }
        members
    }

    async fn listen(&mut self, id: u64) -> TcpListener {
        let known = self.addresses.get(&id).cloned();
        let listener = TcpListener::bind(known.as_deref().unwrap_or("127.0.0.1:0"))
            .await
            .unwrap();
        self.addresses
            .insert(id, listener.local_addr().unwrap().to_string());
        listener
    }

    fn tls(&self, id: u64) -> Option<TlsParts> {
        let authorities = self.authorities.as_ref()?;
        let world = World::real();
        let member = Member {
            cluster: "test".into(),
            id,
        };
        let credentials = authorities.peers.member(&member, world.now()).unwrap();
        let roots = Roots::new([authorities.peers.certificate()]).unwrap();
        Some(TlsParts::new(&Presented::new(&credentials).unwrap(), &roots, &world).unwrap())
    }

    async fn run(&mut self, id: u64, listener: TcpListener) {
        let replica = self.open(id).await;
        set_election_timer(&replica, self.pinned.get_mut().is_none());
        let tls = self.tls(id);
        let (stop, stopped) = oneshot::channel();
        let service = replica.service();
        let server = tokio::spawn(async move {
            let stopped = async { drop(stopped.await) };
            serve(listener, service, tls, stopped).await.unwrap();
        });
        self.running.insert(
            id,
            Running {
                replica,
                stop,
                server,
            },
        );
    }

    /// A replica on its disk that answers nobody yet.
    async fn open(&mut self, id: u64) -> Arc<Consensus> {
        let root = self.roots.entry(id);
        let root = root.or_insert_with(|| tempfile::tempdir().unwrap()).path();
        let root = root.to_owned();
        let founders = self
            .founders
            .iter()
            .map(|id| (*id, self.addresses[id].clone()))
            .collect();
        let config = Config {
            node: id,
            cluster: "test".into(),
            data_dir: root,
            founders: self.founders.contains(&id).then_some(founders),
            tls: self.tls(id),
            tuning: self.tuning,
            world: World::real(),
            vault: self.vault(id),
        };
        let disk = Disk::open(&config.data_dir, &identity(id), &config.vault).unwrap();
        let disk = self.weathers.entry(id).or_default().over(disk);
        let dialer = Arc::new(Cuttable {
            me: id,
            cuts: self.cuts.clone(),
        });
        Consensus::open_on(config, disk, dialer).await.unwrap()
    }

    /// A replica with an empty disk that answers nobody yet: a new one, or one that has lost what
    /// it had.
    pub async fn blank(&mut self, id: u64) -> Arc<Consensus> {
        self.roots.remove(&id);
        self.founders.retain(|founder| *founder != id);
        self.open(id).await
    }

    /// Where each member is.
    pub const fn addresses(&self) -> &BTreeMap<u64, String> {
        &self.addresses
    }

    /// A member's keyring: the cluster's first one, or what it has become since.
    fn vault(&self, id: u64) -> Arc<Vault> {
        let path = self.roots[&id].path().join("keyring");
        let opened = Vault::open(&path, "test", &Wrapping::default());
        let vault = opened.unwrap_or_else(|_| {
            Vault::create(&path, "test", &Wrapping::default(), first_keyring()).unwrap()
        });
        Arc::new(vault)
    }

    /// Opens the disk of a stopped member.
    pub fn disk(&self, id: u64) -> Result<Disk, OpenError> {
        Disk::open(self.root(id), &identity(id), &self.vault(id))
    }

    /// A member's directory.
    pub fn root(&self, id: u64) -> &std::path::Path {
        self.roots[&id].path()
    }

    pub fn at(&self, id: u64) -> &Arc<Consensus> {
        &self.running[&id].replica
    }

    /// What a member's disk says of itself.
    pub fn weather(&self, id: u64) -> &Weather {
        &self.weathers[&id]
    }

    pub fn address(&self, id: u64) -> String {
        self.addresses[&id].clone()
    }

    pub fn alive(&self) -> Vec<u64> {
        self.running.keys().copied().collect()
    }

    /// Writes as a client does, who asks again when no answer came.
    pub async fn write(&self, at: u64, name: &str, value: &str) {
        let asking = async {
            loop {
                match self.at(at).propose(put(name, value)).await {
                    Ok(outcome) => return outcome,
                    Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
                }
            }
        };
        in_time(asking).await.committed().unwrap();
    }

    /// Starts a member that is not a founder.
    pub async fn add(&mut self, id: u64) {
        let listener = self.listen(id).await;
        self.run(id, listener).await;
    }

    /// Starts members, and has `leader` make them voters.
    #[allow(deprecated)]
    pub async fn grow(&mut self, leader: u64, ids: &[u64]) {
        let replica = self.at(leader).clone();
        for id in ids {
            self.add(*id).await;
            let address = self.address(*id);
            retry(|| replica.add_learner(*id, &address)).await;
        }
        retry(|| replica.promote(ids.iter().copied().collect())).await;
    }

    /// Starts a member that is not a founder at another's address.
    pub async fn start_in_place_of(&mut self, id: u64, address: &str) {
        self.addresses.insert(id, address.to_owned());
        self.add(id).await;
    }

    /// Changes what a stopped member holds behind everybody's back, as a bug in `apply` would.
    pub fn diverge(&self, id: u64) {
        let data = DataDir::open(self.root(id), &identity(id)).unwrap();
        let seal = Arc::new(Sealed(self.vault(id)));
        let store = StateStore::open(&data, seal).unwrap();
        let mut machine = Machine::open(store).unwrap();
        let applied = machine.applied().unwrap().unwrap();
        let entry = Entry {
            term: Term(1),
            command: Some(Command::Transact(put("nobody-wrote-this", "v"))),
        };
        machine.apply(&[entry], applied).unwrap();
    }

    /// Starts a member again, on its disk and port.
    pub async fn start(&mut self, id: u64) {
        self.add(id).await;
    }

    /// Ends a member without a word to the others.
    pub async fn kill(&mut self, id: u64) {
        self.running.remove(&id).unwrap().end().await;
        if *self.pinned.get_mut() == Some(id) {
            self.unpin_leader();
        }
    }

    /// The member that leads and is ready.
    pub async fn leader(&self) -> u64 {
        let waits = self.running.iter().map(|(id, running)| {
            Box::pin(async move {
                leading(&running.replica).await;
                *id
            })
        });
        in_time(futures::future::select_all(waits)).await.0
    }

    pub async fn reached(&self, id: u64, revision: Revision) {
        in_time(self.at(id).reached(revision)).await.unwrap();
    }

    /// Waits until the leader has purged the entry that a stopped member needs next. Raft puts a
    /// purge off while it tries to send that entry, so a member that returns early gets the log.
    pub async fn needs_snapshot(&self, id: u64, leader: u64) {
        let index = |position: Option<Position>| position.map(|it| it.index);
        let last = index(self.disk(id).unwrap().log.last());
        until("the leader purges its log", async || {
            index(self.at(leader).inspect().purged) > last
        })
        .await;
    }

    /// Whether a snapshot that it did not make is what its state came from.
    pub fn installed_snapshot(&self, id: u64) -> bool {
        let live = std::fs::read_to_string(self.roots[&id].path().join("state/LIVE")).unwrap();
        live.trim() != "1"
    }

    /// Waits until all hold the same, and checks that they do.
    pub async fn agree(&self) {
        let ids = self.alive();
        let mut newest = Revision(0);
        for id in &ids {
            newest = newest.max(self.at(*id).read().await.unwrap().revision());
        }
        for id in &ids {
            self.reached(*id, newest).await;
        }
        let digests: Vec<String> = ids
            .iter()
            .map(|id| invariant::digest(&self.at(*id).view()))
            .collect();
        assert!(
            digests.windows(2).all(|pair| pair[0] == pair[1]),
            "{ids:?} hold {digests:?}"
        );
        for id in &ids {
            assert_eq!(
                invariant::violations(&self.at(*id).view()),
                Vec::<String>::new()
            );
        }
    }

    pub async fn agree_and_stop(self) {
        self.agree().await;
        self.stop().await;
    }

    pub async fn stop(mut self) {
        for id in self.alive() {
            self.running.remove(&id).unwrap().end().await;
        }
    }
}

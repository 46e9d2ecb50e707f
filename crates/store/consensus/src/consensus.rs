//! One replica: opened, served, asked, shut down.

use crate::agreement::{self, Agreement};
use crate::batcher::Batcher;
use crate::commits::Backlog;
use crate::config::{Config, milliseconds};
use crate::copies::Copies;
use crate::disk::{Disk, RaftLog, StateDisk};
use crate::fit::fit;
use crate::forward::{self, Parcel};
use crate::health;
use crate::intake::Intake;
use crate::keys::{self, OwnKeys};
use crate::limits::{
    CONGESTED_HEARTBEAT, FORWARD_PROPOSALS, LAST_WORDS, TASK_END, TASK_END_POLL, WAITING_READS,
};
use crate::log_store::LogStore;
use crate::majority::Silent;
use crate::membership::{self, MembershipError};
use crate::metrics::{self, ProposalMetrics};
use crate::network::Network;
use crate::peers::Peers;
use crate::read::{self, Waiting};
use crate::reclaim;
use crate::service::Service;
use crate::space::Space;
use crate::state_machine::{AppliedView, Progress, StateMachine};
use crate::timing::{self, RoundTrips};
use crate::transport::{Dialer, Tcp};
use crate::trim;
use crate::types::{Raft, TypeConfig};
use crate::waiters::Waiters;
use futures::future::BoxFuture;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use pontoon_identity::Member;
use pontoon_state::apply::History;
use pontoon_state::internal::quota::Quota;
use pontoon_state::level::{self, TooOld};
use pontoon_state::replica::{MemberStatus, Trouble};
use pontoon_state::seeded::{self, Bug};
use pontoon_state::{
    Command, Feed, KvError, Leadership, Outcome, ProposeError, ReadError, Replica, View, Watch,
    WatchEnd,
};
use pontoon_storage::Identity;
use pontoon_types::{Revision, Term};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};

/// A replica cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Its data directory cannot.
    #[error(transparent)]
    Storage(#[from] pontoon_storage::OpenError),
    /// Its state cannot be loaded.
    #[error(transparent)]
    State(#[from] KvError),
    /// Raft refused to start over what is stored.
    #[error("consensus cannot start: {0}")]
    Raft(String),
    /// The settings contradict each other.
    #[error("consensus is set up wrongly: {0}")]
    Config(String),
    /// The cluster could not be founded.
    #[error(transparent)]
    Found(#[from] MembershipError),
    /// What is stored, and what the others send, is beyond this program.
    #[error(transparent)]
    TooOld(#[from] TooOld),
}

impl OpenError {
    /// What is wrong with what is stored, when it is not what was written: the replica must not
    /// take part with it, and opening it again does not help. `None` for whatever else keeps it
    /// from being opened.
    #[must_use]
    pub fn damage(&self) -> Option<String> {
        match self {
            Self::Storage(error) if error.is_damage() => Some(error.to_string()),
            Self::State(error @ KvError::Corrupt(_)) => Some(error.to_string()),
            _ => None,
        }
    }
}

/// One replica of the store. Implements `state`'s [`Replica`].
pub struct Consensus {
    pub(crate) raft: Raft,
    pub(crate) batcher: Batcher,
    pub(crate) copies: Copies,
    pub(crate) backlog: Backlog,
    pub(crate) feed: Arc<Feed>,
    pub(crate) applied: AppliedView,
    pub(crate) peers: Arc<Peers>,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) proposal_metrics: ProposalMetrics,
    pub(crate) progress: watch::Receiver<Progress>,
    /// The term of the last entry applied. Apart from `progress`, since every proposal waits for it
    /// to change.
    pub(crate) term: watch::Receiver<u64>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    /// To the task that brings proposals to the leader.
    pub(crate) parcels: mpsc::Sender<Parcel>,
    /// To the task that confirms reads.
    pub(crate) reads: mpsc::Sender<Waiting>,
    pub(crate) agreement: Arc<Agreement>,
    pub(crate) keys: Arc<OwnKeys>,
    pub(crate) membership: tokio::sync::Mutex<()>,
    pub(crate) round_trips: RoundTrips,
    /// Whether a silent leader makes this member begin an election. Only tests turn it off.
    pub(crate) election_timer: AtomicBool,
    pub(crate) silent: Silent,
    pub(crate) intake: Intake,
    pub(crate) quota: Quota,
    pub(crate) store: Arc<dyn StateDisk>,
    /// Owned by Raft's tasks.
    pub(crate) log: Weak<dyn RaftLog>,
    fatal: watch::Receiver<Option<String>>,
    closing: watch::Sender<bool>,
    observer: JoinHandle<()>,
    keepers: parking_lot::Mutex<JoinSet<()>>,
    // Behind everything that uses the directory: it holds the lock.
    pub(crate) space: Arc<Space>,
}

impl std::fmt::Debug for Consensus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Consensus")
            .field("me", &self.peers.me)
            .field("leadership", &self.leadership_now())
            .field("progress", &*self.progress.borrow())
            .finish_non_exhaustive()
    }
}

impl Consensus {
    /// Opens the data directory and takes part in the cluster. A sole member leads when this
    /// returns or shortly after: wait with [`Replica::leadership_changed`].
    ///
    /// # Errors
    /// [`OpenError`]; nothing runs.
    pub async fn open(config: Config) -> Result<Arc<Self>, OpenError> {
        let identity = Identity {
            cluster: config.cluster.clone(),
            node: config.node,
        };
        let disk = Disk::open(&config.data_dir, &identity, &config.vault)?;
        Self::open_on(config, disk, Arc::new(Tcp)).await
    }

    /// As [`Consensus::open`], on a given disk and network. The configuration's directory is not
    /// looked at.
    ///
    /// # Errors
    /// [`OpenError`]; nothing runs.
    pub async fn open_on(
        config: Config,
        disk: Disk,
        dialer: Arc<dyn Dialer>,
    ) -> Result<Arc<Self>, OpenError> {
        Self::start_boxed(config, disk, dialer).await
    }

    /// Boxed, so that the future is compiled in this crate and not in its caller's (ADR 24).
    #[inline(never)]
    fn start_boxed(
        config: Config,
        disk: Disk,
        dialer: Arc<dyn Dialer>,
    ) -> BoxFuture<'static, Result<Arc<Self>, OpenError>> {
        Box::pin(Self::start_raft(config, disk, dialer))
    }

    async fn start_raft(
        config: Config,
        disk: Disk,
        dialer: Arc<dyn Dialer>,
    ) -> Result<Arc<Self>, OpenError> {
        metrics::describe();
        pontoon_storage::metrics::describe();
        let Disk {
            log,
            state: store,
            room,
        } = disk;
        let held = Arc::downgrade(&log);
        let waiters = Waiters::new(config.node, config.world.entropy().u64());
        let keys = OwnKeys::new(config.vault.clone());
        let mut machine = StateMachine::open(store.clone(), waiters.clone(), keys.clone())?;
        fit(&*log, *machine.progress().borrow())?;
        let (feed, progress, term) = (machine.feed(), machine.progress(), machine.term());
        level::check(&feed.view(), level::LEVEL)?;
        let (agreement, outgoing) = (machine.agreement(), machine.outgoing());
        let applied = machine.applied();
        let me = Member {
            cluster: config.cluster.clone(),
            id: config.node,
        };
        let peers = Arc::new(Peers::new(me, config.tls.clone(), dialer));
        let mut settings = config
            .raft()
            .validate()
            .map_err(|error| OpenError::Config(error.to_string()))?;
        // Without its ticks, openraft takes this for how long a heartbeat may take. That is longer
        // than the lease on a full link, which `validate` would refuse. `network` keeps the usual limit.
        let heartbeat_limit = std::time::Duration::from_millis(settings.heartbeat_interval);
        settings.heartbeat_interval = milliseconds(heartbeat_limit.max(CONGESTED_HEARTBEAT));
        let mut log = LogStore::new(log);
        let replayed = log.replay(&mut machine).await;
        replayed.map_err(|error| OpenError::Raft(error.to_string()))?;
        let network = Network {
            peers: peers.clone(),
            keys: keys.clone(),
            purged: log.purge_point(),
            outgoing: outgoing.clone(),
            heartbeat_limit,
        };
        let raft = Raft::new(config.node, Arc::new(settings), network, log, machine)
            .await
            .map_err(|error| OpenError::Raft(error.to_string()))?;
        let (leads, leadership) = watch::channel(Leadership::default());
        let (failed, fatal) = watch::channel(None);
        let observer = tokio::spawn(observe(
            raft.clone(),
            peers.clone(),
            term.clone(),
            leads,
            failed.clone(),
        ));
        let (reads, waiting) = mpsc::channel(WAITING_READS);
        let (parcels, forwarded) = mpsc::channel(FORWARD_PROPOSALS);
        let (batcher, batching) = Batcher::new(&raft);
        let consensus = Arc::new(Self {
            raft,
            copies: Copies::new(batcher.clone(), feed.clone()),
            backlog: Backlog::default(),
            batcher,
            feed,
            applied,
            peers,
            waiters,
            proposal_metrics: ProposalMetrics::register(),
            progress,
            term,
            leadership,
            parcels,
            reads,
            agreement,
            keys,
            membership: tokio::sync::Mutex::new(()),
            round_trips: RoundTrips::default(),
            election_timer: AtomicBool::new(true),
            silent: Silent::default(),
            intake: Intake::default(),
            quota: Quota::default(),
            store,
            log: held,
            fatal,
            closing: watch::Sender::new(false),
            observer,
            keepers: parking_lot::Mutex::new(JoinSet::new()),
            space: Arc::new(Space::new(room)),
        });
        consensus.start(&config).await?;
        let mut keepers = consensus.keepers.lock();
        let weak = || Arc::downgrade(&consensus);
        keepers.spawn(membership::drive(weak(), consensus.leadership.clone()));
        keepers.spawn(membership::observe(weak(), failed.clone()));
        keepers.spawn(reclaim::keep(weak(), failed.clone()));
        keepers.spawn(health::keep(weak(), failed));
        keepers.spawn(batching);
        keepers.spawn(forward::carry(weak(), forwarded));
        keepers.spawn(read::confirm(weak(), waiting));
        keepers.spawn(agreement::compare(weak(), config.tuning.compare));
        keepers.spawn(keys::keep(weak()));
        keepers.spawn(timing::measure(weak()));
        keepers.spawn(timing::beat(weak(), config.tuning));
        keepers.spawn(timing::elect(weak(), config.tuning, config.world));
        keepers.spawn(trim::keep(weak(), config.tuning.log_bytes, outgoing));
        drop(keepers);
        Ok(consensus)
    }

    async fn start(&self, config: &Config) -> Result<(), OpenError> {
        let raft_failed =
            |error: openraft::errors::Fatal<TypeConfig>| OpenError::Raft(error.to_string());
        if !self.raft.is_initialized().await.map_err(raft_failed)? {
            let Some(founders) = &config.founders else {
                return Ok(());
            };
            self.found(founders).await?;
        }
        let metrics = self.raft.server_metrics().borrow_watched().clone();
        let voters: Vec<u64> = metrics.membership_config.voter_ids().collect();
        if voters == [config.node] && !metrics.state.is_leader() {
            // Nobody else can be elected: there is nothing to wait for.
            self.raft
                .trigger()
                .elect(false)
                .await
                .map_err(raft_failed)?;
        }
        Ok(())
    }

    /// This member's id.
    #[must_use]
    pub fn node(&self) -> u64 {
        self.peers.me.id
    }

    /// What answers the other replicas; to be served by [`crate::serve`].
    #[must_use]
    pub fn service(&self) -> Service {
        Service {
            raft: self.raft.clone(),
            copies: self.copies.clone(),
            peers: self.peers.clone(),
            state: self.store.clone(),
            space: Arc::downgrade(&self.space),
            log: self.log.clone(),
            agreement: self.agreement.clone(),
            feed: self.feed.clone(),
            beside: None,
            progress: self.progress.clone(),
            keys: self.keys.clone(),
            intake: self.intake.clone(),
        }
    }

    pub(crate) fn store(&self) -> Arc<dyn StateDisk> {
        self.store.clone()
    }

    /// Waits until the replica failed for good, and says why. The process must then exit: after a
    /// failed sync nothing in it can be believed. Never ends for a replica that is shut down in
    /// order.
    pub async fn fatal(&self) -> String {
        let mut fatal = self.fatal.clone();
        let reason = fatal
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|reason| reason.clone());
        match reason {
            Some(reason) => reason,
            None => std::future::pending().await,
        }
    }

    /// Leaves the cluster in order: nothing is applied or acknowledged afterwards.
    pub async fn shutdown(&self) {
        self.closing.send_replace(true);
        self.observer.abort();
        // They hold the replica while they work, and with it the directory.
        let mut keepers = std::mem::take(&mut *self.keepers.lock());
        keepers.shutdown().await;
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "the Raft task ended badly");
        }
        self.feed.close();
        // Raft's tasks have been told to end; the directory is free when they have.
        let ended = async {
            while self.log.strong_count() > 0 {
                tokio::time::sleep(TASK_END_POLL).await;
            }
        };
        if tokio::time::timeout(TASK_END, ended).await.is_err() {
            tracing::warn!("a task of Raft still has the log open");
        }
        self.store.close();
    }

    /// Makes a snapshot now, beside those that the log's growth brings about; does nothing while
    /// one is being made.
    ///
    /// # Errors
    /// The reason why Raft has stopped.
    pub async fn snapshot(&self) -> Result<(), String> {
        self.raft
            .trigger()
            .snapshot()
            .await
            .map_err(|error| error.to_string())
    }

    pub(crate) fn leadership_now(&self) -> Leadership {
        *self.leadership.borrow()
    }

    pub(crate) fn is_closing(&self) -> bool {
        *self.closing.borrow() || self.fatal.borrow().is_some()
    }

    /// Waits until the replica is shut down or has failed.
    pub(crate) async fn closed(&self) {
        let mut closing = self.closing.subscribe();
        tokio::select! {
            // The sender lives as long as `self`.
            _ = closing.wait_for(|closing| *closing) => {}
            _ = self.fatal() => {}
        }
    }

    pub(crate) fn address_of(&self, member: u64) -> Option<String> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics
            .membership_config
            .get_node(&member)
            .map(|node| node.addr.clone())
    }
}

/// Turns Raft's metrics into leadership and the members' addresses, and its end into a reason.
async fn observe(
    raft: Raft,
    peers: Arc<Peers>,
    mut applied: watch::Receiver<u64>,
    leadership: watch::Sender<Leadership>,
    fatal: watch::Sender<Option<String>>,
) {
    let (node, mut server) = (peers.me.id, raft.server_metrics());
    let all = raft.metrics();
    loop {
        let known = {
            let term_applied = *applied.borrow_and_update();
            let server = server.borrow_watched();
            let members = server.membership_config.nodes();
            peers.follow(members.map(|(id, node)| (*id, node.addr.as_str())));
            let membership = server.membership_config.membership();
            let is_member = |id: u64| membership.get_node(&id).is_some();
            let voters = membership.get_joint_config();
            peers.followers.lock().set_membership(voters, is_member);
            let term = server.vote.leader_id.term;
            let leads = server.state == ServerState::Leader && server.current_leader == Some(node);
            Leadership {
                term: Term(term),
                leader: server.current_leader,
                ready: leads && (term_applied == term || seeded::makes(Bug::ReadyEarly)),
            }
        };
        if leadership.send_if_modified(|before| std::mem::replace(before, known) != known) {
            tracing::info!(
                node,
                term = known.term.0,
                leader = known.leader,
                ready = known.ready,
                "leadership changed"
            );
            report(known);
        }
        let goes_on = tokio::select! {
            changed = server.changed() => changed.is_ok(),
            // Where applying ends with an error Raft ends, too. After a panic it would notice with
            // the next entry.
            changed = applied.changed() => changed.is_ok(),
        };
        if !goes_on {
            break;
        }
    }
    // Raft says why in the metrics that change all the time.
    let ended = async { while server.changed().await.is_ok() {} };
    let unsaid = match tokio::time::timeout(LAST_WORDS, ended).await {
        Ok(()) => "Raft has stopped",
        Err(_) => "applying the log has ended with a panic",
    };
    let running = all.borrow_watched().running_state.clone();
    let reason = running.map_or_else(|fatal| fatal.to_string(), |()| unsaid.into());
    tracing::error!(node, reason, "this replica has failed and must stop");
    fatal.send_replace(Some(reason));
}

fn report(known: Leadership) {
    #[allow(
        clippy::cast_precision_loss,
        reason = "a gauge is a float; a term beyond 2^52 is far away"
    )]
    ::metrics::gauge!(metrics::TERM).set(known.term.0 as f64);
    ::metrics::gauge!(metrics::LEADS).set(f64::from(u8::from(known.ready)));
    ::metrics::counter!(metrics::LEADER_CHANGES).increment(1);
}

#[async_trait::async_trait]
impl Replica for Consensus {
    async fn submit(&self, command: Command) -> Result<Outcome, ProposeError> {
        self.propose_command(command).await
    }

    async fn read(&self) -> Result<Arc<View>, ReadError> {
        self.read_view().await
    }

    fn view(&self) -> Arc<View> {
        self.feed.view()
    }

    async fn reached(&self, revision: Revision) -> Option<Arc<View>> {
        self.feed.reached(revision).await
    }

    fn watch(&self, after: Revision) -> Result<Watch, WatchEnd> {
        self.feed.watch(after)
    }

    fn history(&self) -> Arc<dyn History> {
        self.feed.history()
    }

    fn leadership(&self) -> Leadership {
        self.leadership_now()
    }

    async fn leadership_changed(&self, known: Leadership) -> Leadership {
        let mut leadership = self.leadership.clone();
        let changed = leadership
            .wait_for(|present| *present != known)
            .await
            .ok()
            .map(|present| *present);
        match changed {
            Some(present) => present,
            // The replica has ended: nothing changes any more.
            None => std::future::pending().await,
        }
    }

    fn members(&self) -> Vec<MemberStatus> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let voters: Vec<u64> = membership.voter_ids().collect();
        let members = membership.nodes();
        members
            .map(|(id, node)| MemberStatus {
                id: *id,
                address: node.addr.clone(),
                voter: voters.contains(id),
                digest: self.agreement.told_by(*id),
            })
            .collect()
    }

    fn applied_index(&self) -> u64 {
        self.progress.borrow().index
    }

    fn trouble(&self) -> Option<Trouble> {
        self.agreement.trouble()
    }

    fn quota(&self) -> Option<&Quota> {
        Some(&self.quota)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::config::Tuning;
    use pontoon_identity::{Keyring, Vault};
    use pontoon_state::{Key, Transaction, encode};
    use pontoon_world::World;
    use std::collections::BTreeMap;
    use std::time::Duration;

    /// A cluster of one that leads.
    async fn leading(root: &std::path::Path) -> Arc<Consensus> {
        let config = Config {
            node: 1,
            cluster: "test".into(),
            data_dir: root.into(),
            founders: Some(BTreeMap::from([(1, String::new())])),
            tls: None,
            tuning: Tuning::standard(),
            world: World::real(),
            vault: Arc::new(Vault::in_memory(Keyring::generate().unwrap()).unwrap()),
        };
        let replica = Consensus::open(config).await.unwrap();
        let mut leadership = replica.leadership.clone();
        leadership.wait_for(|known| known.ready).await.unwrap();
        replica
    }

    async fn end_of(replica: &Consensus) -> String {
        tokio::time::timeout(Duration::from_secs(20), replica.fatal())
            .await
            .unwrap()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_replica_whose_disk_fails_acknowledges_nothing_and_says_that_it_must_stop() {
        let root = tempfile::tempdir().unwrap();
        let replica = leading(root.path()).await;
        // A closed store answers as a failed disk does.
        replica.store.close();
        let object =
            serde_json::json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}});
        let write =
            Transaction::default().put(Key::new("configmaps", "a", "x"), encode(&object).unwrap());
        let error = replica.propose(write.clone()).await.unwrap_err();
        assert!(matches!(error, ProposeError::Indeterminate(_)), "{error}");
        let reason = end_of(&replica).await;
        assert!(reason.contains("the state is closed"), "{reason}");
        assert!(replica.propose(write).await.is_err());
        assert!(replica.read().await.is_err());
        let call = async { panic!("a stopped Raft is asked") };
        let asked: Result<(), _> = crate::stopped::unless_stopped(&replica.raft, call).await;
        assert_eq!(asked, Err(reason));
        replica.shutdown().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_replica_that_panics_as_it_applies_must_stop_though_nobody_writes_any_more() {
        let root = tempfile::tempdir().unwrap();
        let replica = leading(root.path()).await;
        let applied = replica
            .raft
            .with_state_machine(|_| Box::pin(async { panic!("an invariant is broken") }));
        let applied: Result<(), _> = applied.await;
        assert!(applied.is_err());
        let reason = end_of(&replica).await;
        assert!(reason.contains("with a panic"), "{reason}");
        replica.shutdown().await;
    }
}

//! A node `a` with real directories, and a fake server, pod and mirror process.

use crate::config::Config;
use crate::local::LocalVolumes;
use crate::local::layout::{image_file, mirror_directory};
use crate::local::process::{MirrorPort, Process};
use crate::ports::fake::OnePod;
use crate::ports::{EventTarget, Servers, Topic};
use crate::replicas::Replicas;
use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use parking_lot::Mutex;
use pontoon_client::transport::Connection;
use pontoon_fixtures::until;
use pontoon_lifecycle::eviction::Thresholds;
use pontoon_mirror::internal::{Device, Keys, Mirror, Orders, Status};
use pontoon_replication::internal::{
    Activity, Assignment, Epoch, Incarnation, Note, Progress, ReplicaNote, ReplicaState, Report,
};
use pontoon_runtime::ContainerId;
use pontoon_types::name::NodeName;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};
use tokio::sync::watch;
use tokio::task::JoinSet;

#[derive(Default)]
pub(super) struct State {
    /// The term that the process serves.
    pub(super) term: Option<Epoch>,
    pub(super) polls: usize,
    pub(super) orders: Option<Orders>,
    /// What the process has synced. It takes no config from `stalls_at` on.
    synced: Option<ReplicaState>,
    pub(super) stalls_at: Option<Epoch>,
    pub(super) is_running: bool,
    pub(super) is_server_dead: bool,
    pub(super) is_server_suspected: bool,
    pub(super) notes: Vec<ReplicaNote>,
    pub(super) warnings: Vec<(&'static str, String)>,
}

#[derive(Default)]
pub(super) struct Fakes {
    pub(super) state: Mutex<State>,
    pub(super) synced: watch::Sender<bool>,
    topic: watch::Sender<Topic>,
    session: watch::Sender<Option<Connection>>,
}

struct FakeMirror(Arc<Fakes>, PathBuf);

/// Its one volume is `v`.
pub(super) struct Node {
    pub(super) fakes: Arc<Fakes>,
    pod: Arc<OnePod>,
    pub(super) replicas: Arc<Replicas>,
    pub(super) volumes: LocalVolumes,
    pub(super) home: PathBuf,
    _process: Arc<Process>,
    _tasks: JoinSet<()>,
    directory: tempfile::TempDir,
}

impl Node {
    pub(super) fn start() -> Self {
        let (directory, fakes) = (tempfile::tempdir().unwrap(), Arc::new(Fakes::default()));
        let mut volumes = LocalVolumes::new(directory.path());
        volumes.epoch_file = Some(directory.path().join("epoch"));
        let home = directory.path().canonicalize().unwrap().join("volumes/v");
        let mirror = Box::new(FakeMirror(fakes.clone(), mirror_directory(&home)));
        let process = Arc::new(Process::new(home.clone(), mirror));
        volumes
            .processes
            .lock()
            .insert("v".to_owned(), Arc::downgrade(&process));
        let config = Config {
            node: NodeName::new("a"),
            directory: directory.path().to_owned(),
            kubelet_dir: None,
            thresholds: Thresholds::default(),
            epoch_file: None,
            is_hollow: false,
            world: pontoon_world::World::real(),
        };
        let replicas = Replicas::new(Arc::new(config), volumes.clone(), fakes.clone());
        let mut tasks = JoinSet::new();
        fakes.synced.send_replace(true);
        let mut pod = OnePod::new(serde_json::json!({}));
        pod.running.get_mut().containers.clear();
        pod.may_be_killed = true;
        let pod = Arc::new(pod);
        replicas.start(pod.clone(), &mut tasks);
        Self {
            fakes,
            pod,
            replicas,
            volumes,
            home,
            _process: process,
            _tasks: tasks,
            directory,
        }
    }

    /// As [`Self::start`], with an image that has rows. Without a state it is no replica.
    pub(super) fn with_image(state: Option<&ReplicaState>) -> Self {
        let node = Self::start();
        node.put_image(state);
        node
    }

    pub(super) fn put_image(&self, state: Option<&ReplicaState>) {
        fs::create_dir_all(&self.home).unwrap();
        fs::write(self.home.join("image"), "rows").unwrap();
        if let Some(state) = state {
            self.volumes
                .open("v")
                .unwrap()
                .become_replica(state)
                .unwrap();
        }
    }

    /// Joins a cluster that was restored at this revision, and does not know the replica.
    pub(super) async fn join_restored(&self, revision: u64) {
        let cluster = pontoon_identity::epoch::cluster_id(revision, &pontoon_world::World::real());
        fs::write(self.directory.path().join("epoch"), cluster + ".signature").unwrap();
        self.assign(None);
        self.until(|it| {
            it.warnings
                .iter()
                .any(|it| it.1.contains("volume replicate"))
        })
        .await;
    }

    pub(super) fn has_rows(&self) -> bool {
        fs::read(image_file(&self.home)).is_ok_and(|it| it.starts_with(b"rows"))
    }

    /// Gives the pod's link to the volume.
    pub(super) fn run_pod(&self) -> PathBuf {
        let links = self.directory.path().join("pods/db/volumes");
        fs::create_dir_all(&links).unwrap();
        symlink(self.home.join("mount/data"), links.join("data")).unwrap();
        let container = |it: &str| (it.to_owned(), ContainerId::new(it.to_owned()));
        self.pod.running.lock().containers = ["db", "sidecar"].map(container).into();
        links.join("data")
    }

    pub(super) fn assign(&self, assignment: Option<&Assignment>) {
        let mut topic = Topic {
            revision: Some(1),
            ..Topic::default()
        };
        if let Some(assignment) = assignment {
            let json = serde_json::to_string(assignment).unwrap();
            topic.entries.insert("v".to_owned(), json.into());
        }
        self.fakes.topic.send_replace(topic);
    }

    pub(super) async fn until(&self, holds: impl Fn(&State) -> bool) {
        until("the node's state", async || {
            let state = self.fakes.state.lock();
            let last_note = || format!("{:?}", state.notes.last());
            holds(&state).then_some(()).ok_or_else(last_note)
        })
        .await;
    }

    /// Assigns the replica, and waits until its last note says that it runs.
    pub(super) async fn run_as(&self, assignment: &Assignment) {
        self.assign(Some(assignment));
        self.until(runs).await;
    }

    pub(super) async fn until_noted(&self, note: ReplicaNote) {
        self.until(|it| it.notes.contains(&note)).await;
    }

    pub(super) async fn until_warned(&self, reason: &str) {
        self.until(|it| it.warnings.iter().any(|it| it.0 == reason))
            .await;
    }

    pub(super) fn containers(&self) -> usize {
        self.pod.running.lock().containers.len()
    }

    /// What the replica's state file holds.
    pub(super) fn stored(&self) -> ReplicaState {
        Mirror::stored(&mirror_directory(&self.home)).unwrap()
    }

    /// Gives each loop of the worker a few rounds.
    pub(super) async fn rounds(&self) {
        let before = self.fakes.state.lock().polls;
        self.until(|it| it.polls > before + 3).await;
    }
}

pub(super) fn runs(state: &State) -> bool {
    matches!(state.notes.last(), Some(ReplicaNote::Running(..)))
}

pub(super) fn report(state: ReplicaState) -> Report {
    Report {
        state,
        incarnation: Incarnation(1),
        is_continuous: false,
        activity: Activity::Connected,
        bytes: 0,
        fault: None,
    }
}

impl MirrorPort for FakeMirror {
    fn check_support(&self) -> io::Result<()> {
        Ok(())
    }

    fn sync(&mut self, orders: &Orders) -> io::Result<Status> {
        let (stored, mut fake) = (Mirror::stored(&self.1)?, self.0.state.lock());
        let stored = fake.synced.take().unwrap_or(stored);
        let is_taken = fake.stalls_at.is_none_or(|it| orders.config.epoch < it);
        let mut state = stored
            .accept(&orders.config)
            .filter(|_| is_taken)
            .unwrap_or(stored);
        (fake.synced, fake.orders) = (Some(state.clone()), Some(orders.clone()));
        state.position.term = fake.term.unwrap_or_default();
        fake.polls += 1;
        fake.is_running = true;
        Ok(Status {
            report: report(state),
            progress: Progress::default(),
            device: fake.term.map(|_| Device {
                path: self.1.join("array"),
                bytes: 0,
            }),
            resynced_bytes: 0,
            fenced: Some("the lease is over".to_owned()),
            fence_error: None,
        })
    }

    fn hand_over(&mut self, _: std::net::TcpStream) -> io::Result<()> {
        Ok(())
    }

    fn stop(&mut self) -> io::Result<()> {
        let mut fake = self.0.state.lock();
        (fake.is_running, fake.synced) = (false, None);
        Ok(())
    }
}

impl Servers for Fakes {
    fn follow(&self, _: &'static str) -> watch::Receiver<Topic> {
        self.topic.subscribe()
    }

    fn send<'a>(&'a self, _: &'a str, note: Bytes) -> BoxFuture<'a, Result<Bytes, tonic::Status>> {
        let mut state = self.state.lock();
        if state.is_server_dead {
            return Box::pin(std::future::pending());
        }
        state
            .notes
            .push(serde_json::from_slice::<Note>(&note).unwrap().replica);
        Box::pin(ready(Ok(Bytes::from("null"))))
    }

    fn session(&self) -> watch::Receiver<Option<Connection>> {
        self.session.subscribe()
    }

    fn synced(&self) -> watch::Receiver<bool> {
        self.synced.subscribe()
    }

    fn connect(&self) -> Connection {
        unreachable!("replicas only send notes")
    }

    fn warn(&self, _: EventTarget<'_>, reason: &'static str, message: String) {
        self.state.lock().warnings.push((reason, message));
    }

    fn keys(&self) -> Option<Keys> {
        Some(Keys {
            certificate_pem: String::new(),
            key_pem: String::new(),
            authorities: Vec::new(),
        })
    }

    fn suspect(&self) {
        self.state.lock().is_server_suspected = true;
    }
}

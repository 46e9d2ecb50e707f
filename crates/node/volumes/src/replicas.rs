//! The node's replicas of replicated volumes (ADR 56): one worker for each assignment.
//!
//! Invariants:
//! - a replica is made or deleted only by the topic of a live session;
//! - a server hears only what the process has answered to the orders of that server's session;
//! - a replica without an assignment stays as it is;
//! - a pod's containers run only in the term in which its volume was mounted;
//! - no wait for a volume's IO or lock delays the orders, the notes or the killing of containers.

mod disk;
mod fence;
mod notes;
pub(crate) mod support;
mod worker;

use crate::config::Config;
use crate::files::blocking;
use crate::limits::{
    REPLICA_DROP_WAIT, REPLICA_HAND_OVERS_COUNT, REPLICA_STOP_WAIT, REPLICA_UNASSIGNED_PERIOD,
};
use crate::local::LocalVolumes;
use crate::ports::{EventTarget, Servers, Topic, Workloads};
use futures::future::join_all;
use pontoon_mirror::internal::read_preamble;
use pontoon_replication::internal::{Assignment, TOPIC};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};
use worker::{Desired, Origin, Worker};

/// What all workers share.
pub(crate) struct Replicas {
    config: Arc<Config>,
    volumes: LocalVolumes,
    servers: Arc<dyn Servers>,
    hand_overs: Arc<Semaphore>,
}

struct Supervisor {
    replicas: Arc<Replicas>,
    pods: Arc<dyn Workloads>,
    workers: BTreeMap<String, (watch::Sender<Desired>, AbortHandle)>,
    tasks: JoinSet<()>,
    /// The replicas without an assignment that a warning has told of.
    warned: BTreeSet<String>,
    /// The replicas that have had no assignment since the last look.
    unassigned: BTreeSet<String>,
    synced: watch::Receiver<bool>,
}

impl Replicas {
    pub(crate) fn new(
        config: Arc<Config>,
        volumes: LocalVolumes,
        servers: Arc<dyn Servers>,
    ) -> Arc<Self> {
        Arc::new(Self {
            config,
            volumes,
            servers,
            hand_overs: Arc::new(Semaphore::new(REPLICA_HAND_OVERS_COUNT)),
        })
    }

    pub(crate) fn start(self: &Arc<Self>, pods: Arc<dyn Workloads>, tasks: &mut JoinSet<()>) {
        crate::metrics::describe_replicas();
        let supervisor = Supervisor {
            replicas: Arc::clone(self),
            pods,
            workers: BTreeMap::new(),
            tasks: JoinSet::new(),
            warned: BTreeSet::new(),
            unassigned: BTreeSet::new(),
            synced: self.servers.synced(),
        };
        tasks.spawn(supervisor.run(self.servers.follow(TOPIC)));
    }

    /// The caller is not authenticated, so its name of a volume is only a key, and never a path.
    pub(crate) async fn accept(&self, mut stream: TcpStream) -> io::Result<()> {
        let name = read_preamble(&mut stream).await?;
        let process = self.volumes.known_process(&name);
        let process = process.filter(|it| it.status().is_some());
        let process = process.ok_or(io::ErrorKind::NotFound)?;
        let turn = Arc::clone(&self.hand_overs).acquire_owned().await;
        let (turn, stream) = (turn.map_err(io::Error::other)?, stream.into_std()?);
        blocking(move || {
            let _turn = turn;
            process.hand_over(stream)
        })
        .await
    }

    pub(crate) async fn stop(&self) -> io::Result<()> {
        let names = self.volumes.run(LocalVolumes::replicas).await?.into_iter();
        let stops = names.map(|name| self.volumes.run(move |it| it.close_replica(&name)));
        let stopped = tokio::time::timeout(REPLICA_STOP_WAIT, join_all(stops)).await?;
        stopped.into_iter().collect()
    }

    /// Waits until the volumes go on without this node's replicas, which have stopped. Only a server
    /// can drop them, and the last one may be about to shut down with this machine.
    pub(crate) async fn await_drops(&self) {
        let (node, mut topic) = (self.config.node.as_str(), self.servers.follow(TOPIC));
        let is_awaited = |json: &Arc<str>| {
            serde_json::from_str(json).is_ok_and(|Assignment { config, .. }| {
                config.current.len() > 1 && config.current.contains(node)
            })
        };
        let dropped = topic.wait_for(|it| !it.entries.values().any(is_awaited));
        if tokio::time::timeout(REPLICA_DROP_WAIT, dropped)
            .await
            .is_err()
        {
            tracing::warn!("the machine shuts down, and a volume still counts on its replica");
        }
    }
}

impl Supervisor {
    async fn run(mut self, mut topic: watch::Receiver<Topic>) {
        let (mut is_new_session, mut next_look) = (true, Instant::now());
        loop {
            is_new_session |= self.synced.has_changed().unwrap_or(false);
            let was_synced = *self.synced.borrow_and_update();
            let present = topic.borrow_and_update().clone();
            let is_live = was_synced && present.revision.is_some();
            if is_live {
                self.follow(&present, Origin::Session);
                self.unassigned
                    .retain(|it| !present.entries.contains_key(it));
                if is_new_session || Instant::now() >= next_look {
                    next_look = Instant::now() + REPLICA_UNASSIGNED_PERIOD;
                    self.warn_of_unassigned(&present, is_new_session).await;
                    is_new_session = false;
                }
            } else {
                self.follow(&present, Origin::Ledger);
            }
            tokio::select! {
                Ok(()) = topic.changed() => {}
                Ok(()) = self.synced.changed() => is_new_session = true,
                Some(_) = self.tasks.join_next() => {}
                () = sleep_until(next_look), if is_live => {}
                else => return,
            }
        }
    }

    fn follow(&mut self, topic: &Topic, origin: Origin) {
        self.workers.retain(|_, (_, task)| !task.is_finished());
        let mut assigned = BTreeSet::new();
        for (name, json) in &topic.entries {
            match self.assign(name, json, origin) {
                Ok(()) => _ = assigned.insert(name),
                Err(error) => {
                    tracing::warn!(volume = name, %error, "a replica's assignment is unusable");
                }
            }
        }
        for (name, (worker, _)) in &self.workers {
            if !assigned.contains(name) {
                worker.send_modify(|it| it.origin = Origin::Withdrawn);
            }
        }
    }

    fn assign(&mut self, name: &str, json: &str, origin: Origin) -> io::Result<()> {
        let assignment: Assignment = serde_json::from_str(json)?;
        let desired = Desired {
            assignment,
            origin,
            synced: self.synced.clone(),
        };
        if let Some((worker, _)) = self.workers.get(name) {
            worker.send_if_modified(|it| {
                std::mem::replace(it, desired.clone()).read() != desired.read()
            });
            return Ok(());
        }
        let (sender, desired) = watch::channel(desired);
        let worker = Worker::new(self.replicas.clone(), name, desired)?;
        let task = self.tasks.spawn(worker.run(self.pods.clone()));
        self.workers.insert(name.to_owned(), (sender, task));
        Ok(())
    }

    async fn warn_of_unassigned(&mut self, topic: &Topic, is_new_session: bool) {
        // The keeper of local volumes reports a directory that cannot be read.
        let Ok(mut names) = self.replicas.volumes.run(LocalVolumes::replicas).await else {
            return;
        };
        names.retain(|it| !topic.entries.contains_key(it));
        let earlier = std::mem::replace(&mut self.unassigned, names.iter().cloned().collect());
        // Within a session, each deleted volume loses its assignment before its image.
        names.retain(|it| is_new_session || earlier.contains(it));
        for name in &names {
            let (volumes, copy) = (&self.replicas.volumes, name.clone());
            if let Err(error) = volumes.run(move |it| it.mark_orphan(&copy)).await {
                tracing::error!(volume = name, %error, "a later assignment may overwrite a replica");
            }
        }
        for name in names.iter().filter(|it| !self.warned.contains(*it)) {
            let message = format!(
                "the node has a replica of volume {name} that the cluster does not assign to it. It may have newer data, so it keeps its disk space. Next: if the cluster was restored and the pods wait for this volume, run `pontoon volume replicate` for its PVC. Otherwise copy what you need from {}, then delete that directory",
                self.replicas
                    .config
                    .directory
                    .join("volumes")
                    .join(name)
                    .display()
            );
            tracing::warn!(message);
            self.replicas
                .servers
                .warn(EventTarget::Node, "ReplicaUnassigned", message);
        }
        self.warned = names.into_iter().collect();
    }
}

#[cfg(test)]
mod tests;

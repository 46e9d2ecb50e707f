//! The worker of one replica. It has four loops, so that one which waits delays no other.

use super::{Replicas, disk, fence, notes};
use crate::files::blocking;
use crate::limits::{REPLICA_KEYS_PERIOD, REPLICA_POLL, REPLICA_RETRY};
use crate::local::process::Process;
use crate::metrics::ReplicaMetrics;
use crate::ports::Workloads;
use parking_lot::Mutex;
use pontoon_mirror::internal::{Keys, Orders};
use pontoon_replication::internal::{Assignment, Config, ReplicaNote};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

/// The last assignment of a replica.
#[derive(Clone, Debug)]
pub(super) struct Desired {
    pub(super) assignment: Assignment,
    pub(super) origin: Origin,
    /// It shows a change once the session in which the assignment was read has ended.
    pub(super) synced: watch::Receiver<bool>,
}

/// How far an assignment can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The present session has sent it.
    Session,
    /// An earlier session has.
    Ledger,
    /// The topic lacks it. The process goes on, because a restored cluster may be wrong.
    Withdrawn,
}

pub(super) struct Worker {
    pub(super) node: Arc<Replicas>,
    pub(super) name: String,
    pub(super) process: Arc<Process>,
    pub(super) desired: watch::Receiver<Desired>,
    /// Why the disk has no usable replica.
    pub(super) disk_note: Mutex<Option<ReplicaNote>>,
    /// Why the process has not answered the last poll.
    pub(super) poll_error: Mutex<Option<String>>,
    /// The assignment of the last poll, if its orders were confirmed.
    pub(super) confirmed: Mutex<Option<Desired>>,
    pub(super) polled: Notify,
}

impl Desired {
    /// The assignment, and how far it can be trusted at this moment.
    pub(super) fn read(&self) -> (Assignment, Origin) {
        let origin = match self.origin {
            Origin::Session if self.synced.has_changed().unwrap_or(true) => Origin::Ledger,
            origin => origin,
        };
        (self.assignment.clone(), origin)
    }
}

impl Worker {
    pub(super) fn new(
        node: Arc<Replicas>,
        name: &str,
        desired: watch::Receiver<Desired>,
    ) -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self {
            process: node.volumes.process(name)?,
            node,
            name: name.to_owned(),
            desired,
            disk_note: Mutex::default(),
            poll_error: Mutex::default(),
            confirmed: Mutex::default(),
            polled: Notify::new(),
        }))
    }

    /// Ends when the assignment and the replica are both gone. Dropping it leaves the process.
    pub(super) async fn run(self: Arc<Self>, pods: Arc<dyn Workloads>) {
        tokio::select! {
            () = Box::pin(self.poll()) => {}
            () = Box::pin(disk::keep(&self)) => {}
            () = Box::pin(notes::send(&self)) => {}
            () = Box::pin(fence::guard(&self, &pods)) => {}
        }
    }

    async fn poll(&self) {
        let process = self.process.clone();
        // A process that runs must get its orders in any case.
        if self.node.volumes.is_replica(&self.name)
            && let Err(error) = blocking(move || process.check_support()).await
        {
            tracing::warn!(volume = self.name, %error, "the kernel cannot serve a replica");
        }
        let (mut changes, mut metrics) = (self.desired.clone(), ReplicaMetrics::default());
        let (mut keys, mut read_at) = (self.node.servers.keys(), Instant::now());
        let mut unsynced: Option<Config> = None;
        let (mut logged, mut fence_error) = (BTreeMap::<String, String>::new(), None);
        loop {
            if read_at.elapsed() >= REPLICA_KEYS_PERIOD {
                (keys, read_at) = (self.node.servers.keys().or(keys), Instant::now());
            }
            let desired = changes.borrow_and_update().clone();
            let (mut assignment, origin) = desired.read();
            // A restored cluster must get no report while a config of the former servers is on its
            // way to the disk (`Record::distrust`).
            let newer = unsynced.filter(|it| it.epoch > assignment.config.epoch);
            let is_confirmed = origin == Origin::Session && newer.is_none();
            assignment.config = newer.unwrap_or(assignment.config);
            let config = assignment.config.clone();
            let is_assigned = origin != Origin::Withdrawn && !assignment.is_retired;
            self.process
                .is_assigned
                .store(is_assigned, Ordering::Relaxed);
            let process = self.process.clone();
            let orders = self.orders(assignment, is_confirmed, keys.clone());
            let (name, epoch) = (self.name.clone(), config.epoch);
            let is_promoted =
                config.primary == self.node.config.node.as_str() && self.lacks(&config);
            let promotion = is_promoted.then(|| config.clone());
            let synced = self.node.volumes.run(move |volumes| {
                let admitted = volumes.admit_config(&name, epoch, is_confirmed);
                admitted.map_err(io::Error::other)?;
                if let Some(config) = promotion {
                    volumes.heed_force(&name, &config)?;
                }
                process.sync(&orders?)
            });
            let synced = synced.await;
            unsynced = self.lacks(&config).then_some(config);
            *self.confirmed.lock() = is_confirmed.then_some(desired);
            let error = synced.err().map(|it| it.to_string());
            let before = std::mem::replace(&mut *self.poll_error.lock(), error.clone());
            let wait = match &error {
                Some(_) if before.is_some() => REPLICA_RETRY,
                Some(error) => {
                    tracing::warn!(
                        volume = self.name,
                        error,
                        "a replica's process does not answer"
                    );
                    REPLICA_POLL
                }
                None => REPLICA_POLL,
            };
            let status = self.process.status();
            metrics.record(self.node.config.node.as_str(), status.as_ref());
            if let Some(error) = status.as_ref().and_then(|it| it.fence_error.as_ref())
                && fence_error.replace(error.clone()).as_ref() != Some(error)
            {
                tracing::error!(
                    volume = self.name,
                    error,
                    "a process that may use a lost volume was not killed"
                );
            }
            let errors = status.map(|it| it.progress.errors).unwrap_or_default();
            for (node, error) in errors.iter().filter(|it| !logged.contains_key(it.0)) {
                tracing::info!(volume = self.name, node, error, "a replica is disconnected");
            }
            logged = errors;
            self.polled.notify_one();
            pause(&mut changes, wait).await;
        }
    }

    /// Whether there is a replica that is not known to have synced this config.
    fn lacks(&self, config: &Config) -> bool {
        match self.process.status() {
            Some(status) => status
                .report
                .config()
                .is_none_or(|it| it.epoch < config.epoch),
            None => self.node.volumes.is_replica(&self.name),
        }
    }

    fn orders(
        &self,
        assignment: Assignment,
        is_confirmed: bool,
        keys: Option<Keys>,
    ) -> io::Result<Orders> {
        let port = u16::try_from(pontoon_wire::AGENT_PORT).expect("it is a port");
        let addresses = assignment.addresses.into_iter();
        Ok(Orders {
            node: self.node.config.node.as_str().to_owned(),
            volume: self.name.clone(),
            config: assignment.config,
            is_confirmed,
            addresses: addresses
                .map(|(node, ip)| (node, SocketAddr::new(ip, port)))
                .collect(),
            keys: keys.ok_or_else(|| io::Error::other("this node has no certificate"))?,
        })
    }
}

/// Waits for this time, or for another assignment.
pub(super) async fn pause(changes: &mut watch::Receiver<Desired>, time: Duration) {
    tokio::select! {
        () = sleep(time) => {}
        Ok(()) = changes.changed() => {}
    }
}

//! Carries out the orders for local volumes. It keeps no list of them: a server repeats an order
//! until the result is stored, and each order can be repeated.

mod images;
mod keeper;
mod kept;
mod recovery;

pub use kept::is_kept_volume;

use crate::limits::{VOLUME_ORDER_PATIENCE, VOLUME_ORDERS_COUNT};
use crate::local::LocalVolumes;
use crate::ports::{ImageCache, Servers};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use pontoon_types::name::NodeName;
use pontoon_wire::internal::node::v1::volume_order::Wish;
use pontoon_wire::internal::node::v1::{VolumeOrder, VolumeReport};
use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Weak};
use tokio::sync::Semaphore;

/// Takes the reports on an order. A lost one does no harm, because the order comes again.
pub(crate) type Reply = Box<dyn Fn(VolumeReport) -> BoxFuture<'static, ()> + Send + Sync>;

pub(crate) struct Provisioner {
    node: NodeName,
    volumes: LocalVolumes,
    servers: Arc<dyn Servers>,
    /// Weak, because it holds the pods, which hold the storage.
    pub(crate) images: Mutex<Option<Weak<dyn ImageCache>>>,
    /// The volumes whose order waits or runs.
    busy: Mutex<BTreeSet<String>>,
    turns: Semaphore,
    /// Deletions have their own, because the other orders may wait for their room.
    deletions: Semaphore,
}

impl Provisioner {
    pub(crate) fn new(
        node: NodeName,
        volumes: LocalVolumes,
        servers: Arc<dyn Servers>,
    ) -> Arc<Self> {
        Arc::new(Self {
            node,
            volumes,
            servers,
            images: Mutex::default(),
            busy: Mutex::default(),
            turns: Semaphore::new(VOLUME_ORDERS_COUNT),
            deletions: Semaphore::new(VOLUME_ORDERS_COUNT),
        })
    }

    /// Begins with an order, unless its volume has one.
    pub(crate) fn take(self: Arc<Self>, order: VolumeOrder, reply: Reply) {
        if self.busy.lock().insert(order.name.clone()) {
            tokio::spawn(self.run(order, reply));
        }
    }

    async fn run(self: Arc<Self>, order: VolumeOrder, reply: Reply) {
        let _turn = match order.wish() {
            Wish::Delete => self.deletions.acquire().await,
            _ => self.turns.acquire().await,
        };
        let send = |report| {
            reply(VolumeReport {
                order: Some(order.clone()),
                ..report
            })
        };
        let failed = |error: String| VolumeReport {
            error,
            ..VolumeReport::default()
        };
        let (volumes, copy) = (self.volumes.clone(), order.clone());
        let mut work = tokio::task::spawn_blocking(move || carry_out(&volumes, &copy));
        let done = loop {
            if let Ok(done) = tokio::time::timeout(VOLUME_ORDER_PATIENCE, &mut work).await {
                break done.unwrap_or_else(|panicked| Err(panicked.into()));
            }
            let slow = format!("not done after {VOLUME_ORDER_PATIENCE:?}; check the node's disk");
            send(failed(slow)).await;
        };
        self.busy.lock().remove(&order.name);
        send(done.unwrap_or_else(|error| failed(error.to_string()))).await;
    }
}

fn carry_out(volumes: &LocalVolumes, order: &VolumeOrder) -> io::Result<VolumeReport> {
    let (name, mut report) = (&order.name, VolumeReport::default());
    match order.wish() {
        Wish::Make => {
            let limit = order.enforce_size.then_some(order.bytes);
            report.not_enforced = volumes.make(name, limit)?.unwrap_or_default();
        }
        Wish::Grow => volumes.grow(name, order.bytes)?,
        Wish::Delete => {
            volumes.delete(name).inspect_err(|error| {
                tracing::warn!(volume = name, %error, "a volume could not be deleted");
            })?;
            tracing::info!(volume = name, "a volume and its data are deleted");
            return Ok(report);
        }
        Wish::Unspecified => return Err(io::Error::other("this agent does not know the order")),
    }
    report.directory = volumes.directory(name)?.display().to_string();
    Ok(report)
}

//! Carries out the orders for local volumes. It keeps no list of them: a server repeats an order
//! until the result is stored, and each order can be repeated.

mod keeper;
mod kept;
mod recovery;

pub(crate) use keeper::start;

use crate::limits::{VOLUME_ORDER_PATIENCE, VOLUME_ORDERS_COUNT};
use crate::volumes::local::LocalVolumes;
use parking_lot::Mutex;
use pontoon_wire::node::v1::volume_order::Wish;
use pontoon_wire::node::v1::{Up, VolumeOrder, VolumeReport, up};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

pub(crate) struct Provisioner {
    pub(crate) volumes: LocalVolumes,
    /// The volumes whose order waits or runs.
    busy: Mutex<BTreeSet<String>>,
    turns: Semaphore,
    /// Deletions have their own, because the other orders may wait for their room.
    deletions: Semaphore,
}

impl Provisioner {
    pub(crate) fn new(volumes: LocalVolumes) -> Self {
        Self {
            volumes,
            busy: Mutex::default(),
            turns: Semaphore::new(VOLUME_ORDERS_COUNT),
            deletions: Semaphore::new(VOLUME_ORDERS_COUNT),
        }
    }

    /// Begins with an order, unless its volume has one.
    pub(crate) fn take(self: Arc<Self>, order: VolumeOrder, up: mpsc::WeakSender<Up>) {
        if self.busy.lock().insert(order.name.clone()) {
            tokio::spawn(self.run(order, up));
        }
    }

    async fn run(self: Arc<Self>, order: VolumeOrder, up: mpsc::WeakSender<Up>) {
        let _turn = match order.wish() {
            Wish::Delete => self.deletions.acquire().await,
            _ => self.turns.acquire().await,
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
            send(&up, &order, failed(slow)).await;
        };
        self.busy.lock().remove(&order.name);
        send(
            &up,
            &order,
            done.unwrap_or_else(|error| failed(error.to_string())),
        )
        .await;
    }
}

/// If the session has ended, the next one brings the order again.
async fn send(up: &mpsc::WeakSender<Up>, order: &VolumeOrder, mut report: VolumeReport) {
    report.order = Some(order.clone());
    if let Some(up) = up.upgrade() {
        let _ = up
            .send(Up {
                message: Some(up::Message::Volume(report)),
            })
            .await;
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_order_that_hangs_is_reported_and_still_finishes() {
        let directory = tempfile::tempdir().unwrap();
        let volumes = LocalVolumes::new(directory.path());
        volumes.make("a", None).unwrap();
        // A tool that hangs holds this lock.
        let tool = std::fs::File::open(directory.path().join("volumes/a")).unwrap();
        tool.lock().unwrap();
        let (sender, mut reports) = mpsc::channel(8);
        let order = VolumeOrder {
            name: "a".to_owned(),
            wish: Wish::Grow.into(),
            ..VolumeOrder::default()
        };
        Arc::new(Provisioner::new(volumes)).take(order, sender.downgrade());
        while reports.is_empty() {
            tokio::time::advance(VOLUME_ORDER_PATIENCE).await;
        }
        drop(tool);
        let mut errors = Vec::new();
        while let Some(up::Message::Volume(report)) = reports.recv().await.unwrap().message
            && !report.error.is_empty()
        {
            errors.push(report.error);
        }
        assert!(errors[0].contains("not done after 60s"), "{errors:?}");
    }
}

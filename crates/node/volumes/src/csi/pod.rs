//! The CSI volumes in the life of one pod.

use super::mount::{Mount, is_ready};
use super::records::{Records, Step};
use super::source::Source;
use super::{may_have, patiently, unmount, warn};
use crate::driver::{Current, Driver};
use crate::limits::{CSI_PATIENCE, CSI_REFRESH_PERIOD, CSI_RETRY_FIRST};
use crate::metrics::Operation;
use crate::volumes::{VolumeError, plugin};
use futures::future::join_all;
use pontoon_csi::PodMount;
use pontoon_csi::notes::unique_name;
use std::io::{self, Error};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

/// What the tasks of one pod share.
#[derive(Default)]
pub(crate) struct PodVolumes {
    /// Once set, nothing is mounted any more.
    released: AtomicBool,
    changed: Notify,
}

impl Driver {
    /// Mounts the volumes that the pod lacks. Those that it has need neither server nor driver.
    pub(crate) async fn mount_csi(&self, current: &Current) -> Result<(), VolumeError> {
        let sources = Source::all(current);
        let done = join_all(
            sources
                .iter()
                .map(|source| Box::pin(self.mount_one(current, source))),
        )
        .await;
        for (done, source) in done.into_iter().zip(sources) {
            done.map_err(|error| VolumeError {
                volume: source.owner.volume,
                message: error.to_string(),
            })?;
            self.csi.changed.notify_one();
        }
        Ok(())
    }

    fn csi_place(&self, source: &Source<'_>) -> io::Result<PodMount> {
        let root = self.context.options.kubelet_dir.as_ref();
        let lacking = || {
            Error::other(
                "this node has no CSI drivers: they need `pontoon agent` as root, or with --kubelet-dir",
            )
        };
        Ok(source.place(root.ok_or_else(lacking)?))
    }

    async fn mount_one(&self, current: &Current, source: &Source<'_>) -> io::Result<()> {
        let (context, place) = (&*self.context, self.csi_place(source)?);
        if let Some(record) = Records::of(context).await?.get(&place.target)
            && is_ready(context, source, &record).await
        {
            return Ok(());
        }
        let operation = Operation::begin();
        let mounted = Box::pin(self.mount_at(current, source, place)).await;
        operation.end_of_mount(plugin::CSI, &mounted);
        mounted
    }

    async fn mount_at(
        &self,
        current: &Current,
        source: &Source<'_>,
        place: PodMount,
    ) -> io::Result<()> {
        let context = &*self.context;
        // Attaching, and the start of a driver, take some seconds. That deserves no warning.
        let mut pause = CSI_RETRY_FIRST;
        let (mut mount, _turn) = loop {
            let turn = context.csi.turn(unique_name(source.driver, &source.handle));
            let turn = patiently(
                context,
                &source.owner,
                (source.driver, "an earlier call"),
                turn,
            )
            .await;
            if self.csi.released.load(Ordering::SeqCst)
                || self.snapshot().pod.metadata.deletion_timestamp.is_some()
            {
                return Err(Error::other("the pod is ending"));
            }
            match Mount::begin(context, source, place.clone()).await {
                Ok(mount) => break (mount, turn),
                Err(error) if pause > CSI_PATIENCE / 4 => return Err(error),
                Err(_) => drop(turn),
            }
            sleep(pause).await;
            pause += pause / 2;
        };
        mount.set_up(Arc::clone(&current.pod)).await?;
        // The pod can run with the old size. `keep_csi` tries again, and reports a failure.
        let _ = mount.grow().await;
        Ok(())
    }

    /// Grows mounted volumes, and publishes them again for drivers that ask for it. Never ends.
    pub(crate) async fn keep_csi(&self) {
        self.csi.changed.notified().await;
        let mut due = Instant::now() + CSI_REFRESH_PERIOD;
        loop {
            let is_periodic = due <= Instant::now();
            let (current, mut has_failed) = (self.snapshot(), false);
            for source in Source::all(&current) {
                if let Err(error) = Box::pin(self.refresh_csi(&source, is_periodic)).await {
                    warn(
                        &self.context,
                        &source.owner,
                        "VolumeUpdateFailed",
                        &error.to_string(),
                    );
                    has_failed = true;
                }
            }
            if has_failed {
                sleep(CSI_PATIENCE).await;
            } else {
                if is_periodic {
                    due = Instant::now() + CSI_REFRESH_PERIOD;
                }
                let _ = timeout_at(due, self.csi.changed.notified()).await;
            }
        }
    }

    async fn refresh_csi(&self, source: &Source<'_>, is_periodic: bool) -> io::Result<()> {
        let (context, place) = (&*self.context, self.csi_place(source)?);
        let _turn = context
            .csi
            .turn(unique_name(source.driver, &source.handle))
            .await;
        let record = Records::of(context).await?.get(&place.target);
        let Some(record) =
            record.filter(|it| it.proof.is_some() && !self.csi.released.load(Ordering::SeqCst))
        else {
            return Ok(());
        };
        let republishes = is_periodic && record.republishes;
        if !republishes && source.growth(record.bytes).is_none() {
            return Ok(());
        }
        let mut mount = Mount::begin(context, source, place).await?;
        if republishes {
            mount.take(Step::Publish).await?;
        }
        mount.grow().await
    }

    /// Unmounts the pod's volumes. Its containers and its directory are gone.
    pub(crate) async fn unmount_csi(&self) -> Result<(), String> {
        let current = self.snapshot();
        if !may_have(&current.pod) || !self.view.runtime.uses_files() {
            return Ok(());
        }
        self.csi.released.store(true, Ordering::SeqCst);
        if !Source::all(&current).is_empty() {
            // A grant whose answer was lost has a mark on the Node, and no record here.
            self.context.csi.report_due.notify_one();
        }
        Box::pin(unmount::pod(&self.context, &self.view.pod.uid))
            .await
            .map_err(|error| error.to_string())
    }
}

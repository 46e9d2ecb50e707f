//! Undoes what the records say. It writes no file, so it also works on a full disk.

use super::records::{Record, Records, Step};
use super::{Csi, blocking, paths, source};
use crate::limits::CSI_PATIENCE;
use crate::metrics::Operation;
use crate::plugin::CSI;
use futures::future::join_all;
use std::collections::BTreeSet;
use std::io::{self, Error};
use std::sync::Arc;

/// Unmounts the volumes of a pod whose directory is gone.
pub(super) async fn pod(csi: &Csi, uid: &str) -> io::Result<()> {
    let records = Records::of(csi).await?;
    let own = records.select(|it| it.owner.uid == uid);
    let undone = join_all(own.iter().map(|it| one(csi, records, it))).await;
    undone.into_iter().collect::<io::Result<()>>()?;
    if let Some(root) = &csi.config.kubelet_dir
        && !own.is_empty()
    {
        for directory in source::pod_directory(root, uid).ancestors().take(3) {
            // What a driver has put there stays.
            let _ = tokio::fs::remove_dir(directory).await;
        }
    }
    Ok(())
}

async fn one(csi: &Csi, records: &Records, seen: &Record) -> io::Result<()> {
    let operation = Operation::begin();
    let undone = Box::pin(undo(csi, records, seen)).await;
    operation.end_of_unmount(CSI, &undone);
    undone.map_err(|error| Error::other(format!("volume {:?}: {error}", seen.owner.volume)))
}

async fn undo(csi: &Csi, records: &Records, seen: &Record) -> io::Result<()> {
    let Record {
        owner,
        driver,
        place,
        ..
    } = seen;
    let _turn = csi.turn(seen.volume()).await;
    let Some(mut record) = records.get(&place.target) else {
        return Ok(());
    };
    if tokio::fs::try_exists(csi.config.pod_directory(&owner.uid)).await? {
        return Err(Error::other("the pod still has its directory"));
    }
    record.proof = None;
    records.remember(&record);
    let clear = |point: &std::path::Path| {
        let point = point.to_owned();
        blocking(move || paths::clear(&point))
    };
    // A call that has failed may have left a mount all the same.
    if record.step == Step::Publish || clear(&place.target).await.is_err() {
        let plugin = csi.plugin(driver)?;
        let call = plugin.unpublish(place);
        let done = csi.wait(owner, driver, "NodeUnpublishVolume", call).await;
        done.map_err(Error::other)?;
        clear(&place.target).await?;
    }
    if let Some(staging) = &place.staging
        && records
            .sharing(&record)
            .iter()
            .all(|it| it.step < Step::Stage)
        && (record.step >= Step::Stage || clear(staging).await.is_err())
    {
        let plugin = csi.plugin(driver)?;
        let call = plugin.unstage(place);
        let done = csi.wait(owner, driver, "NodeUnstageVolume", call).await;
        done.map_err(Error::other)?;
        clear(staging).await?;
    }
    records.remove(&record).await?;
    csi.report_due.notify_one();
    Ok(())
}

/// Unmounts the volumes of pods that went while no agent ran. It ends with the last pod that an
/// earlier agent has recorded.
pub(super) async fn sweep(csi: Arc<Csi>) {
    let records = match Records::of(&csi).await {
        Ok(records) => records,
        Err(error) => {
            return tracing::error!(%error, "CSI volumes are neither mounted nor released");
        }
    };
    let mut pods: BTreeSet<String> = records
        .select(|_| true)
        .into_iter()
        .map(|it| it.owner.uid)
        .collect();
    while !pods.is_empty() {
        tokio::time::sleep(CSI_PATIENCE).await;
        for uid in pods.clone() {
            if matches!(
                tokio::fs::try_exists(csi.config.pod_directory(&uid)).await,
                Ok(false)
            ) {
                match pod(&csi, &uid).await {
                    Ok(()) => drop(pods.remove(&uid)),
                    Err(error) => {
                        tracing::warn!(uid, %error, "a volume of a removed pod stays mounted")
                    }
                }
            }
        }
    }
}

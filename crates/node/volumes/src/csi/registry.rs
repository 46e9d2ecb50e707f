//! Finds CSI and DRA drivers by their sockets in `plugins_registry`, and tells a server of the former.

use super::records::{Record, Records};
use super::{Csi, blocking, paths, tell};
use crate::limits::{CSI_REFRESH_PERIOD, CSI_RETRY_FIRST};
use futures::future::join_all;
use pontoon_csi::notes::{Note, Pairs};
use pontoon_csi::{Introduction, Plugin, answer_registration};
use pontoon_devices::claims;
use pontoon_runtime::internal::Changes;
use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A socket file. A driver that restarts makes another at the same path. Newer ones sort last.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Socket {
    changed: (i64, i64),
    path: PathBuf,
}

#[derive(Clone)]
enum Driver {
    Csi(Arc<Plugin>),
    Dra(claims::Driver),
}

/// Why a socket has no driver.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Unregistered {
    /// Its registrar may not listen yet, so it is only asked again.
    #[error("{0}")]
    Silent(String),
    /// Its registrar is told, and exits.
    #[error("{0}")]
    Refused(String),
}

/// Takes the DRA drivers that are registered.
pub(crate) type DraDrivers = tokio::sync::watch::Sender<Vec<claims::Driver>>;

/// The driver of each socket, or why it has none.
type Known = BTreeMap<Socket, Result<Driver, Unregistered>>;

pub(super) async fn run(csi: Arc<Csi>, dra: DraDrivers, root: PathBuf) {
    if let Err(error) = watch(&csi, &dra, &root).await {
        tracing::warn!(directory = %root.display(), %error, "CSI and DRA drivers cannot register on this node");
    }
}

async fn watch(csi: &Csi, dra: &DraDrivers, root: &Path) -> io::Result<()> {
    let directory = root.join("plugins_registry");
    // The manifests of drivers demand that these exist.
    for path in [&directory, &root.join("plugins"), &root.join("pods")] {
        paths::make(path)?;
    }
    let mut changes = Changes::of_entries(&directory)?;
    let (mut known, mut line, mut pause) = (Known::new(), csi.servers.session(), CSI_RETRY_FIRST);
    loop {
        let is_settled = match look(csi, dra, &directory, &mut known).await {
            Ok(()) => known.values().all(Result::is_ok),
            Err(error) => {
                tracing::debug!(%error, "the node's CSI drivers are not reported yet");
                false
            }
        };
        // With drivers the report is repeated, in case an older one has reached a server late.
        let wait = if is_settled {
            CSI_REFRESH_PERIOD
        } else {
            pause
        };
        pause = tokio::select! {
            changed = changes.next() => changed.map(|()| CSI_RETRY_FIRST)?,
            _ = line.changed() => CSI_RETRY_FIRST,
            () = csi.report_due.notified() => CSI_RETRY_FIRST,
            () = tokio::time::sleep(wait), if !is_settled || !known.is_empty() => (pause * 2).min(CSI_REFRESH_PERIOD),
        };
    }
}

async fn look(csi: &Csi, dra: &DraDrivers, directory: &Path, known: &mut Known) -> io::Result<()> {
    let directory = directory.to_owned();
    let mut new = blocking(move || sockets(&directory)).await?;
    known.retain(|socket, _| new.contains(socket));
    new.retain(|socket| known.get(socket).is_none_or(Result::is_err));
    let before = known.clone();
    let greeted = join_all(new.iter().map(|socket| greet(&socket.path))).await;
    known.extend(new.into_iter().zip(greeted));

    let drivers = known.values().filter_map(|state| match state {
        Ok(Driver::Dra(driver)) => Some(driver.clone()),
        _ => None,
    });
    dra.send_replace(drivers.collect());
    // Without a server the drivers are accepted for now, so that volumes can be unmounted.
    let refusals = report(csi, known).await;
    for state in known.values_mut() {
        if let (Ok(Driver::Csi(plugin)), Ok(refusals)) = (&*state, &refusals)
            && let Some(why) = refusals.get(&plugin.registration.name)
        {
            *state = Err(Unregistered::Refused(why.clone()));
        }
    }
    *csi.plugins.lock() = by_name(known);
    for (socket, state) in &*known {
        let refusal = state.as_ref().err();
        if before
            .get(socket)
            .is_none_or(|before| before.as_ref().err() != refusal)
        {
            let path = socket.path.display();
            match refusal {
                None => tracing::info!(%path, "a driver is registered"),
                Some(why) => {
                    tracing::warn!(%path, why = why.to_string(), "a driver is not registered")
                }
            }
            match refusal {
                None => answer_registration(&socket.path, None).await,
                Some(Unregistered::Refused(why)) => {
                    answer_registration(&socket.path, Some(why)).await
                }
                Some(Unregistered::Silent(_)) => {}
            }
        }
    }
    refusals.map(drop)
}

async fn greet(socket: &Path) -> Result<Driver, Unregistered> {
    let it = Introduction::of(socket).await;
    let it = it.map_err(Unregistered::Silent)?;
    let driver = match &*it.kind {
        "DRAPlugin" => claims::Driver::new(it.name, it.endpoint, &it.versions).map(Driver::Dra),
        _ => Plugin::introduced(it).await.map(Arc::new).map(Driver::Csi),
    };
    driver.map_err(Unregistered::Refused)
}

fn by_name(known: &Known) -> BTreeMap<String, Arc<Plugin>> {
    known
        .values()
        .flatten()
        .filter_map(|driver| match driver {
            Driver::Csi(it) => Some((it.registration.name.clone(), Arc::clone(it))),
            Driver::Dra(_) => None,
        })
        .collect()
}

async fn report(csi: &Csi, known: &Known) -> io::Result<Pairs> {
    let _telling = csi.telling.lock().await;
    let attached = Records::of(csi).await?.select(|it| it.is_attached);
    let note = Note::Report {
        drivers: by_name(known)
            .values()
            .map(|it| it.registration.clone())
            .collect(),
        in_use: attached.iter().map(Record::volume).collect(),
    };
    tell(csi, &note).await
}

fn sockets(directory: &Path) -> io::Result<Vec<Socket>> {
    let found = std::fs::read_dir(directory)?.flatten().filter_map(|entry| {
        let file = entry.metadata().ok()?;
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        (file.file_type().is_socket() && !is_hidden).then(|| Socket {
            changed: (file.ctime(), file.ctime_nsec()),
            path: entry.path(),
        })
    });
    Ok(found.collect())
}

//! The backups of the cluster's objects that every server keeps on its own disk, hourly and thinned
//! out. They lie beside `server/`, so a repair, a recovery or a restore leaves them alone.

mod directory;
#[cfg(test)]
mod tests;
mod thinning;

pub(crate) use directory::{BackupFile, passphrase_of};

use crate::limits::{LOCAL_BACKUP_LOOK, LOCAL_BACKUP_PERIOD, LOCAL_BACKUP_SPARE_BYTES};
use crate::metrics;
use crate::server_record::{ServerRecord, Settings};
use directory::Directory;
use jiff::Timestamp;
use parking_lot::Mutex;
use pontoon_apiserver::registrar::Backup;
use pontoon_archive::{Header, Reader};
use pontoon_consensus::limits::ROOMY_BYTES;
use pontoon_identity::authority::generations::Generations;
use pontoon_identity::{Vault, Wrapping};
use pontoon_state::View;
use pontoon_world::World;
use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Their directory in the data directory.
pub(crate) const DIRECTORY: &str = "backups";

/// The server whose backups they are.
pub(crate) struct Source {
    pub place: ServerRecord,
    pub settings: Settings,
    pub authorities: Arc<Generations>,
    /// The keys of its store.
    pub vault: Arc<Vault>,
    pub wrapping: Wrapping,
    pub world: World,
}

/// A server's backups.
pub(crate) struct LocalBackups {
    source: Source,
    path: PathBuf,
    /// Locked while files are read or written.
    directory: Mutex<Option<Directory>>,
    report: Mutex<Report>,
}

/// What is known without a look at the disk.
#[derive(Default)]
struct Report {
    files: Vec<BackupFile>,
    fault: Option<String>,
    /// When the next backup is due, by the monotonic clock.
    due: Duration,
}

/// About the size of a backup of this view.
pub(crate) fn size_of_backup(view: &View) -> u64 {
    let objects = view.stored_after(None).map(pontoon_state::Stored::object);
    let sizes = objects.map(|it| it.json.len() + it.key.encode().len());
    sizes.map(|bytes| bytes as u64).sum()
}

impl LocalBackups {
    pub(crate) fn new(source: Source) -> Self {
        let due = source.world.clock().monotonic();
        Self {
            path: source.place.directory().with_file_name(DIRECTORY),
            source,
            directory: Mutex::new(None),
            report: Mutex::new(Report {
                due,
                ..Report::default()
            }),
        }
    }

    /// The backups, the newest first.
    pub(crate) fn files(&self) -> Vec<BackupFile> {
        self.report.lock().files.clone()
    }

    /// Why the backups fail or are late.
    pub(crate) fn fault(&self) -> Option<String> {
        let report = self.report.lock();
        let late = self
            .source
            .world
            .clock()
            .monotonic()
            .saturating_sub(report.due);
        let minutes = late.as_secs() / 60;
        let late = (late > LOCAL_BACKUP_PERIOD)
            .then(|| format!("its hourly backup is {minutes} minutes late"));
        report.fault.clone().or(late)
    }

    /// Makes the backups until `stop`. `view` gives what to back up, or `None` while the server has
    /// not all of it.
    pub(crate) async fn run(
        self: Arc<Self>,
        view: impl Fn() -> anyhow::Result<Option<Arc<View>>> + Clone + Send + 'static,
        stop: CancellationToken,
    ) {
        metrics::describe();
        let backups = self.clone();
        let mut work = tokio::task::spawn_blocking(move || backups.start());
        loop {
            let pause = async {
                if let Err(error) = work.await {
                    tracing::error!(%error, "a backup on this server's disk ended with a panic");
                }
                tokio::time::sleep(LOCAL_BACKUP_LOOK).await;
            };
            if stop.run_until_cancelled(pause).await.is_none() {
                return;
            }
            let (backups, view) = (self.clone(), view.clone());
            work = tokio::task::spawn_blocking(move || backups.look(view));
        }
    }

    /// Opens the backups that are there, and goes on with their schedule.
    fn start(&self) {
        if !self.path.exists() {
            return;
        }
        let _ = self.work(|directory| {
            let newest = directory.files.first();
            let newest = newest.filter(|file| file.header.cluster == self.source.place.cluster);
            let age = newest.map(|file| self.source.world.now().duration_since(file.time()));
            if let (Some(file), Some(Ok(age))) = (newest, age.map(Duration::try_from)) {
                self.current_at(file.time(), LOCAL_BACKUP_PERIOD.saturating_sub(age));
            }
            Ok(())
        });
    }

    /// Does what is due.
    fn look(&self, view: impl FnOnce() -> anyhow::Result<Option<Arc<View>>>) {
        let is_due = self.source.world.clock().monotonic() >= self.report.lock().due;
        // The report has the error.
        let _ = self.work(|directory| {
            if !directory.unreadable.is_empty() {
                directory.list()?;
            }
            directory.make_room(ROOMY_BYTES)?;
            if is_due && let Some(view) = view()? {
                self.add(directory, view, LOCAL_BACKUP_SPARE_BYTES)?;
            }
            directory.follow(&self.source.vault)
        });
    }

    /// Makes a backup at once, unless the newest has this view, and opens it. The disk keeps `spare`
    /// bytes.
    pub(crate) fn keep(
        &self,
        view: Arc<View>,
        spare: u64,
    ) -> anyhow::Result<Reader<BufReader<File>>> {
        self.work(|directory| {
            self.add(directory, view, spare)?;
            directory.read(&directory.files[0])
        })
    }

    fn add(&self, directory: &mut Directory, view: Arc<View>, spare: u64) -> anyhow::Result<()> {
        let Source { place, world, .. } = &self.source;
        let (now, digest) = (world.now(), view.objects_digest().to_string());
        directory.list()?;
        let newest = directory.files.first();
        let same = newest
            .filter(|file| file.header.cluster == place.cluster && file.header.digest == digest);
        // The only copy of these objects must still be whole.
        if same.is_none_or(|file| {
            !directory
                .read(file)
                .is_ok_and(|archive| archive.check().is_ok())
        }) {
            let header = Header {
                cluster: place.cluster.clone(),
                version: crate::VERSION.to_owned(),
                time: now.to_string(),
                revision: 0,
                digest,
                last_member: place.peers.keys().copied().fold(place.member, u64::max),
                settings: self.source.settings.clone(),
            };
            let room = (size_of_backup(&view), spare);
            let backup = Backup::of_generations(view, header, &self.source.authorities.held());
            directory.add(backup, now, room, &self.source.vault)?;
        }
        self.current_at(now, LOCAL_BACKUP_PERIOD);
        Ok(())
    }

    /// The newest backup was current at `time`, and the next is due in `rest`.
    fn current_at(&self, time: Timestamp, rest: Duration) {
        self.report.lock().due = self.source.world.clock().monotonic() + rest;
        ::metrics::gauge!(metrics::LOCAL_BACKUP_TIME).set(time.as_duration().as_secs_f64());
    }

    /// Works on the directory, and reports what came of it.
    fn work<T>(&self, work: impl FnOnce(&mut Directory) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let Source {
            wrapping, vault, ..
        } = &self.source;
        let mut slot = self.directory.lock();
        let open = slot.take().filter(Directory::has_keyring);
        let open = open.map_or_else(|| Directory::open(&self.path, wrapping, vault), Ok);
        let done = open.and_then(|directory| work(slot.insert(directory)));
        let unreadable = slot
            .as_ref()
            .and_then(|directory| directory.unreadable.first());
        let fault = match &done {
            Ok(_) => unreadable
                .map(|why| format!("a backup on its disk cannot be read, so remove it: {why}")),
            Err(error) => {
                ::metrics::counter!(metrics::LOCAL_BACKUP_FAILURES).increment(1);
                Some(format!("its hourly backup fails: {error:#}"))
            }
        };
        let mut report = self.report.lock();
        if let (Some(fault), None) = (&fault, &report.fault) {
            tracing::error!(fault, "the backups on this server's disk are in trouble");
        }
        report.fault = fault;
        report.files = slot.as_ref().map(|it| it.files.clone()).unwrap_or_default();
        let bytes: u64 = report.files.iter().map(|file| file.bytes).sum();
        ::metrics::gauge!(metrics::LOCAL_BACKUP_BYTES).set(bytes as f64);
        done
    }
}

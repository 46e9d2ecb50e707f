//! Makes room on a disk that fills: first what ended pods left goes, then images, then kept
//! logs, then the kept data of deleted claims, then pods.

use super::images::UnusedImages;
use super::{Housekeeper, await_rest, evict};
use crate::limits::{BALLAST_BYTES, BALLAST_WAIT, EVICTION_WAIT, IMAGE_IDLE_PERIODS};
use crate::past::Past;
use crate::pods::view::Stage;
use pontoon_lifecycle::eviction::{Level, Resource, Signal};
use pontoon_runtime::internal::machine;
use pontoon_runtime::log;
use pontoon_volumes::internal::Storage;
use rustix::fs::{FallocateFlags, fallocate};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub(super) struct Disks {
    keeper: Arc<Housekeeper>,
    images: Arc<UnusedImages>,
    /// A file that is given up on a full disk, because ending a pod writes records.
    ballast: PathBuf,
}

impl Disks {
    /// Measures once, so that the node's first conditions are true.
    pub(super) fn new(keeper: Arc<Housekeeper>, images: Arc<UnusedImages>) -> Self {
        let ballast = keeper.host.directory.join("ballast");
        let disks = Self {
            keeper,
            images,
            ballast,
        };
        disks.shortages();
        disks
    }

    pub(super) async fn guard(self, storage: Arc<Storage>, past: Arc<Past>) {
        loop {
            self.images.find_stores().await;
            if self.levels().iter().any(|(_, level)| level.is_low()) {
                // No pod is evicted for room that is about to become free.
                drop(tokio::time::timeout(EVICTION_WAIT, storage.empty_trash()).await);
                self.reclaim().await;
                self.give_up_logs(&past).await;
            }
            storage.give_up_kept().await;
            let shortages = self.shortages();
            if shortages.is_empty() {
                self.take_ballast();
            }
            if let Some(took) = self.relieve(&shortages).await {
                self.keeper.rest(took).await;
            }
        }
    }

    /// The levels of the file system with a runtime's images, or of the node's, with its device.
    fn levels_of(&self, handler: Option<&str>) -> [(u64, Level); 2] {
        let keeper = &self.keeper;
        let node = machine::file_system(&keeper.host.directory);
        let store = handler.and_then(|handler| self.images.store(handler));
        let own = store
            .map(|path| machine::file_system(&path))
            .filter(|it| it.device != node.device);
        let (disk, [bytes, inodes]) =
            own.map_or((node, Signal::NODE_FS), |own| (own, Signal::IMAGE_FS));
        [
            keeper.level(bytes, disk.bytes),
            keeper.level(inodes, disk.inodes),
        ]
        .map(|level| (disk.device, level))
    }

    fn levels(&self) -> Vec<(u64, Level)> {
        let handlers = self.keeper.host.runtimes.keys().map(|it| Some(it.as_str()));
        handlers
            .chain([None])
            .flat_map(|it| self.levels_of(it))
            .collect()
    }

    /// Also sets the node's condition.
    fn shortages(&self) -> Vec<(u64, Level)> {
        let mut short = self.levels();
        short.retain(|(_, level)| level.is_short());
        self.keeper
            .note_pressure(Resource::Disk, short.first().map(|(_, level)| level));
        short
    }

    async fn reclaim(&self) {
        for driver in self.keeper.pods.drivers(Stage::AtRest) {
            for (name, attempt) in driver.view.attempts() {
                let newest = driver.view.log_of(&name, attempt.number);
                for file in log::files_of(&newest)
                    .into_iter()
                    .filter(|it| *it != newest)
                {
                    // The pod may be deleted meanwhile.
                    let _ = fs::remove_file(file);
                }
            }
        }
        let idle = self.keeper.settings.period * IMAGE_IDLE_PERIODS;
        for runtime in self.keeper.host.runtimes.values() {
            let is_low = || {
                let levels = self.levels_of(Some(runtime.handler()));
                levels.iter().any(|(_, it)| it.is_low())
            };
            self.images.remove(&**runtime, idle, &is_low).await;
        }
    }

    async fn give_up_logs(&self, past: &Arc<Past>) {
        let keeper = Arc::clone(&self.keeper);
        let is_low = move || {
            let [bytes, inodes] = Signal::NODE_FS;
            let disk = machine::file_system(&keeper.host.directory);
            keeper.level(bytes, disk.bytes).is_low() || keeper.level(inodes, disk.inodes).is_low()
        };
        past.run(move |past| past.logs.make_room(is_low)).await;
    }

    /// Evicts one pod. If there is none to evict, it returns how long it has measured.
    async fn relieve(&self, shortages: &[(u64, Level)]) -> Option<Duration> {
        if shortages.is_empty() {
            return Some(Duration::ZERO);
        }
        let clock = self.keeper.host.world.clock();
        let began = clock.monotonic();
        let mut all = Vec::new();
        for driver in self.keeper.pods.active() {
            all.push((driver.written().await, driver));
        }
        for &(device, level) in shortages {
            let uses = all.iter().map(|(written, driver)| {
                let there = written.all().filter(|files| files.device == device);
                let used = there.map(|it| {
                    if level.resource == Resource::Inodes {
                        it.inodes
                    } else {
                        it.bytes
                    }
                });
                (Arc::clone(driver), used.sum::<u64>())
            });
            let uses = uses.collect();
            if let Some(victim) = evict(&self.keeper.pods, level, uses).await {
                // While the victim runs, it would take the ballast's room too.
                let mut attempts = victim.view.subscribe();
                let stopped = attempts.wait_for(|all| all.values().all(|it| !it.running));
                drop(tokio::time::timeout(BALLAST_WAIT, stopped).await);
                self.drop_ballast();
                await_rest(&victim).await;
                return None;
            }
        }
        self.drop_ballast();
        Some(clock.monotonic().saturating_sub(began))
    }

    fn take_ballast(&self) {
        // It exists already, or the file system cannot set room aside.
        if let Ok(file) = fs::File::create_new(&self.ballast) {
            let _ = fallocate(file, FallocateFlags::empty(), 0, BALLAST_BYTES);
        }
    }

    fn drop_ballast(&self) {
        if machine::file_system(&self.ballast).bytes.available < BALLAST_BYTES {
            // It may be gone since the last round.
            let _ = fs::remove_file(&self.ballast);
        }
    }
}

//! Makes room on a disk that fills: first what ended pods left goes, then images, then kept
//! logs, then the kept data of deleted claims, then pods.

use super::{Housekeeper, await_rest, evict};
use crate::ledger::Ledger;
use crate::limits::{BALLAST_BYTES, BALLAST_WAIT, EVICTION_WAIT, IMAGE_IDLE_PERIODS};
use crate::metrics;
use crate::past::Past;
use crate::pods::view::Stage;
use k8s_openapi::api::core::v1::Pod;
use pontoon_lifecycle::eviction::{Level, Resource, Signal};
use pontoon_lifecycle::internal::{containers, volumes};
use pontoon_runtime::internal::machine;
use pontoon_runtime::{ContainerState, Runtime, log};
use pontoon_volumes::internal::Storage;
use rustix::fs::{FallocateFlags, fallocate};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The name of `Disks::stores` in the ledger.
const STORES: &str = "image-stores";

pub(super) struct Disks {
    keeper: Arc<Housekeeper>,
    ledger: Arc<Ledger>,
    /// Where the file system of each runtime's images is mounted, once a container has shown it.
    stores: BTreeMap<String, PathBuf>,
    /// A file that is given up on a full disk, because ending a pod writes records.
    ballast: PathBuf,
}

impl Disks {
    /// Measures once, so that the node's first conditions are true.
    pub(super) fn new(keeper: Arc<Housekeeper>, ledger: Arc<Ledger>) -> Self {
        let stores = ledger.topic(STORES).ok().flatten().unwrap_or_default();
        let ballast = keeper.host.directory.join("ballast");
        let disks = Self {
            keeper,
            ledger,
            stores,
            ballast,
        };
        disks.shortages();
        disks
    }

    pub(super) async fn guard(mut self, storage: Arc<Storage>, past: Arc<Past>) {
        loop {
            self.find_stores().await;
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

    async fn find_stores(&mut self) {
        let mut one_of_each = BTreeMap::new();
        for view in self.keeper.pods.views() {
            if let Some(attempt) = view.attempts().into_values().find(|it| it.running) {
                one_of_each.insert(
                    view.runtime.handler().to_owned(),
                    (Arc::clone(&view.runtime), attempt.id),
                );
            }
        }
        for (handler, (runtime, id)) in one_of_each {
            if let Some(root) = runtime
                .writable_layer(&id)
                .await
                .as_deref()
                .and_then(mount_point)
                && self.stores.insert(handler, root.clone()) != Some(root)
            {
                self.ledger.put_topic(STORES, &self.stores);
            }
        }
    }

    /// The levels of the file system with a runtime's images, or of the node's, with its device.
    fn levels_of(&self, handler: Option<&str>) -> [(u64, Level); 2] {
        let keeper = &self.keeper;
        let node = machine::file_system(&keeper.host.directory);
        let store = handler.and_then(|handler| self.stores.get(handler));
        let own = store
            .map(|path| machine::file_system(path))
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
        let mut ended = BTreeSet::new();
        for driver in self.keeper.pods.drivers(Stage::AtRest) {
            ended.insert(driver.view.pod.uid.clone());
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
        for (handler, runtime) in &self.keeper.host.runtimes {
            if let Err(error) = self.reclaim_from(&**runtime, &ended).await {
                tracing::warn!(handler, %error, "unused containers or images cannot be removed");
            }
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

    async fn reclaim_from(
        &self,
        runtime: &dyn Runtime,
        ended: &BTreeSet<String>,
    ) -> Result<(), pontoon_runtime::RuntimeError> {
        let is_low = || {
            self.levels_of(Some(runtime.handler()))
                .iter()
                .any(|(_, it)| it.is_low())
        };
        if !is_low() {
            return Ok(());
        }
        let mut needed = Vec::new();
        for container in runtime.list().await?.containers {
            if ended.contains(&container.pod_uid)
                && matches!(container.state, ContainerState::Exited(_))
            {
                runtime.remove_container(&container.id).await?;
            } else {
                needed.push(container.image);
            }
        }
        for driver in self.keeper.pods.drivers(Stage::Live) {
            needed.extend(images_of(&driver.snapshot().pod));
        }
        let idle = self.keeper.settings.period * IMAGE_IDLE_PERIODS;
        while is_low()
            && let Some(image) = runtime.remove_unused_image(&needed, idle).await?
        {
            tracing::info!(image, "an unused image was removed to make room");
            metrics::image_removed();
        }
        Ok(())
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

fn mount_point(path: &Path) -> Option<PathBuf> {
    let path = path.canonicalize().ok()?;
    let device = path.metadata().ok()?.dev();
    let same = path
        .ancestors()
        .take_while(|it| it.metadata().is_ok_and(|it| it.dev() == device));
    same.last().map(Path::to_owned)
}

fn images_of(pod: &Pod) -> Vec<String> {
    let own = containers(pod).filter_map(|it| it.image.clone());
    let mounted = volumes(pod).filter_map(|it| it.image.as_ref()?.reference.clone());
    own.chain(mounted).collect()
}

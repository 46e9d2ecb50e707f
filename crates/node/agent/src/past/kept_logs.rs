//! The log files of earlier runs and of pods that are gone.
//!
//! Each pod has a directory, named by its uid, with `origin.json` and `CONTAINER/NUMBER.log`. Over a
//! limit, the namespace that has the most loses its oldest file. All that touches files blocks.

use super::packed::PackedLists;
use crate::limits::{KEPT_LOG_FILES_COUNT, KEPT_LOG_LEAST_BYTES};
use parking_lot::Mutex;
use pontoon_files::{Durability, PRIVATE};
use pontoon_runtime::records::make_private_directory;
use pontoon_types::usage::kept::{Index, Origin};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

const ORIGIN: &str = "origin.json";

pub(crate) struct KeptLogs {
    directory: PathBuf,
    limit_bytes: u64,
    /// It is never held while a file is touched.
    pods: Mutex<KnownPods>,
    /// One for each path below the directory. Held while the directory changes.
    files: Mutex<PackedLists<KeptFile>>,
}

/// By uid, also of pods that run.
#[derive(Default)]
struct KnownPods {
    /// That of a pod that is gone is only on disk.
    origins: BTreeMap<String, Arc<Origin>>,
    /// The hashes of the keys by which a search finds a pod.
    keys: PackedLists<u64>,
}

#[derive(Clone, Copy)]
struct KeptFile {
    /// The hash of the namespace's uid.
    namespace: u64,
    bytes: u64,
    written: SystemTime,
}

impl KeptLogs {
    pub(super) fn new(directory: PathBuf, limit_bytes: u64) -> Self {
        Self {
            directory,
            limit_bytes,
            pods: Mutex::default(),
            files: Mutex::default(),
        }
    }

    /// The origin of a pod that is on the node.
    pub(crate) fn origin(&self, uid: &str) -> Option<Arc<Origin>> {
        self.pods.lock().origins.get(uid).cloned()
    }

    /// Also of a pod that is gone.
    pub(super) fn read_origin(&self, uid: &str) -> io::Result<Option<Arc<Origin>>> {
        if let Some(origin) = self.origin(uid) {
            return Ok(Some(origin));
        }
        let json = present(fs::read(self.directory_of(uid).join(ORIGIN)))?.unwrap_or_default();
        Ok(serde_json::from_slice(&json).ok().map(Arc::new))
    }

    /// The uids of the pods that may have a key.
    pub(super) fn pods_with(&self, key: &str) -> Vec<String> {
        let (hash, pods) = (Index::hash(key), self.pods.lock());
        let found = pods.keys.iter().filter(|(_, keys)| keys.contains(&hash));
        let mut uids: Vec<_> = found.map(|(uid, _)| uid.to_owned()).collect();
        uids.sort_unstable();
        uids
    }

    pub(super) fn key_hashes(&self) -> BTreeSet<u64> {
        let pods = self.pods.lock();
        set_of(pods.keys.items().iter().copied())
    }

    pub(super) fn directory_of(&self, uid: &str) -> PathBuf {
        self.directory.join(uid)
    }

    /// Finds what an earlier agent has kept.
    pub(super) fn load(&self) -> io::Result<()> {
        let mut files = self.files.lock();
        for (uid, directory) in children(&self.directory, fs::FileType::is_dir)? {
            let Some(origin) = self.read_origin(&uid)? else {
                tracing::warn!(uid, "kept logs are removed: their owner is unknown");
                fs::remove_dir_all(directory)?;
                continue;
            };
            for (container, path) in files_of_pod(&directory)? {
                let kept = KeptFile::new(&origin, &path.metadata()?)?;
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                files.push(&format!("{uid}/{container}/{name}"), &[kept]);
            }
            self.pods.lock().insert(uid, origin);
        }
        self.trim(&mut files)
    }

    /// The origins go to the disk at once, since a pod may be deleted while no agent runs.
    pub(crate) fn register(&self, origins: BTreeMap<String, Origin>) -> io::Result<()> {
        for (uid, origin) in &origins {
            let origin = Arc::new(origin.clone());
            self.pods.lock().insert(uid.clone(), origin);
        }
        if self.limit_bytes > 0 {
            let _turn = self.files.lock();
            for (uid, origin) in &origins {
                self.write_origin(uid, origin)?;
            }
        }
        Ok(())
    }

    fn write_origin(&self, uid: &str, origin: &Origin) -> io::Result<()> {
        let (directory, json) = (self.directory_of(uid), serde_json::to_vec(origin)?);
        make_private_directory(&directory)?;
        let path = directory.join(ORIGIN);
        pontoon_files::replace(&path, &json, PRIVATE, Durability::UntilReboot)
    }

    /// Takes all files from the log directory of a pod.
    pub(crate) fn keep_pod(&self, uid: &str, logs: &Path) -> io::Result<()> {
        for (container, path) in files_of_pod(logs)? {
            self.keep(uid, &container, &path)?;
        }
        Ok(())
    }

    /// Takes a file that nothing writes to any more. One that is not kept stays where it is.
    pub(crate) fn keep(&self, uid: &str, container: &str, file: &Path) -> io::Result<()> {
        let mut files = self.files.lock();
        let metadata = present(file.symlink_metadata())?;
        let fits = |it: &Metadata| it.is_file() && (1..=self.limit_bytes).contains(&it.len());
        let (Some(origin), Some(metadata)) = (self.read_origin(uid)?, metadata.filter(fits)) else {
            return Ok(());
        };
        // The disk may have been full when the pod came.
        if !self.directory_of(uid).join(ORIGIN).exists() {
            self.write_origin(uid, &origin)?;
        }
        make_private_directory(&self.directory_of(uid).join(container))?;
        let own = files.iter().filter(|(name, _)| uid_of(name) == uid);
        let stems = own.filter_map(|(name, _)| Path::new(name).file_stem()?.to_str());
        let last = stems.filter_map(|it| it.parse::<u64>().ok()).max();
        let name = format!("{uid}/{container}/{}.log", last.unwrap_or(0) + 1);
        let path = self.directory.join(&name);
        let kept = KeptFile::new(&origin, &metadata)?;
        match fs::rename(file, &path) {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                self.move_by_copy(file, &path, kept.written)?;
            }
            moved => moved?,
        }
        files.push(&name, &[kept]);
        self.trim(&mut files)
    }

    fn move_by_copy(&self, from: &Path, to: &Path, written: SystemTime) -> io::Result<()> {
        let unfinished = self.directory.join("copy");
        let copied = fs::copy(from, &unfinished)
            .and_then(|_| File::open(&unfinished)?.set_modified(written))
            .and_then(|()| fs::rename(&unfinished, to));
        // The first goes with its pod at the latest, and the second with the next copy.
        let _ = fs::remove_file(if copied.is_ok() {
            from
        } else {
            unfinished.as_path()
        });
        copied
    }

    /// Removes files for as long as `is_low` says so.
    pub(crate) fn make_room(&self, is_low: impl Fn() -> bool) -> io::Result<()> {
        let mut files = self.files.lock();
        while !files.items().is_empty() && is_low() {
            self.remove_one(&mut files, |it| it.bytes)?;
        }
        Ok(())
    }

    fn trim(&self, files: &mut PackedLists<KeptFile>) -> io::Result<()> {
        while files.items().iter().map(|it| it.bytes).sum::<u64>() > self.limit_bytes {
            self.remove_one(files, |it| it.bytes)?;
        }
        while files.items().len() > KEPT_LOG_FILES_COUNT {
            self.remove_one(files, |_| 1)?;
        }
        Ok(())
    }

    /// Removes the oldest file of the namespace that weighs most.
    fn remove_one(
        &self,
        files: &mut PackedLists<KeptFile>,
        weight: fn(&KeptFile) -> u64,
    ) -> io::Result<()> {
        let mut weights = BTreeMap::<u64, u64>::new();
        for file in files.items() {
            *weights.entry(file.namespace).or_default() += weight(file);
        }
        let rank = |file: &KeptFile| (std::cmp::Reverse(weights[&file.namespace]), file.written);
        let chosen = files.iter().min_by_key(|(_, one)| rank(&one[0]));
        if let Some(name) = chosen.map(|(name, _)| name.to_owned()) {
            files.remove_lists(|it| it == name);
            present(fs::remove_file(self.directory.join(name)))?;
        }
        Ok(())
    }

    /// Forgets the pods that are gone and have no file left.
    pub(crate) fn tidy(&self, is_on_node: impl Fn(&str) -> bool) -> io::Result<()> {
        let files = self.files.lock();
        let with_files = set_of(files.iter().map(|(name, _)| uid_of(name)));
        let pods = self.pods.lock();
        let uids = pods.keys.iter().map(|(uid, _)| uid);
        let uids = uids.filter(|uid| pods.origins.contains_key(*uid) || !with_files.contains(*uid));
        let mut gone: BTreeSet<String> = uids.map(str::to_owned).collect();
        drop(pods);
        gone.retain(|uid| !is_on_node(uid));

        let mut pods = self.pods.lock();
        pods.origins.retain(|uid, _| !gone.contains(uid));
        gone.retain(|uid| !with_files.contains(uid.as_str()));
        pods.keys.remove_lists(|uid| gone.contains(uid));
        drop(pods);

        let mut outcome = Ok(());
        for uid in &gone {
            if let Err(error) = present(fs::remove_dir_all(self.directory_of(uid))) {
                outcome = Err(error);
            }
        }
        outcome
    }
}

impl KnownPods {
    fn insert(&mut self, uid: String, origin: Arc<Origin>) {
        if self.keys.get(&uid).is_some() {
            self.keys.remove_lists(|it| it == uid);
        }
        let keys: Vec<_> = origin.keys().map(|key| Index::hash(&key)).collect();
        self.keys.push(&uid, &keys);
        self.origins.insert(uid, origin);
    }
}

impl KeptFile {
    fn new(origin: &Origin, metadata: &Metadata) -> io::Result<Self> {
        Ok(Self {
            namespace: Index::hash(&origin.namespace_uid),
            bytes: metadata.len().max(KEPT_LOG_LEAST_BYTES),
            written: metadata.modified()?,
        })
    }
}

/// `collect` would first copy all items, duplicates too, and sort them in a second buffer.
fn set_of<T: Ord>(items: impl Iterator<Item = T>) -> BTreeSet<T> {
    let mut set = BTreeSet::new();
    set.extend(items);
    set
}

/// The pod of a path below the directory.
fn uid_of(path: &str) -> &str {
    path.split('/').next().unwrap_or_default()
}

/// The files in a pod's directory of logs, kept or not, each with the name of its container.
pub(super) fn files_of_pod(directory: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let mut all = Vec::new();
    for (container, directory) in children(directory, fs::FileType::is_dir)? {
        let files = children(&directory, fs::FileType::is_file)?.into_iter();
        all.extend(files.map(|(_, path)| (container.clone(), path)));
    }
    Ok(all)
}

fn children(
    directory: &Path,
    wanted: fn(&fs::FileType) -> bool,
) -> io::Result<Vec<(String, PathBuf)>> {
    let mut all = Vec::new();
    for entry in present(fs::read_dir(directory))?.into_iter().flatten() {
        let entry = entry?;
        if wanted(&entry.file_type()?) {
            let name = entry.file_name().to_string_lossy().into_owned();
            all.push((name, entry.path()));
        }
    }
    Ok(all)
}

/// `None` for a file that does not exist.
pub(super) fn present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

#[cfg(test)]
mod tests;

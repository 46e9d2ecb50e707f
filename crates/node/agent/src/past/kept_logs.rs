//! The log files of earlier runs and of pods that are gone.
//!
//! Each pod has a directory, named by its uid, with `origin.json` and `CONTAINER/NUMBER.log`. Over a
//! limit, the namespace that has the most loses its oldest file. All that touches files blocks.

use crate::limits::{KEPT_LOG_FILES_COUNT, KEPT_LOG_LEAST_BYTES};
use parking_lot::Mutex;
use pontoon_files::{Durability, PRIVATE};
use pontoon_types::usage::kept::{Index, Origin};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

const ORIGIN: &str = "origin.json";

pub(crate) struct KeptLogs {
    directory: PathBuf,
    limit_bytes: u64,
    /// By uid, also of pods that run. It is never held while a file is touched.
    pods: Mutex<BTreeMap<String, KnownPod>>,
    /// Held while the directory changes.
    files: Mutex<Vec<KeptFile>>,
}

struct KnownPod {
    /// That of a pod that is gone is only on disk.
    origin: Option<Arc<Origin>>,
    /// The hashes of the keys by which a search finds it.
    keys: Box<[u64]>,
}

struct KeptFile {
    path: PathBuf,
    uid: String,
    namespace_uid: String,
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
        self.pods.lock().get(uid)?.origin.clone()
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
        let found = pods.iter().filter(|(_, pod)| pod.keys.contains(&hash));
        found.map(|(uid, _)| uid.clone()).collect()
    }

    pub(super) fn key_hashes(&self) -> BTreeSet<u64> {
        let pods = self.pods.lock();
        pods.values().flat_map(|it| &it.keys).copied().collect()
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
            for (_, path) in files_of_pod(&directory)? {
                let metadata = path.metadata()?;
                files.push(KeptFile::new(path, &uid, &origin, &metadata)?);
            }
            self.pods.lock().insert(uid, KnownPod::new(origin));
        }
        self.trim(&mut files)
    }

    /// The origins go to the disk at once, since a pod may be deleted while no agent runs.
    pub(crate) fn register(&self, origins: BTreeMap<String, Origin>) -> io::Result<()> {
        let shared = origins.iter();
        let shared =
            shared.map(|(uid, origin)| (uid.clone(), KnownPod::new(Arc::new(origin.clone()))));
        self.pods.lock().extend(shared);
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
        make_private(&directory)?;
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
        let directory = self.directory_of(uid).join(container);
        make_private(&directory)?;
        let own = files.iter().filter(|it| it.uid == uid);
        let numbers = own.filter_map(|it| it.path.file_stem()?.to_str()?.parse::<u64>().ok());
        let path = directory.join(format!("{}.log", numbers.max().unwrap_or(0) + 1));
        let kept = KeptFile::new(path, uid, &origin, &metadata)?;
        match fs::rename(file, &kept.path) {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                self.move_by_copy(file, &kept)?;
            }
            moved => moved?,
        }
        files.push(kept);
        self.trim(&mut files)
    }

    fn move_by_copy(&self, from: &Path, to: &KeptFile) -> io::Result<()> {
        let unfinished = self.directory.join("copy");
        let copied = fs::copy(from, &unfinished)
            .and_then(|_| File::open(&unfinished)?.set_modified(to.written))
            .and_then(|()| fs::rename(&unfinished, &to.path));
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
        while !files.is_empty() && is_low() {
            remove_one(&mut files, |it| it.bytes)?;
        }
        Ok(())
    }

    fn trim(&self, files: &mut Vec<KeptFile>) -> io::Result<()> {
        while files.iter().map(|it| it.bytes).sum::<u64>() > self.limit_bytes {
            remove_one(files, |it| it.bytes)?;
        }
        while files.len() > KEPT_LOG_FILES_COUNT {
            remove_one(files, |_| 1)?;
        }
        Ok(())
    }

    /// Forgets the pods that are gone and have no file left.
    pub(crate) fn tidy(&self, is_on_node: impl Fn(&str) -> bool) -> io::Result<()> {
        let files = self.files.lock();
        let with_files: BTreeSet<&str> = files.iter().map(|it| it.uid.as_str()).collect();
        let uids = Vec::from_iter(self.pods.lock().keys().cloned());
        for uid in uids.iter().filter(|uid| !is_on_node(uid)) {
            if !with_files.contains(uid.as_str()) {
                self.pods.lock().remove(uid);
                present(fs::remove_dir_all(self.directory_of(uid)))?;
            } else if let Some(pod) = self.pods.lock().get_mut(uid) {
                pod.origin = None;
            }
        }
        Ok(())
    }
}

impl KnownPod {
    fn new(origin: Arc<Origin>) -> Self {
        let keys = origin.keys().map(|key| Index::hash(&key)).collect();
        Self {
            origin: Some(origin),
            keys,
        }
    }
}

impl KeptFile {
    fn new(path: PathBuf, uid: &str, origin: &Origin, metadata: &Metadata) -> io::Result<Self> {
        Ok(Self {
            path,
            uid: uid.to_owned(),
            namespace_uid: origin.namespace_uid.clone(),
            bytes: metadata.len().max(KEPT_LOG_LEAST_BYTES),
            written: metadata.modified()?,
        })
    }
}

/// Removes the oldest file of the namespace that weighs most.
fn remove_one(files: &mut Vec<KeptFile>, weight: fn(&KeptFile) -> u64) -> io::Result<()> {
    let mut weights = BTreeMap::<&str, u64>::new();
    for file in files.iter() {
        *weights.entry(&file.namespace_uid).or_default() += weight(file);
    }
    let chosen = files.iter().enumerate().min_by_key(|(_, file)| {
        let weight = weights[file.namespace_uid.as_str()];
        (std::cmp::Reverse(weight), file.written)
    });
    if let Some((index, _)) = chosen {
        present(fs::remove_file(files.remove(index).path))?;
    }
    Ok(())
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

fn make_private(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
}

#[cfg(test)]
mod tests;

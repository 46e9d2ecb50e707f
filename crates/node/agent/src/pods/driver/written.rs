//! Measures the files of a pod. That takes as long as they are many.

use super::Driver;
use crate::limits::LINKED_FILES_COUNT;
use pontoon_lifecycle::eviction::storage::{Files, Written};
use pontoon_runtime::tree;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The kernel counts blocks of this many bytes, whatever the file system has (stat(2)).
const BLOCK_BYTES: u64 = 512;

impl Driver {
    pub(crate) async fn written(&self) -> Written {
        let mut containers = Vec::new();
        for (name, attempt) in self.view.attempts() {
            containers.push((name, self.view.runtime.writable_layer(&attempt.id).await));
        }
        let (pod, volumes, logs) = (
            self.snapshot().pod,
            self.volumes_directory(),
            self.view.logs.clone(),
        );
        let walk = move || {
            let mut written = Written::default();
            for volume in pod
                .spec
                .iter()
                .flat_map(|spec| spec.volumes.iter().flatten())
            {
                let list = match volume.empty_dir.as_ref().map(|it| it.medium.as_deref()) {
                    None => continue,
                    Some(None | Some("")) => &mut written.volumes,
                    Some(_) => &mut written.in_memory,
                };
                list.insert(volume.name.clone(), below(&volumes.join(&volume.name)));
            }
            for (name, layer) in containers {
                written.logs.insert(name.clone(), below(&logs.join(&name)));
                written
                    .layers
                    .extend(layer.map(|layer| (name, below(&layer))));
            }
            written
        };
        // After a panic the next look decides.
        let written = tokio::task::spawn_blocking(walk).await.unwrap_or_default();
        self.view.kept.lock().written =
            Some((self.context.world.clock().monotonic(), written.clone()));
        written
    }
}

/// Mounts below the path, and what vanishes meanwhile, are not counted.
pub(crate) fn below(path: &Path) -> Files {
    let device = path.metadata().map_or(0, |root| root.dev());
    let mut files = Files {
        device,
        ..Files::default()
    };
    let mut linked = BTreeSet::new();
    let walked = tree::walk(path, |entry| {
        let status = &entry.status;
        let bytes = status.st_blocks as u64 * BLOCK_BYTES;
        let identity = (status.st_dev, status.st_ino);
        // A file of several names is one.
        #[allow(
            clippy::unnecessary_cast,
            reason = "the type differs between processors"
        )]
        let share = match status.st_nlink as u64 {
            names if names <= 1 || entry.is_directory() => bytes,
            _ if linked.contains(&identity) => return Ok(false),
            names if linked.len() == LINKED_FILES_COUNT => bytes.div_ceil(names),
            _ => {
                linked.insert(identity);
                bytes
            }
        };
        files.bytes += share;
        files.inodes += 1;
        Ok(true)
    });
    if let Err(error) = walked
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(path = %path.display(), %error, "not all files of a pod were measured");
    }
    files
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::fs;

    #[test]
    fn a_file_counts_once_whatever_leads_to_it() {
        let root = tempfile::tempdir().unwrap();
        let deep = root.path().join("deep");
        fs::create_dir(&deep).unwrap();
        fs::write(deep.join("first"), vec![1; 600 << 10]).unwrap();
        fs::hard_link(deep.join("first"), deep.join("again")).unwrap();
        std::os::unix::fs::symlink(&deep, root.path().join("link")).unwrap();
        let files = below(root.path());
        assert_eq!(files.inodes, 3);
        assert!((600..700).contains(&(files.bytes >> 10)), "{files:?}");
    }

    #[test]
    fn files_below_the_longest_path_count_too() {
        let root = tempfile::tempdir().unwrap();
        crate::volumes::tests::nest(root.path(), 3_000);
        assert_eq!(below(root.path()).inodes, 3_000);
        tree::remove(root.path()).unwrap();
    }
}

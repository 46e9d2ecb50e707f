//! Reads the folder of `manifests-dir`, and has it applied: at the start, after a change, and now
//! and then against drift. It polls, so links and mounts that are swapped need no special care.

use crate::limits::{FOLDER_BYTES, FOLDER_DEPTH, FOLDER_ENTRIES, FOLDER_PERIOD, FOLDER_POLL};
use pontoon_apiserver::verbs::Folder;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fmt::Display;
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// Texts by path, or why one of them cannot be read.
type Files = Result<BTreeMap<String, String>, String>;

pub(super) async fn run(folder: Folder, directory: Option<PathBuf>, stop: CancellationToken) {
    let work = async {
        if let Some(directory) = directory {
            return keep_applied(&folder, &directory).await;
        }
        while let Err(error) = folder.forget().await {
            tracing::debug!(%error, "the inventory of an earlier manifests-dir cannot be dropped yet");
            sleep(FOLDER_PERIOD).await;
        }
    };
    stop.run_until_cancelled(Box::pin(work)).await;
}

async fn keep_applied(folder: &Folder, directory: &Path) {
    let (mut seen, mut due, mut told) = (None::<Files>, Instant::now(), Vec::<String>::new());
    loop {
        let path = directory.to_owned();
        let files = tokio::task::spawn_blocking(move || read(&path)).await;
        let files = files.unwrap_or_else(|error| Err(about(directory, error)));
        if seen.as_ref() != Some(&files) {
            // Somebody may still be writing: the next look must find the same.
            (seen, due) = (Some(files), Instant::now());
        } else if Instant::now() >= due {
            let applied = Box::pin(folder.apply(&files)).await;
            let problems = applied.unwrap_or_else(|error| vec![error.to_string()]);
            if problems != told && !problems.is_empty() {
                tracing::warn!(?problems, "manifests-dir cannot be kept applied");
            }
            (told, due) = (problems, Instant::now() + FOLDER_PERIOD);
        }
        sleep(FOLDER_POLL).await;
    }
}

fn read(directory: &Path) -> Files {
    let (mut files, mut left) = (BTreeMap::new(), FOLDER_BYTES);
    for path in paths(directory)? {
        let mut bytes = Vec::new();
        fs::File::open(&path)
            .and_then(|file| file.take(left + 1).read_to_end(&mut bytes))
            .map_err(|error| about(&path, error))?;
        left = left.checked_sub(bytes.len() as u64).ok_or_else(|| {
            about(
                &path,
                format!(
                    "a folder holds at most {} MiB of manifests",
                    FOLDER_BYTES >> 20
                ),
            )
        })?;
        let text = pontoon_api::text::read(&bytes).map_err(|error| about(&path, error))?;
        files.insert(path.display().to_string(), text.into_owned());
    }
    Ok(files)
}

/// The manifests in a directory and below it.
fn paths(root: &Path) -> Result<Vec<PathBuf>, String> {
    let (mut open, mut paths, mut count) = (vec![(root.to_owned(), 0)], Vec::new(), 0);
    while let Some((directory, depth)) = open.pop() {
        for entry in fs::read_dir(&directory).map_err(|error| about(&directory, error))? {
            let entry = entry.map_err(|error| about(&directory, error))?;
            count += 1;
            if count > FOLDER_ENTRIES || depth > FOLDER_DEPTH {
                let why = format!(
                    "a folder holds at most {FOLDER_ENTRIES} files in {FOLDER_DEPTH} levels"
                );
                return Err(about(root, why));
            }
            // Editors, rsync and git keep their own files under such names, or with other endings.
            if entry
                .file_name()
                .to_string_lossy()
                .starts_with(['.', '#', '~'])
            {
                continue;
            }
            let path = entry.path();
            if path.is_dir() {
                open.push((path, depth + 1));
            } else if matches!(
                path.extension().and_then(OsStr::to_str),
                Some("yaml" | "yml" | "json")
            ) {
                // Opening a pipe would wait for ever.
                if !fs::metadata(&path)
                    .map_err(|error| about(&path, error))?
                    .is_file()
                {
                    return Err(about(&path, "not a regular file"));
                }
                paths.push(path);
            }
        }
    }
    paths.sort();
    Ok(paths)
}

fn about(path: &Path, what: impl Display) -> String {
    format!("{}: {what}", path.display())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn files_of_editors_are_left_out_and_one_unreadable_manifest_fails_all() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        fs::create_dir(path("below")).unwrap();
        for name in [
            "a.yaml",
            "below/b.json",
            "a.yaml~",
            ".a.yaml.swp",
            "#a.yaml#",
        ] {
            fs::write(path(name), format!("\u{feff}{name}")).unwrap();
        }
        symlink("nowhere", path(".#a.yaml")).unwrap();
        let texts = Vec::from_iter(read(root.path()).unwrap().into_values());
        assert_eq!(texts, ["a.yaml", "below/b.json"]);
        symlink("nowhere", path("c.yaml")).unwrap();
        assert!(read(root.path()).unwrap_err().contains("c.yaml: "));
        assert!(read(&path("missing")).is_err());
    }
}

//! The state directory: one directory with a record for each sandbox and each container.

use pontoon_runtime::{RuntimeError, records};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use super::sandbox::Phase;
use super::{Container, Sandbox, Table, blocking, unavailable};

const RECORD: &str = "record.json";

/// Reads all records. Only Docker can tell what still runs.
pub(super) fn recover(directory: &Path) -> io::Result<Table> {
    let mut table = Table::default();
    for (directory, record) in below(directory)? {
        for (directory, record) in below(&directory)? {
            let container = Arc::new(Container::new(directory, record));
            table.containers.insert(container.id.clone(), container);
        }
        let sandbox = Arc::new(Sandbox::new(directory, record, Phase::Recovered));
        table.sandboxes.insert(sandbox.record.id.clone(), sandbox);
    }
    Ok(table)
}

/// The directories in a directory, with their records. Those without one are removed.
fn below<T: DeserializeOwned>(directory: &Path) -> io::Result<Vec<(PathBuf, T)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if !path.is_dir() {
            continue;
        }
        let file = path.join(RECORD);
        let named = |error| io::Error::other(format!("{}: {error}", file.display()));
        match records::read_record(&file).map_err(named)? {
            Some(record) => found.push((path, record)),
            None => fs::remove_dir_all(path)?,
        }
    }
    Ok(found)
}

pub(super) async fn save(
    directory: &Path,
    record: impl Serialize + Send + 'static,
) -> Result<(), RuntimeError> {
    work_in(directory, move |directory| {
        records::make_private_directory(directory)?;
        records::write_record(&directory.join(RECORD), &record)
    })
    .await
}

/// Absence is success.
pub(super) async fn remove(directory: &Path) -> Result<(), RuntimeError> {
    work_in(directory, |directory| match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    })
    .await
}

pub(super) async fn work_in(
    path: &Path,
    work: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
) -> Result<(), RuntimeError> {
    let path = path.to_owned();
    blocking(move || work(&path).map_err(|error| unavailable(path.display(), error))).await?
}

//! The state directory: one directory with a record for each sandbox and each container.

use pontoon_runtime::{RuntimeError, SandboxState, records};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::path::{Path, PathBuf};

use super::container::{self, Attempt};
use super::sandbox::{self, Pod};
use super::{Inner, blocking, unavailable};

const RECORD: &str = "record.json";

/// Adopts all that has a record. Only Docker can tell what still runs.
pub(super) fn recover(inner: &Inner) -> io::Result<()> {
    let table = &inner.table;
    for (directory, record) in below::<sandbox::Record>(&inner.directory)? {
        for (directory, record) in below::<container::Record>(&directory)? {
            table.adopt_container(record.status.clone(), Attempt::new(directory, record));
        }
        let (pod, at) = (Pod::new(directory, record.clone()), record.created_at);
        table.adopt_sandbox(record.id, &record.spec, at, SandboxState::Ready, pod);
    }
    Ok(())
}

/// The directories in a directory, with their records. Those without one are removed.
fn below<T: DeserializeOwned>(directory: &Path) -> io::Result<Vec<(PathBuf, T)>> {
    let mut found = Vec::new();
    for path in records::directories(directory)? {
        let file = path.join(RECORD);
        let named = |error| io::Error::other(format!("{}: {error}", file.display()));
        match records::read_record(&file).map_err(named)? {
            Some(record) => found.push((path, record)),
            None => records::remove_directory(&path)?,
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

pub(super) async fn work_in(
    path: &Path,
    work: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
) -> Result<(), RuntimeError> {
    let path = path.to_owned();
    blocking(move || work(&path).map_err(|error| unavailable(path.display(), error))).await?
}

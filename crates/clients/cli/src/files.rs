//! The files that a command is given: read whole, up to a limit, and in whichever encoding they
//! mark.

use crate::{error::CliError, limits};
use pontoon_api::text;
use std::{
    borrow::Cow,
    io,
    path::{Path, PathBuf},
};

/// The bytes of a file, at most [`limits::MANIFEST_BYTES`].
pub fn bytes(path: &Path) -> Result<Vec<u8>, CliError> {
    up_to(path, limits::MANIFEST_BYTES)
}

/// The bytes of a file, where other files leave `left` bytes of [`limits::MANIFEST_BYTES`].
pub fn up_to(path: &Path, left: usize) -> Result<Vec<u8>, CliError> {
    let wrong = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => CliError::usage(format!(
            "the path {:?} does not exist",
            path.display().to_string()
        )),
        _ => CliError::file(path)(error),
    };
    let size = std::fs::metadata(path).map_err(wrong)?.len();
    if usize::try_from(size).unwrap_or(usize::MAX) > left {
        return Err(CliError::usage(format!(
            "{}: a command reads at most {} MiB of files",
            path.display(),
            limits::MANIFEST_BYTES >> 20
        )));
    }
    std::fs::read(path).map_err(wrong)
}

/// The text of a file. `source` names the file in errors.
pub fn text<'b>(source: &str, bytes: &'b [u8]) -> Result<Cow<'b, str>, CliError> {
    text::read(bytes).map_err(|error| CliError::usage(format!("error parsing {source}: {error}")))
}

/// The text of a file.
pub fn read_text(path: &Path) -> Result<String, CliError> {
    Ok(text(&path.to_string_lossy(), &bytes(path)?)?.into_owned())
}

/// The entries of a directory, sorted.
pub fn entries(directory: &Path) -> Result<Vec<PathBuf>, CliError> {
    let (wrong, mut paths) = (CliError::file(directory), Vec::new());
    for entry in std::fs::read_dir(directory).map_err(wrong)? {
        paths.push(entry.map_err(wrong)?.path());
    }
    paths.sort();
    Ok(paths)
}

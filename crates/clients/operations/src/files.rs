//! The files that a command is given: read whole, up to a limit, and in whichever encoding they
//! mark.

use crate::{error::OperationError, limits};
use pontoon_api::text;
use std::{
    borrow::Cow,
    io,
    path::{Path, PathBuf},
};

/// The bytes of a file, at most [`limits::MANIFEST_BYTES`].
pub fn bytes(path: &Path) -> Result<Vec<u8>, OperationError> {
    up_to(path, limits::MANIFEST_BYTES)
}

/// The bytes of a file, where other files leave `left` bytes of [`limits::MANIFEST_BYTES`].
pub fn up_to(path: &Path, left: usize) -> Result<Vec<u8>, OperationError> {
    let wrong = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => OperationError::NoSuchFile {
            path: path.to_owned(),
        },
        _ => OperationError::File {
            path: path.to_owned(),
            error,
        },
    };
    let size = std::fs::metadata(path).map_err(wrong)?.len();
    if usize::try_from(size).unwrap_or(usize::MAX) > left {
        return Err(OperationError::FilesTooLarge {
            path: path.to_owned(),
        });
    }
    std::fs::read(path).map_err(wrong)
}

/// The text of a file. `source` names the file in errors.
pub fn text<'b>(source: &str, bytes: &'b [u8]) -> Result<Cow<'b, str>, OperationError> {
    text::read(bytes).map_err(|error| OperationError::NotText {
        file: source.to_owned(),
        error,
    })
}

/// The text of a file.
pub fn read_text(path: &Path) -> Result<String, OperationError> {
    Ok(text(&path.to_string_lossy(), &bytes(path)?)?.into_owned())
}

/// The entries of a directory, sorted.
pub fn entries(directory: &Path) -> Result<Vec<PathBuf>, OperationError> {
    let wrong = |error| OperationError::File {
        path: directory.to_owned(),
        error,
    };
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(wrong)? {
        paths.push(entry.map_err(wrong)?.path());
    }
    paths.sort();
    Ok(paths)
}

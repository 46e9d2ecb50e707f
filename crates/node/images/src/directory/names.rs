//! The names of images, one file each.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::{node, replace, sync};
use crate::image::Digest;
use crate::library::LibraryError;

#[derive(Debug, Serialize, Deserialize)]
pub struct Entry {
    pub name: String,
    pub target: String,
    pub media_type: String,
}

/// A name can have characters that a file's name cannot.
fn path(root: &Path, name: &str) -> PathBuf {
    let sum = Sha256::digest(name.as_bytes());
    root.join("names").join(hex::encode(sum))
}

pub fn write(root: &Path, entry: &Entry) -> Result<(), LibraryError> {
    let what = || format!("name the image {:?}", entry.name);
    let text = serde_json::to_vec(entry).map_err(|error| node(what(), &error.into()))?;
    replace(&path(root, &entry.name), &text).map_err(|error| node(what(), &error))
}

pub fn all(root: &Path) -> Result<Vec<(String, Digest)>, LibraryError> {
    let directory: PathBuf = root.join("names");
    let what = || format!("list the names in {}", directory.display());
    let mut names: Vec<(String, Digest)> = Vec::new();
    for file in fs::read_dir(&directory).map_err(|error| node(what(), &error))? {
        let file = file.map_err(|error| node(what(), &error))?;
        if file.file_name().len() != 64 {
            continue; // on its way in
        }
        let text = match fs::read(file.path()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            text => text.map_err(|error| node(what(), &error))?,
        };
        let entry = serde_json::from_slice::<Entry>(&text).ok();
        let target = entry.as_ref().and_then(|entry| entry.target.parse().ok());
        match (entry, target) {
            (Some(entry), Some(target)) => names.push((entry.name, target)),
            _ => tracing::warn!(file = %file.path().display(), "the name of an image is damaged"),
        }
    }
    names.sort();
    Ok(names)
}

pub fn remove(root: &Path, name: &str) -> Result<(), LibraryError> {
    let removed = fs::remove_file(path(root, name)).and_then(|()| sync(&root.join("names")));
    removed.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => LibraryError::Absent(format!("the image {name}")),
        _ => node(format!("forget the image {name}"), &error),
    })
}

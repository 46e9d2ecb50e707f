//! The Container Device Interface (cncf-tags/container-device-interface, `SPEC.md`): files of the
//! node say what a container needs for the device `VENDOR/CLASS=NAME`.
//!
//! The files are read for each start, because drivers write them just before. Everything here
//! blocks. Invariant: a container gets all edits of its devices, or it does not start.

mod edits;
mod files;

use crate::limits::{CDI_DEVICES_COUNT, SPECIFICATION_BYTES};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};

pub use edits::Edits;

/// Where specifications are. A device in a later directory stands over one in an earlier.
pub const DIRECTORIES: [&str; 2] = ["/etc/cdi", "/var/run/cdi"];

/// Why a file is no specification.
#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error(transparent)]
    File(#[from] std::io::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Yaml(#[from] Box<serde_saphyr::Error>),
    #[error("it is larger than {SPECIFICATION_BYTES} bytes")]
    TooLarge,
    #[error("cdiVersion must be 0.x or 1.x")]
    Version,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Specification {
    cdi_version: String,
    kind: String,
    devices: Vec<Device>,
    /// For a container with any of the devices.
    container_edits: Option<Edits>,
    #[serde(skip)]
    path: PathBuf,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Device {
    name: String,
    container_edits: Edits,
}

/// The edits for these devices, in the order in which they apply.
///
/// # Errors
/// A sentence, when a device is in no file that can be read, or twice in one directory.
pub fn resolve(directories: &[impl AsRef<Path>], names: &[String]) -> Result<Vec<Edits>, String> {
    if names.len() > CDI_DEVICES_COUNT {
        return Err(format!(
            "a container has at most {CDI_DEVICES_COUNT} CDI devices"
        ));
    }
    let (mut known, mut hint) = (Vec::<Specification>::new(), String::new());
    let entries = directories.iter().rev().flat_map(fs::read_dir).flatten();
    for path in entries.flatten().map(|it| it.path()) {
        match read(&path) {
            Ok(found) => {
                known.extend(found.filter(|it| names.iter().any(|name| name.starts_with(&it.kind))))
            }
            // Another vendor's broken file holds up no container.
            Err(why) => {
                hint = format!(
                    "; {} cannot be read: {:.200}",
                    path.display(),
                    why.to_string().lines().next().unwrap_or_default()
                )
            }
        }
    }
    let (mut edits, mut files, mut seen) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for name in names.iter().filter(|name| seen.insert(*name)) {
        let wrong = |why: String| format!("CDI device \"{name:.200}\" {why}");
        let parts = name.split_once('=');
        let (kind, own) = parts.ok_or_else(|| wrong("is not VENDOR/CLASS=NAME".to_owned()))?;
        let mut found = known.iter().filter(|it| it.kind == kind).flat_map(|file| {
            let devices = file.devices.iter().filter(|it| it.name == own);
            devices.map(move |device| (file, device))
        });
        let Some((file, device)) = found.next() else {
            let places: Vec<_> = directories
                .iter()
                .map(|it| it.as_ref().to_string_lossy())
                .collect();
            return Err(wrong(format!(
                "is in no file of {}{hint}",
                places.join(" or ")
            )));
        };
        if let Some((other, _)) = found
            .next()
            .filter(|(it, _)| it.path.parent() == file.path.parent())
        {
            return Err(wrong(format!(
                "is both in {} and in {}",
                file.path.display(),
                other.path.display()
            )));
        }
        if files.insert(&file.path) {
            edits.extend(file.container_edits.clone());
        }
        edits.push(device.container_edits.clone());
    }
    Ok(edits)
}

fn read(path: &Path) -> Result<Option<Specification>, ReadError> {
    let ending = path.extension().unwrap_or_default();
    if (ending != "json" && ending != "yaml") || !path.is_file() {
        return Ok(None);
    }
    let mut text = String::new();
    let length =
        File::open(path).and_then(|it| it.take(SPECIFICATION_BYTES + 1).read_to_string(&mut text));
    if length? as u64 > SPECIFICATION_BYTES {
        return Err(ReadError::TooLarge);
    }
    let mut found: Specification = if ending == "json" {
        serde_json::from_str(&text)?
    } else {
        let options = serde_saphyr::options! { coerce_quoted_scalars: true };
        serde_saphyr::from_str_with_options(&text, options).map_err(Box::new)?
    };
    if !matches!(found.cdi_version.split_once('.'), Some(("0" | "1", _))) {
        return Err(ReadError::Version);
    }
    path.clone_into(&mut found.path);
    Ok(Some(found))
}

#[cfg(test)]
mod tests;

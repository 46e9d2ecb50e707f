//! The file with the node's private keys and its peers. While it is there, encryption is on.

use super::keys::Keys;
use crate::dataplane::DataplaneError;
use crate::linux::plumbing::failed;
use pontoon_files::{Durability, PRIVATE};
use pontoon_policy::encryption::Member;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

pub(super) const FILE: &str = "wireguard.json";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stored {
    pub(super) keys: Keys,
    pub(super) others: BTreeMap<String, Member>,
}

impl Stored {
    /// `None` without the file.
    pub(super) fn read(directory: &Path) -> Option<io::Result<Self>> {
        match fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            // The parser's words could quote a key.
            read => Some(read.and_then(|bytes| {
                serde_json::from_slice(&bytes).map_err(|_| io::ErrorKind::InvalidData.into())
            })),
        }
    }

    /// The file survives a power cut from then on.
    pub(super) fn write(&self, directory: &Path) -> Result<(), DataplaneError> {
        let path = directory.join(FILE);
        let write = || {
            pontoon_files::replace(
                &path,
                &serde_json::to_vec(self)?,
                PRIVATE,
                Durability::Synced,
            )
        };
        write().map_err(|error| failed(&format!("write {}", path.display()), error))
    }

    pub(super) fn remove(directory: &Path) -> Result<(), DataplaneError> {
        let path = directory.join(FILE);
        let _ = fs::remove_file(pontoon_files::unfinished(&path));
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(failed(&format!("remove {}", path.display()), error))
            }
            _ => Ok(()),
        }
    }
}

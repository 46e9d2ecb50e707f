//! Keeps a repository open to a machine that has only the passphrase. The key file and `config` are
//! written once, and who has the master key never reads the key file.

use crate::backend::{hash, hex};
use crate::repository::{parse_master_key, unlock};
use crate::session::Session;
use crate::{Error, FileKind, Progress, Repository, Store, StoreError};
use parking_lot::Mutex;
use rustic_core::{Credentials, KeyOptions};
use std::sync::Arc;

/// Each use of a passphrase takes 128 MiB, and many repositories can lose their keys at once.
static SCRYPT: Mutex<()> = Mutex::new(());

/// What must open a repository.
#[derive(Clone)]
pub struct Access {
    /// As [`Repository::master_key`] gave it.
    pub master_key: String,
    /// What a key file must take.
    pub passphrase: String,
    /// What [`ensure_access`] gave last, if anything. While it holds, no scrypt runs.
    pub proof: String,
    /// Whether a key file may be added beside sound ones. That undoes a change of the passphrase.
    pub joins_other_keys: bool,
}

impl std::fmt::Debug for Access {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Access").finish_non_exhaustive()
    }
}

impl Access {
    /// The master key is part of it, so that it does not help to guess the passphrase.
    fn proof_of(&self, key_file: &str) -> String {
        let text = format!("{key_file}{}{}", self.master_key, self.passphrase);
        hex(&hash(text.as_bytes()))
    }
}

/// Sees that the passphrase opens the repository, and gives a proof for the next call. Replaces a
/// key file that is lost or damaged, and a lost `config`.
///
/// # Errors
/// As [`Repository::open`], if it cannot be repaired.
pub fn ensure_access(store: &Arc<dyn Store>, access: &Access) -> Result<String, Error> {
    let repository = open_with_config(store, access.master_key.as_bytes())?;
    let (mut sound, mut damaged) = (Vec::new(), Vec::new());
    for (name, _) in store.list(FileKind::Key)? {
        if hex(&hash(&store.read(FileKind::Key, &name, None)?)) == name {
            sound.push(name);
        } else {
            damaged.push(name);
        }
    }
    let proof = if sound.iter().any(|it| access.proof_of(it) == access.proof) {
        access.proof.clone()
    } else {
        access.proof_of(&find_or_add_key(&repository, &sound, access)?)
    };
    // restic may give up at a damaged key file. `Repository::open` tries the next.
    for name in damaged {
        match store.remove(FileKind::Key, &name) {
            Err(error @ (StoreError::Locked(_) | StoreError::Denied(_))) => {
                tracing::warn!(%error, "a damaged key file stays");
            }
            removed => removed?,
        }
    }
    Ok(proof)
}

/// Writes a lost `config` if a snapshot shows that the key belongs here. The new one cuts files at
/// other places, so changed files are stored in full once.
fn open_with_config(store: &Arc<dyn Store>, master_key: &[u8]) -> Result<Repository, Error> {
    let missing = match Repository::open_with_master_key(Arc::clone(store), master_key) {
        Err(missing @ Error::NoRepository(_)) => missing,
        opened => return opened,
    };
    let key = parse_master_key(master_key)?;
    let session = Session::new(store, &key, &Progress::default());
    for (name, _) in store.list(FileKind::Snapshot)? {
        if session.can_decrypt(&store.read(FileKind::Snapshot, &name, None)?) {
            let location = store.location();
            tracing::warn!(%location, "a repository has lost its file `config`, and gets a new one");
            return Repository::create(Arc::clone(store), &Credentials::Masterkey(key));
        }
    }
    Err(missing)
}

/// The name of a key file that gives the master key for the passphrase.
fn find_or_add_key(
    repository: &Repository,
    sound: &[String],
    access: &Access,
) -> Result<String, Error> {
    let _alone = SCRYPT.lock();
    let (store, location) = (&repository.store, repository.store.location());
    let try_key = |name: &str| {
        let key = unlock(&**store, name, &access.passphrase)?;
        Repository::with_key(Arc::clone(store), key).map(|_| name.to_owned())
    };
    for name in sound {
        match try_key(name) {
            Err(Error::WrongPassphrase(_) | Error::Damaged(_)) => {}
            found => return found,
        }
    }
    if !sound.is_empty() && !access.joins_other_keys {
        return Err(Error::WrongPassphrase(format!(
            "the passphrase no longer opens {location}: give the new one with `pontoon backup target --passphrase-file`"
        )));
    }
    tracing::warn!(%location, "a repository has lost its key file, and gets a new one");
    let session = repository.session(&Progress::default());
    let open = session.open()?;
    let id = session.call(|| open.add_key(&access.passphrase, &KeyOptions::default()))?;
    try_key(&hex(&id))
}

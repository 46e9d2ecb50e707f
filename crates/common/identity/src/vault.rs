//! The keyring of one server: on disk, and at work.
//!
//! The file is `{"format":1,"cluster":"ID","keyring":{…}}` with the keyring in the clear, or, when
//! a key was given to wrap it,
//! `{"format":1,"cluster":"ID","wrappedBy":"FINGERPRINT","wrapped":"BASE64"}`. Either way its mode
//! is 0600 and it is replaced whole.
//!
//! What the vault seals is `key's id (8) | sealed message` ([`crate::seal`]).
//!
//! Invariants:
//! - a key is sealed with only when the file that holds it survives a power cut;
//! - a file that is not opened by the key that was given is not changed.

use crate::files::{self, FileError, Readers};
use crate::key_source::KeySource;
use crate::keyring::{KeyId, Keyring, KeyringError};
use crate::seal::{self, Cipher, Secret};
use crate::token::NoRandomness;
use arc_swap::ArcSwap;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The form that is written and read.
const FORMAT: u32 = 1;

const ID_BYTES: usize = 8;

/// Bytes that sealing adds to a message.
pub const OVERHEAD_BYTES: usize = ID_BYTES + seal::OVERHEAD_BYTES;

/// What the keyring's file is wrapped with.
#[derive(Debug, Clone, Default)]
pub struct Wrapping {
    /// Where its key comes from; `None` leaves the keyring in the clear.
    pub key: Option<KeySource>,
    /// Where the key comes from that it was wrapped with before.
    pub old_key: Option<KeySource>,
}

impl Wrapping {
    /// Whether there is a key where one should be.
    ///
    /// # Errors
    /// [`VaultError::KeySource`].
    pub fn check(&self) -> Result<(), VaultError> {
        let key = self.key.as_ref();
        key.map_or(Ok(()), |source| read_key(source, Setting::Key).map(drop))
    }
}

/// A keyring's file cannot be used. It is as before.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum VaultError {
    /// There is none.
    #[error("{} is missing, and the stored data cannot be read without it: restore it from a backup", .0.display())]
    Missing(PathBuf),
    /// Reading or writing failed.
    #[error(transparent)]
    File(#[from] FileError),
    /// It is damaged, or something else.
    #[error("{} cannot be used: {why}", path.display())]
    Unreadable {
        /// Which file.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// It is another cluster's.
    #[error("{} is the keyring of cluster {found}, not of cluster {wanted}", path.display())]
    Foreign {
        /// Which file.
        path: PathBuf,
        /// Whose it is.
        found: String,
        /// Who asked.
        wanted: String,
    },
    /// It is wrapped, and no key was given.
    #[error("{} is wrapped by key {fingerprint}, and none was given: set encryption-key-file or encryption-key-command", path.display())]
    Wrapped {
        /// Which file.
        path: PathBuf,
        /// Of the key it is wrapped by.
        fingerprint: String,
    },
    /// It is wrapped by another key.
    #[error(
        "{} is wrapped by key {fingerprint}, and {given}: set encryption-key-file or encryption-key-command to what \
         gives that key, or, to change it, encryption-old-key-file or encryption-old-key-command", path.display()
    )]
    WrongKey {
        /// Which file.
        path: PathBuf,
        /// Of the key it is wrapped by.
        fingerprint: String,
        /// What was given.
        given: String,
    },
    /// No key where one should be.
    #[error("{setting} gives no key")]
    KeySource {
        /// What to set otherwise.
        setting: &'static str,
        /// Why.
        #[source]
        source: crate::key_source::KeySourceError,
    },
    /// The keyring cannot be changed so.
    #[error(transparent)]
    Keyring(#[from] KeyringError),
    /// No key can be made.
    #[error(transparent)]
    NoRandomness(#[from] NoRandomness),
}

/// A sealed message cannot be opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unsealed {
    /// The keyring has not its key.
    #[error("it is sealed with key {0}, which is not in the keyring")]
    UnknownKey(KeyId),
    /// It is damaged, or of another place.
    #[error("it is not what was sealed here")]
    Refused,
}

/// A server's keyring, with which it seals and opens. Any number of threads may.
#[derive(Debug)]
pub struct Vault {
    ring: ArcSwap<Ring>,
    /// Held while the keyring is changed.
    file: Mutex<Option<KeyringFile>>,
}

#[derive(Debug)]
struct Ring {
    keyring: Keyring,
    newest: (KeyId, Arc<Cipher>),
    ciphers: BTreeMap<KeyId, Arc<Cipher>>,
}

impl Ring {
    /// Ciphers that are there already are kept: they know how many messages they have sealed.
    fn new(keyring: Keyring, present: Option<&Self>) -> Result<Self, NoRandomness> {
        let mut ciphers = BTreeMap::new();
        for (id, secret) in keyring.keys() {
            let cipher = present.and_then(|present| present.ciphers.get(&id).cloned());
            let cipher = match cipher {
                Some(cipher) => cipher,
                None => Arc::new(Cipher::new(secret)?),
            };
            ciphers.insert(id, cipher);
        }
        let newest = keyring.newest();
        Ok(Self {
            newest: (newest, ciphers[&newest].clone()),
            keyring,
            ciphers,
        })
    }
}

#[derive(Debug)]
struct KeyringFile {
    path: PathBuf,
    cluster: String,
    wrapping: Option<Secret>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Form {
    format: u32,
    cluster: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    keyring: Option<serde_json::Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wrapped_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wrapped: Option<String>,
}

/// What a wrapped keyring is bound to.
fn context(cluster: &str) -> Vec<u8> {
    [b"pontoon keyring of cluster ", cluster.as_bytes()].concat()
}

impl KeyringFile {
    fn new(path: &Path, cluster: &str, wrapping: &Wrapping) -> Result<Self, VaultError> {
        let key = wrapping.key.as_ref();
        Ok(Self {
            path: path.to_owned(),
            cluster: cluster.to_owned(),
            wrapping: key
                .map(|source| read_key(source, Setting::Key))
                .transpose()?,
        })
    }

    fn write(&self, keyring: &Keyring) -> Result<(), VaultError> {
        let plain = keyring.encode();
        let mut form = Form {
            format: FORMAT,
            cluster: self.cluster.clone(),
            keyring: None,
            wrapped_by: None,
            wrapped: None,
        };
        match &self.wrapping {
            None => {
                let keyring = serde_json::from_slice(&plain);
                form.keyring = Some(keyring.expect("a keyring's form is JSON"));
            }
            Some(key) => {
                let sealed = Cipher::new(key)?.seal(&context(&self.cluster), &plain);
                form.wrapped_by = Some(key.fingerprint());
                form.wrapped = Some(STANDARD.encode(sealed));
            }
        }
        let text = serde_json::to_vec(&form).expect("a struct of text always encodes");
        Ok(files::write(&self.path, &text, Readers::Owner)?)
    }

    fn unreadable(&self, why: impl std::fmt::Display) -> VaultError {
        VaultError::Unreadable {
            path: self.path.clone(),
            why: why.to_string(),
        }
    }

    /// The keyring, and whether its file is to be written anew to be wrapped as was asked.
    fn read(&self, text: &[u8], wrapping: &Wrapping) -> Result<(Keyring, bool), VaultError> {
        let form: Form = serde_json::from_slice(text).map_err(|error| {
            self.unreadable(format!(
                "it is not the JSON of a keyring (line {}, column {})",
                error.line(),
                error.column()
            ))
        })?;
        if form.format != FORMAT {
            return Err(self.unreadable(format!(
                "it has format {}, this version reads {FORMAT}",
                form.format
            )));
        }
        if form.cluster != self.cluster {
            return Err(VaultError::Foreign {
                path: self.path.clone(),
                found: form.cluster,
                wanted: self.cluster.clone(),
            });
        }
        let decode = |plain: &[u8]| Keyring::decode(plain).map_err(|error| self.unreadable(error));
        match (form.keyring, form.wrapped_by, form.wrapped) {
            (Some(keyring), None, None) => {
                let plain = serde_json::to_vec(&keyring).expect("JSON that was read encodes");
                Ok((decode(&plain)?, self.wrapping.is_some()))
            }
            (None, Some(by), Some(wrapped)) => {
                let (key, anew) = self.unwrapping(&by, wrapping)?;
                let sealed = STANDARD
                    .decode(wrapped)
                    .map_err(|_| self.unreadable("it is damaged"))?;
                let plain = Cipher::new(&key)?
                    .open(&context(&self.cluster), &sealed)
                    .map_err(|_| self.unreadable("it is damaged"))?;
                Ok((decode(&plain)?, anew))
            }
            _ => Err(self.unreadable("it is neither a keyring nor a wrapped one")),
        }
    }

    /// The key with this fingerprint, and whether it is the one from before.
    fn unwrapping(&self, by: &str, wrapping: &Wrapping) -> Result<(Secret, bool), VaultError> {
        let (Some(key), Some(source)) = (&self.wrapping, &wrapping.key) else {
            return Err(VaultError::Wrapped {
                path: self.path.clone(),
                fingerprint: by.to_owned(),
            });
        };
        if key.fingerprint() == by {
            return Ok((key.clone(), false));
        }
        let given = match &wrapping.old_key {
            None => format!("{source} gives another"),
            Some(old) => {
                let old_key = read_key(old, Setting::OldKey)?;
                if old_key.fingerprint() == by {
                    return Ok((old_key, true));
                }
                format!("{source} and {old} give others")
            }
        };
        Err(VaultError::WrongKey {
            path: self.path.clone(),
            fingerprint: by.to_owned(),
            given,
        })
    }
}

/// Which setting a key is for.
#[derive(Clone, Copy)]
enum Setting {
    Key,
    OldKey,
}

fn read_key(source: &KeySource, setting: Setting) -> Result<Secret, VaultError> {
    let setting = match (setting, source) {
        (Setting::Key, KeySource::File(_)) => "encryption-key-file",
        (Setting::Key, KeySource::Command(_)) => "encryption-key-command",
        (Setting::OldKey, KeySource::File(_)) => "encryption-old-key-file",
        (Setting::OldKey, KeySource::Command(_)) => "encryption-old-key-command",
    };
    source
        .read()
        .map_err(|source| VaultError::KeySource { setting, source })
}

impl Vault {
    /// A vault of which nothing is kept on disk.
    ///
    /// # Errors
    /// [`NoRandomness`].
    pub fn in_memory(keyring: Keyring) -> Result<Self, NoRandomness> {
        Ok(Self {
            ring: ArcSwap::from_pointee(Ring::new(keyring, None)?),
            file: Mutex::new(None),
        })
    }

    /// Opens the keyring of a member of `cluster`. One that is wrapped by the old key, or not at
    /// all, is wrapped anew.
    ///
    /// # Errors
    /// [`VaultError`]; the file is as before.
    pub fn open(path: &Path, cluster: &str, wrapping: &Wrapping) -> Result<Self, VaultError> {
        let text = files::read(path)?.ok_or_else(|| VaultError::Missing(path.to_owned()))?;
        let file = KeyringFile::new(path, cluster, wrapping)?;
        let (keyring, anew) = file.read(&text, wrapping)?;
        if anew {
            file.write(&keyring)?;
        }
        Self::with(keyring, file)
    }

    /// Reads a keyring's file, and leaves it as it is.
    ///
    /// # Errors
    /// [`VaultError`].
    pub fn read(path: &Path, cluster: &str, wrapping: &Wrapping) -> Result<Keyring, VaultError> {
        let text = files::read(path)?.ok_or_else(|| VaultError::Missing(path.to_owned()))?;
        let file = KeyringFile::new(path, cluster, wrapping)?;
        Ok(file.read(&text, wrapping)?.0)
    }

    /// Makes the file of a keyring, whatever was there: of a cluster that is founded or joined.
    ///
    /// # Errors
    /// [`VaultError`].
    pub fn create(
        path: &Path,
        cluster: &str,
        wrapping: &Wrapping,
        keyring: Keyring,
    ) -> Result<Self, VaultError> {
        let file = KeyringFile::new(path, cluster, wrapping)?;
        file.write(&keyring)?;
        Self::with(keyring, file)
    }

    /// Copies a keyring's file, wrapped as it is. A file that is there already stays.
    ///
    /// # Errors
    /// [`VaultError`].
    pub fn copy(from: &Path, to: &Path) -> Result<(), VaultError> {
        if files::read(to)?.is_none() {
            let text = files::read(from)?.ok_or_else(|| VaultError::Missing(from.to_owned()))?;
            files::write(to, &text, Readers::Owner)?;
        }
        Ok(())
    }

    fn with(keyring: Keyring, file: KeyringFile) -> Result<Self, VaultError> {
        Ok(Self {
            ring: ArcSwap::from_pointee(Ring::new(keyring, None)?),
            file: Mutex::new(Some(file)),
        })
    }

    /// The keyring as it is.
    #[must_use]
    pub fn keyring(&self) -> Keyring {
        self.ring.load().keyring.clone()
    }

    /// The key that is sealed with.
    #[must_use]
    pub fn newest(&self) -> KeyId {
        self.ring.load().newest.0
    }

    /// Appends `plain`, sealed in `context` with the newest key, to `into`.
    pub fn seal_onto(&self, context: &[u8], plain: &[u8], into: &mut Vec<u8>) {
        let ring = self.ring.load();
        let (id, cipher) = &ring.newest;
        into.extend_from_slice(&id.number().to_le_bytes());
        cipher.seal_onto(context, plain, into);
    }

    /// What was sealed in `context`, with whichever key.
    ///
    /// # Errors
    /// [`Unsealed`].
    pub fn open_sealed(&self, context: &[u8], sealed: &[u8]) -> Result<Vec<u8>, Unsealed> {
        let (id, message) = split(sealed).ok_or(Unsealed::Refused)?;
        let ring = self.ring.load();
        let cipher = ring.ciphers.get(&id).ok_or(Unsealed::UnknownKey(id))?;
        cipher.open(context, message).map_err(|_| Unsealed::Refused)
    }

    /// Whether the keyring has a key.
    #[must_use]
    pub fn has(&self, id: KeyId) -> bool {
        self.ring.load().ciphers.contains_key(&id)
    }

    /// The key that a message is sealed with. Nothing is verified.
    #[must_use]
    pub fn key_of(sealed: &[u8]) -> Option<KeyId> {
        split(sealed).map(|(id, _)| id)
    }

    /// Makes a key newer than all, and seals with it from here on. Where the newest is newer than
    /// `known` already, it is left at that: so that a call can be repeated.
    ///
    /// # Errors
    /// [`VaultError`]; nothing has changed.
    pub fn rotate(&self, known: KeyId) -> Result<KeyId, VaultError> {
        self.change(|keyring| {
            if keyring.newest() <= known {
                keyring.rotate()?;
            }
            Ok(keyring.newest())
        })
    }

    /// As [`Keyring::merge`], durably.
    ///
    /// # Errors
    /// [`VaultError`]; nothing has changed.
    pub fn merge(&self, other: &Keyring) -> Result<bool, VaultError> {
        self.change(|keyring| keyring.merge(other))
    }

    /// As [`Keyring::follow`], durably.
    ///
    /// # Errors
    /// [`VaultError`]; nothing has changed.
    pub fn follow(&self, other: &Keyring) -> Result<bool, VaultError> {
        self.change(|keyring| keyring.follow(other))
    }

    /// As [`Keyring::retire_before`], durably.
    ///
    /// # Errors
    /// [`VaultError`]; nothing has changed.
    pub fn retire_before(&self, oldest: KeyId) -> Result<bool, VaultError> {
        self.change(|keyring| Ok(keyring.retire_before(oldest)))
    }

    /// Forgets every key, and takes these in their place, durably.
    ///
    /// # Errors
    /// [`VaultError`]; nothing has changed.
    pub fn replace(&self, other: &Keyring) -> Result<(), VaultError> {
        self.change(|keyring| {
            keyring.clone_from(other);
            Ok(())
        })
    }

    fn change<T>(
        &self,
        change: impl FnOnce(&mut Keyring) -> Result<T, KeyringError>,
    ) -> Result<T, VaultError> {
        let file: MutexGuard<'_, _> = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        let present = self.ring.load_full();
        let mut keyring = present.keyring.clone();
        let result = change(&mut keyring)?;
        if keyring != present.keyring {
            if let Some(file) = file.as_ref() {
                file.write(&keyring)?;
            }
            self.ring
                .store(Arc::new(Ring::new(keyring, Some(&present))?));
        }
        Ok(result)
    }
}

fn split(sealed: &[u8]) -> Option<(KeyId, &[u8])> {
    let (id, message) = sealed.split_first_chunk::<ID_BYTES>()?;
    Some((KeyId::new(u64::from_le_bytes(*id)), message))
}

#[cfg(test)]
mod tests;

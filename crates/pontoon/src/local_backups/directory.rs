//! The files of a server's own backups: `NUMBER-TIME.backup`, and `keyring`.
//!
//! A backup is an archive whose passphrase is the store's newest key. The keyring beside it is
//! wrapped as the store's is, and outlives that one. When the store gets another key, every backup is
//! sealed anew, and then the old key is forgotten. A file gets its name when it is whole and durable.

use super::thinning::{self, Candidate};
use crate::limits::LOCAL_BACKUP_SPARE_BYTES;
use anyhow::{Context as _, bail};
use bytes::Bytes;
use jiff::Timestamp;
use pontoon_apiserver::registrar::Backup;
use pontoon_archive::seal::Sealer;
use pontoon_archive::{Header, ReadError, Reader, Writer};
use pontoon_identity::{KeyId, Keyring, Vault, Wrapping};
use pontoon_storage::data_dir::available_bytes;
use std::fs::{self, File};
use std::io::{BufReader, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

const KEYRING: &str = "keyring";

/// What the keyring is bound to in the place of a cluster's id, which a recovery changes.
const OWNER: &str = "backups";

/// The file that is being written.
const STAGED: &str = "unfinished";

/// The directory of backups, open.
pub(super) struct Directory {
    path: PathBuf,
    keys: Vault,
    /// The newest comes first.
    pub files: Vec<BackupFile>,
    /// Why files that are named as backups cannot be read.
    pub unreadable: Vec<String>,
    last_number: u64,
    /// Bytes that are left on the disk.
    pub room: fn(&Path) -> u64,
}

/// One backup.
#[derive(Debug, Clone)]
pub(crate) struct BackupFile {
    pub path: PathBuf,
    pub header: Header,
    pub bytes: u64,
    /// Orders the files, whatever the clock does.
    number: u64,
    key: KeyId,
}

type Archive = Reader<BufReader<File>>;

/// Takes the pieces of an archive.
type Sink<'a> = &'a mut dyn FnMut(Bytes) -> anyhow::Result<()>;

/// The passphrase of a server's own backup, from the keyring beside it. `None` for any other file.
pub(crate) fn passphrase_of(file: &Path, wrapping: &Wrapping) -> anyhow::Result<Option<Vec<u8>>> {
    let opened = File::open(file).map(|file| Reader::open(BufReader::new(file), None));
    let keyring = file.with_file_name(KEYRING);
    if !matches!(opened, Ok(Err(ReadError::Sealed))) {
        return Ok(None);
    }
    if !keyring.exists() {
        if number_of(file).is_some() {
            bail!(
                "{} is sealed. If it is from a server's own disk, copy the file {KEYRING} from beside it too; else give --passphrase-file",
                file.display()
            );
        }
        return Ok(None);
    }
    let keyring = Vault::read(&keyring, OWNER, wrapping)?;
    let (key, _) = open(file, &keyring)?;
    Ok(Some(passphrase(&keyring, key)))
}

fn number_of(file: &Path) -> Option<u64> {
    let name = file.file_name()?.to_str()?.strip_suffix("Z.backup")?;
    name.split_once('-')?.0.parse().ok()
}

fn passphrase(keyring: &Keyring, key: KeyId) -> Vec<u8> {
    let found = keyring.keys().find(|(id, _)| *id == key);
    found
        .expect("the key is of this keyring")
        .1
        .reveal()
        .into_bytes()
}

/// Opens a backup with the key that fits.
fn open(path: &Path, keyring: &Keyring) -> anyhow::Result<(KeyId, Archive)> {
    let named = || path.display().to_string();
    for (key, _) in keyring.keys() {
        let file = BufReader::new(File::open(path).with_context(named)?);
        match Reader::open(file, Some(&passphrase(keyring, key))) {
            Err(ReadError::Passphrase) => {}
            opened => return Ok((key, opened.with_context(named)?)),
        }
    }
    bail!(
        "{} is damaged, or the keyring beside it lacks its key",
        named()
    )
}

/// The newest key alone.
fn newest(store: &Vault) -> Keyring {
    let mut keyring = store.keyring();
    keyring.retire_before(keyring.newest());
    keyring
}

impl BackupFile {
    pub(super) fn time(&self) -> Timestamp {
        self.header.time.parse().unwrap_or_default()
    }
}

impl Directory {
    /// Opens or makes it. A keyring that is wrapped by the old key is wrapped anew.
    pub(super) fn open(path: &Path, wrapping: &Wrapping, store: &Vault) -> anyhow::Result<Self> {
        let made = fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path);
        made.and_then(|()| File::open(path.join(".."))?.sync_all())
            .with_context(|| format!("{} cannot be made", path.display()))?;
        let keyring = path.join(KEYRING);
        let keys = if keyring.exists() {
            Vault::open(&keyring, OWNER, wrapping)?
        } else {
            Vault::create(&keyring, OWNER, wrapping, newest(store))?
        };
        let mut directory = Self {
            path: path.to_owned(),
            keys,
            files: Vec::new(),
            unreadable: Vec::new(),
            last_number: 0,
            // Where the system does not say, a write will.
            room: |path| available_bytes(path).unwrap_or(u64::MAX),
        };
        directory.list()?;
        Ok(directory)
    }

    /// Reads the head of every file again: people delete and copy files.
    pub(super) fn list(&mut self) -> anyhow::Result<()> {
        let _ = fs::remove_file(self.path.join(STAGED));
        let (keyring, mut files, mut unreadable) = (self.keys.keyring(), Vec::new(), Vec::new());
        let failed = || format!("{} cannot be read", self.path.display());
        for entry in fs::read_dir(&self.path).with_context(failed)? {
            let path = entry.with_context(failed)?.path();
            let Some(number) = number_of(&path) else {
                continue;
            };
            self.last_number = self.last_number.max(number);
            match open(&path, &keyring) {
                Ok((key, archive)) => files.push(BackupFile {
                    bytes: path.metadata().with_context(failed)?.len(),
                    header: archive.header().clone(),
                    path,
                    number,
                    key,
                }),
                Err(error) => unreadable.push(format!("{error:#}")),
            }
        }
        files.sort_by_key(|file| std::cmp::Reverse(file.number));
        (self.files, self.unreadable) = (files, unreadable);
        Ok(())
    }

    /// Whether its keyring is still there. Without it nobody could read the next backup.
    pub(super) fn has_keyring(&self) -> bool {
        self.path.join(KEYRING).exists()
    }

    /// Reads a backup from its beginning.
    pub(super) fn read(&self, file: &BackupFile) -> anyhow::Result<Archive> {
        Ok(open(&file.path, &self.keys.keyring())?.1)
    }

    /// Adds a backup of about `bytes`, which leaves `spare` bytes on the disk. Then it thins out.
    pub(super) fn add(
        &mut self,
        mut backup: Backup,
        now: Timestamp,
        (bytes, spare): (u64, u64),
        store: &Vault,
    ) -> anyhow::Result<()> {
        self.demand_room(bytes + spare)?;
        let (number, time) = (self.last_number + 1, now.strftime("%Y%m%dT%H%M%SZ"));
        let path = self.path.join(format!("{number:06}-{time}.backup"));
        self.write(&path, &newest(store), |sink| {
            while !backup.is_done() {
                backup.advance()?.map(&mut *sink).transpose()?;
            }
            Ok(())
        })?;
        self.list()?;
        let kept = self.kept();
        self.remove(
            (0..self.files.len())
                .filter(|at| !kept.contains(at))
                .collect(),
        )
    }

    /// Seals every backup with the store's newest key, and forgets the other keys.
    pub(super) fn follow(&mut self, store: &Vault) -> anyhow::Result<()> {
        let keyring = newest(store);
        if self.keys.keyring() == keyring {
            return Ok(());
        }
        self.list()?;
        while let Some(file) = self.files.iter().find(|file| file.key != keyring.newest()) {
            let file = file.clone();
            let mut archive = self.read(&file)?;
            self.demand_room(file.bytes + LOCAL_BACKUP_SPARE_BYTES)?;
            if !file.path.exists() {
                continue;
            }
            let copied = self.write(&file.path, &keyring, |sink| {
                let (mut writer, first) = Writer::new(archive.header(), archive.authorities());
                sink(first)?;
                while let Some(object) = archive.next_object()? {
                    writer.add(object).map(&mut *sink).transpose()?;
                }
                sink(writer.finish())
            });
            copied.with_context(|| {
                format!("{} cannot be sealed with the new key", file.path.display())
            })?;
            for same in self.files.iter_mut().filter(|it| it.path == file.path) {
                same.key = keyring.newest();
            }
        }
        // A file that cannot be read at present may need an old key.
        if self.unreadable.is_empty() {
            self.keys.replace(&keyring)?;
        }
        Ok(())
    }

    /// Removes the least valuable backups until the disk has `wanted` bytes left; says whether it
    /// has. It removes none if that would not be enough, and never the newest.
    pub(super) fn make_room(&mut self, wanted: u64) -> anyhow::Result<bool> {
        let (mut room, mut kept, mut going) = ((self.room)(&self.path), self.kept(), Vec::new());
        while room < wanted {
            let Some(at) = kept.pop().filter(|at| *at != 0) else {
                return Ok(false);
            };
            room += self.files[at].bytes;
            going.push(at);
        }
        self.remove(going)?;
        Ok(true)
    }

    fn demand_room(&mut self, wanted: u64) -> anyhow::Result<()> {
        if !self.make_room(wanted)? {
            bail!(
                "the disk of {} has {} MiB left, and a backup needs {} MiB with what it leaves free",
                self.path.display(),
                (self.room)(&self.path) >> 20,
                wanted.div_ceil(1 << 20)
            );
        }
        Ok(())
    }

    fn kept(&self) -> Vec<usize> {
        let candidates = self.files.iter().map(|file| Candidate {
            cluster: &file.header.cluster,
            time: file.time().as_second(),
            bytes: file.bytes,
        });
        thinning::kept(&candidates.collect::<Vec<_>>())
    }

    fn remove(&mut self, mut places: Vec<usize>) -> anyhow::Result<()> {
        places.sort_unstable();
        for at in places.into_iter().rev() {
            let path = self.files.remove(at).path;
            match fs::remove_file(&path) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                removed => {
                    removed.with_context(|| format!("{} cannot be removed", path.display()))?
                }
            }
        }
        Ok(())
    }

    /// Writes an archive that the one key of `keyring` seals, reads it back, and gives it its name.
    fn write(
        &self,
        path: &Path,
        keyring: &Keyring,
        pieces: impl FnOnce(Sink<'_>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        self.keys.merge(keyring)?;
        let staged = self.path.join(STAGED);
        let write = || {
            let mut options = File::options();
            let mut file = options
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&staged)?;
            let (mut sealer, first) =
                Sealer::of_random_key(&passphrase(keyring, keyring.newest()))?;
            file.write_all(&first)?;
            pieces(&mut |piece| Ok(file.write_all(&sealer.add(&piece))?))?;
            file.write_all(&sealer.finish())?;
            file.sync_all()?;
            open(&staged, keyring)?.1.check()?;
            fs::rename(&staged, path)?;
            anyhow::Ok(File::open(&self.path)?.sync_all()?)
        };
        let written = write().with_context(|| format!("{} cannot be written", path.display()));
        if written.is_err() {
            let _ = fs::remove_file(&staged);
        }
        written
    }
}

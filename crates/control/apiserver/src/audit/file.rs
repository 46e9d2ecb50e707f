//! The file of the audit log, which a thread of its own writes. Requests never wait for the disk:
//! what cannot be written is counted.

use crate::limits::{AUDIT_FILE_BYTES, AUDIT_OLD_FILES, AUDIT_QUEUE};
use crate::metrics::audit_lost;
use serde_json::Value;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// What the events of a request share, and the fields of each.
type Events = (Value, Vec<Value>);

/// Where audit events go.
#[derive(Debug, Clone)]
pub struct AuditLog(SyncSender<Events>);

impl AuditLog {
    /// Appends to a file. Only its owner may read a new one.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn open(path: &Path) -> io::Result<Self> {
        let writer = Writer {
            file: append(path)?,
            path: path.to_owned(),
        };
        let (send, receive) = sync_channel(AUDIT_QUEUE);
        std::thread::Builder::new()
            .name("audit".into())
            .spawn(move || writer.run(receive))?;
        Ok(Self(send))
    }

    pub(super) fn write(&self, shared: Value, mut each: Vec<Value>) {
        each.resize(each.len().max(1), Value::Null);
        if self.0.try_send((shared, each)).is_err() {
            audit_lost();
        }
    }
}

struct Writer {
    file: File,
    path: PathBuf,
}

impl Writer {
    fn run(mut self, requests: Receiver<Events>) {
        let mut failing = false;
        for (shared, each) in requests {
            let written = each
                .iter()
                .try_for_each(|own| self.line(shared.clone(), own));
            if let Err(error) = &written {
                audit_lost();
                if !failing {
                    tracing::error!(%error, path = %self.path.display(), "the audit log cannot be written");
                }
            }
            failing = written.is_err();
        }
    }

    fn line(&mut self, mut event: Value, own: &Value) -> io::Result<()> {
        for (field, value) in own.as_object().into_iter().flatten() {
            match (&mut event[field], value) {
                (Value::Object(shared), Value::Object(own)) => shared.extend(own.clone()),
                (shared, own) => *shared = own.clone(),
            }
        }
        // A link, such as /dev/stdout, is not ours to rename.
        if self.file.metadata()?.len() >= AUDIT_FILE_BYTES && !self.path.is_symlink() {
            self.rotate()?;
        }
        self.file.write_all(format!("{event}\n").as_bytes())
    }

    /// Moves the file to `NAME.1`, that one to `NAME.2`, and so on up to the first free name.
    fn rotate(&mut self) -> io::Result<()> {
        let name = |number: u32| match number {
            0 => self.path.clone(),
            _ => self.path.with_added_extension(number.to_string()),
        };
        let free = (0..AUDIT_OLD_FILES).find(|number| !name(*number).exists());
        for number in (0..free.unwrap_or(AUDIT_OLD_FILES)).rev() {
            fs::rename(name(number), name(number + 1))?;
        }
        self.file = append(&self.path)?;
        Ok(())
    }
}

fn append(path: &Path) -> io::Result<File> {
    File::options()
        .create(true)
        .append(true)
        .mode(0o600)
        .open(path)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_full_file_makes_way_and_the_oldest_goes() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit.log");
        let mut writer = Writer {
            file: append(&path).unwrap(),
            path,
        };
        for number in 0..12 {
            writer.file.set_len(AUDIT_FILE_BYTES).unwrap();
            writer.line(number.into(), &Value::Null).unwrap();
        }
        assert_eq!(fs::read_to_string(&writer.path).unwrap(), "11\n");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 10);
    }
}

//! The file of the audit log, which a thread of its own writes. Requests never wait for the disk:
//! what cannot be written is counted.

use super::policy::{Detail, Level, Policy, Sender};
use super::record::{Body, Record};
use crate::limits::{AUDIT_BODIES_BYTES, AUDIT_FILE_BYTES, AUDIT_OLD_FILES, AUDIT_QUEUE};
use crate::metrics::audit_lost;
use bytes::Bytes;
use pontoon_objects::rbac::Request;
use serde_json::Value;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use tokio::sync::Semaphore;

/// What the events of a request share, and the fields of each.
type Events = (Value, Vec<Record>);

/// Where audit events go.
#[derive(Debug, Clone)]
pub struct AuditLog {
    queue: SyncSender<Events>,
    policy: Option<Arc<Policy>>,
    /// Bytes for the bodies that are not written yet.
    room: Arc<Semaphore>,
}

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
        Ok(Self {
            queue: send,
            policy: None,
            room: Arc::new(Semaphore::new(AUDIT_BODIES_BYTES)),
        })
    }

    /// Records what the policy says. Without one, the log has every request at the level `Metadata`.
    #[must_use]
    pub fn with_policy(mut self, policy: Policy) -> Self {
        self.policy = Some(Arc::new(policy));
        self
    }

    pub(super) fn detail(&self, sender: &Sender, request: &Request<'_>) -> Detail {
        (self.policy.as_ref()).map_or(Detail::at(Level::Metadata), |policy| {
            policy.detail(sender, request)
        })
    }

    pub(super) fn keep(&self, json: Bytes) -> Body {
        let bytes = u32::try_from(json.len()).unwrap_or(u32::MAX);
        match self.room.clone().try_acquire_many_owned(bytes) {
            Ok(_room) => Body::Kept { json, _room },
            Err(_) => Body::Dropped,
        }
    }

    pub(super) fn write(&self, shared: Value, each: Vec<Record>) {
        if self.queue.try_send((shared, each)).is_err() {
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
                .try_for_each(|own| self.line(&own.event(shared.clone())));
            if let Err(error) = &written {
                audit_lost();
                if !failing {
                    tracing::error!(%error, path = %self.path.display(), "the audit log cannot be written");
                }
            }
            failing = written.is_err();
        }
    }

    fn line(&mut self, event: &Value) -> io::Result<()> {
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
            writer.line(&number.into()).unwrap();
        }
        assert_eq!(fs::read_to_string(&writer.path).unwrap(), "11\n");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 10);
    }

    #[test]
    fn a_body_that_finds_no_room_is_left_out_and_the_event_says_so() {
        let directory = tempfile::tempdir().unwrap();
        let log = AuditLog::open(&directory.path().join("audit.log")).unwrap();
        let event = || {
            let mut record = Record::new(Value::Null, Detail::at(Level::Request));
            record.request = Some(log.keep("[1]".into()));
            record.event(Value::Null)
        };
        let waiting = log.keep(vec![0; AUDIT_BODIES_BYTES].into());
        assert_eq!(event()["annotations"]["audit.k8s.io/truncated"], "true");
        drop(waiting);
        assert_eq!(event()["requestObject"][0], 1);
    }
}

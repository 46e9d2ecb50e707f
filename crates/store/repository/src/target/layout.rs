//! Where the files of a repository are below a target: restic's default layout.

use super::{Depth, Fence, Objects, Retry};
use crate::backend::{hash, hex};
use crate::{FileKind, Store, StoreError};
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;

pub(super) const CONFIG: &str = "config";

pub(super) struct Layout {
    pub(super) objects: Arc<dyn Objects>,
    pub(super) location: String,
    pub(super) repository: String,
    pub(super) fence: Option<Fence>,
    pub(super) retry: Retry,
}

impl Layout {
    fn pass_fence(&self) -> Result<(), StoreError> {
        self.fence.as_ref().map_or(Ok(()), |fence| fence())
    }

    fn put(&self, kind: FileKind, path: &str, contents: &Bytes) -> Result<(), StoreError> {
        self.pass_fence()?;
        let written = match kind {
            FileKind::Config => self.objects.put_new(path, contents.clone()),
            _ => self.objects.put(path, contents.clone()),
        };
        if !matches!(written, Err(StoreError::Denied(_))) {
            return written;
        }
        // An attempt whose answer was lost may have made the file, which cannot be replaced.
        match self.objects.get(path, None) {
            Ok(stored) if stored == *contents => Ok(()),
            Err(unknown @ StoreError::Unavailable(_)) => Err(unknown),
            _ => written,
        }
    }

    fn directory(&self, kind: FileKind) -> String {
        let below = match kind {
            FileKind::Config => "",
            FileKind::Key => "/keys",
            FileKind::Snapshot => "/snapshots",
            FileKind::Index => "/index",
            FileKind::Pack => "/data",
        };
        format!("{}{below}", self.repository)
    }

    fn path(&self, kind: FileKind, name: &str) -> Result<String, StoreError> {
        let relative = relative(kind, name).ok_or_else(|| {
            StoreError::Denied(format!(
                "{name:?} is not the name of a file of a repository"
            ))
        })?;
        Ok(format!("{}/{relative}", self.directory(kind)))
    }
}

fn relative(kind: FileKind, name: &str) -> Option<String> {
    let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    match kind {
        FileKind::Config => name.is_empty().then(|| CONFIG.to_owned()),
        _ if name.len() != 64 || !name.bytes().all(is_digit) => None,
        FileKind::Pack => Some(format!("{}/{name}", &name[..2])),
        _ => Some(name.to_owned()),
    }
}

impl std::fmt::Debug for Layout {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.location)
    }
}

impl Store for Layout {
    fn location(&self) -> String {
        self.location.clone()
    }

    fn list(&self, kind: FileKind) -> Result<Vec<(String, u64)>, StoreError> {
        let depth = match kind {
            FileKind::Pack => Depth::All,
            _ => Depth::Children,
        };
        let list = || self.objects.list(&self.directory(kind), depth);
        let files = self.retry.run(list)?.files;
        let named = files.into_iter().filter_map(|(path, size)| {
            let name = match kind {
                FileKind::Config => "",
                _ => path.rsplit('/').next()?,
            };
            (relative(kind, name)? == path).then(|| (name.to_owned(), size))
        });
        Ok(named.collect())
    }

    fn read(
        &self,
        kind: FileKind,
        name: &str,
        range: Option<Range<u64>>,
    ) -> Result<Bytes, StoreError> {
        let path = self.path(kind, name)?;
        match range {
            Some(range) if range.is_empty() => Ok(Bytes::new()),
            Some(range) if range.end - range.start > crate::limits::FILE_BYTES => Err(
                StoreError::Denied(format!("no file has the bytes {range:?}")),
            ),
            range => self.retry.run(|| self.objects.get(&path, range.clone())),
        }
    }

    fn write(&self, kind: FileKind, name: &str, contents: Bytes) -> Result<(), StoreError> {
        let path = self.path(kind, name)?;
        if kind == FileKind::Config {
            if !self.list(kind)?.is_empty() {
                let text = format!("there is a repository at {} already", self.location);
                return Err(StoreError::Denied(text));
            }
        } else if hex(&hash(&contents)) != name {
            let text = format!("{name} is not the SHA-256 of the bytes that were sent");
            return Err(StoreError::Denied(text));
        }
        self.retry.run(|| self.put(kind, &path, &contents))
    }

    fn remove(&self, kind: FileKind, name: &str) -> Result<(), StoreError> {
        self.retry.run(|| {
            self.pass_fence()?;
            self.objects.delete(&self.path(kind, name)?)
        })
    }
}

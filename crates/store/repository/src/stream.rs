//! Snapshots that hold one stream of bytes as a file.

use crate::backup::archiver::{Archiver, Data, Item, Items};
use crate::session::{Indexed, Session};
use crate::{Error, NewSnapshot, Progress, Repository, Snapshot};
use bytes::{Buf, Bytes};
use rustic_core::DataId;
use rustic_core::repofile::{BlobType, Metadata, Node, NodeType, SnapshotFile};
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;

/// A file of a snapshot. Each blob is checked before it is given out. The errors of reads hold an
/// [`Error`].
pub struct FileReader {
    session: Session,
    indexed: Arc<Indexed>,
    size: u64,
    blobs: std::iter::Peekable<std::vec::IntoIter<DataId>>,
    current: Bytes,
}

impl Repository {
    /// Backs a stream up as the file `/FILE_NAME`.
    ///
    /// # Errors
    /// If the stream fails, there is no snapshot.
    pub fn back_up_stream(
        &self,
        file_name: &str,
        stream: impl Read + Send + 'static,
        new: &NewSnapshot,
        progress: &Progress,
    ) -> Result<Snapshot, Error> {
        if !crate::restore::is_name(file_name.as_ref()) {
            let text = format!("{file_name:?} is not the name of a file");
            return Err(Error::Invalid(text));
        }
        let path = Path::new("/").join(file_name);
        let items = |size, contents: Box<dyn Read + Send>| -> Items {
            let meta = Metadata {
                mode: Some(0o600),
                mtime: Some(new.time),
                atime: Some(new.time),
                ctime: Some(new.time),
                size,
                ..Metadata::default()
            };
            Box::new(std::iter::once(Ok(Item {
                path: path.clone(),
                node: Node::new_node(file_name.as_ref(), NodeType::File, meta),
                contents: Some(Data::Stream(contents)),
            })))
        };
        let mut archiver = Archiver::new(self.session(progress), None)?;
        let stream = Box::new(BufReader::new(stream));
        let draft = archiver.pass(&path, new, items(0, stream))?;
        // `rustic_core` needs the size first, and restic restores nothing of a file of size zero. So
        // a second pass reads the bytes back. That also proves that they arrived.
        let (session, indexed) = (archiver.session.clone(), Arc::clone(&archiver.indexed));
        let snapshot = archiver.archive(&path, new, || {
            let reader = FileReader::new(session.clone(), Arc::clone(&indexed), &draft, file_name)?;
            Ok(items(reader.size, Box::new(reader)))
        })?;
        archiver.publish(&snapshot)
    }

    /// Reads the file `/FILE_NAME` of a snapshot.
    ///
    /// # Errors
    /// [`Error::NoSnapshot`], among others.
    pub fn read_file(&self, snapshot: &str, file_name: &str) -> Result<FileReader, Error> {
        let session = self.session(&Progress::default());
        let snapshot = session.named_snapshot(snapshot)?;
        let indexed = Arc::new(session.indexed()?);
        FileReader::new(session, indexed, &snapshot, file_name)
    }
}

impl FileReader {
    fn new(
        session: Session,
        indexed: Arc<Indexed>,
        snapshot: &SnapshotFile,
        file_name: &str,
    ) -> Result<Self, Error> {
        let node = (session
            .call(|| indexed.get_tree(&snapshot.tree))?
            .into_iter())
        .find(|node| node.is_file() && *node.name() == *file_name)
        .ok_or_else(|| {
            Error::Invalid(format!("snapshot {} has no file {file_name}", snapshot.id))
        })?;
        let blobs = node.content.unwrap_or_default();
        let mut size = 0;
        for blob in &blobs {
            size += u64::from(session.call(|| Ok(indexed.get_index_entry(blob)?.data_length()))?);
        }
        Ok(Self {
            session,
            indexed,
            size,
            blobs: blobs.into_iter().peekable(),
            current: Bytes::new(),
        })
    }

    /// The length of the whole file in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.size
    }
}

impl std::fmt::Debug for FileReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "FileReader({})", self.session.location())
    }
}

impl Read for FileReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty()
            && let Some(id) = self.blobs.peek()
        {
            let blob = self.session.blob(&self.indexed, BlobType::Data, id);
            self.current = blob.map_err(io::Error::other)?;
            self.blobs.next();
        }
        let count = buffer.len().min(self.current.len());
        self.current.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}

//! Finds where the parent snapshot has cut a file that was changed in place, as a database's is.
//!
//! restic's chunker cuts in any run of zeros. In pages that are partly empty, one change can so move
//! all later cuts, and the rest of the file would be stored again. Cuts affect only the cost.

use crate::limits::{CHUNK_MAX_BYTES, IN_PLACE_MIN_BYTES};
use crate::session::{Indexed, Session};
use parking_lot::Mutex;
use rustic_core::TreeId;
use rustic_core::repofile::Node;
use std::collections::HashMap;
use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;

pub(super) struct ParentChunks {
    session: Session,
    indexed: Arc<Indexed>,
    root: Option<TreeId>,
    /// The directories and large files of each tree that was read.
    trees: Mutex<HashMap<TreeId, HashMap<OsString, Arc<Node>>>>,
}

impl ParentChunks {
    pub(super) fn new(session: &Session, indexed: &Arc<Indexed>, root: Option<TreeId>) -> Self {
        Self {
            session: session.clone(),
            indexed: Arc::clone(indexed),
            root,
            trees: Mutex::default(),
        }
    }

    /// The lengths of the chunks, if the parent has a large file with this path, inode and size.
    pub(super) fn lengths(&self, path: &Path, inode: u64, size: u64) -> Option<Vec<u64>> {
        if size < IN_PLACE_MIN_BYTES {
            return None;
        }
        let node = self.node(path).filter(|it| it.meta.inode == inode)?;
        let lengths = node.content.iter().flatten().map(|blob| {
            let length =
                (self.session).call(|| Ok(self.indexed.get_index_entry(blob)?.data_length()));
            Some(u64::from(length.ok()?)).filter(|it| (1..=CHUNK_MAX_BYTES).contains(it))
        });
        let lengths: Vec<u64> = lengths.collect::<Option<_>>()?;
        (lengths.iter().sum::<u64>() == size).then_some(lengths)
    }

    fn node(&self, path: &Path) -> Option<Arc<Node>> {
        let (mut trees, mut tree, mut last) = (self.trees.lock(), self.root, None);
        for name in path.strip_prefix("/").ok()? {
            let node = trees
                .entry(tree?)
                .or_insert_with_key(|id| self.read(id))
                .get(name)?;
            (tree, last) = (node.subtree, Some(Arc::clone(node)));
        }
        last
    }

    /// A tree that cannot be read counts as empty.
    fn read(&self, id: &TreeId) -> HashMap<OsString, Arc<Node>> {
        let tree = self.session.call(|| self.indexed.get_tree(id));
        (tree.into_iter().flatten())
            .filter(|it| it.is_dir() || it.meta.size >= IN_PLACE_MIN_BYTES)
            .map(|it| (it.name().into_owned(), Arc::new(it)))
            .collect()
    }
}

//! The two forms of a file's attributes: Linux's, and that of a node in restic's trees.

pub(crate) mod holes;

use jiff::Timestamp;
use rustic_core::repofile::{Metadata, Node, NodeType};
use rustix::fs::FileType;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// The directory of a snapshot that holds the files. It is the same wherever they came from.
pub(crate) const ROOT: &str = "/data";

/// Set-user-ID, set-group-ID and sticky: the bit of Linux, and that of Go's `fs.FileMode`.
const SPECIAL_BITS: [(u32, u32); 3] = [(0o4000, 1 << 23), (0o2000, 1 << 22), (0o1000, 1 << 20)];

/// The years 1000 to 9000, in seconds. restic cannot read a year with another number of digits.
const TIMES: (i64, i64) = (-30_610_224_000, 221_845_392_000);

/// A file of any type, as it was seen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Below [`ROOT`].
    pub(crate) path: PathBuf,
    pub(crate) stat: Stat,
    pub(crate) link: Option<PathBuf>,
    pub(crate) attributes: Vec<(String, Vec<u8>)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stat {
    mode: u32,
    owner: (u32, u32),
    links: u64,
    pub(crate) device: u64,
    pub(crate) inode: u64,
    represented_device: u64,
    pub(crate) size: u64,
    pub(crate) modified: Timestamp,
    pub(crate) changed: Timestamp,
}

impl Stat {
    pub(crate) fn of(metadata: &std::fs::Metadata) -> Self {
        let time = |seconds: i64, nanoseconds: i64| {
            let nanoseconds = i32::try_from(nanoseconds).unwrap_or(0);
            Timestamp::new(seconds.clamp(TIMES.0, TIMES.1), nanoseconds).unwrap_or_default()
        };
        Self {
            mode: metadata.mode(),
            owner: (metadata.uid(), metadata.gid()),
            links: metadata.nlink(),
            device: metadata.dev(),
            inode: metadata.ino(),
            represented_device: metadata.rdev(),
            size: if metadata.is_file() {
                metadata.len()
            } else {
                0
            },
            modified: time(metadata.mtime(), metadata.mtime_nsec()),
            changed: time(metadata.ctime(), metadata.ctime_nsec()),
        }
    }

    pub(crate) fn kind(&self) -> FileType {
        FileType::from_raw_mode(self.mode)
    }
}

impl Entry {
    pub(crate) fn is_file(&self) -> bool {
        self.stat.kind() == FileType::RegularFile
    }

    pub(crate) fn node(&self) -> Node {
        let (stat, device) = (&self.stat, self.stat.represented_device);
        let (kind, type_bits) = match (stat.kind(), &self.link) {
            (_, Some(target)) => (NodeType::from_link(target), 1 << 27),
            (FileType::Directory, _) => (NodeType::Dir, 1 << 31),
            (FileType::BlockDevice, _) => (NodeType::Dev { device }, 1 << 26),
            (FileType::CharacterDevice, _) => (NodeType::Chardev { device }, 1 << 26 | 1 << 21),
            (FileType::Fifo, _) => (NodeType::Fifo, 1 << 25),
            _ => (NodeType::File, 0),
        };
        let special = SPECIAL_BITS.iter().filter(|bit| stat.mode & bit.0 != 0);
        let mut meta = Metadata {
            mode: Some(special.fold(type_bits | stat.mode & 0o777, |mode, bit| mode | bit.1)),
            mtime: Some(stat.modified),
            // With the real time of access, each read would change the tree.
            atime: Some(stat.modified),
            ctime: Some(stat.changed),
            uid: Some(stat.owner.0),
            gid: Some(stat.owner.1),
            inode: stat.inode,
            size: stat.size,
            links: stat.links,
            ..Metadata::default()
        };
        // Only hard links need it, and each mount of a volume can have another one.
        if self.is_file() && stat.links > 1 {
            meta.device_id = stat.device;
        }
        // `rustic_core` does not export the type of an attribute.
        let names = self.attributes.iter();
        let names = names.map(|(name, _)| serde_json::json!({ "name": name, "value": null }));
        meta.extended_attributes =
            serde_json::from_value(names.collect()).expect("an attribute has a name and a value");
        for (attribute, (_, value)) in meta.extended_attributes.iter_mut().zip(&self.attributes) {
            attribute.value = Some(value.clone());
        }
        Node::new_node(self.path.file_name().unwrap_or_default(), kind, meta)
    }
}

/// The bits for `chmod`.
pub(crate) fn permissions(node: &Node) -> u32 {
    let go = node.meta.mode.unwrap_or(0);
    let special = SPECIAL_BITS.iter().filter(|bit| go & bit.1 != 0);
    special.fold(go & 0o777, |mode, bit| mode | bit.0)
}

//! Limits of this crate, each with its reason.

use std::time::Duration;

/// Paths that one image declares with `VOLUME`. Each costs a mount; images have a handful.
pub const DECLARED_VOLUMES: usize = 1000;

/// Longest repository, in characters: the limit of Docker's references.
pub const REPOSITORY_CHARS: usize = 255;

/// Longest tag, in characters: the limit of Docker's references.
pub const TAG_CHARS: usize = 128;

/// Largest manifest, index or configuration, in bytes. Registries accept 4 MiB, and these documents
/// are read into memory.
pub const DOCUMENT_BYTES: u64 = 4 * 1024 * 1024;

/// Most layers of an image: overlayfs accepts 500 directories.
pub const IMAGE_LAYERS: usize = 500;

/// Deepest nesting of indexes in an archive. Real ones have two levels; a cycle cannot exist,
/// because an index names the digests of its children.
pub const INDEX_DEPTH: usize = 4;

/// Largest contents of one layer, in bytes. Images for machine learning reach 20 GiB.
pub const LAYER_BYTES: u64 = 100 * 1024 * 1024 * 1024;

/// How many times larger than its blob a layer may be on the disk. Programs and texts shrink to a
/// fifth; gzip can reach a thousand times only with contents that say nothing.
pub const LAYER_GROWTH: u64 = 200;

/// Room on the disk that a layer may always take, in bytes: small blobs of files that are filled
/// with one pattern exist.
pub const LAYER_FREE_BYTES: u64 = 1024 * 1024 * 1024;

/// Zeros that a layer may have beyond that, in bytes. They take no room, but time. `useradd` leaves
/// 324 bytes for each id below the user's, so this is enough for the id 50,000,000.
pub const LAYER_ZERO_BYTES: u64 = 16 * 1024 * 1024 * 1024;

/// Directories that the unpacking of one layer may pass singly, on the way through links and to
/// missing directories. It is ten for each entry; a crafted path can take 80,000.
pub const LAYER_STEPS: u64 = 10 * LAYER_ENTRIES;

/// Most entries of one layer. Large trees of JavaScript packages have 300,000.
pub const LAYER_ENTRIES: u64 = 2_000_000;

/// Longest path in a layer, in bytes: the kernel's PATH_MAX.
pub const PATH_BYTES: usize = 4096;

/// Most bytes that describe one entry of an archive: names, links and extended attributes. The
/// kernel permits 64 KiB for one attribute.
pub const ENTRY_HEADER_BYTES: u64 = 1024 * 1024;

/// Most headers of one entry. A long name, a long link and attributes have one each.
pub const ENTRY_HEADERS: usize = 32;

/// Most parts with data of one sparse file. Go's reader accepts a map of 1 MiB, which has fewer.
pub const SPARSE_EXTENTS: usize = 256 * 1024;

/// Most bytes after the end of an archive. Programs fill up a record, usually of 10 KiB.
pub const TRAILER_BYTES: u64 = 64 * 1024 * 1024;

/// Symbolic links that one path may lead through: the kernel's own limit.
pub const PATH_LINKS: usize = 40;

/// Layers that are unpacked at the same time. Decompression needs a core each.
pub const PARALLEL_LAYERS: usize = 3;

/// Bytes that are gathered before they are written, so that each small piece from the network does
/// not need a thread.
pub const WRITE_BYTES: usize = 1024 * 1024;

/// Bytes that are read from an archive at once.
pub const READ_BYTES: usize = 1024 * 1024;

/// Largest archive with images after decompression, in bytes.
pub const ARCHIVE_BYTES: u64 = 4 * LAYER_BYTES;

/// Most files in an archive with images. Each layer is up to three.
pub const ARCHIVE_ENTRIES: usize = 20_000;

/// Longest name of a part of an archive with images, in bytes. Real ones have fewer than 150.
pub const ARCHIVE_NAME_BYTES: usize = 512;

/// Chunks of an arriving archive that wait for its reader. When they are full, the sender waits.
pub const ARCHIVE_QUEUE_CHUNKS: usize = 4;

/// Layers of one image that are downloaded at the same time, as containerd and Docker do.
pub const PARALLEL_DOWNLOADS: usize = 3;

/// How long a registry may take to accept a connection.
pub const CONNECT_TIME: Duration = Duration::from_secs(30);

/// How long a registry may send nothing.
pub const SILENCE_TIME: Duration = Duration::from_secs(60);

/// How often a download is continued without a byte of progress before the next mirror is asked.
pub const IDLE_ATTEMPTS: u32 = 3;

/// The wait before a request is repeated, times the number of attempts. A registry that restarts is
/// back in seconds, and the pod's own back-off waits longer.
pub const RETRY_TIME: Duration = Duration::from_millis(200);

/// Logins of pods that are remembered for a private image. Older ones are forgotten, and their pods
/// ask the registry again.
pub const REMEMBERED_LOGINS: usize = 100;

/// How often one request is sent with another login or token. Few pods have more than two logins
/// for a registry.
pub const LOGIN_ATTEMPTS: usize = 10;

/// Redirects that one request follows, as in Go's client and so in containerd.
pub const REDIRECTS: usize = 10;

/// How long one request waits in all because a registry sends `Retry-After`. Limits on rates are
/// mostly per minute. A longer wait fails the pull, so that the pod shows the reason.
pub const BUSY_TIME: Duration = Duration::from_secs(60);

/// The same for a mirror. It is short, because the next host may answer at once.
pub const BUSY_MIRROR_TIME: Duration = Duration::from_secs(5);

/// How often one request is sent to a server that answers each time with `Retry-After`.
pub const BUSY_ATTEMPTS: u32 = 8;

/// How much of the body of a refusal is read, in bytes. The title of a proxy's page lies within it.
pub const REASON_BYTES: usize = 64 * 1024;

/// How long the body of a refusal may take. It usually comes in one packet with its headers.
pub const REASON_TIME: Duration = Duration::from_secs(5);

/// Longest reason of a server or a program in an error, in characters. Vulnerability gates write
/// about 300, and the reasons of several mirrors must fit into a pod's message of 4 KiB.
pub const REASON_CHARS: usize = 500;

/// How long a credential provider or helper may run: kubelet's limit for providers.
pub const CREDENTIAL_TIME: Duration = Duration::from_secs(60);

/// Most output of a credential provider or helper, in bytes. Tokens have a few KiB.
pub const CREDENTIAL_BYTES: u64 = 1024 * 1024;

/// Bytes of a download between two reports of progress, so that not each packet wakes all pods.
pub const PROGRESS_BYTES: u64 = 64 * 1024;

/// Logins for which other nodes get one image. Servers accept no more.
pub(crate) const SHARED_GRANTS: usize = 16;

/// A registry that has not resolved a name by then counts as down, if an earlier image is at hand.
pub(crate) const FALLBACK_TIME: Duration = Duration::from_secs(10);

/// A pod that has waited so long for another pod's copy of a loaded image does not try again.
pub(crate) const IMPORT_QUEUE_TIME: Duration = Duration::from_secs(1);

/// Rounds of PBKDF2 for a login that leaves the node. All nodes must agree on it.
pub(crate) const GRANT_ROUNDS: std::num::NonZeroU32 =
    std::num::NonZeroU32::new(100_000).expect("it is not zero");

/// For the documents of one image. A person waits for them.
pub(crate) const INSPECT_TIME: Duration = Duration::from_secs(8);

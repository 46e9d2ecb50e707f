//! Bounds of a copy. Each says why that number.

/// What a copy hashes and sends as one. Its index takes 235 MB for a terabyte, and the queue of a
/// move's tunnel 4 MB. Both nodes of a move must agree on it.
pub const BLOCK_BYTES: usize = 256 << 10;

/// Levels of directories. Each takes a descriptor and a part of the stack.
pub(crate) const DEPTH_LEVELS: usize = 256;

/// Stack of a scan. Unoptimised, each level takes about 10 KiB.
pub(crate) const STACK_BYTES: usize = 8 << 20;

/// A file whose ctime is younger than this is read again in the next pass of a move. A write sets
/// the ctime when it begins, and may still be on its way.
pub(crate) const SETTLE_SECONDS: i64 = 10;

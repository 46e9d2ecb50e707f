//! Limits of differences.

/// A difference goes in parts of about this size before compression. A server copies a part for each
/// session that is sending it.
pub const PART_BYTES: usize = 128 << 10;

/// The largest part that a node unpacks. One service is never split, and this is one with a million
/// endpoints.
pub const UNPACKED_BYTES: u64 = 64 << 20;

//! The C library's heap, which RocksDB uses.

/// Makes a flushed memtable return to the kernel.
///
/// By mallopt(3), glibc raises its threshold for `mmap` when the first large block is freed. Later
/// blocks then stay resident in the arena of each thread that has written. A set threshold stays.
#[allow(unsafe_code)]
pub(crate) fn release_large_blocks() {
    /// Half of a memtable's block.
    const LARGE_BYTES: i32 = 512 << 10;
    // SAFETY: it takes no pointer, and blocks that exist stay valid.
    if unsafe { nix::libc::mallopt(nix::libc::M_MMAP_THRESHOLD, LARGE_BYTES) } == 0 {
        tracing::debug!("the C library keeps its threshold for large blocks");
    }
}

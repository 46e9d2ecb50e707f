//! The digests by which two images are compared. A tenant chooses the data, so they are SHA-256.

use crate::image::{Image, is_unreadable};
use crate::limits::CHUNK_BYTES;
use bytes::Bytes;
use ring::digest::{Digest, SHA256, SHA256_OUTPUT_LEN, digest};
use std::io;
use std::sync::{Arc, LazyLock};

pub(crate) const DIGEST_BYTES: usize = SHA256_OUTPUT_LEN;
/// Stands for the digest of a chunk with a bad sector.
pub(crate) const UNREADABLE: [u8; DIGEST_BYTES] = [0; DIGEST_BYTES];

static OF_ZEROS: LazyLock<Digest> =
    LazyLock::new(|| digest(&SHA256, &vec![0; CHUNK_BYTES as usize]));

/// One digest for each chunk of a range. Space that was only reserved is not read.
pub(crate) async fn digests(image: Arc<Image>, offset: u64, length: u32) -> io::Result<Bytes> {
    tokio::task::spawn_blocking(move || {
        let end = offset.saturating_add(length.into());
        let (mut all, mut buffer) = (Vec::new(), Vec::new());
        for start in (offset..end).step_by(CHUNK_BYTES as usize) {
            let length = CHUNK_BYTES.min(end - start);
            if length == CHUNK_BYTES && image.is_hole(start, length)? {
                all.extend(OF_ZEROS.as_ref());
                continue;
            }
            match image.read_direct(start, length as usize, &mut buffer) {
                Err(error) if is_unreadable(&error) => all.extend(UNREADABLE),
                data => all.extend(digest(&SHA256, data?).as_ref()),
            }
        }
        Ok(all.into())
    })
    .await?
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use rustix::fs::{FallocateFlags, fallocate};
    use std::os::unix::fs::FileExt as _;

    #[tokio::test]
    async fn reserved_space_equals_written_zeros_and_an_unsynced_byte_does_not() {
        let directory = tempfile::tempdir().unwrap();
        let file = std::fs::File::create(directory.path().join(crate::image::NAME)).unwrap();
        let length = 3 * CHUNK_BYTES + 4096;
        fallocate(&file, FallocateFlags::empty(), 0, length).unwrap();
        file.write_all_at(&[0], CHUNK_BYTES).unwrap();
        file.write_all_at(&[1], 3 * CHUNK_BYTES - 1).unwrap();
        let image = Arc::new(Image::open(directory.path()).unwrap());
        let all = digests(image, 0, length as u32).await.unwrap();
        let are_zeros = all.chunks(DIGEST_BYTES).map(|it| it == OF_ZEROS.as_ref());
        assert_eq!(Vec::from_iter(are_zeros), [true, true, false, false]);
    }
}

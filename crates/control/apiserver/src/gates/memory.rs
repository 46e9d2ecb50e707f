//! What large requests may take of a server's memory, whoever sends them. Administrators have no other
//! budget, and on a small server those of a few teams would exceed its memory.

use super::budgets::Budgets;
use crate::error::VerbError;
use crate::limits::{LARGEST_DECODED_BYTES_AT_LEAST, LARGEST_DECODED_SHARE, REQUESTS_MEMORY_SHARE};
use tokio::sync::OwnedSemaphorePermit;

pub(crate) struct Memory {
    bytes: usize,
    bodies: Budgets,
    decoded: Budgets,
    /// Apart from `decoded`, because a request holds that while it waits for this.
    stored: Budgets,
    /// Apart from `stored`, because the webhook of a write may read its object.
    read: Budgets,
}

impl Memory {
    pub(crate) fn new(bytes: usize) -> Self {
        let share = (bytes / REQUESTS_MEMORY_SHARE).min(u32::MAX as usize);
        Self {
            bytes,
            bodies: Budgets::new(share),
            decoded: Budgets::new(share),
            stored: Budgets::new(share),
            read: Budgets::new(share),
        }
    }

    /// Waits until administrators may have so many more bytes of bodies.
    pub(super) async fn take_body(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.bodies.take(0, bytes).await
    }

    /// Waits until stored objects may be decoded into so much memory. None is too large: it must
    /// remain possible to delete it.
    pub(crate) async fn take_stored(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.stored.take(0, bytes).await
    }

    /// The same for a read.
    pub(crate) async fn take_read(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.read.take(0, bytes).await
    }

    /// Waits until a body may be decoded into so much memory.
    ///
    /// # Errors
    /// 413 when the server could not work on it even alone.
    pub(super) async fn take_decoded(
        &self,
        bytes: usize,
    ) -> Result<Option<OwnedSemaphorePermit>, VerbError> {
        let most = (self.bytes / LARGEST_DECODED_SHARE).max(LARGEST_DECODED_BYTES_AT_LEAST);
        if bytes > most {
            return Err(VerbError::TooLarge(format!(
                "decoded, the request would take about {} MiB, and a server with {} MiB of memory allows {} MiB. \
                 Send less at once, or give the servers more memory",
                bytes.div_ceil(1 << 20),
                self.bytes >> 20,
                most >> 20
            )));
        }
        Ok(self.decoded.take(0, bytes).await)
    }
}

//! Writes that a server makes with its own rights, on any member.

use crate::{Done, Draft, Request, Start, Stop, VerbError, Writer};
use pontoon_state::Replica;
use pontoon_world::World;
use std::sync::Arc;

/// The store, for a service that has checked its caller's rights itself.
#[derive(Clone)]
pub struct OwnStore {
    /// For reading.
    pub replica: Arc<dyn Replica>,
    /// It writes to `replica`.
    pub writer: Writer,
    /// Clock and random numbers.
    pub world: World,
    /// Makes the request of each write.
    pub request: Arc<dyn Fn() -> Request + Send + Sync>,
}

impl OwnStore {
    /// [`Writer::write`] on the newest view.
    pub async fn write<T: Send>(
        &self,
        step: impl FnMut(&mut Draft<'_>) -> Result<T, Stop> + Send,
    ) -> Result<Done<T>, VerbError> {
        self.writer
            .write((self.request)(), Start::Newest, step)
            .await
    }
}

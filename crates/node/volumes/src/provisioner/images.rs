//! Unused container images count as free disk space, and go before any kept data.

use super::Provisioner;
use super::keeper::listed;
use crate::limits::IMAGE_REMOVAL_WAIT;
use crate::ports::ImageCache;
use pontoon_csi::local::TOPIC;
use std::sync::Arc;
use tokio::time::timeout;

impl Provisioner {
    /// Frees space for a reservation of `wanted` bytes, or with none for the node itself.
    pub(crate) async fn free_space(&self, wanted: u64) {
        let room = &self.volumes.room;
        let lack = room.lack(wanted);
        if lack == 0 {
            return;
        }
        let would_fit = wanted > 0 && self.unused_image_bytes() >= lack;
        if (would_fit || self.has_kept_data())
            && let Some(images) = self.image_cache()
        {
            let is_low = || room.lack(wanted) > 0;
            let removal = images.shrink(self.volumes.device(), &is_low);
            if timeout(IMAGE_REMOVAL_WAIT, removal).await.is_err() {
                tracing::warn!("the removal of unused images is slow; kept data stays meanwhile");
                return;
            }
        }
        self.give_up_kept(wanted).await;
    }

    pub(super) fn unused_image_bytes(&self) -> u64 {
        let images = self.image_cache();
        images.map_or(0, |it| it.unused_bytes(self.volumes.device()))
    }

    fn image_cache(&self) -> Option<Arc<dyn ImageCache>> {
        self.images.lock().as_ref()?.upgrade()
    }

    fn has_kept_data(&self) -> bool {
        let listed = listed(&self.servers.follow(TOPIC).borrow());
        listed.values().any(|entry| entry.kept_since.is_some())
    }
}

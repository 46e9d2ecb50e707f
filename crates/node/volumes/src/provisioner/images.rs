//! Unused container images and the staging of backups count as free disk space. Kept data does not.

use super::Provisioner;
use super::keeper::listed;
use crate::limits::{IMAGE_REMOVAL_WAIT, STAGING_RECALL_WAIT, VOLUME_GONE_POLL};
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
        let is_full = wanted == 0 && room.shortfall() > 0;
        if (would_fit || (is_full && self.has_kept_data()))
            && let Some(images) = self.image_cache()
        {
            let is_low = || room.lack(wanted) > 0;
            let removal = images.shrink(self.volumes.device(), &is_low);
            if timeout(IMAGE_REMOVAL_WAIT, removal).await.is_err() {
                tracing::warn!("the removal of unused images is slow; kept data stays meanwhile");
                return;
            }
        }
        self.recall_staging(wanted).await;
        if is_full {
            self.give_up_kept().await;
        }
    }

    /// Ends the backups that hold the missing space. A reservation that cannot fit ends none.
    async fn recall_staging(&self, wanted: u64) {
        let room = &self.volumes.room;
        let rest = room.lack_without_staging(wanted);
        if room.lack(wanted) > 0 && (wanted == 0 || rest == 0) && room.recall_staging() {
            let freed = async {
                while room.lack(wanted) > rest {
                    tokio::time::sleep(VOLUME_GONE_POLL).await;
                }
            };
            drop(timeout(STAGING_RECALL_WAIT, freed).await);
        }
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

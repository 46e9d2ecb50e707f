//! Tells servers which pulled images this node has: each one when a pod uses it, and all now and then.

use super::{Sharing, answer, server};
use crate::limits::{
    IMAGE_OFFER_PAUSE, IMAGE_OFFER_PERIOD, IMAGE_OFFERS_COUNT, IMAGE_REPAIR_PERIOD,
};
use pontoon_runtime::internal::sharing::PulledImage;
use pontoon_wire::internal::node::v1 as wire;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

impl Sharing {
    pub(super) async fn keep_offering(self: Arc<Self>) {
        let mut synced = self.cluster.synced.clone();
        let (mut offered, mut due) = (BTreeSet::<String>::new(), Instant::now());
        while synced.wait_for(|it| *it).await.is_ok() {
            let (mut images, mut gone) = (std::mem::take(&mut *self.offers.lock()), Vec::new());
            if Instant::now() >= due {
                due = Instant::now() + IMAGE_OFFER_PERIOD;
                if self.add_all(&mut images).await {
                    gone.extend(
                        offered
                            .iter()
                            .filter(|it| !images.contains_key(*it))
                            .cloned(),
                    );
                    offered.clear();
                }
            }
            offered.extend(images.keys().cloned());
            if let Err(error) = self.send_offers(images, gone).await {
                tracing::debug!(%error, "the pulled images are not offered yet");
                due = due.min(Instant::now() + IMAGE_REPAIR_PERIOD);
            }
            sleep(IMAGE_OFFER_PAUSE).await;
            let _ = timeout_at(due, self.has_offers.notified()).await;
        }
    }

    pub(super) async fn offer_now(&self, name: &str) -> Result<(), Status> {
        let mut images = BTreeMap::new();
        self.add_all(&mut images).await;
        images.retain(|it, _| it == name);
        self.send_offers(images, Vec::new()).await
    }

    /// Tells whether every runtime has answered.
    async fn add_all(&self, images: &mut BTreeMap<String, PulledImage>) -> bool {
        let mut is_complete = true;
        for store in self.stores() {
            match store.pulled().await {
                Ok(all) => images.extend(all.into_iter().map(|it| (it.name.clone(), it))),
                Err(_) => is_complete = false,
            }
        }
        is_complete
    }

    async fn send_offers(
        &self,
        images: BTreeMap<String, PulledImage>,
        mut gone: Vec<String>,
    ) -> Result<(), Status> {
        let mut images = Vec::from_iter(images.into_values().map(|it| wire::ImageOffer {
            name: it.name,
            digest: it.digest,
            // Without its port, the node is only a witness.
            grants: if self.has_port { it.grants } else { Vec::new() },
            is_resolved: it.is_resolved,
        }));
        while !images.is_empty() || !gone.is_empty() {
            let offers = wire::ImageOffers {
                images: images.split_off(images.len().saturating_sub(IMAGE_OFFERS_COUNT)),
                gone: gone.split_off(gone.len().saturating_sub(IMAGE_OFFERS_COUNT)),
            };
            answer(Box::pin(server(&self.cluster)?.offer(offers))).await?;
        }
        Ok(())
    }
}

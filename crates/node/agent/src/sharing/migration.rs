//! Moves the images that release 0.3.0 loaded into an engine to the node's own store. Until then a prune
//! of the engine deletes them, so Events say when the move begins and how it ends.

use super::Sharing;
use crate::limits::{IMAGE_REPAIR_PERIOD, IMAGE_RETRY_MAX};
use pontoon_runtime::RuntimeError;
use pontoon_runtime::internal::LoadedImages;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::sleep;

impl Sharing {
    /// Tries until each store has its images. It never ends, like the agent's other tasks.
    pub(super) async fn migrate(self: Arc<Self>) {
        for store in self.stores() {
            let (mut pause, mut names) = (IMAGE_REPAIR_PERIOD, BTreeSet::new());
            while let Err(error) = self.migrate_store(store, &mut names).await {
                self.warn_of_migration(format!(
                    "images that an earlier release loaded are only in the engine, whose prune would delete them: {error}"
                ));
                sleep(pause).await;
                pause = (pause * 2).min(IMAGE_RETRY_MAX);
            }
        }
        std::future::pending::<()>().await;
    }

    /// `names` has the images that this attempt and earlier ones have found.
    async fn migrate_store(
        &self,
        store: &dyn LoadedImages,
        names: &mut BTreeSet<String>,
    ) -> Result<(), RuntimeError> {
        let reporter = &self.cluster.reporter;
        names.extend(store.unmigrated().await?.into_iter().map(|it| it.name));
        if !names.is_empty() {
            let message = "Copying loaded images out of the engine. Do not prune it before the Event ImagesCopied";
            reporter.node_warning("CopyingImages", message.to_owned());
        }
        store.migrate().await?;
        if names.is_empty() {
            return Ok(());
        }
        for image in store.loaded().await? {
            names.remove(&image.name);
        }
        if !names.is_empty() {
            self.warn_of_migration(format!(
                "these loaded images were removed before their copy; load those again that you need: {}",
                Vec::from_iter(names.iter().map(String::as_str)).join(", ")
            ));
        }
        let message = "No loaded image is only in the engine, so a prune deletes none";
        reporter.node_notice("ImagesCopied", message.to_owned());
        Ok(())
    }

    fn warn_of_migration(&self, message: String) {
        tracing::warn!("{message}");
        (self.cluster.reporter).node_warning("ImageCopyFailed", message);
    }
}

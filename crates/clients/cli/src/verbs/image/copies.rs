//! Lets nodes take a loaded archive from each other, so that it is uploaded once.

use super::PlaceArgs;
use crate::{console::Console, progress::Progress};
use pontoon_client::messages::{Image, PullProgress, images_order::Order};
use pontoon_diagnosis::fields;
use pontoon_operations::internal::Session;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Copies {
    /// By node: its architecture and version. An older agent would ask a registry for the image.
    kinds: BTreeMap<String, String>,
    /// By that kind: the images of the last upload.
    uploads: BTreeMap<String, Vec<Image>>,
}

impl Copies {
    pub(super) async fn among(session: &Session, nodes: &[String]) -> Self {
        let mut copies = Self::default();
        // Without the list, each node gets an upload.
        if nodes.len() > 1
            && let Ok(all) = session.all("nodes", "").await
        {
            for node in &all {
                let info = &node.value["status"]["nodeInfo"];
                let kind = format!("{} {}", info["architecture"], info["kubeletVersion"]);
                copies
                    .kinds
                    .insert(fields::name(&node.value).to_owned(), kind);
            }
        }
        copies
    }

    /// An image has a digest in the answer only if the cluster shares it.
    pub(super) fn uploaded(&mut self, node: &str, images: &[Image]) {
        if let Some(kind) = self.kinds.get(node)
            && !images.is_empty()
            && images.iter().all(|it| !it.digest.is_empty())
        {
            self.uploads.insert(kind.clone(), images.to_vec());
        }
    }

    /// `None` if the node needs an upload.
    pub(super) async fn copy(
        &self,
        session: &Session,
        console: &mut Console,
        place: &PlaceArgs,
        node: &str,
    ) -> Option<Vec<Image>> {
        let mut copied = Vec::new();
        for image in self.uploads.get(self.kinds.get(node)?)? {
            for name in &image.names {
                let progress = Progress::new(console, format!("copying to node {node}"));
                let heard = |told: PullProgress| {
                    progress.set(format!("copying to node {node}: {}", told.text))
                };
                let order = place.order(node, &Order::Pull(format!("{name}@{}", image.digest)));
                let answer = session
                    .client
                    .follow_images(order, futures::stream::empty(), heard)
                    .await;
                drop(progress);
                match answer {
                    Ok(images) if images.iter().any(|it| it.names.contains(name)) => {
                        copied.extend(images)
                    }
                    Ok(_) => return None,
                    Err(error) => {
                        console.note(&format!("node {node} needs its own upload: {error}"));
                        return None;
                    }
                }
            }
        }
        Some(copied)
    }
}

//! Answers agents and administrators: who has an image, and who may get it.

#[cfg(test)]
mod tests;

use crate::fleet::Fleet as _;
use crate::limits::{IMAGE_OFFERS, IMAGE_RECORDS, IMAGE_SOURCES, IMAGES_NAMED};
use crate::loaded::{self, LoadedName, Repairs};
use crate::nodes::Nodes;
use crate::pins;
use crate::pulled::PulledName;
use crate::records::{change, check, stored};
use k8s_openapi::api::core::v1::Node;
use pontoon_api::internal::conditions::{self, Conditions as _};
use pontoon_identity::Identity;
use pontoon_objects::VerbError;
use pontoon_objects::internal::image_name::normal;
use pontoon_objects::internal::{OwnStore, find_readable};
use pontoon_state::View;
use pontoon_state::records::Record as _;
use pontoon_wire::internal::node::v1 as wire;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use tonic::Status;

const AT_RISK: &str = "ImagesAtRisk";

/// The images of a cluster. A parameter `node` is the node that a caller's certificate names.
pub struct Images {
    /// Has the records.
    pub store: OwnStore,
    /// Reaches the nodes, as one caller.
    pub nodes: Arc<dyn Nodes>,
}

impl Images {
    /// Takes what a node says that it has pulled or removed.
    pub async fn offer(&self, node: &str, offers: wire::ImageOffers) -> Result<(), Status> {
        let wire::ImageOffers { images, gone } = offers;
        if images.len() + gone.len() > IMAGE_OFFERS {
            return Err(Status::invalid_argument("too many images"));
        }
        let used = OnceLock::<BTreeSet<String>>::new();
        for offer in images {
            check(&offer.name, Some(&offer.digest), &offer.grants)?;
            let is_used =
                |view: &View| used.get_or_init(|| view.images(node)).contains(&offer.name);
            let edit = |record: &mut PulledName, view: &View| {
                // Or else unused images would push each other out at every round of offers.
                if *record != PulledName::default()
                    || view.count(PulledName::RESOURCE, None) < IMAGE_RECORDS
                    || is_used(view)
                {
                    record.offer(view, node, &offer, || is_used(view));
                }
            };
            // Most offers are repeated ones, and need no word from the leader.
            let view = self.store.replica.view();
            let before: PulledName = stored(&view, &offer.name);
            let mut after = before.clone();
            edit(&mut after, &view);
            if after != before {
                self.change_pulled(&offer.name, edit).await?;
            }
        }
        for name in gone {
            self.change_pulled(&name, |record, _| record.withdraw(node))
                .await?;
        }
        Ok(())
    }

    /// The holders of a pulled image.
    pub async fn locate_pulled(
        &self,
        node: &str,
        query: wire::PulledImageQuery,
    ) -> Result<wire::ImageLocation, Status> {
        let now = self.store.world.now().as_second();
        check(&query.name, query.digest.as_ref(), &query.grants)?;
        if let (Some(digest), []) = (&query.digest, query.grants.as_slice()) {
            // A query without grants tells what the registry has just answered. That is rarely news.
            let record: PulledName = stored(&self.store.replica.view(), &query.name);
            if record.is_news(digest) {
                let edit = |record: &mut PulledName, view: &View| {
                    record.pulled(digest, || view.images(node).contains(&query.name));
                };
                self.change_pulled(&query.name, edit).await?;
            }
            return Ok(wire::ImageLocation::default());
        }
        let found = self.change_pulled(&query.name, |record, view| {
            let found = record.locate(view, node, &query, now);
            match found.holders.is_empty() && query.digest.is_none() {
                true => locate_under_tags(view, node, &query).unwrap_or(found),
                false => found,
            }
        });
        let mut found = found.await?;
        self.spread(&mut found.holders);
        // In an outage there is no registry to turn to.
        if query.digest.is_some() {
            found.holders.truncate(IMAGE_SOURCES);
        }
        Ok(found)
    }

    /// The holders of a loaded image.
    pub async fn locate_loaded(
        &self,
        node: &str,
        name: &str,
    ) -> Result<wire::ImageLocation, Status> {
        let view = self.store.replica.read().await.map_err(VerbError::from)?;
        let name = normal(name);
        let mut found = loaded::locate(&view, node, &name).unwrap_or_default();
        self.spread(&mut found.holders);
        found.holders.truncate(IMAGE_SOURCES);
        Ok(found)
    }

    /// Whether a holder may send an image to a peer. `identify` checks the certificate of that peer.
    pub async fn review(
        &self,
        holder: &str,
        review: wire::ImageReview,
        identify: &(dyn Fn(&[u8]) -> Option<Identity> + Sync),
    ) -> Result<(), Status> {
        let view = self.store.replica.read().await.map_err(VerbError::from)?;
        let peer = identify(&review.certificate).and_then(|it| it.node());
        let peer = peer.filter(|it| view.machine(it.as_str()).is_some());
        let peer = peer
            .ok_or_else(|| Status::permission_denied("the caller is not a node of the cluster"))?;
        let ticket = review.ticket.unwrap_or_default();
        let is_allowed = match review.is_loaded {
            true => stored::<LoadedName>(&view, &ticket.name).has(&ticket.digest),
            false => {
                stored::<PulledName>(&view, &ticket.name).honours(&ticket, peer.as_str(), holder)
            }
        };
        if !is_allowed {
            return Err(Status::permission_denied(
                "the caller may not have this image",
            ));
        }
        Ok(())
    }

    /// The pinned names on a node that no object names.
    pub async fn unused_pins(&self, node: &str) -> Result<Vec<String>, Status> {
        let view = self.store.replica.read().await.map_err(VerbError::from)?;
        for name in pins::gone(&view) {
            withdraw_loaded(self, node, &name).await?;
        }
        Ok(pins::unused_on(&view, node))
    }

    /// What a node must do so that each loaded image has two copies.
    pub async fn repairs(
        &self,
        node: &str,
        is_overdue: bool,
    ) -> Result<wire::ImageRepairs, Status> {
        let view = self.store.replica.view();
        let repairs = Repairs::of(&view);
        let mut only = repairs.only_on(node);
        let mut fetch = repairs.due_on(node, self.store.world.now().as_second());
        only.retain(|it| !pins::is_unused(&view, it));
        fetch.retain(|it| !pins::is_unused(&view, it));
        if only.is_empty() || is_overdue {
            self.report_risk(node, &only).await?;
        }
        Ok(wire::ImageRepairs {
            fetch,
            has_only_copy: !only.is_empty(),
            outdated: repairs.outdated_on(node),
        })
    }
}

/// An administrator has loaded an image on a node, so the name means this digest in the cluster.
///
/// # Errors
/// 400 for a malformed name or digest, and those of the store.
pub async fn share_loaded(
    images: &Images,
    node: &str,
    name: &str,
    digest: String,
) -> Result<(), VerbError> {
    check(name, Some(&digest), &[])?;
    let written = images.store.write(|draft| {
        let machine = draft.view.machine(node).unwrap_or_default();
        let inventory: loaded::Inventory = stored(draft.view, name);
        change(draft, name, |record: &mut LoadedName| {
            record.load(&inventory, machine.architecture, &digest)
        });
        Ok(())
    });
    Box::pin(written).await.map(|_| ())
}

/// An administrator removes a name from a node. No repair undoes that, also if the node is away.
///
/// # Errors
/// Those of the store.
pub async fn withdraw_loaded(images: &Images, node: &str, name: &str) -> Result<(), VerbError> {
    let name = normal(name);
    let written = images.store.write(|draft| {
        let inventory: loaded::Inventory = stored(draft.view, &name);
        change(draft, &name, |record: &mut LoadedName| {
            record.remove(&inventory, node)
        });
        Ok(())
    });
    Box::pin(written).await.map(|_| ())
}

impl Images {
    async fn change_pulled<T: Send>(
        &self,
        name: &str,
        edit: impl Fn(&mut PulledName, &View) -> T + Send + Sync,
    ) -> Result<T, VerbError> {
        let written = self.store.write(|draft| {
            let view = draft.view;
            Ok(change(draft, name, |record: &mut PulledName| {
                let result = edit(record, view);
                record.keep_secret(|| self.store.world.entropy().uuid().to_string());
                result
            }))
        });
        Ok(Box::pin(written).await?.result)
    }

    /// Lets nodes begin with different holders.
    fn spread(&self, holders: &mut [wire::ImageHolder]) {
        holders.rotate_left(self.store.world.entropy().u64() as usize % holders.len().max(1));
    }

    /// A node has the condition only after it was once true.
    async fn report_risk(&self, node: &str, names: &[String]) -> Result<(), VerbError> {
        let view: Arc<View> = self.store.replica.view();
        let stored: Option<Node> = find_readable(&view, "", node);
        let before = stored.condition(AT_RISK).filter(|it| it.status == "True");
        let (holds, reason, message) = match names {
            [] if before.is_none() => return Ok(()),
            [] => (
                false,
                "ImagesCopied",
                "its loaded images are on another node too".to_owned(),
            ),
            _ => (
                true,
                "OnlyCopy",
                format!(
                    "no other ready node has these loaded images: {}. Next: check that other nodes have disk space and reach its TCP port 10250",
                    names[..names.len().min(IMAGES_NAMED)].join(", ")
                ),
            ),
        };
        if before.and_then(|it| it.message.as_ref()) == Some(&message) {
            return Ok(());
        }
        let now = self.store.world.now();
        let condition = conditions::of_node(AT_RISK, holds, reason, &message, now);
        self.nodes.set_condition(node, condition).await
    }
}

/// The holders of an image that is asked for by digest, and was pulled by a tag.
fn locate_under_tags(
    view: &View,
    node: &str,
    query: &wire::PulledImageQuery,
) -> Option<wire::ImageLocation> {
    let prefix = format!("{}:", query.name.split_once('@')?.0);
    let after = PulledName::key(&prefix);
    view.list_after(PulledName::RESOURCE, None, Some(&after))
        .take_while(|it| it.key.name.starts_with(&prefix))
        .find_map(|it| PulledName::read(it)?.locate_under_tag(view, node, query, &it.key.name))
}

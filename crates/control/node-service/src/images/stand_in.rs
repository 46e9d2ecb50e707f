//! Loaded images that came from a registry by way of Docker. Unlike others, they give way to a pull.

use super::loaded::{LoadedName, copies};
use super::{change, stored, withdraw_loaded};
use crate::NodeService;
use pontoon_objects::VerbError;
use pontoon_objects::internal::prefetch::is_possible_on;
use pontoon_state::View;
use pontoon_wire::node::v1::{ImagesTunnel, images_tunnel::Order, tunnel_frame::Frame};
use std::collections::BTreeSet;

pub(super) fn is_marked(view: &View, name: &str) -> bool {
    stored::<LoadedName>(view, name).is_stand_in && !copies(view, name).is_empty()
}

pub(super) async fn mark(service: &NodeService, name: &str) -> Result<(), VerbError> {
    let written = service.inner.write(|draft| {
        change(draft, name, |record: &mut LoadedName| {
            record.is_stand_in = true;
        });
        Ok(())
    });
    Box::pin(written).await.map(|_| ())
}

/// Takes the name from all its holders. Pods keep the image under its pinned name.
pub(super) async fn retire(service: &NodeService, name: &str) -> Result<(), VerbError> {
    let view = service.inner.replica.view();
    let holders = BTreeSet::from_iter(copies(&view, name).into_iter().map(|it| it.0));
    // Its copy would later pass for a new load.
    if let Some(node) = holders.iter().find(|it| !is_possible_on(&view, it)) {
        return Err(kept(node, "it is not ready"));
    }
    drop(view);
    for node in &holders {
        let order = ImagesTunnel {
            runtime: String::new(),
            order: Some(Order::Remove(name.to_owned())),
        };
        let mut tunnel = Box::pin(service.images(node, order)).await?;
        loop {
            match tunnel.receive.recv().await.and_then(|it| it.frame) {
                Some(Frame::ExitCode(_)) => break,
                Some(Frame::Error(why) | Frame::Lost(why)) => return Err(kept(node, &why)),
                Some(_) => {}
                None => return Err(kept(node, "it gave no answer")),
            }
        }
        withdraw_loaded(service, node, name).await?;
    }
    Ok(())
}

fn kept(node: &str, why: &str) -> VerbError {
    let why = why.escape_debug();
    VerbError::Unavailable(format!("node {node} keeps the copy from Docker: {why}"))
}

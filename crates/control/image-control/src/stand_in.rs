//! Loaded images that came from a registry by way of Docker. Unlike others, they give way to a pull.

use crate::loaded::{LoadedName, copies};
use crate::nodes::NodeError;
use crate::records::{change, stored};
use crate::sharing::Images;
use crate::sharing::withdraw_loaded;
use pontoon_objects::VerbError;
use pontoon_objects::internal::prefetch::is_possible_on;
use pontoon_state::View;
use std::collections::BTreeSet;

pub(crate) fn is_marked(view: &View, name: &str) -> bool {
    stored::<LoadedName>(view, name).is_stand_in && !copies(view, name).is_empty()
}

pub(crate) async fn mark(images: &Images, name: &str) -> Result<(), VerbError> {
    let written = images.store.write(|draft| {
        change(draft, name, |record: &mut LoadedName| {
            record.is_stand_in = true;
        });
        Ok(())
    });
    Box::pin(written).await.map(|_| ())
}

/// Takes the name from all its holders. Pods keep the image under its pinned name.
pub(crate) async fn retire(images: &Images, name: &str) -> Result<(), VerbError> {
    let view = images.store.replica.view();
    let holders = BTreeSet::from_iter(copies(&view, name).into_iter().map(|it| it.0));
    // Its copy would later pass for a new load.
    if let Some(node) = holders.iter().find(|it| !is_possible_on(&view, it)) {
        return Err(kept(node, "it is not ready"));
    }
    drop(view);
    for node in &holders {
        match images.nodes.remove(node, name).await {
            Ok(()) => {}
            Err(NodeError::Unreachable(error)) => return Err(error),
            Err(why) => return Err(kept(node, &why.to_string())),
        }
        withdraw_loaded(images, node, name).await?;
    }
    Ok(())
}

fn kept(node: &str, why: &str) -> VerbError {
    let why = why.escape_debug();
    VerbError::Unavailable(format!("node {node} keeps the copy from Docker: {why}"))
}

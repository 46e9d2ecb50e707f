//! Warns of a replicated volume in a cluster that is too small for it to help.

use crate::unreadable::find_readable;
use crate::volumes::replication::{capable_nodes, requested};
use crate::{Operation, Review, Stop};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::api::storage::v1::StorageClass;
use pontoon_api::volume::{class_of_claim, local};
use pontoon_replication::internal::{CLASS, REPLICAS};
use pontoon_state::View;
use pontoon_state::records::{Member, Record as _, Wish};
use serde_json::Value;

pub(super) fn validate(review: &Review<'_>, _: Option<&Value>) -> Result<(), Stop> {
    let view = review.view;
    let is_requested = if review.writes_kind::<PersistentVolumeClaim>() {
        let claim = review.new_as::<PersistentVolumeClaim>()?;
        review.operation == Operation::Create
            && (claim.and_then(class_of_claim)).is_some_and(|it| is_replicated(view, it))
    } else if review.writes_kind::<PersistentVolume>() {
        let update = review.update_of::<PersistentVolume>()?;
        update.is_some_and(|[old, new]| requested(old).is_none() && requested(new).is_some())
    } else {
        false
    };
    if let Some(warning) = is_requested.then(|| shortage(view)).flatten() {
        review.warn(warning);
    }
    Ok(())
}

/// The built-in class exists only while the cluster has two nodes for it.
fn is_replicated(view: &View, class: &str) -> bool {
    let has_replicas = |it: StorageClass| {
        it.provisioner == local::DRIVER && it.parameters.is_some_and(|it| it.contains_key(REPLICAS))
    };
    find_readable(view, "", class).map_or(class == CLASS, has_replicas)
}

fn shortage(view: &View) -> Option<String> {
    let voters = Member::all(view).filter(|it| it.1.wish == Wish::Voter);
    match (capable_nodes(view).count(), voters.count()) {
        (nodes @ ..2, _) => Some(format!(
            "a replicated volume needs two nodes that can keep replicas, and this cluster has {nodes}"
        )),
        (_, servers @ ..3) => Some(format!(
            "a replicated volume needs three servers to fail over, and this cluster has {servers}. If a server's machine fails while it has a replica, the volume stops on all nodes until that machine is back"
        )),
        (2, _) => Some(
            "only two nodes can keep replicas. While one of two replicas has a resync, the volume cannot fail over. A third node closes that gap".to_owned(),
        ),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Origin, Request, Target, User};
    use pontoon_api::kinds;
    use pontoon_fixtures::{Edit as _, Store as _, node, pvc, raise_level};
    use pontoon_replication::internal::NODE_REPLICATES;
    use pontoon_state::{Replica as _, Solo, level};
    use pontoon_world::World;
    use serde_json::json;

    fn warnings(class: &str, nodes: usize, servers: usize) -> String {
        let store = Solo::new();
        for number in 0..nodes {
            let labels = json!({"metadata": {"labels": {NODE_REPLICATES: "true"}}});
            store.put(node(&format!("n{number}")).with(labels));
        }
        store.commit(raise_level(level::LEVEL));
        let (_, member) = Member::all(&store.view()).next().unwrap();
        for number in 2..=servers {
            store.put_record(&number.to_string(), &member);
        }
        let claim = pvc("shop/data").set("/spec/storageClassName", class);
        let request = Request::new(User::default(), Origin::Client, &World::real());
        let kind = kinds::by_plural("", "v1", "persistentvolumeclaims").unwrap();
        let (view, target) = (store.view(), Target::new(kind, "shop", "data"));
        let review = Review::new(&view, &request, Operation::Create, &target, None);
        let review = review.with_object(&claim, None, None);
        validate(&review, Some(&claim)).unwrap();
        review.into_warnings().concat()
    }

    #[test]
    fn a_replicated_pvc_is_warned_of_what_a_small_cluster_lacks() {
        assert!(warnings(CLASS, 1, 3).contains("needs two nodes"));
        assert!(warnings(CLASS, 3, 2).contains("needs three servers"));
        assert!(warnings(CLASS, 2, 3).contains("has a resync"));
        assert_eq!(warnings(CLASS, 3, 3), "");
        assert_eq!(warnings("another", 1, 1), "");
    }
}

//! The topic of address pools: for each pool, its addresses and the nodes that may announce them.
//! It does not say which nodes are alive. They find that out themselves.

use super::{Entries, Kind, Topic};
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use pontoon_api::Resource as _;
use pontoon_api::pool::{self, Announcers};
use pontoon_objects::internal::label;
use pontoon_objects::internal::trial::is_trial;
use pontoon_objects::pools;
use pontoon_state::{ChangeSet, Object, View};
use pontoon_types::internal::public_address::{ACTIVE_GATEWAY, OUTGOING_GATEWAY, PoolOffer};
use std::sync::Arc;

pub(crate) const KIND: Kind = Kind {
    name: pool::NAME,
    open: |_| Box::<Pools>::default(),
    concerns: |change, _| {
        let key = &change.object().key;
        let [before, after] =
            [&change.before, &change.after].map(|node| node.as_ref().map(|node| &node.meta.labels));
        pools::is_source(key) || (key.is::<Node>() && before != after)
    },
};

#[derive(Default)]
struct Pools {
    any: bool,
}

struct Told(Entries);

impl Topic for Pools {
    fn present(&mut self, view: &View) -> Entries {
        // The addresses are the original's.
        if is_trial(view) {
            return Entries::new();
        }
        let told = view.derived(&[ConfigMap::RESOURCE, Node::RESOURCE], |view, _| {
            Told(entries(view))
        });
        self.any = !told.0.is_empty();
        told.0.clone()
    }

    fn changed(&mut self, view: &View, sets: &[Arc<ChangeSet>]) -> Option<Entries> {
        let mut changes = sets.iter().flat_map(|set| &set.changes);
        let is_touched = self.any || changes.any(|it| pools::is_source(&it.object().key));
        is_touched.then(|| self.present(view))
    }
}

fn entries(view: &View) -> Entries {
    let is_gateway = |node: &Object| label(&node.meta, pool::GATEWAY) == Some("true");
    let entries = pools::of(view).into_iter().map(|(name, pool)| {
        let names = |fits: &dyn Fn(&Object) -> bool| -> Vec<String> {
            view.list(Node::RESOURCE, None)
                .filter(|node| fits(node) && label(&node.meta, pool::EXCLUDED).is_none())
                .filter(|node| pool.nodes.matches(|key| label(&node.meta, key)))
                .map(|node| node.key.name.to_string())
                .collect()
        };
        let any_labelled = view.list(Node::RESOURCE, None).any(|node| is_gateway(node));
        let follows_label = pool
            .nodes
            .requirements
            .iter()
            .any(|it| it.key == ACTIVE_GATEWAY);
        let outgoing = view
            .labelled(Node::RESOURCE, None, OUTGOING_GATEWAY, "true")
            .filter(|_| follows_label)
            .map(|node| node.key.name.to_string())
            .collect();
        let announcers = Announcers {
            nodes: names(&|_| true),
            gateways: any_labelled.then(|| names(&is_gateway)),
            ranges: pool.ranges,
        };
        let told = PoolOffer {
            announcers,
            outgoing,
        };
        (
            name,
            serde_json::to_vec(&told).expect("names and addresses can be written"),
        )
    });
    entries.collect()
}

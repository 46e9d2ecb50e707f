//! Nodes of another cluster that dial this server, and when their word stops it (ADR 28). Pure.
//!
//! An epoch proves that a newer cluster was made. It does not prove that this one was given up.

use crate::limits::{STRAY_MEMORY, STRAYS_COUNT};
use k8s_openapi::api::core::v1::Node;
use pontoon_state::View;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// The last sighting of each stray node, by its name.
#[derive(Debug, Default)]
pub(crate) struct Strays(BTreeMap<String, Sighting>);

/// One call of a stray node.
#[derive(Debug)]
pub(crate) struct Sighting {
    /// The newer epoch that it showed, verified. `None` for a node with another cluster CA.
    pub(crate) epoch: Option<String>,
    pub(crate) from: Option<IpAddr>,
    /// By the monotonic clock.
    pub(crate) at: Duration,
}

impl Strays {
    /// Says whether the node is new among the strays.
    pub(crate) fn note(&mut self, view: &View, node: &str, sighting: Sighting) -> bool {
        let is_own = view.of::<Node>().find("", node).is_some();
        let has_room = is_own || self.0.len() < STRAYS_COUNT || self.0.contains_key(node);
        has_room && self.0.insert(node.to_owned(), sighting).is_none()
    }

    /// Forgets the nodes that have stopped dialling.
    pub(crate) fn expire(&mut self, now: Duration) {
        self.0
            .retain(|_, it| now.saturating_sub(it.at) < STRAY_MEMORY);
    }

    /// The epoch for which more than half of the cluster's nodes have left, and at least two.
    ///
    /// A cluster whose only node has left runs no pod, so its servers need not stop.
    pub(crate) fn departure(&self, view: &View) -> Option<String> {
        let nodes = view.of::<Node>();
        let own = self.0.iter().filter(|it| nodes.find("", it.0).is_some());
        let mut epochs = own.filter_map(|it| it.1.epoch.as_ref());
        let epoch = epochs.next()?;
        let count = 1 + epochs.count();
        (count > 1 && 2 * count > nodes.count(None)).then(|| epoch.clone())
    }

    /// For `why`.
    pub(crate) fn fault(&self) -> Option<String> {
        let names = self
            .0
            .iter()
            .take(STRAYS_COUNT)
            .map(|(name, it)| match it.from {
                Some(from) => format!("node {name} at {from}"),
                None => format!("node {name}"),
            });
        let names = Vec::from_iter(names).join(", ");
        let replaced = match self.0.values().any(|it| it.epoch.is_some()) {
            true => {
                ". A former node of this cluster returns with its data if you remove `epoch` from its data directory and \
                 restart its agent. If the restored cluster replaces this one, stop this cluster's servers instead"
            }
            false => "",
        };
        (!names.is_empty()).then(|| {
            format!(
                "stray nodes dial it that belong to a restored copy or another cluster: {names}. To use such a machine here, \
                 restart it and join with an empty --data-dir{replaced}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_fixtures::Store as _;
    use pontoon_state::{Key, Replica as _, Solo};
    use serde_json::json;
    use std::sync::Arc;

    /// Each letter names a node. All of the cluster's are at 192.0.2.1.
    fn seen(nodes: &str, names: &str, epoch: Option<&str>, host: u8) -> (Strays, Arc<View>) {
        let (store, mut strays) = (Solo::new(), Strays::default());
        for name in nodes.chars().map(String::from) {
            let status = json!({"addresses": [{"type": "InternalIP", "address": "192.0.2.1"}]});
            store.put_at(Key::of::<Node>("", &name), json!({"status": status}));
        }
        for name in names.chars().map(String::from) {
            let sighting = Sighting {
                epoch: epoch.map(str::to_owned),
                from: Some(IpAddr::from([192, 0, 2, host])),
                at: Duration::ZERO,
            };
            strays.note(&store.view(), &name, sighting);
        }
        (strays, store.view())
    }

    #[test]
    fn only_most_of_the_clusters_own_nodes_count() {
        let (epoch, several) = (Some("e"), || Some("e".to_owned()));
        for (nodes, names, epoch, host, expected) in [
            ("", "x", epoch, 1, None),
            ("a", "xyz", epoch, 1, None),
            ("ab", "aaa", epoch, 1, None),
            ("abcd", "ab", epoch, 1, None),
            ("ab", "ab", None, 1, None),
            ("a", "a", epoch, 2, None),
            ("a", "a", epoch, 1, None),
            ("abc", "ab", epoch, 2, several()),
            ("abc", "qrstuvwxyzab", epoch, 1, several()),
        ] {
            let (mut strays, view) = seen(nodes, names, epoch, host);
            assert_eq!(strays.departure(&view), expected, "{names} of {nodes}");
            assert!(strays.fault().is_some());
            assert!(strays.0.len() <= STRAYS_COUNT + nodes.len());
            strays.expire(STRAY_MEMORY);
            assert_eq!((strays.departure(&view), strays.fault()), (None, None));
        }
    }
}

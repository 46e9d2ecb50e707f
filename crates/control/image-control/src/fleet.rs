//! What decisions about images need to know of the nodes. It is pure.

use k8s_openapi::api::core::v1::{Node, Pod};
use pontoon_administration::internal::last_join;
use pontoon_objects::internal::image_name::normal;
use pontoon_objects::internal::readable;
use pontoon_objects::summaries::NodeSummary;
use pontoon_state::View;
use std::collections::BTreeSet;

/// What decisions need to know of a node.
#[derive(Clone, Default)]
pub(crate) struct Machine {
    pub(crate) architecture: String,
    /// `None` while it is lost.
    pub(crate) address: Option<String>,
    /// The date of its last join or revocation.
    pub(crate) joined: Option<String>,
}

/// The nodes of a cluster.
pub(crate) trait Fleet {
    fn machine(&self, node: &str) -> Option<Machine>;

    /// The images that its pods name.
    fn images(&self, node: &str) -> BTreeSet<String>;

    /// Whether one of its pods has started a container with this digest.
    fn has_started(&self, node: &str, digest: &str) -> bool;
}

impl Fleet for View {
    fn machine(&self, node: &str) -> Option<Machine> {
        let stored = self.of::<Node>().find("", node)?;
        let summary = readable(stored.summary::<NodeSummary>())?;
        Some(Machine {
            architecture: stored.meta().labels.get("kubernetes.io/arch")?.to_string(),
            address: summary
                .address
                .filter(|_| !summary.is_unknown)
                .map(|it| it.to_string()),
            joined: last_join(self, node),
        })
    }

    fn images(&self, node: &str) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for spec in self
            .of::<Pod>()
            .on_node(node)
            .filter_map(|it| readable(it.content())?.spec)
        {
            let containers = spec
                .containers
                .into_iter()
                .chain(spec.init_containers.unwrap_or_default());
            let mounted = spec
                .volumes
                .into_iter()
                .flatten()
                .filter_map(|it| it.image?.reference);
            names.extend(
                containers
                    .filter_map(|it| it.image)
                    .chain(mounted)
                    .map(|it| normal(&it)),
            );
        }
        names
    }

    fn has_started(&self, node: &str, digest: &str) -> bool {
        self.of::<Pod>()
            .on_node(node)
            .filter_map(|it| readable(it.content())?.status)
            .flat_map(|it| [it.container_statuses, it.init_container_statuses])
            .flat_map(Option::unwrap_or_default)
            .any(|it| it.image_id.ends_with(digest))
    }
}

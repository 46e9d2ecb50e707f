//! What the claims of a pod ask of its node. The caller reads claims, volumes and classes, and
//! gives the result to [`Queue::set_pod_with`](crate::Queue::set_pod_with).

use crate::selector::NodeTerm;
use k8s_openapi::api::core::v1::NodeSelectorTerm;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The nodes that can use a volume. The default is every node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Reach(Option<Arc<[NodeTerm]>>);

/// One way to serve a claim.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Offer {
    /// The name of a free volume, which serves only one claim. `None` for any other way.
    pub free_volume: Option<Arc<str>>,
    /// Where it works.
    pub reach: Reach,
}

/// The ways to serve one claim.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Need {
    /// The best comes first. Without any, no node takes the pod.
    pub offers: Vec<Offer>,
    /// What is said of a node that reaches none of them.
    pub refusal: String,
}

/// The needs of all claims of a pod.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Needs(pub Vec<Need>);

impl Reach {
    /// The nodes that match one of these terms.
    #[must_use]
    pub fn of(terms: &[NodeSelectorTerm]) -> Self {
        Self(Some(terms.iter().map(NodeTerm::new).collect()))
    }

    /// Whether the node with this name and these labels is one of them.
    #[must_use]
    pub fn has(&self, node: &str, labels: &BTreeMap<String, String>) -> bool {
        self.0
            .as_ref()
            .is_none_or(|terms| terms.iter().any(|term| term.matches(node, labels)))
    }
}

impl Needs {
    /// The offer that each claim takes on a node.
    ///
    /// # Errors
    /// The refusal of the first claim that gets none.
    pub fn assign(
        &self,
        node: &str,
        labels: &BTreeMap<String, String>,
    ) -> Result<Vec<&Offer>, &str> {
        let mut taken: Vec<&Offer> = Vec::new();
        for need in &self.0 {
            let offer = need.offers.iter().find(|offer| {
                offer.reach.has(node, labels)
                    && !(offer.free_volume.is_some() && taken.contains(offer))
            });
            taken.push(offer.ok_or(need.refusal.as_str())?);
        }
        Ok(taken)
    }
}

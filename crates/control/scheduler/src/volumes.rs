//! What the claims of a pod ask of its node. The caller reads claims, volumes and classes, and
//! gives the result to [`Queue::set_pod_with`](crate::Queue::set_pod_with).

use crate::selector::NodeTerm;
use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm, TopologySelectorTerm};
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

impl Offer {
    /// One that takes no free volume.
    #[doc(hidden)]
    pub const fn at(reach: Reach) -> Self {
        let free_volume = None;
        Self { free_volume, reach }
    }
}

impl Need {
    /// The nodes that match one of these terms. `refusal` is what the others are told.
    #[doc(hidden)]
    pub fn of(terms: &[NodeSelectorTerm], refusal: &str) -> Self {
        Self {
            offers: vec![Offer::at(Reach::of(terms))],
            refusal: refusal.to_owned(),
        }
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

/// The requirement that a key has one of these values.
#[doc(hidden)]
pub fn among(key: &str, values: Vec<String>) -> NodeSelectorRequirement {
    NodeSelectorRequirement {
        key: key.to_owned(),
        operator: "In".to_owned(),
        values: Some(values),
    }
}

/// The term that only this node matches.
#[doc(hidden)]
pub fn only_node(node: &str) -> NodeSelectorTerm {
    NodeSelectorTerm {
        match_expressions: None,
        match_fields: Some(vec![among("metadata.name", vec![node.to_owned()])]),
    }
}

/// The nodes of one of a class's `allowedTopologies` that also meet the `further` requirements.
#[doc(hidden)]
pub fn within(term: TopologySelectorTerm, further: &[NodeSelectorRequirement]) -> NodeSelectorTerm {
    let labels = term.match_label_expressions.into_iter().flatten();
    let labels = labels.map(|label| among(&label.key, label.values));
    NodeSelectorTerm {
        match_expressions: Some(labels.chain(further.iter().cloned()).collect()),
        match_fields: None,
    }
}

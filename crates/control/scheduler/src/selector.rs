//! Selectors over labels, compiled once per shape of pod.

use k8s_openapi::api::core::v1::{NodeSelectorRequirement, NodeSelectorTerm};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use pontoon_types::selector::{Operator, Requirement};
use std::collections::BTreeMap;

/// Labels as objects carry them.
pub type Labels = BTreeMap<String, String>;

/// The one field that `matchFields` knows.
const NAME_FIELD: &str = "metadata.name";

/// An operator or value that cannot be read matches nothing, as in Kubernetes.
fn compile(key: &str, operator: &str, values: Option<&Vec<String>>) -> Requirement {
    const NEVER: Operator = Operator::In(Vec::new());
    let values = values.cloned().unwrap_or_default();
    let number = || match values.as_slice() {
        [one] => one.parse::<i64>().ok(),
        _ => None,
    };
    let operator = match operator {
        "In" => Operator::In(values),
        "NotIn" => Operator::NotIn(values),
        "Exists" => Operator::Exists,
        "DoesNotExist" => Operator::DoesNotExist,
        "Gt" => number().map_or(NEVER, Operator::GreaterThan),
        "Lt" => number().map_or(NEVER, Operator::LessThan),
        _ => NEVER,
    };
    let key = key.to_owned();
    Requirement { key, operator }
}

/// `key` has another value than `value`, or none.
pub fn differs(key: &str, value: &str) -> Requirement {
    Requirement {
        key: key.to_owned(),
        operator: Operator::NotIn(vec![value.to_owned()]),
    }
}

fn all_hold(requirements: &[Requirement], labels: &Labels) -> bool {
    let mut all = requirements.iter();
    all.all(|one| one.matches(labels.get(&one.key).map(String::as_str)))
}

/// A label selector: every requirement holds.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Selector(Vec<Requirement>);

impl Selector {
    /// Compiles a selector. One without requirements matches everything; an absent one nothing.
    pub fn new(selector: Option<&LabelSelector>) -> Option<Self> {
        let selector = selector?;
        let mut requirements = Vec::new();
        for (key, value) in selector.match_labels.iter().flatten() {
            requirements.push(Requirement::equals(key, value));
        }
        for one in selector.match_expressions.iter().flatten() {
            requirements.push(compile(&one.key, &one.operator, one.values.as_ref()));
        }
        Some(Self(requirements))
    }

    /// Asks for all of `labels`.
    pub fn all_of(labels: &Labels) -> Self {
        Self(
            labels
                .iter()
                .map(|(key, value)| Requirement::equals(key, value))
                .collect(),
        )
    }

    /// Asks for one more thing.
    pub fn and(&mut self, requirement: Requirement) {
        self.0.push(requirement);
    }

    /// Whether it asks for nothing, and so matches everything.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether all requirements hold for `labels`.
    pub fn matches(&self, labels: &Labels) -> bool {
        all_hold(&self.0, labels)
    }
}

/// A term of node affinity: every requirement on labels and on fields holds.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct NodeTerm {
    labels: Vec<Requirement>,
    fields: Vec<Requirement>,
}

impl NodeTerm {
    /// Compiles a term.
    pub fn new(term: &NodeSelectorTerm) -> Self {
        let compile_all = |list: &Option<Vec<NodeSelectorRequirement>>| {
            let list = list.iter().flatten();
            list.map(|one| compile(&one.key, &one.operator, one.values.as_ref()))
                .collect()
        };
        Self {
            labels: compile_all(&term.match_expressions),
            fields: compile_all(&term.match_fields),
        }
    }

    /// The one node that the term allows by name, if it names one.
    pub fn only_node(&self) -> Option<&str> {
        self.fields.iter().find_map(|field| match &field.operator {
            Operator::In(names) if field.key == NAME_FIELD && names.len() == 1 => {
                Some(names[0].as_str())
            }
            _ => None,
        })
    }

    /// Whether the node of this name and these labels satisfies the term. An empty term matches no
    /// node.
    pub fn matches(&self, name: &str, labels: &Labels) -> bool {
        if self.labels.is_empty() && self.fields.is_empty() {
            return false;
        }
        all_hold(&self.labels, labels)
            && self
                .fields
                .iter()
                .all(|one| one.key == NAME_FIELD && one.matches(Some(name)))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use serde_json::json;

    fn labels() -> Labels {
        [("zone", "a"), ("cores", "8"), ("odd", "x")]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into()
    }

    fn term(value: serde_json::Value) -> bool {
        let term: NodeSelectorTerm = serde_json::from_value(value).unwrap();
        NodeTerm::new(&term).matches("n1", &labels())
    }

    fn label(key: &str, operator: &str, values: &[&str]) -> bool {
        term(json!({"matchExpressions": [{"key": key, "operator": operator, "values": values}]}))
    }

    #[test]
    fn every_operator_of_node_affinity_means_what_kubernetes_says() {
        assert!(label("zone", "In", &["b", "a"]));
        assert!(!label("zone", "In", &["b"]));
        assert!(!label("none", "In", &["b"]));
        assert!(label("zone", "NotIn", &["b"]));
        assert!(
            label("none", "NotIn", &["b"]),
            "an absent label is not among the values"
        );
        assert!(!label("zone", "NotIn", &["a"]));
        assert!(label("zone", "Exists", &[]) && !label("none", "Exists", &[]));
        assert!(label("none", "DoesNotExist", &[]) && !label("zone", "DoesNotExist", &[]));
        assert!(label("cores", "Gt", &["7"]) && !label("cores", "Gt", &["8"]));
        assert!(label("cores", "Lt", &["9"]) && !label("cores", "Lt", &["8"]));
        assert!(
            !label("odd", "Gt", &["1"]) && !label("none", "Lt", &["1"]),
            "what is no number compares with none"
        );
        assert!(!label("cores", "Gt", &["1", "2"]) && !label("cores", "Above", &["1"]));
    }

    #[test]
    fn fields_match_by_name_and_an_empty_term_matches_nothing() {
        let field = |key: &str, name: &str| {
            term(json!({"matchFields": [{"key": key, "operator": "In", "values": [name]}]}))
        };
        assert!(
            field("metadata.name", "n1")
                && !field("metadata.name", "n2")
                && !field("metadata.uid", "n1")
        );
        assert!(!term(json!({})));
    }

    #[test]
    fn an_empty_label_selector_matches_everything_and_an_absent_one_nothing() {
        let empty = Selector::new(Some(&LabelSelector::default())).unwrap();
        assert!(empty.matches(&labels()) && empty.matches(&Labels::new()));
        assert_eq!(Selector::new(None), None);
    }
}

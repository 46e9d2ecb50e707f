//! NodeMetrics and PodMetrics of `metrics.k8s.io`. They are made for each answer, and never stored.

use crate::kind::{Admitted, Column, Descriptor, Kind, Part, Refusal, Scope, Verb};
use crate::quantity::Quantity;
use crate::schema::Definitions;
use jiff::Timestamp;
use serde_json::{Value, json};

/// The group of both kinds.
pub const GROUP: &str = "metrics.k8s.io";

/// The usage of the objects of the core group that have the same plural.
#[derive(Debug)]
pub struct Metrics(Descriptor);

/// NodeMetrics.
pub static NODES: Metrics = Metrics::new("NodeMetrics", "nodes", Scope::Cluster);
/// PodMetrics.
pub static PODS: Metrics = Metrics::new("PodMetrics", "pods", Scope::Namespaced);

const COLUMNS: &[Column] = &[
    Column::NAME,
    Column::text("cpu", "The cores in use."),
    Column::text("memory", "The working set."),
    Column::text("Window", "The time over which cpu is an average."),
];

impl Metrics {
    const fn new(kind: &'static str, plural: &'static str, scope: Scope) -> Self {
        Self(Descriptor {
            group: GROUP,
            version: "v1beta1",
            kind,
            plural,
            singular: "",
            short_names: &[],
            categories: &[],
            scope,
            verbs: &[Verb::Get, Verb::List],
            subresources: &[],
            columns: COLUMNS,
        })
    }

    fn refusal(&self) -> Refusal {
        Refusal::Malformed(format!(
            "{} are measured, and cannot be written",
            self.0.kind
        ))
    }
}

/// What a node, or all containers of a pod, use of a resource.
#[must_use]
pub fn total(metrics: &Value, resource: &str) -> Quantity {
    let parts = metrics["containers"]
        .as_array()
        .into_iter()
        .flatten()
        .chain([metrics]);
    parts
        .filter_map(|part| part["usage"][resource].as_str()?.parse::<Quantity>().ok())
        .reduce(|sum, part| sum.plus(&part))
        .unwrap_or(Quantity::ZERO)
}

impl Kind for Metrics {
    fn descriptor(&self) -> &Descriptor {
        &self.0
    }

    fn unknown_fields(&self, _: &Value) -> Result<Vec<String>, Refusal> {
        Err(self.refusal())
    }

    fn create(&self, _: Value) -> Result<Admitted, Refusal> {
        Err(self.refusal())
    }

    fn update(&self, _: Value, _: &Value, _: Part) -> Result<Admitted, Refusal> {
        Err(self.refusal())
    }

    fn fields(&self, _: &Value) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    fn field_names(&self) -> &'static [&'static str] {
        &[]
    }

    fn cells(&self, object: &Value, _: Timestamp) -> Vec<Value> {
        let [cpu, memory] = ["cpu", "memory"].map(|name| total(object, name).to_string().into());
        vec![
            object["metadata"]["name"].clone(),
            cpu,
            memory,
            object["window"].clone(),
        ]
    }

    fn define(&self, definitions: &mut Definitions) -> String {
        let text = json!({"type": "string"});
        let usage = json!({"type": "object", "additionalProperties": text});
        let container = json!({"type": "object", "properties": {"name": text, "usage": usage}});
        let (field, measured) = match self.0.scope {
            Scope::Cluster => ("usage", usage),
            Scope::Namespaced => ("containers", json!({"type": "array", "items": container})),
        };
        let schema = json!({
            "type": "object", "description": "The use of cpu and memory at the last measurement.",
            "properties": {
                "apiVersion": text, "kind": text, "metadata": {"type": "object"},
                "timestamp": text, "window": text, field: measured,
            },
        });
        let name = format!("io.k8s.metrics.pkg.apis.metrics.v1beta1.{}", self.0.kind);
        definitions.custom(&self.0, name, schema)
    }
}

//! The store as plain JSON, so that the judge shares no type and no rule with the product.

use crate::storage::text;
use pontoon_state::View;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Objects, or the contents of records, by `NAMESPACE/NAME` or by name.
pub type Table = BTreeMap<String, Value>;

#[derive(Debug, Default)]
pub struct Facts {
    pub view: Arc<View>,
    pub nodes: Table,
    pub pods: Table,
    pub claims: Table,
    pub volumes: Table,
    pub operations: Table,
    pub jobs: Table,
}

fn table(view: &View, resource: &str) -> Table {
    let objects = view.list(resource, None).map(|it| {
        let mut object: Value = serde_json::from_slice(&it.json).expect("the store holds JSON");
        let record = object.get_mut("record").map(Value::take);
        let path = format!("{}/{}", it.key.namespace, it.key.name);
        (
            path.trim_start_matches('/').to_owned(),
            record.unwrap_or(object),
        )
    });
    objects.collect()
}

pub fn is_deleted(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

pub fn uid(object: &Value) -> &str {
    text(&object["metadata"]["uid"])
}

pub fn namespace_of(path: &str) -> &str {
    path.split('/').next().unwrap_or_default()
}

pub fn node_of(volume: &Value) -> &str {
    text(&volume["metadata"]["labels"]["pontoon/node"])
}

/// Null if it has none of this type.
pub fn condition<'a>(object: &'a Value, kind: &str) -> &'a Value {
    let mut all = object["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten();
    all.find(|it| it["type"] == kind).unwrap_or(&Value::Null)
}

/// Each as `NAMESPACE/NAME`.
pub fn claims_of(pod: &Value) -> Vec<String> {
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    let names = volumes.filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str());
    names
        .map(|it| format!("{}/{it}", text(&pod["metadata"]["namespace"])))
        .collect()
}

impl Facts {
    pub fn of(view: Arc<View>) -> Self {
        Self {
            nodes: table(&view, "nodes"),
            pods: table(&view, "pods"),
            claims: table(&view, "persistentvolumeclaims"),
            volumes: table(&view, "persistentvolumes"),
            operations: table(&view, "backuprestores.pontoon"),
            jobs: table(&view, "backupjobs.pontoon"),
            view,
        }
    }

    pub fn has_target(&self) -> bool {
        self.view.count("backuptargets.pontoon", None) > 0
    }

    pub fn has(&self, resource: &str, namespace: &str, name: &str) -> bool {
        self.view.find(resource, namespace, name).is_some()
    }

    /// The volume of a PVC that is bound.
    pub fn bound(&self, claim: &str) -> Option<&str> {
        let claim = self
            .claims
            .get(claim)
            .filter(|it| it["status"]["phase"] == "Bound")?;
        claim["spec"]["volumeName"].as_str()
    }

    pub fn is_cordoned(&self, node: &str) -> bool {
        self.nodes
            .get(node)
            .is_some_and(|it| it["spec"]["unschedulable"] == true)
    }
}

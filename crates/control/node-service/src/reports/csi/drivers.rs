//! The drivers of a node in its CSINode and in its labels, and the volumes that it uses.

use crate::reports::Reporter;
use k8s_openapi::api::core::v1::Node;
use pontoon_api::validation::format;
use pontoon_api::{Resource as _, kinds};
use pontoon_csi::notes::{Pairs, Registration};
use pontoon_objects::access::nodes::labels;
use pontoon_objects::internal::core_target;
use pontoon_objects::internal::members::put;
use pontoon_objects::{Draft, Stop, Target, VerbError};
use pontoon_state::View;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The annotation of a Node in which older attachers look for its ids.
const NODE_IDS: &str = "csi.volume.kubernetes.io/nodeid";

impl Reporter {
    /// Stores a report. Gives the reason for each driver that is left out.
    pub(super) async fn write_drivers(
        &self,
        name: &str,
        drivers: &[Registration],
        in_use: &BTreeSet<String>,
    ) -> Result<Pairs, VerbError> {
        let target = core_target(Node::RESOURCE, "", name);
        let written = self.write(|draft| {
            let current = draft.current(&target)?;
            let mut node = current.value.clone();
            let (mut entries, mut ids, mut refusals) = (Vec::new(), Pairs::new(), Pairs::new());
            for driver in drivers {
                if let Some(why) = objection(draft.view, driver, name, &node) {
                    refusals.insert(driver.name.clone(), why);
                } else if ids
                    .insert(driver.name.clone(), driver.node_id.clone())
                    .is_none()
                {
                    entries.push(entry(driver));
                    for (label, value) in &driver.topology {
                        node["metadata"]["labels"][label] = json!(value);
                    }
                }
            }
            let mut annotations = node["metadata"]["annotations"].take();
            let ids = (!ids.is_empty()).then(|| json!(ids).to_string());
            put(&mut annotations, NODE_IDS, json!(ids));
            put(&mut node["metadata"], "annotations", annotations);
            put(&mut node["status"], "volumesInUse", json!(in_use));
            write_entries(draft, name, &current.object.meta.uid, &entries)?;
            draft.amend(&target, &current, node)?;
            Ok(refusals)
        });
        Ok(written.await?.result)
    }
}

fn csi_node(name: &str) -> Target {
    let kind = kinds::by_kind("storage.k8s.io/v1", "CSINode");
    Target::new(kind.expect("CSINode is built in"), "", name)
}

fn listing(name: &str, entries: &[Value]) -> Value {
    json!({"apiVersion": "storage.k8s.io/v1", "kind": "CSINode", "metadata": {"name": name}, "spec": {"drivers": entries}})
}

/// A node gets its CSINode with its first driver.
fn write_entries(
    draft: &mut Draft<'_>,
    name: &str,
    uid: &str,
    entries: &[Value],
) -> Result<(), Stop> {
    let target = csi_node(name);
    let current = draft.current(&target).ok();
    let mut object = current
        .as_ref()
        .map_or_else(|| listing(name, entries), |it| it.value.clone());
    object["spec"]["drivers"] = json!(entries);
    object["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "v1", "kind": "Node", "name": name, "uid": uid}]);
    if let Some(current) = current {
        draft.amend(&target, &current, object)?;
    } else if !entries.is_empty() {
        draft.create(&target, object)?;
    }
    Ok(())
}

fn entry(driver: &Registration) -> Value {
    let mut entry = json!({"name": driver.name, "nodeID": driver.node_id});
    put(
        &mut entry,
        "topologyKeys",
        json!(Vec::from_iter(driver.topology.keys())),
    );
    if let Some(count) = driver.max_volumes {
        entry["allocatable"] = json!({"count": count});
    }
    entry
}

fn objection(view: &View, driver: &Registration, name: &str, node: &Value) -> Option<String> {
    let target = csi_node(name);
    if let Err(refusal) = target.kind.create(listing(name, &[entry(driver)])) {
        return Some(target.refused(refusal).to_string());
    }
    driver.topology.iter().find_map(|(label, value)| {
        let is_reserved = !labels::may_set(view, name, label, &json!(value));
        let why = match node["metadata"]["labels"][label].as_str() {
            Some(present) if present == value => return None,
            Some(present) => format!("the node has this label with the value {present:?}"),
            None if is_reserved => "only an administrator may set this label".to_owned(),
            None => format::label_value(value).pop()?,
        };
        Some(format!("topology {label}={value}: {why}"))
    })
}

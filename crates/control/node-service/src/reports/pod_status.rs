//! The status of a pod after a report of its node. A status has several writers, and the node changes
//! only what is its own.

use super::trust::restrict_addresses;
use crate::limits::PLAIN_STATUS_BYTES;
use k8s_openapi::api::core::v1::{PodCondition, PodStatus};
use pontoon_api::kind::Refusal;
use pontoon_api::schema::{Scalar, Schema, Zero};
use pontoon_api::{decode, kinds, quantity::Quantity};
use pontoon_state::{RawJson, View};
use pontoon_types::internal::conditions;
use std::sync::LazyLock;

const LASTING: [&str; 5] = [
    "PodReadyToStartContainers",
    "Initialized",
    "Ready",
    "ContainersReady",
    "PodScheduled",
];

/// They go when a report does not have them.
const PASSING: [&str; 3] = [
    "PodResizePending",
    "PodResizeInProgress",
    "AllContainersRestarting",
];

static SCHEMA: LazyLock<Schema> = LazyLock::new(|| Schema::by_name("Pod").member("status").clone());

/// In the stored form.
pub(crate) fn reported(
    view: &View,
    node: &str,
    stored: Option<RawJson<'_>>,
    sent: &[u8],
) -> Result<Vec<u8>, Refusal> {
    let stored = read(stored.map_or(b"{}", RawJson::as_bytes))?;
    let mut status = read(sent)?;
    restrict_addresses(view, node, &mut status, &stored);
    status
        .nominated_node_name
        .clone_from(&stored.nominated_node_name);
    status
        .resource_claim_statuses
        .clone_from(&stored.resource_claim_statuses);
    status
        .extended_resource_claim_status
        .clone_from(&stored.extended_resource_claim_status);
    status.start_time = status.start_time.or_else(|| stored.start_time.clone());
    let conditions = merged(&stored, status.conditions.unwrap_or_default());
    status.conditions = Some(conditions).filter(|it| !it.is_empty());
    let status = kinds::reported_pod_status(status, stored, node)?;
    let mut json = Vec::with_capacity(sent.len() + 256);
    serde_json::to_writer(&mut json, &status).map_err(malformed)?;
    let mut whole = Vec::with_capacity(json.len() + 256);
    write_with_unset(&SCHEMA, RawJson::new(&json), &mut whole);
    Ok(whole)
}

/// Copies JSON, and adds the fields that Kubernetes writes even when they are not set. Members are
/// in the order of their names, before and after.
fn write_with_unset(schema: &Schema, json: RawJson<'_>, out: &mut Vec<u8>) {
    let separate = |out: &mut Vec<u8>| {
        if !matches!(out.last(), Some(b'[' | b'{')) {
            out.push(b',');
        }
    };
    let add = |out: &mut Vec<u8>, (name, json): (&str, &str)| {
        separate(out);
        for part in ["\"", name, "\":", json] {
            out.extend_from_slice(part.as_bytes());
        }
    };
    match schema {
        Schema::List(list) => {
            out.push(b'[');
            for item in json.items() {
                separate(out);
                write_with_unset(&list.items, item, out);
            }
            out.push(b']');
        }
        Schema::Object(object) if object.others().is_none() => {
            let mut unset = object.unset_fields().peekable();
            out.push(b'{');
            for (name, value) in json.members() {
                let name = name.decode::<&str>().unwrap_or_default();
                while let Some(field) = unset.next_if(|it| it.0 <= name) {
                    if field.0 != name {
                        add(out, field);
                    }
                }
                add(out, (name, ""));
                write_with_unset(schema.member(name), value, out);
            }
            unset.for_each(|field| add(out, field));
            out.push(b'}');
        }
        _ => out.extend_from_slice(json.as_bytes()),
    }
}

fn malformed(error: serde_json::Error) -> Refusal {
    Refusal::Malformed(format!("a status cannot be read: {error}"))
}

/// Most statuses come in the stored form, and need not be a JSON value first.
fn read(json: &[u8]) -> Result<PodStatus, Refusal> {
    if json.len() <= PLAIN_STATUS_BYTES
        && let Ok(status) = decode::stored(json)
        && is_canonical(&SCHEMA, RawJson::new(json))
    {
        return Ok(status);
    }
    kinds::read_pod_status(serde_json::from_slice(json).map_err(malformed)?)
}

/// Whether it has no zero value that Kubernetes leaves out, and no quantity in another spelling.
fn is_canonical(schema: &Schema, json: RawJson<'_>) -> bool {
    match schema {
        Schema::Scalar(Scalar::Quantity) => json.decode::<&str>().is_ok_and(|text| {
            (text.parse::<Quantity>()).is_ok_and(|amount| amount.to_string() == text)
        }),
        Schema::List(list) => json.items().all(|item| is_canonical(&list.items, item)),
        Schema::Object(object) => json.members().all(|(name, value)| {
            let name = name.decode::<&str>().unwrap_or_default();
            let is_zero = matches!(value.as_bytes(), b"\"\"" | b"0" | b"false" | b"[]" | b"{}");
            match (object.field(name), object.others()) {
                (Some(field), _) if is_zero && field.zero == Zero::Omitted => false,
                (Some(field), _) => is_canonical(&field.schema, value),
                (None, others) => others.is_some_and(|it| is_canonical(it, value)),
            }
        }),
        _ => true,
    }
}

/// A report also has the conditions of others, which may be outdated.
fn merged(stored: &PodStatus, sent: Vec<PodCondition>) -> Vec<PodCondition> {
    let is_in = |list: &[&str], it: &PodCondition| list.contains(&it.type_.as_str());
    let mut all = stored.conditions.clone().unwrap_or_default();
    all.retain(|it| !is_in(&PASSING, it));
    let own = sent.into_iter().filter(|it| {
        is_in(&LASTING, it)
            || is_in(&PASSING, it)
            || it.type_ == "DisruptionTarget"
                && it.reason.as_deref() == Some("TerminationByKubelet")
    });
    own.for_each(|condition| conditions::replace(&mut all, condition));
    all
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn a_status_is_stored_in_one_form_however_it_is_spelled() {
        let status = |cpu: Value| {
            let container = json!({"name": "c", "image": "i", "imageID": "", "ready": false, "restartCount": 0, "allocatedResources": {"cpu": cpu}});
            json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}], "containerStatuses": [container]})
        };
        let plain = status(json!("500m")).to_string();
        assert!(is_canonical(&SCHEMA, RawJson::new(plain.as_bytes())));
        let mut others = vec![status(json!("0.5")), status(json!(0.5))];
        for (member, value) in [
            ("message", json!("")),
            ("podIPs", json!([])),
            ("reason", Value::Null),
            ("unknown", json!(1)),
            ("nominatedNodeName", json!("other")),
        ] {
            others.push_mut(status(json!("500m")))[member] = value;
        }
        let stored = |sent: &str| reported(&View::default(), "n", None, sent.as_bytes());
        let pod = |status| json!({"metadata": {"namespace": "n", "name": "p"}, "spec": {"nodeName": "n"}, "status": status});
        let (kind, old) = (kinds::by_kind("v1", "Pod").unwrap(), pod(json!({})));
        let written = kind.update(pod(status(json!("500m"))), &old, pontoon_api::Part::Status);
        let whole = written.unwrap().object["status"].to_string();
        assert!(whole.contains(r#""lastProbeTime":null"#) && whole.contains(r#""lastState":{}"#));
        assert!(is_canonical(&SCHEMA, RawJson::new(whole.as_bytes())));
        for sent in others
            .iter()
            .map(Value::to_string)
            .chain([plain, whole.clone()])
        {
            assert_eq!(stored(&sent).unwrap(), whole.as_bytes(), "{sent}");
        }
        for wrong in ["[]", "{", &status(json!("much")).to_string()] {
            assert!(stored(wrong).is_err(), "{wrong}");
        }
    }
}

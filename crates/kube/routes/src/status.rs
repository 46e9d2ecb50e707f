//! From a report to the status of its object. What other controllers have written stays.

use crate::limits::{ANCESTORS, PARENTS};
use crate::object::Kind;
use crate::{CONTROLLER, Report};
use pontoon_types::internal::conditions::keep_transition_time;
use serde::Deserialize;
use serde_json::{Value, json};

/// The status of an Ingress has no conditions. This annotation holds its addresses and problems.
const NOTE: &str = "pontoon/ingress-status";

/// The types of conditions that Pontoon writes.
const OWN_CONDITIONS: [&str; 5] = [
    "Accepted",
    "Programmed",
    "ResolvedRefs",
    "Conflicted",
    "PartiallyInvalid",
];

/// The parts of an object that the controller writes. It is read from the object's JSON.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct Stated {
    metadata: Annotated,
    status: Value,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct Annotated {
    annotations: Note,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
struct Note {
    #[serde(rename = "pontoon/ingress-status")]
    text: Option<String>,
}

impl Stated {
    /// What the object should state. `shared` are the addresses of the nodes, and `now` is the time
    /// for conditions that change.
    #[must_use]
    pub fn next(
        &self,
        kind: impl Into<Kind>,
        report: Option<&Report>,
        shared: &[String],
        now: &str,
    ) -> Self {
        let kind: Kind = kind.into();
        let mut next = self.clone();
        match (kind, report) {
            _ if !(self.status.is_object() || self.status.is_null()) => {}
            (Kind::Ingress, _) => next.ingress(report, shared),
            (Kind::GatewayClass, Some(report)) => {
                next.status = dated(&report.status, &self.status, now)
            }
            (Kind::Gateway, Some(report)) => {
                next.status = gateway(report, &self.status, shared, now)
            }
            (
                Kind::HTTPRoute
                | Kind::GRPCRoute
                | Kind::TLSRoute
                | Kind::TCPRoute
                | Kind::UDPRoute,
                _,
            ) => next.merge(("parents", "parentRef", PARENTS), report, now),
            (Kind::ListenerSet, Some(report)) => {
                next.status = dated_with_listeners(report.status.clone(), &self.status, now)
            }
            (Kind::BackendTLSPolicy, _) => {
                next.merge(("ancestors", "ancestorRef", ANCESTORS), report, now)
            }
            _ => {}
        }
        next
    }

    /// Writes it into the whole object.
    pub fn put(self, object: &mut Value) {
        object["status"] = self.status;
        if let Some(note) = self.metadata.annotations.text {
            object["metadata"]["annotations"][NOTE] = note.into();
        } else if let Some(Value::Object(annotations)) = object["metadata"].get_mut("annotations") {
            annotations.remove(NOTE);
        }
    }

    fn ingress(&mut self, report: Option<&Report>, shared: &[String]) {
        let note = &mut self.metadata.annotations.text;
        if report.is_none() && note.is_none() {
            return;
        }
        let before: Value = note
            .as_ref()
            .and_then(|note| serde_json::from_str(note).ok())
            .unwrap_or_default();
        *note = report.map(|report| {
            let mut note = json!({"addresses": shared, "problems": report.problems});
            if !report.problems.is_empty() {
                note["ignored"] = json!(report.ignored);
            }
            note.to_string()
        });
        let is_ours = |item: &Value| {
            items(&before["addresses"]).contains(&item["ip"])
                || shared.iter().any(|ip| item["ip"] == *ip)
        };
        let present = items(&self.status["loadBalancer"]["ingress"]);
        let wanted: Vec<Value> = report
            .iter()
            .flat_map(|_| shared)
            .map(|ip| json!({"ip": ip}))
            .collect();
        if present != wanted
            && (report.is_some_and(|report| !report.classless) || present.iter().all(is_ours))
        {
            self.status["loadBalancer"] = json!({"ingress": wanted});
        }
    }

    /// Items keep their order, or two controllers would reorder them for ever.
    fn merge(
        &mut self,
        (list, key, limit): (&str, &str, usize),
        report: Option<&Report>,
        now: &str,
    ) {
        let mut wanted: Vec<&Value> = report
            .iter()
            .flat_map(|report| items(&report.status[list]))
            .collect();
        let present = items(&self.status[list]);
        let mut parents = Vec::new();
        for old in present {
            if old["controllerName"] != CONTROLLER {
                parents.push(old.clone());
            } else if let Some(at) = wanted.iter().position(|new| new[key] == old[key]) {
                parents.push(dated(wanted.remove(at), old, now));
            }
        }
        parents.extend(wanted.into_iter().map(|new| dated(new, &Value::Null, now)));
        parents.truncate(limit.max(present.len()));
        if present != parents {
            self.status[list] = parents.into();
        }
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn gateway(report: &Report, old: &Value, shared: &[String], now: &str) -> Value {
    let mut new = report.status.clone();
    if new["addresses"].is_null() {
        new["addresses"] = shared
            .iter()
            .map(|ip| json!({"type": "IPAddress", "value": ip}))
            .collect();
        let mut conditions = new["conditions"].as_array_mut().into_iter().flatten();
        if shared.is_empty()
            && let Some(programmed) = conditions.find(|one| one["reason"] == "Programmed")
        {
            programmed["status"] = "False".into();
            programmed["reason"] = "AddressNotAssigned".into();
            programmed["message"] = "no node serves gateways".into();
        }
    }
    dated_with_listeners(new, old, now)
}

fn dated_with_listeners(mut new: Value, old: &Value, now: &str) -> Value {
    for listener in new["listeners"].as_array_mut().into_iter().flatten() {
        let before = items(&old["listeners"])
            .iter()
            .find(|old| old["name"] == listener["name"]);
        *listener = dated(listener, before.unwrap_or(&Value::Null), now);
    }
    dated(&new, old, now)
}

/// `new` with the times of its conditions, and with the conditions that others gave to `old`.
fn dated(new: &Value, old: &Value, now: &str) -> Value {
    let old = items(&old["conditions"]);
    let own = items(&new["conditions"])
        .iter()
        .cloned()
        .map(|mut condition| {
            condition["lastTransitionTime"] = now.into();
            keep_transition_time(&mut condition, old);
            condition
        });
    let foreign = old
        .iter()
        .filter(|old| OWN_CONDITIONS.iter().all(|own| old["type"] != *own));
    let mut dated = new.clone();
    dated["conditions"] = own.chain(foreign.cloned()).collect();
    dated
}

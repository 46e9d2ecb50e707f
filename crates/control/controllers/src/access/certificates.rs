//! Signs approved requests for client certificates, approves those of nodes that a role entitles,
//! and removes old requests.

use super::{delete, only, push, update};
use crate::controller::{Context, Controller, Plan, PlanError};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use jiff::{SignedDuration, Timestamp};
use pontoon_api::Part;
use pontoon_objects::User;
use pontoon_objects::access::{
    Access, CLUSTER_BINDINGS, CLUSTER_ROLES, Issuer, Request,
    certificates::{FOR_NODES, FOR_USERS, GROUP, PLURAL, objection},
};
use pontoon_objects::json::items;
use pontoon_state::{Change, Key, View};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

const REQUESTS: &str = "certificatesigningrequests.certificates.k8s.io";
const USAGES: [&str; 3] = ["client auth", "digital signature", "key encipherment"];

/// How long a request is kept after its last condition, when it is settled and when not. These are
/// the times of Kubernetes' cleaner.
const KEPT_SETTLED: SignedDuration = SignedDuration::from_hours(1);
const KEPT_OPEN: SignedDuration = SignedDuration::from_hours(24);

pub(super) struct CertificateSigner(pub(super) Arc<dyn Issuer>);

impl Controller for CertificateSigner {
    fn name(&self) -> &'static str {
        "certificatesigningrequest-signing-controller"
    }

    fn wakes(&self, change: &Change, view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        match &*key.resource {
            REQUESTS => wake(key.clone()),
            CLUSTER_BINDINGS | CLUSTER_ROLES => self.keys(view).into_iter().for_each(wake),
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        view.list(REQUESTS, None)
            .map(|object| object.key.clone())
            .collect()
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let Some(base) = view.get(key).filter(|base| !base.meta.deleting) else {
            return Ok(Plan::default());
        };
        let mut object = base.value()?;
        let settled = has(&object, "Denied")
            || has(&object, "Failed")
            || object["status"]["certificate"].is_string();
        if !settled && self.advance(view, &mut object, context.now) {
            return Ok(only(update(base, object, Part::Status)));
        }
        let times = items(&object["status"]["conditions"]).map(|found| &found["lastUpdateTime"]);
        let times = times.chain([&object["metadata"]["creationTimestamp"]]);
        let last = times
            .filter_map(|time| time.as_str()?.parse::<Timestamp>().ok())
            .max();
        let kept = if settled { KEPT_SETTLED } else { KEPT_OPEN };
        let left = kept - context.now.duration_since(last.unwrap_or(context.now));
        if !left.is_positive() {
            return Ok(only(delete(base)));
        }
        let mut plan = Plan::default();
        plan.look_again(left.min(kept).unsigned_abs());
        Ok(plan)
    }
}

impl CertificateSigner {
    /// Approves, signs or fails a request. `false` when it waits for somebody else.
    fn advance(&self, view: &View, object: &mut Value, now: Timestamp) -> bool {
        let spec = object["spec"].clone();
        let (approved, signer) = (has(object, "Approved"), &spec["signerName"]);
        if !(signer == FOR_NODES || (signer == FOR_USERS && approved)) {
            return false;
        }
        let pem = BASE64_STANDARD
            .decode(spec["request"].as_str().unwrap_or(""))
            .unwrap_or_default();
        let subject = self.subject(view, &spec, &pem);
        if !approved {
            if !subject
                .as_ref()
                .is_ok_and(|node| is_entitled(view, &spec, node))
            {
                return false;
            }
            let why = "A role lets the requester have this node's certificate.";
            note(object, ("Approved", "AutoApproved"), why, now);
        }
        let life = spec["expirationSeconds"]
            .as_u64()
            .map_or(Duration::MAX, Duration::from_secs);
        match subject.and_then(|_| self.0.certificate(view, &pem, life, now)) {
            Ok(issued) => object["status"]["certificate"] = BASE64_STANDARD.encode(issued).into(),
            Err(why) => note(object, ("Failed", "SignerValidationFailure"), &why, now),
        }
        true
    }

    /// Whose certificate it would be, if the signer signs such a request.
    fn subject(&self, view: &View, spec: &Value, pem: &[u8]) -> Result<User, String> {
        let usages: Vec<&str> = items(&spec["usages"]).filter_map(Value::as_str).collect();
        if !usages.contains(&USAGES[0]) || usages.iter().any(|usage| !USAGES.contains(usage)) {
            return Err(format!(
                "spec.usages: must have \"client auth\", and only values of {USAGES:?}"
            ));
        }
        let user = self
            .0
            .subject(pem)
            .map_err(|why| format!("spec.request: {why}"))?;
        // Admission has asked the same, unless the request is older than this rule or than its node.
        let signer = spec["signerName"].as_str().unwrap_or("");
        if let Some(why) = objection(view, signer, &requester(spec), &user) {
            return Err(format!("spec.request: {why}"));
        }
        let is_node = user.name.starts_with("system:node:")
            && user.groups == ["system:nodes", "system:authenticated"];
        if spec["signerName"] == FOR_NODES && !is_node {
            return Err(
                "spec.request: the subject must be O=system:nodes, CN=system:node:NAME".into(),
            );
        }
        Ok(user)
    }
}

fn requester(spec: &Value) -> User {
    User {
        name: spec["username"].as_str().unwrap_or("").to_owned(),
        groups: serde_json::from_value(spec["groups"].clone()).unwrap_or_default(),
        ..User::default()
    }
}

fn is_entitled(view: &View, spec: &Value, node: &User) -> bool {
    let requester = requester(spec);
    let may = |subresource| {
        let request = Request {
            verb: "create",
            group: GROUP,
            resource: PLURAL,
            subresource,
            ..Request::default()
        };
        Access::of(view).allows(&requester, &request)
    };
    may("nodeclient") || (requester.name == node.name && may("selfnodeclient"))
}

fn has(object: &Value, condition: &str) -> bool {
    items(&object["status"]["conditions"]).any(|found| found["type"] == condition)
}

fn note(object: &mut Value, (condition, reason): (&str, &str), message: &str, now: Timestamp) {
    let now = format!("{now:.0}");
    let condition = json!({
        "type": condition, "status": "True", "reason": reason, "message": message,
        "lastUpdateTime": now, "lastTransitionTime": now,
    });
    push(&mut object["status"]["conditions"], condition);
}

//! Signs approved requests for client certificates, approves those of nodes that a role entitles,
//! and removes old requests.

use crate::controller::{Context, Controller, Intent, Plan, PlanError, keys_of};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::certificates::v1::{
    CertificateSigningRequest, CertificateSigningRequestSpec as Spec,
};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding};
use pontoon_api::Resource as _;
use pontoon_objects::User;
use pontoon_objects::access::{
    Access, Issuer, Request,
    certificates::{FOR_NODES, FOR_USERS, GROUP, PLURAL, objection},
};
use pontoon_objects::internal::members::conditions_mut;
use pontoon_state::{Change, Key, View};
use pontoon_types::internal::conditions;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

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
            CertificateSigningRequest::RESOURCE => wake(key.clone()),
            ClusterRoleBinding::RESOURCE | ClusterRole::RESOURCE => {
                self.keys(view).into_iter().for_each(wake)
            }
            _ => {}
        }
    }

    fn keys(&self, view: &View) -> Vec<Key> {
        keys_of(view, CertificateSigningRequest::RESOURCE)
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let requests = view.of::<CertificateSigningRequest>();
        let Some(stored) = requests.get(key).filter(|it| !it.meta().deleting) else {
            return Ok(Plan::default());
        };
        let (base, request) = (stored.as_object(), stored.content()?);
        let status = request.status.unwrap_or_default();
        let conditions = status.conditions.unwrap_or_default();
        let has = |kind: &str| conditions.iter().any(|it| it.type_ == kind);
        let settled = has("Denied") || has("Failed") || status.certificate.is_some();
        if !settled {
            let (mut object, approved) = (base.value()?, has("Approved"));
            if self.advance(view, &request.spec, approved, &mut object, context.now) {
                return Ok(Plan::of([Intent::update_status(base, object)]));
            }
        }
        let times = conditions.iter().map(|it| &it.last_update_time);
        let times = times.chain([&request.metadata.creation_timestamp]);
        let last = times.flatten().map(|time| time.0).max();
        let kept = if settled { KEPT_SETTLED } else { KEPT_OPEN };
        let left = kept - context.now.duration_since(last.unwrap_or(context.now));
        if !left.is_positive() {
            return Ok(Plan::of([Intent::delete(base)]));
        }
        let mut plan = Plan::default();
        plan.look_again(left.min(kept).unsigned_abs());
        Ok(plan)
    }
}

impl CertificateSigner {
    /// Approves, signs or fails a request. `false` when it waits for somebody else.
    fn advance(
        &self,
        view: &View,
        spec: &Spec,
        approved: bool,
        object: &mut Value,
        now: Timestamp,
    ) -> bool {
        let signer = &spec.signer_name;
        if !(signer == FOR_NODES || (signer == FOR_USERS && approved)) {
            return false;
        }
        let subject = self.subject(view, spec);
        if !approved {
            if !subject
                .as_ref()
                .is_ok_and(|node| is_entitled(view, spec, node))
            {
                return false;
            }
            let why = "A role lets the requester have this node's certificate.";
            note(object, ("Approved", "AutoApproved"), why, now);
        }
        let seconds = spec.expiration_seconds.and_then(|it| it.try_into().ok());
        let life = seconds.map_or(Duration::MAX, Duration::from_secs);
        match subject.and_then(|_| self.0.certificate(view, &spec.request.0, life, now)) {
            Ok(issued) => object["status"]["certificate"] = BASE64_STANDARD.encode(issued).into(),
            Err(why) => note(object, ("Failed", "SignerValidationFailure"), &why, now),
        }
        true
    }

    /// Whose certificate it would be, if the signer signs such a request.
    fn subject(&self, view: &View, spec: &Spec) -> Result<User, String> {
        let usages: Vec<&str> = spec.usages.iter().flatten().map(String::as_str).collect();
        if !usages.contains(&USAGES[0]) || usages.iter().any(|usage| !USAGES.contains(usage)) {
            return Err(format!(
                "spec.usages: must have \"client auth\", and only values of {USAGES:?}"
            ));
        }
        let user = self
            .0
            .subject(&spec.request.0)
            .map_err(|why| format!("spec.request: {why}"))?;
        // Admission has asked the same, unless the request is older than this rule or than its node.
        if let Some(why) = objection(view, &spec.signer_name, &requester(spec), &user) {
            return Err(format!("spec.request: {why}"));
        }
        let is_node = user.name.starts_with("system:node:")
            && user.groups == ["system:nodes", "system:authenticated"];
        if spec.signer_name == FOR_NODES && !is_node {
            return Err(
                "spec.request: the subject must be O=system:nodes, CN=system:node:NAME".into(),
            );
        }
        Ok(user)
    }
}

fn requester(spec: &Spec) -> User {
    User {
        name: spec.username.clone().unwrap_or_default(),
        groups: spec.groups.clone().unwrap_or_default(),
        ..User::default()
    }
}

fn is_entitled(view: &View, spec: &Spec, node: &User) -> bool {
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

fn note(object: &mut Value, (kind, reason): (&str, &str), message: &str, now: Timestamp) {
    let mut condition: Value = conditions::new(kind, "True", reason, message, now);
    condition["lastUpdateTime"] = json!(conditions::time(now));
    conditions_mut(object).push(condition);
}

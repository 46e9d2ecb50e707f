//! The Leases in `kube-node-lease` of nodes that have a session, for programs that read them.
//!
//! The cluster itself goes by the session. So the cost is fixed, not the period: one transaction
//! renews the Leases that are due, and in a large cluster each Lease lasts longer. It runs out only
//! when its node is silent, and `renewTime` is always a time at which the node was heard.

use crate::controller::{Context, Controller, Intent, Plan, PlanError, is_live};
use crate::limits::{LEASE_PERIOD, LEASES_PER_PERIOD, LEASES_PER_PLAN};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::api::core::v1::{Namespace, Node};
use pontoon_api::Resource as _;
use pontoon_objects::json::namespace_key;
use pontoon_state::{Change, DecodeError, Key, Object, Summary, View};
use serde::Deserialize;
use serde_json::{Value, json};

/// The namespace in which nodes have their Leases.
pub const NAMESPACE: &str = "kube-node-lease";

/// The annotation with the last `renewTime` that the cluster wrote. Such a renewal is no sign of life.
pub const RENEWED: &str = "pontoon/renewed";

/// A kubelet renews its Lease after a quarter of its duration.
const RENEWALS: i64 = 4;

/// See the module.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NodeLeases;

#[derive(Deserialize)]
struct Term {
    #[serde(default)]
    spec: LeaseSpec,
}

impl Summary for Term {
    fn of(object: &Object) -> Result<Self, DecodeError> {
        object.decode()
    }
}

impl Controller for NodeLeases {
    fn name(&self) -> &'static str {
        "node-lease-controller"
    }

    fn wakes(&self, change: &Change, _view: &View, wake: &mut dyn FnMut(Key)) {
        let key = &change.object().key;
        if key.is::<Namespace>() && &*key.name == NAMESPACE {
            wake(key.clone());
        }
    }

    fn keys(&self, _view: &View) -> Vec<Key> {
        vec![namespace_key(NAMESPACE)]
    }

    fn plan(&self, view: &View, key: &Key, context: &Context<'_>) -> Result<Plan, PlanError> {
        let mut plan = Plan::default();
        if !is_live(view, key) {
            return Ok(plan);
        }
        plan.look_again(LEASE_PERIOD);
        let (mut due, mut nodes) = (Vec::new(), 0_u64);
        for node in view
            .list(Node::RESOURCE, None)
            .filter(|it| !it.meta.deleting)
        {
            let Some(heard) = context.liveness.last_in_session(&node.key.name) else {
                continue;
            };
            nodes += 1;
            let lease = view.get(&Key::of::<Lease>(NAMESPACE, &node.key.name));
            let end = match lease {
                Some(lease) if lease.meta.deleting => None,
                Some(lease) => end_if_due(&view.summary::<Term>(lease)?.spec, heard),
                // A missing Lease misleads nobody, so it comes last.
                None => Some(i64::MAX),
            };
            due.extend(end.map(|end| (end, node, lease, heard)));
        }
        due.sort_by_key(|(end, ..)| *end);
        let period = nodes.div_ceil(LEASES_PER_PERIOD) * LEASE_PERIOD.as_secs();
        let seconds = period.cast_signed() * RENEWALS;
        for (_, node, lease, heard) in due.into_iter().take(LEASES_PER_PLAN) {
            plan.writes.push(match lease {
                Some(base) => Intent::update(base, renewed(base.value()?, node, heard, seconds)),
                None => {
                    let metadata = json!({"namespace": NAMESPACE, "name": &*node.key.name});
                    let new = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata});
                    Intent::Create(renewed(new, node, heard, seconds))
                }
            });
        }
        Ok(plan)
    }
}

/// When a Lease runs out, in Unix seconds, if it is time to renew it.
fn end_if_due(spec: &LeaseSpec, heard: Timestamp) -> Option<i64> {
    let renewed = spec
        .renew_time
        .as_ref()
        .map_or(0, |time| time.0.as_second());
    let seconds = i64::from(spec.lease_duration_seconds.unwrap_or(0));
    // Signs of life and plans have different periods. Without slack, a renewal would often wait for
    // one more plan.
    let slack = LEASE_PERIOD.as_secs().cast_signed() / 2;
    // The clock of another leader may have been ahead.
    let age = (heard.as_second() - renewed).abs();
    (age >= (seconds / RENEWALS - slack).max(slack)).then_some(renewed + seconds)
}

fn renewed(mut lease: Value, node: &Object, heard: Timestamp, seconds: i64) -> Value {
    let (name, time) = (&*node.key.name, format!("{heard:.6}"));
    lease["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "v1", "kind": "Node", "name": name, "uid": &*node.meta.uid}]);
    lease["metadata"]["annotations"][RENEWED] = time.as_str().into();
    lease["spec"] =
        json!({"holderIdentity": name, "leaseDurationSeconds": seconds, "renewTime": time});
    lease
}

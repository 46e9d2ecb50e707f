//! Which nodes suit a DaemonSet, and which of its pods belong to which node.

use crate::controller::PlanError;
use crate::node_health::NodeHealth;
use crate::pod;
use crate::summaries::may;
use crate::workload::Member;
use k8s_openapi::api::core::v1::{Node, NodeSelector, Pod, PodSpec, Taint, Toleration};
use pontoon_scheduler::suitability::{NodeRules, Suitability};
use pontoon_scheduler::volumes::only_node;
use pontoon_state::{Change, Object, View};
use std::collections::BTreeMap;
use std::sync::Arc;

const NOT_READY: &str = "node.kubernetes.io/not-ready";

/// What every pod of a DaemonSet tolerates (Kubernetes' `AddOrUpdateDaemonPodTolerations`).
const TROUBLES: [(&str, &str); 6] = [
    (NOT_READY, "NoExecute"),
    ("node.kubernetes.io/unreachable", "NoExecute"),
    ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    ("node.kubernetes.io/memory-pressure", "NoSchedule"),
    ("node.kubernetes.io/pid-pressure", "NoSchedule"),
    ("node.kubernetes.io/unschedulable", "NoSchedule"),
];

/// A node and the set's pods for it.
pub(super) struct Post {
    pub(super) node: Arc<str>,
    pub(super) suitability: Suitability,
    /// Placed pods first, then the oldest.
    pub(super) pods: Vec<Member>,
    /// Whether the plan creates a pod for it.
    pub(super) gets_pod: bool,
}

impl Post {
    pub(super) fn is_wanted(&self) -> bool {
        self.suitability == Suitability::Suited
    }

    pub(super) fn active(&self) -> impl Iterator<Item = &Member> {
        self.pods
            .iter()
            .filter(|member| pod::is_active(&member.pod))
    }
}

/// Whether a change can alter which nodes suit a set. A node's heartbeat cannot.
pub(super) fn matters(change: &Change, view: &View) -> bool {
    change.object().key.is::<Node>()
        && change
            .before
            .as_ref()
            .zip(change.after.as_ref())
            .is_none_or(|(before, after)| {
                before.meta.labels != after.meta.labels
                    || may(view, before, |was| {
                        may(view, after, |is| taints(was) != taints(is))
                    })
            })
}

/// A post for every node, and for every missing node that a pod waits for. Pods that are bound to
/// a missing node are left to the pod garbage collector.
pub(super) fn posts(
    view: &View,
    template: &Pod,
    pods: &[Arc<Object>],
) -> Result<Vec<Post>, PlanError> {
    let rules = NodeRules::of(template);
    let post = |node, suitability| Post {
        node,
        suitability,
        pods: Vec::new(),
        gets_pod: false,
    };
    let mut posts = BTreeMap::new();
    for node in view.of::<Node>().list(None) {
        let name = &node.key().name;
        let suitability = rules.judge(name, &node.meta().labels, &taints(&*node.summary()?));
        posts.insert(name.clone(), post(name.clone(), suitability));
    }
    for object in pods {
        let member = Member::read(object)?;
        if object.meta.deleting && pod::is_terminal(&member.pod) {
            continue;
        }
        let found = match &object.meta.node {
            Some(node) => posts.get_mut(node),
            None => NodeRules::of(&object.decode()?).only_node().map(|node| {
                posts
                    .entry(node.into())
                    .or_insert_with(|| post(node.into(), Suitability::Unsuited))
            }),
        };
        if let Some(post) = found {
            post.pods.reserve_exact(1);
            post.pods.push(member);
        }
    }
    for post in posts.values_mut() {
        post.pods.sort_by_key(|member| {
            (
                member.object.meta.node.is_none(),
                member.pod.metadata.creation_timestamp.clone(),
            )
        });
    }
    Ok(posts.into_values().collect())
}

/// The taints that count. A node that has never reported gets its pod, which waits for it.
fn taints(node: &NodeHealth) -> Vec<Taint> {
    let counts = |taint: &&Taint| node.ready.is_some() || taint.key != NOT_READY;
    node.taints.iter().filter(counts).cloned().collect()
}

pub(super) fn tolerate_troubles(spec: &mut PodSpec) {
    let network = ("node.kubernetes.io/network-unavailable", "NoSchedule");
    let tolerations = spec.tolerations.get_or_insert_default();
    for (key, effect) in TROUBLES
        .into_iter()
        .chain((spec.host_network == Some(true)).then_some(network))
    {
        tolerations
            .retain(|own| (own.key.as_deref(), own.effect.as_deref()) != (Some(key), Some(effect)));
        tolerations.push(Toleration {
            key: Some(key.into()),
            operator: Some("Exists".into()),
            effect: Some(effect.into()),
            ..Toleration::default()
        });
    }
}

/// The pod that only this node can take.
pub(super) fn tied(pod: &Pod, node: &str) -> Pod {
    let mut pod = pod.clone();
    let affinity = pod
        .spec
        .get_or_insert_default()
        .affinity
        .get_or_insert_default();
    affinity
        .node_affinity
        .get_or_insert_default()
        .required_during_scheduling_ignored_during_execution = Some(NodeSelector {
        node_selector_terms: vec![only_node(node)],
    });
    pod
}

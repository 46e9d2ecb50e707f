//! What is believed of a node. Nothing that it says may change the pods of other nodes or speak for them.

use k8s_openapi::api::core::v1::{ObjectReference, Pod, PodStatus};
use pontoon_objects::access::nodes::addresses::may_give_pods;
use pontoon_state::View;

/// Whether an event is about the node, about one of its pods, or about a claim in their namespaces.
pub(crate) fn may_tell(view: &View, node: &str, about: &ObjectReference) -> bool {
    let [kind, namespace, name] =
        [&about.kind, &about.namespace, &about.name].map(|it| it.as_deref().unwrap_or_default());
    match kind {
        // The namespace says where the event is stored.
        "Node" => name == node && matches!(namespace, "" | "default"),
        // The last events of a pod may come after its removal.
        "Pod" => view
            .of::<Pod>()
            .find(namespace, name)
            .map_or(!namespace.is_empty(), |pod| {
                pod.meta().node.as_deref() == Some(node)
            }),
        "PersistentVolumeClaim" => view
            .of::<Pod>()
            .on_node(node)
            .any(|pod| *pod.key().namespace == *namespace),
        _ => false,
    }
}

/// Puts the stored addresses back into a reported status where a new one is not the node's to give.
/// Services and network policies go by them.
pub(crate) fn restrict_addresses(
    view: &View,
    node: &str,
    status: &mut PodStatus,
    stored: &PodStatus,
) {
    let is_own = may_give_pods(view, node);
    let is_foreign = |field: &str, sent: Vec<&String>, known: &Option<String>| {
        let mut new = sent
            .into_iter()
            .filter(|it| !it.is_empty() && Some(*it) != known.as_ref());
        let is_foreign = new.any(|it| !is_own(it));
        if is_foreign {
            tracing::warn!(
                node,
                field,
                "a pod's address is not its node's to give, and is dropped"
            );
        }
        is_foreign
    };
    let listed = status.pod_ips.iter().flatten().map(|it| &it.ip);
    if is_foreign(
        "podIP",
        listed.chain(&status.pod_ip).collect(),
        &stored.pod_ip,
    ) {
        (status.pod_ip, status.pod_ips) = (stored.pod_ip.clone(), stored.pod_ips.clone());
    }
    let listed = status.host_ips.iter().flatten().map(|it| &it.ip);
    if is_foreign(
        "hostIP",
        listed.chain(&status.host_ip).collect(),
        &stored.host_ip,
    ) {
        (status.host_ip, status.host_ips) = (stored.host_ip.clone(), stored.host_ips.clone());
    }
}

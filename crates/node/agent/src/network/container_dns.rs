//! A DNS server that an agent starts must know the networks of running pods from its first answer.

use super::Network;
use crate::ledger::PodEntry;
use pontoon_dns::internal::NetworkPod;

/// Call it before the services are restored, because that starts the server.
pub(super) fn restore(network: &Network, pods: &[PodEntry]) {
    let attached = network.dataplane.attached();
    for place in attached.iter().filter(|it| it.netns_path.is_some()) {
        let (uid, mut all) = (place.uid.as_str(), pods.iter().map(|it| &it.pod.metadata));
        let metadata = all.find(|it| it.uid.as_deref() == Some(uid));
        if let Some(pod) = metadata.and_then(|it| NetworkPod::read(it, place.ip)) {
            network.names.set_container(uid, Some(pod));
        }
    }
}

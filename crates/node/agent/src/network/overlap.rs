//! Reports when the machine gets an address or a route within the ranges of the cluster. The node
//! goes on, because its pods work. But the machine and that network do not reach each other.

use crate::cluster::Cluster;
use crate::cluster::observed::Observation;
use crate::limits::OVERLAP_LOOK_PERIOD;
use ipnet::Ipv4Net;
use pontoon_network::interfaces::Interfaces;
use std::sync::Arc;

/// Looks for as long as the agent lives.
pub(crate) async fn watch(cluster: Arc<Cluster>, (services, pods): (Ipv4Net, Ipv4Net)) {
    loop {
        if let Ok(Ok(machine)) = tokio::task::spawn_blocking(Interfaces::read).await {
            cluster.observe("RangesOverlap", observation(&machine, services, pods));
        }
        tokio::time::sleep(OVERLAP_LOOK_PERIOD).await;
    }
}

fn observation(machine: &Interfaces, services: Ipv4Net, pods: Ipv4Net) -> Observation {
    let overlap = machine.overlap(services, pods);
    let overlap = overlap.filter(|overlap| !overlap.is_in_wider_route);
    let (reason, message) = match &overlap {
        None => (
            "NoOverlap",
            "the machine has no network within the ranges of pods and services".to_owned(),
        ),
        Some(overlap) => (
            "Overlap",
            format!(
                "{overlap}, so those addresses do not work for both. Next: move that network out of {}",
                overlap.range
            ),
        ),
    };
    Observation::new(overlap.is_some(), reason, message)
}

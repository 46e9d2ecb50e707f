//! Bounds on what one node's data plane holds and waits for.

use std::time::Duration;

/// The most pods one node holds. Kubernetes' advice is 110 a node; a /22 of pod addresses ends here.
pub const PODS_PER_NODE_COUNT: usize = 1_022;

/// The largest packet of a pod's link where the node's own link is not known.
pub const ETHERNET_MTU_BYTES: u32 = 1_500;

/// The most other nodes that one node has routes to: four times Kubernetes' tested 5,000.
pub const NODES_COUNT: usize = 20_000;

/// The most services one node's rules hold. Kubernetes' tested threshold is 10,000 a cluster.
pub const SERVICES_COUNT: usize = 20_000;

/// The most endpoints behind one port of one service: the limit Kubernetes puts on an Endpoints object.
pub const ENDPOINTS_PER_PORT_COUNT: usize = 1_000;

/// The most ports of one service or one pod.
pub const PORTS_PER_OBJECT_COUNT: usize = 256;

/// How large an address ledger may be before it is taken for corrupt: 1,022 entries of some 400 bytes, eight times over.
pub const LEDGER_BYTES: u64 = 4 << 20;

/// How long one batch of nftables rules may take. A full load of 2,000 services takes 0.9 s on two slow cores.
pub const RULES_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest session affinity that Kubernetes allows (one day).
pub const AFFINITY_MAX: Duration = Duration::from_secs(86_400);

/// The largest message read back from the `nft` or `conntrack` program. A listing of 2,000 services takes 1.1 MB.
pub const TOOL_OUTPUT_BYTES: usize = 64 << 20;

/// How long a new link may take before its pod starts all the same. The kernel's link watch comes by at once, or, when it counts the
/// change as not urgent, within a second.
pub const LINK_READY_TIMEOUT: Duration = Duration::from_secs(3);

/// The first pause between two looks at a new link: a little longer than the link watch takes on an idle machine.
pub const LINK_READY_PAUSE: Duration = Duration::from_micros(50);

/// The longest pause between two looks at a new link.
pub const LINK_READY_PAUSE_MAX: Duration = Duration::from_millis(5);

/// How long a trial of the plain way to other nodes takes when one of them does not answer. An answer takes less than a millisecond on
/// a link; a node that was just joined may need some hundred to learn the way back.
pub const TRIAL_PATIENCE: Duration = Duration::from_millis(900);

/// Requests that one node gets in a trial: one may be lost while neighbours ask for each other's hardware address.
pub const TRIAL_REQUESTS_COUNT: u16 = 3;

/// How often [`crate::dataplane::Dataplane::tend`] is to be called: as long as a reloaded firewall may keep pods apart. A look costs two or three
/// runs of `nft`, some milliseconds.
pub const TEND_PERIOD: Duration = Duration::from_secs(20);

/// How much unused time a limited link may make up for at once. A busy kernel is this late.
pub const SHAPING_BURST_MILLIS: u64 = 20;

/// How long packets wait at a limited link before more are dropped: a round trip on a continent.
pub const SHAPING_QUEUE_MILLIS: u64 = 50;

/// So many packets may wait however slow the link is: TCP hands over 64 KiB at once.
pub const SHAPING_QUEUE_PACKETS: u32 = 48;

/// The smallest MTU that is measured. Every IPv4 host takes packets of this size (RFC 791).
pub const MTU_FLOOR_BYTES: u16 = 576;

/// Sizes that are tried at once in the search for an MTU. Three rounds then cover Ethernet's range.
pub const MTU_SIZES_COUNT: u16 = 12;

/// Nodes whose MTU is checked in one [`TEND_PERIOD`]. Their answers fit into a socket's buffer.
pub const MTU_NODES_COUNT: usize = 32;

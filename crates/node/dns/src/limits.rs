//! Bounds on what the name server holds, sends and waits for.

use std::time::Duration;

/// How long clients may keep a record of the zone, in seconds: CoreDNS' default for its kubernetes
/// plug-in.
pub const TTL_SECONDS: u32 = 5;

/// The largest UDP answer in bytes, whatever a client offers: what passes every path unfragmented
/// (DNS flag day 2020).
pub const UDP_ANSWER_BYTES: u16 = 1_232;

/// How many queries may be with upstream servers at once: CoreDNS' advised `max_concurrent`.
/// Further ones fail at once.
pub const FORWARDS_COUNT: usize = 1_000;

/// How long one upstream server may take. A client's resolver gives up after 5 s (resolv.conf(5)),
/// so two fit.
pub const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);

/// How long an upstream server may take where a search list is walked for a pod. It waits for names
/// of its own cluster behind it, such as that of a pod that is not there yet; a resolver on the
/// other side of the world answers within this time.
pub const WALK_TIMEOUT: Duration = Duration::from_millis(300);

/// How often a silent upstream server is checked at most: the default of CoreDNS' `health_check`.
/// Without questions there are no checks.
pub const HEALTH_CHECK_PERIOD: Duration = Duration::from_millis(500);

/// How many times servers are asked before a query fails, in total, but each at least once.
pub const UPSTREAM_TRIES_COUNT: usize = 2;

/// The most upstream servers: `MAXNS` of resolv.conf(5).
pub const UPSTREAMS_COUNT: usize = 3;

/// The most search domains: Kubernetes' limit for a pod, six of which may be the node's.
pub const SEARCHES_COUNT: usize = 32;

/// The most characters of a search list: Kubernetes' limit.
pub const SEARCH_LIST_BYTES: usize = 2_048;

/// How many upstream answers are remembered: CoreDNS' default cache capacity.
pub const CACHE_COUNT: usize = 9_984;

/// The longest an upstream answer is remembered: what kubeadm's Corefile says.
pub const CACHE_TTL_MAX: Duration = Duration::from_secs(30);

/// How long a TCP client may be silent.
pub const TCP_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// How many answers wait for a slow TCP client.
pub const TCP_ANSWERS_COUNT: usize = 16;

/// How long an alias may be followed: ExternalName services that name each other.
pub const ALIAS_DEPTH_COUNT: usize = 8;

/// The files of the node's resolver configuration are looked at once in this time at most, and only
/// when there are questions. A change of the network is then noticed within a second.
pub const RESOLVER_LOOK_PERIOD: Duration = Duration::from_secs(1);

/// Connections that wait to be accepted: tokio's default.
pub(crate) const BACKLOG_COUNT: i32 = 1_024;

/// The pause before a socket that has failed is read again.
pub(crate) const SOCKET_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A process that answers its agent no sooner is replaced. It is asked every second, so that is
/// within five. A needless replacement loses no socket.
pub(crate) const PROCESS_TIMEOUT: Duration = Duration::from_secs(3);

/// After a process could not be started, so many checks pass before the next try.
pub(crate) const START_RETRY_CHECKS_COUNT: u32 = 10;

/// How often a process that was replaced looks for a moment in which it forwards no question.
pub(crate) const DRAIN_PERIOD: Duration = Duration::from_millis(5);

/// How long it looks. It answers meanwhile, from a zone that learns of no change.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Times of upstream servers that are kept until the agent fetches them: a second of a busy node.
pub(crate) const TALLY_TIMES_COUNT: usize = 4_096;

/// Queries of one pod that may be with its own DNS servers at once. It also ends a forwarding loop.
pub(crate) const POD_FORWARDS_COUNT: usize = 100;

/// The same for all pods together. Each query takes a socket.
pub(crate) const ALL_PODS_FORWARDS_COUNT: usize = 500;

/// Failed names that are kept of one pod, under 1 kB each. A further one replaces its rarest.
pub(crate) const POD_FAILED_NAMES_COUNT: usize = 16;

/// Failed names in a report to the agent: two for each address of the node.
#[doc(hidden)]
pub const FAILED_NAMES_COUNT: usize = 512;

/// How long after its first query a lookup may go on: several domains, each with two tries of 5 s.
pub(crate) const LOOKUP_SECONDS: u32 = 60;

/// A name is reported so long after its first failure. Until then an upstream server may answer.
pub(crate) const LOOKUP_SETTLE_SECONDS: u32 = 5;

/// The shortest time between such reports. The agent calls at each change of a service.
pub(crate) const LOOKUPS_REPORT_PERIOD: Duration = Duration::from_millis(1_500);

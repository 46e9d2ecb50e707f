//! How long, how much, how many. Each says why that number.

use std::time::Duration;

/// For TCP and TLS to one server. It is alive within a few round trips or it is gone, and the
/// next one should be tried.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The same through a web proxy, which dials in its turn.
pub const PROXY_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a node tries the direct way alone before it tries a proxy too: longer than a connection
/// takes to another continent.
pub const DIRECT_HEAD_START: Duration = Duration::from_millis(500);

/// For a whole call, unless the caller sets another: Kubernetes' `--request-timeout` for servers is
/// 60 s, after which nobody waits on the other side.
pub const CALL_DEADLINE: Duration = Duration::from_secs(60);

/// The same while its server stays in a quorum. At 1 Mbit/s, the largest write needs over a minute to
/// its server, which then waits up to ten minutes for the others.
pub(crate) const SLOW_CALL_DEADLINE: Duration = Duration::from_mins(15);

/// How long one answer about a server's health serves all calls that wait for that server.
pub(crate) const PULSE_PERIOD: Duration = Duration::from_millis(250);

/// How lately the leader must have heard a member of its quorum, in milliseconds: several heartbeats,
/// and less than the half of [`ATTEMPT_PATIENCE`] after which a server is asked.
pub(crate) const PULSE_HEARD_MILLISECONDS: u64 = 1_500;

/// A server that sends more is in the middle of an answer. Its statuses alone are at most half of this.
pub(crate) const PULSE_BYTES_PER_SECOND: u64 = 8 << 10;

/// Longer deadlines are cut to a year. The clock and the `grpc-timeout` header panic on the longest.
pub(crate) const LONGEST_DEADLINE: Duration = Duration::from_hours(365 * 24);

/// Between two pings on a connection, streams or none. With [`KEEPALIVE_TIMEOUT`] a server that
/// vanished is noticed within 15 s, well before a node's grace period (40 s) ends.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// For the answer to a ping.
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Of one stream, in bytes: a good part of a page of large lists in flight, so that a list is not
/// paced by round trips.
pub const STREAM_WINDOW_BYTES: u32 = 2 << 20;

/// Of a whole connection, in bytes: as much as the 1,000 streams that a server allows on it may
/// send. A stream that is not read fills its own window, and the others go on.
pub const CONNECTION_WINDOW_BYTES: u32 = 1_000 * STREAM_WINDOW_BYTES;

/// Objects asked for at once, as kubectl's `--chunk-size`.
pub const PAGE_ITEMS: u32 = 500;

/// How often a listing begins anew when its continue token expired on the way. A listing that takes
/// longer than the history is kept three times in a row will not end.
pub const LIST_RESTARTS: u32 = 3;

/// Messages waiting to be sent on a stream of input; the sender waits when there are more.
pub const INPUT_MESSAGES: usize = 16;

/// Of one message of input, in bytes: large enough to be cheap, small enough to be prompt.
pub const INPUT_BYTES: usize = 32 << 10;

/// The watcher's first wait after a failure; it doubles with each failure in a row.
pub const BACKOFF_FIRST: Duration = Duration::from_millis(100);

/// The watcher's longest wait: kube-rs' and client-go's reflectors wait up to 30 s.
pub const BACKOFF_LONGEST: Duration = Duration::from_secs(30);

/// Servers that are tried in turn: the largest cluster has five or seven, and a few were given
/// besides.
pub const SERVERS_COUNT: usize = 16;

/// For how long a call that certainly did nothing is tried again at other servers: a lost leader is
/// replaced within a second, and a cluster that is down should be told soon to whoever waits.
pub const FAILOVER_PATIENCE: Duration = Duration::from_secs(10);

/// The first pause between two tries; it doubles.
pub const FAILOVER_PAUSE: Duration = Duration::from_millis(50);

/// The longest pause between two tries: a server that comes back is found soon.
pub const FAILOVER_PAUSE_LONGEST: Duration = Duration::from_secs(1);

/// How long the first server is given to answer a call that may be made again, before another is
/// asked; the next twice as long, and so on. A server that hangs (paused, or cut off without a
/// word) is so left long before its connection is known to be dead, and one that is only slow gets
/// its time: it is not left while it shows that it is in a quorum.
pub const ATTEMPT_PATIENCE: Duration = Duration::from_secs(4);

/// Of one message of calls that share a stream, in bytes, before the last of them: far below what a
/// server takes.
pub const EXCHANGE_BYTES: usize = 256 << 10;

/// The largest HTTP/2 frame that a server may send. Each frame costs it a system call, and this is what
/// TLS buffers for one.
pub(crate) const FRAME_BYTES: u32 = 63 << 10;

/// Of a token file or a plug-in's answer, in bytes: a chain of certificates has a few thousand.
pub(crate) const CREDENTIAL_BYTES: u64 = 1 << 20;

/// How long the token of a file is used before the file is read again. A pod's token is replaced
/// at least two minutes before it expires.
pub(crate) const TOKEN_FILE_PERIOD: Duration = Duration::from_secs(60);

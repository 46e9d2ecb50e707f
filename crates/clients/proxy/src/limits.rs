//! How long, how much, how many. Each says why that number.

use std::time::Duration;

/// For TCP and TLS to one server: it is alive within a few round trips, or the next one is tried.
pub const CONNECT: Duration = Duration::from_secs(1);

/// How long the first server is given to answer; the next twice as long, and so on: one that hangs
/// is left before a person notices, and one that is only slow gets its time.
pub const ATTEMPT: Duration = Duration::from_secs(2);

/// The longest that one server is given, so that an answer that takes long still comes.
pub const ATTEMPT_LONGEST: Duration = Duration::from_secs(30);

/// How long a request is asked again in all: what Kubernetes gives a request by default.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// From this size on, a request stays at a server that is ready: a copy would cross the same narrow
/// link again. A smaller one needs half a second at 1 Mbit/s.
pub(crate) const LARGE_BODY_BYTES: usize = 64 << 10;

/// How long it stays: longer than a server waits for its slowest write.
pub(crate) const LARGE_BODY_DEADLINE: Duration = Duration::from_mins(15);

/// The pause after every server was asked once; it doubles.
pub const PAUSE: Duration = Duration::from_millis(50);

/// The longest such pause: an election takes about a second.
pub const PAUSE_LONGEST: Duration = Duration::from_millis(500);

/// How long a server that failed is asked last: about as long as a new leader takes, and short
/// enough that it is soon back.
pub const DOWN: Duration = Duration::from_secs(2);

/// How often each server is asked whether it is ready.
pub const HEALTH_PERIOD: Duration = Duration::from_secs(1);

/// For its answer: it looks at what it has in memory.
pub const HEALTH_PATIENCE: Duration = Duration::from_millis(1_500);

/// Failures in a row after which watches leave a server: one may be bad luck, and a watch is moved
/// at some cost.
pub const HEALTH_FAILURES: u32 = 2;

/// How often the cluster is asked who its servers are, and the kubeconfig is looked at.
pub const LEARN_PERIOD: Duration = Duration::from_secs(10);

/// Between two pings on a connection: a server that vanished without a word is noticed so, watches
/// or none.
pub const KEEP_ALIVE: Duration = Duration::from_secs(1);

/// For the answer to a ping.
pub const KEEP_ALIVE_PATIENCE: Duration = Duration::from_secs(2);

/// Streams on one HTTP/2 connection: what a server allows.
pub const STREAMS: u32 = 1_000;

/// Bytes of one stream on their way before they are read: some chunks of a list or a log.
pub const STREAM_WINDOW_BYTES: u32 = 1 << 20;

/// The same of a whole connection: as much as all its streams may send. All local clients share one
/// connection to a server, and one that stops reading must hold up itself alone.
pub const CONNECTION_WINDOW_BYTES: u32 = STREAMS * STREAM_WINDOW_BYTES;

/// Servers kept: the largest cluster has seven, and a few were given besides.
pub const SERVERS: usize = 16;

/// Connections of local clients open at once: kubectl makes one for each run.
pub const CONNECTIONS: usize = 512;

/// A local client's TLS handshake that takes longer is given up.
pub const HANDSHAKE: Duration = Duration::from_secs(10);

/// Requests that are held in memory to be asked again, at once; further ones wait.
pub const REQUESTS: usize = 128;

/// Bytes of a request's body: above what a server takes (3 MiB), so that it may say so itself.
pub const BODY_BYTES: usize = 4 << 20;

/// Bytes of an answer that are held until it is whole, so that it can be asked again if it breaks
/// off. Of a larger one the rest is passed on as it comes.
pub const ANSWER_BYTES: usize = 16 << 20;

/// Bytes of one event of a watch: the largest object (1.5 MiB) as a row of a table, several times
/// over.
pub const EVENT_BYTES: usize = 8 << 20;

/// How long a stopping proxy waits for requests that run.
pub const DRAIN: Duration = Duration::from_secs(5);

/// How often it is looked whether the certificates near their end.
pub const CERTIFICATES_PERIOD: Duration = Duration::from_hours(6);

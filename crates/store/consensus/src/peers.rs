//! Connections to the other replicas.

use crate::arrivals::Arrivals;
use crate::congestion::Congestion;
use crate::limits::{
    CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, FIRST_CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT, KEEPALIVE,
    LARGE_REQUEST_BYTES, STREAM_WINDOW_BYTES,
};
use crate::rollback::{Floor, Followers};
use crate::tls::TlsParts;
use crate::transport::{Dialer, Stream};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use pontoon_identity::Member;
use pontoon_wire::MAX_MESSAGE_BYTES;
use pontoon_wire::internal::raft::v1::Envelope;
use pontoon_wire::internal::raft::v1::raft_client::RaftClient;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint, Uri};

/// One connection for each peer and use, made when needed.
pub(crate) struct Peers {
    /// This member.
    pub me: Member,
    /// What the others have reported about the log.
    pub floor: Floor,
    /// What they have acknowledged to this member.
    pub followers: Mutex<Followers>,
    /// What they are sending to it.
    pub arrivals: Arrivals,
    /// Whether a transfer fills a link.
    pub congestion: Congestion,
    tls: Option<TlsParts>,
    dialer: Arc<dyn Dialer>,
    /// Raft's runtime. A connection that a caller opens must not depend on the caller's, which may be busy.
    runtime: Option<Handle>,
    lines: Mutex<HashMap<(u64, Lane), Line>>,
    addresses: Mutex<BTreeMap<u64, Address>>,
    /// Those whose messages are refused.
    banished: Mutex<BTreeSet<u64>>,
    refused: Notify,
    started: Instant,
    /// When a leader was last heard.
    led: Mutex<Option<Instant>>,
}

/// Where a member is. openraft keeps the address that a member had when replication to it began, and
/// a member that has moved can change the membership only after it is reached.
struct Address {
    /// What the membership says.
    configured: String,
    /// What is dialled: the newest word of the membership or of the member itself.
    dialled: String,
}

/// What a connection is for: bulk must not hold up heartbeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Lane {
    /// Log entries.
    Log,
    /// Forwarded proposals and reads.
    Requests,
    /// Forwarded proposals that are large.
    LargeRequests,
    /// Heartbeats and votes.
    Control,
    /// Snapshots.
    Snapshot,
    /// What other services than Raft say.
    Services,
}

impl Lane {
    /// The lane of a request of so many bytes.
    pub(crate) const fn of_request(bytes: usize) -> Self {
        if bytes < LARGE_REQUEST_BYTES {
            Self::Requests
        } else {
            Self::LargeRequests
        }
    }

    /// How long the first try to connect may take. A heartbeat or a vote must not wait for a packet
    /// that was lost when the connection was cut; what takes long anyway can.
    const fn first_timeout(self) -> Duration {
        match self {
            Self::Log | Self::Requests | Self::Control => FIRST_CONNECT_TIMEOUT,
            Self::LargeRequests | Self::Snapshot | Self::Services => CONNECT_TIMEOUT,
        }
    }

    /// A ping would wait behind a large transfer, and end it. Those have their own check (`arrivals`).
    const fn is_pinged(self) -> bool {
        !matches!(self, Self::Log | Self::LargeRequests | Self::Snapshot)
    }
}

/// A connection to a peer, open or about to be. It is made by a task of its own: a call that gives
/// up earlier, as a heartbeat does, leaves it to the next one.
struct Line {
    address: String,
    /// How long connecting may take.
    timeout: Duration,
    opening: Opening,
    /// When a call last took it.
    used: Instant,
}

type Opening = Shared<BoxFuture<'static, Result<Channel, Unreachable>>>;

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Peers")
            .field("me", &self.me)
            .finish_non_exhaustive()
    }
}

/// No connection could be made: nothing was sent.
#[derive(Debug, Clone, thiserror::Error)]
#[error("member {peer} at {address} cannot be reached: {detail}")]
pub(crate) struct Unreachable {
    peer: u64,
    address: String,
    detail: String,
    timed_out: bool,
}

impl Peers {
    pub(crate) fn new(me: Member, tls: Option<TlsParts>, dialer: Arc<dyn Dialer>) -> Self {
        Self {
            me,
            floor: Floor::default(),
            followers: Mutex::default(),
            arrivals: Arrivals::default(),
            congestion: Congestion::default(),
            tls,
            dialer,
            runtime: Handle::try_current().ok(),
            lines: Mutex::new(HashMap::new()),
            banished: Mutex::new(BTreeSet::new()),
            refused: Notify::new(),
            addresses: Mutex::default(),
            started: Instant::now(),
            led: Mutex::new(None),
        }
    }

    /// A leader sent something.
    pub(crate) fn hear_leader(&self) {
        *self.led.lock() = Some(Instant::now());
    }

    /// How long no leader was heard.
    pub(crate) fn unled(&self) -> Duration {
        self.led().unwrap_or(self.started).elapsed()
    }

    /// When a leader was last heard, if one was since the start.
    pub(crate) fn led(&self) -> Option<Instant> {
        *self.led.lock()
    }

    /// Takes the addresses that the membership has changed.
    pub(crate) fn follow<'a>(&self, members: impl Iterator<Item = (u64, &'a str)>) {
        let mut addresses = self.addresses.lock();
        let mut before = std::mem::take(&mut *addresses);
        for (id, configured) in members {
            let same = before
                .remove(&id)
                .filter(|known| known.configured == configured);
            let address = same.unwrap_or_else(|| Address {
                configured: configured.to_owned(),
                dialled: configured.to_owned(),
            });
            addresses.insert(id, address);
        }
    }

    /// Dials a member at this address from here on; says whether that is news.
    pub(crate) fn found_at(&self, member: u64, address: &str) -> bool {
        let mut addresses = self.addresses.lock();
        let known = addresses.get_mut(&member);
        known.is_some_and(|known| {
            std::mem::replace(&mut known.dialled, address.to_owned()) != address
        })
    }

    /// Where a member is dialled.
    pub(crate) fn address(&self, member: u64) -> Option<String> {
        Some(self.addresses.lock().get(&member)?.dialled.clone())
    }

    /// Refuses messages of these members from here on, and of no others.
    pub(crate) fn banish(&self, members: BTreeSet<u64>) {
        *self.banished.lock() = members;
    }

    /// Whether a member's messages are refused.
    pub(crate) fn is_banished(&self, member: u64) -> bool {
        self.banished.lock().contains(&member)
    }

    /// Another member refused to hear this one: it may have been removed.
    pub(crate) fn refuse(&self) {
        self.refused.notify_one();
    }

    /// Waits until another member refuses to hear this one.
    pub(crate) async fn was_refused(&self) {
        self.refused.notified().await;
    }

    /// A message to `peer`.
    pub(crate) fn envelope(&self, peer: u64, body: bytes::Bytes) -> Envelope {
        Envelope {
            cluster_id: self.me.cluster.clone(),
            from: self.me.id,
            to: peer,
            body,
        }
    }

    /// A client on an open connection.
    pub(crate) async fn client(
        &self,
        peer: u64,
        address: &str,
        lane: Lane,
    ) -> Result<RaftClient<Channel>, Unreachable> {
        let channel = self.channel(peer, address, lane).await?;
        Ok(RaftClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// An open connection. It is made when there is none, whether the caller waits for it or not.
    /// `address` counts only for a peer that the membership does not have.
    pub(crate) async fn channel(
        &self,
        peer: u64,
        address: &str,
        lane: Lane,
    ) -> Result<Channel, Unreachable> {
        let opening = {
            let addresses = self.addresses.lock();
            let address = addresses.get(&peer).map_or(address, |known| &known.dialled);
            let mut lines = self.lines.lock();
            // Without pings, an idle connection outlives its peer's power cut unnoticed. Raft repeats
            // its calls, but a proposal that is sent there has an unknown outcome.
            let is_doubtful = |line: &Line| {
                lane == Lane::LargeRequests
                    && line.used.elapsed() > 2 * KEEPALIVE
                    && !self.congestion.is_anywhere()
            };
            let known = lines.get_mut(&(peer, lane));
            let known = known.filter(|line| line.address == address && !is_doubtful(line));
            let failed = known.as_ref().and_then(|line| match line.opening.peek() {
                Some(Err(error)) => Some((line.timeout, error.timed_out)),
                _ => None,
            });
            match (known, failed) {
                (Some(line), None) => {
                    line.used = Instant::now();
                    line.opening.clone()
                }
                (_, failed) => {
                    let timeout = match failed {
                        _ if self.congestion.is_anywhere() => HANDSHAKE_TIMEOUT,
                        Some((before, true)) => (2 * before).min(CONNECT_TIMEOUT),
                        _ => lane.first_timeout(),
                    };
                    let opening = self.open(peer, address, lane, timeout);
                    let line = Line {
                        address: address.to_owned(),
                        timeout,
                        opening: opening.clone(),
                        used: Instant::now(),
                    };
                    lines.insert((peer, lane), line);
                    opening
                }
            }
        };
        opening.await
    }

    /// Forgets a connection that failed, so that the next use makes a new one.
    pub(crate) fn forget(&self, peer: u64, lane: Lane) {
        self.lines.lock().remove(&(peer, lane));
    }

    /// Forgets all connections. Calls that are on them go on.
    pub(crate) fn forget_all(&self) {
        self.lines.lock().clear();
    }

    fn open(&self, peer: u64, address: &str, lane: Lane, timeout: Duration) -> Opening {
        let unreachable = Unreachable {
            peer,
            address: address.to_owned(),
            detail: "this replica is closing".to_owned(),
            timed_out: false,
        };
        let endpoint = Endpoint::from_shared(format!("http://{address}"));
        let (tls, dialer, address) = (self.tls.clone(), self.dialer.clone(), address.to_owned());
        let member = Member {
            cluster: self.me.cluster.clone(),
            id: peer,
        };
        let because = unreachable.clone();
        let runtime = self.runtime.clone().unwrap_or_else(Handle::current);
        let connecting = runtime.spawn(async move {
            let failed = |detail: String, timed_out| Unreachable {
                detail,
                timed_out,
                ..because
            };
            let endpoint = match endpoint {
                Ok(endpoint) => configured(endpoint, lane),
                Err(error) => return Err(failed(error.to_string(), false)),
            };
            let connecting = connect(&endpoint, tls, dialer, address, member);
            match tokio::time::timeout(timeout, connecting).await {
                Ok(connected) => connected.map_err(|error| failed(described(&error), false)),
                Err(_) => Err(failed(format!("no answer within {timeout:?}"), true)),
            }
        });
        let opened = async move { connecting.await.unwrap_or(Err(unreachable)) };
        opened.boxed().shared()
    }
}

fn configured(mut endpoint: Endpoint, lane: Lane) -> Endpoint {
    if lane.is_pinged() {
        endpoint = endpoint
            .http2_keep_alive_interval(KEEPALIVE)
            .keep_alive_timeout(KEEPALIVE)
            .keep_alive_while_idle(true);
    }
    endpoint
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        // Where it is made anew on a call after it broke.
        .connect_timeout(CONNECT_TIMEOUT)
}

async fn connect(
    endpoint: &Endpoint,
    tls: Option<TlsParts>,
    dialer: Arc<dyn Dialer>,
    address: String,
    member: Member,
) -> Result<Channel, tonic::transport::Error> {
    let connector = tower::service_fn(move |_: Uri| {
        let (tls, dialer) = (tls.clone(), dialer.clone());
        let (address, member) = (address.clone(), member.clone());
        async move {
            let stream = dialer.dial(&address).await?;
            let stream: Stream = match tls {
                Some(tls) => Box::pin(tls.connect(stream, &member).await?),
                None => stream,
            };
            Ok::<_, std::io::Error>(TokioIo::new(stream))
        }
    });
    endpoint.connect_with_connector(connector).await
}

/// An error with its sources: tonic's own text says only "transport error".
pub(crate) fn described(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        text.push_str(": ");
        text.push_str(&error.to_string());
        source = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use tokio::io::DuplexStream;

    /// The far ends of its connections, which never say anything.
    #[derive(Debug, Default)]
    struct Silent(Mutex<Vec<DuplexStream>>);

    #[async_trait::async_trait]
    impl Dialer for Silent {
        async fn dial(&self, _address: &str) -> std::io::Result<Stream> {
            let (near, far) = tokio::io::duplex(4096);
            self.0.lock().push(far);
            Ok(Box::pin(near))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_proposal_is_not_sent_on_a_connection_that_may_have_died_unnoticed() {
        let (dialer, cluster) = (Arc::new(Silent::default()), "c".to_owned());
        let peers = Peers::new(Member { cluster, id: 1 }, None, dialer.clone());
        for (idle_seconds, connections) in [(0, 1), (3, 1), (3, 1), (60, 2)] {
            tokio::time::advance(Duration::from_secs(idle_seconds)).await;
            peers
                .channel(2, "peer:1", Lane::LargeRequests)
                .await
                .unwrap();
            assert_eq!(dialer.0.lock().len(), connections);
        }
    }
}

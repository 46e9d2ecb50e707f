//! openraft's network over `raft.v1`.
//!
//! Appends are pipelined on one stream for each follower. Appends and snapshots end when they make no progress,
//! and every other call has a deadline. A failed connection is
//! forgotten, so that the next call makes another.
//!
//! An answer says how far the follower's log matches, and openraft derives from it a time at which this leader still led: reads
//! rely on it. An append without entries is covered by the answer to the one before it. So an answer is kept back while an
//! append that it covers is still to be answered: that one's says no less.
//!
//! A stream that the log's purge has overtaken ends with an error. openraft guards against both cases too.

use crate::arrivals::Transfer;
use crate::disk::{SnapshotData, SnapshotFiles};
use crate::durable::VoteForm;
use crate::keys::OwnKeys;
use crate::limits::{APPEND_STALL, SNAPSHOT_DEADLINE, SNAPSHOT_FRAMES, TRANSFER_STALL};
use crate::log_store::PurgePoint;
use crate::messages::{self, AppendResult, SnapshotHeader};
use crate::outgoing::Outgoing;
use crate::peers::{Lane, Peers};
use crate::rollback::Ticket;
use crate::state_machine::blocking;
use crate::types::{LogId, TypeConfig, Vote};
use futures::stream::{self, BoxStream};
use futures::{
    FutureExt as _, Stream, StreamExt as _, TryFutureExt as _, TryStreamExt as _, future::BoxFuture,
};
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::impls::BasicNode;
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::type_config::TypeConfigExt as _;
use openraft::{OptionalSend, RPCTypes, StorageError};
use parking_lot::Mutex;
use pontoon_state::seeded::{self, Bug};
use pontoon_storage::checkpoint::SnapshotFile;
use pontoon_storage::limits::SNAPSHOT_CHUNK_BYTES;
use pontoon_wire::internal::raft::v1::{Envelope, FileChunk, SnapshotFrame, snapshot_frame::Frame};
use prost::Message as _;
use std::collections::VecDeque;
use std::io::Read as _;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

type RpcError = RPCError<TypeConfig>;
type Answers<'a> = BoxStream<'a, Result<AppendResult, RpcError>>;
/// With room for a hint at a conflict, which our messages do not carry.
type RaftAnswer = openraft::raft::AppendResult<TypeConfig>;
type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, SnapshotData>;

/// Makes a [`Link`] for each peer.
#[derive(Debug, Clone)]
pub(crate) struct Network {
    pub peers: Arc<Peers>,
    pub keys: Arc<OwnKeys>,
    pub purged: PurgePoint,
    pub outgoing: Outgoing,
    /// How long a heartbeat may take, unless a link is full.
    pub heartbeat_limit: Duration,
}

/// One peer, for one use.
#[derive(Debug)]
pub(crate) struct Link {
    peers: Arc<Peers>,
    keys: Arc<OwnKeys>,
    purged: PurgePoint,
    outgoing: Outgoing,
    heartbeat_limit: Duration,
    target: u64,
    address: String,
    lane: Lane,
}

impl Network {
    fn link(&self, target: u64, node: &BasicNode, lane: Lane) -> Link {
        Link {
            peers: self.peers.clone(),
            keys: self.keys.clone(),
            purged: self.purged.clone(),
            outgoing: self.outgoing.clone(),
            heartbeat_limit: self.heartbeat_limit,
            target,
            address: node.addr.clone(),
            lane,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Link {
        self.link(target, node, Lane::Log)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &BasicNode) -> Link {
        self.link(target, node, Lane::Control)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &BasicNode) -> Link {
        self.link(target, node, Lane::Snapshot)
    }
}

/// Which unary call.
#[derive(Clone, Copy)]
enum Call {
    Vote,
    PreVote,
    TransferLeader,
}

impl Link {
    fn timeout(&self, action: RPCTypes, timeout: Duration) -> RpcError {
        RPCError::Timeout(Timeout {
            action,
            id: self.peers.me.id,
            target: self.target,
            timeout,
        })
    }

    fn failed(&self, status: &Status) -> RpcError {
        self.peers.forget(self.target, self.lane);
        self.note_refusal(status);
        RPCError::Unreachable(Unreachable::new(status))
    }

    fn note_refusal(&self, status: &Status) {
        if status.code() == tonic::Code::PermissionDenied {
            self.peers.refuse();
        }
    }

    async fn client(
        &self,
        lane: Lane,
    ) -> Result<
        pontoon_wire::internal::raft::v1::raft_client::RaftClient<tonic::transport::Channel>,
        RpcError,
    > {
        let client = self.peers.client(self.target, &self.address, lane).await;
        client.map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))
    }

    /// A unary call; gives the answer's body.
    async fn call(
        &self,
        call: Call,
        body: bytes::Bytes,
        limit: Duration,
    ) -> Result<bytes::Bytes, RpcError> {
        let exchange = async {
            let mut client = self.client(Lane::Control).await?;
            let envelope = self.peers.envelope(self.target, body);
            let answer = match call {
                Call::Vote => client.vote(envelope).await,
                Call::PreVote => client.pre_vote(envelope).await,
                Call::TransferLeader => client.transfer_leader(envelope).await,
            };
            match answer {
                Ok(answer) => self.open(answer.into_inner()),
                Err(status) => {
                    self.peers.forget(self.target, Lane::Control);
                    self.note_refusal(&status);
                    Err(RPCError::Unreachable(Unreachable::new(&status)))
                }
            }
        };
        match tokio::time::timeout(limit, exchange).await {
            Ok(result) => result,
            Err(_) => Err(self.timeout(RPCTypes::Vote, limit)),
        }
    }

    /// The body of an answer, which must come from the member that was asked.
    fn open(&self, envelope: Envelope) -> Result<bytes::Bytes, RpcError> {
        let me = &self.peers.me;
        if envelope.cluster_id != me.cluster || envelope.from != self.target || envelope.to != me.id
        {
            return Err(RPCError::Network(NetworkError::from_string(
                "the answer is another member's",
            )));
        }
        Ok(envelope.body)
    }
}

fn garbled(error: &crate::durable::DecodeError) -> RpcError {
    RPCError::Network(NetworkError::new(error))
}

/// An append that waits for its answer.
#[derive(Debug)]
struct Sent {
    at: Instant,
    ticket: Ticket,
    before: Option<LogId>,
    last: Option<LogId>,
}

impl Sent {
    fn new(request: &AppendEntriesRequest<TypeConfig>, ticket: Ticket) -> Self {
        let before = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id);
        Self {
            at: Instant::now(),
            before,
            last: last.or(before),
            ticket,
        }
    }

    /// Whether openraft takes an answer that says so much for the answer to this one.
    fn is_covered(&self, matching: Option<LogId>) -> bool {
        matching >= self.last || matching > self.before
    }
}

/// The appends of one stream.
#[derive(Debug, Default)]
struct Flight {
    /// Those that wait for their answers, in order.
    waiting: Mutex<VecDeque<Sent>>,
    /// Whether the stream ended because what comes next is purged.
    overtaken: AtomicBool,
    /// When openraft ended its input. It then waits for the end of the answers, however long.
    closed: OnceLock<Instant>,
}

impl Flight {
    fn is_overdue(&self) -> bool {
        let waiting = self.waiting.lock();
        let since = waiting.front().map(|sent| &sent.at).or(self.closed.get());
        since.is_some_and(|at| at.elapsed() > APPEND_STALL)
    }

    /// The first one is answered. Whether the answer is to be kept back: it covers another that is not.
    fn answered(&self, answer: &Result<AppendResult, RpcError>) -> bool {
        let mut waiting = self.waiting.lock();
        waiting.pop_front();
        let Ok(Ok(matching)) = answer else {
            return false;
        };
        // They are in the order of the log: where the next is not covered, none is.
        let next = waiting.front();
        next.is_some_and(|sent| sent.is_covered(*matching)) && !seeded::makes(Bug::OldAnswerCounts)
    }
}

/// Whether an append is empty because what should be in it is purged.
fn is_overtaken(purged: &PurgePoint, request: &AppendEntriesRequest<TypeConfig>) -> bool {
    let next = request.prev_log_id.map_or(0, |id| id.index + 1);
    request.entries.is_empty() && next < purged.next() && !seeded::makes(Bug::PurgedAwaited)
}

impl RaftNetworkV2<TypeConfig> for Link {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<RaftAnswer, RpcError> {
        let limit = option.hard_ttl();
        let one = self.stream_append(stream::iter([rpc]), option);
        let answer =
            tokio::time::timeout(limit, async { one.await?.next().await.transpose() }).await;
        let answer = answer.map_err(|_| self.timeout(RPCTypes::AppendEntries, limit))??;
        answer.ok_or_else(|| {
            RPCError::Network(NetworkError::from_string("an append was not answered"))
        })
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<RaftAnswer, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let answers = if self.lane == Lane::Control {
            self.heartbeat(input, option.hard_ttl()).boxed()
        } else {
            self.appends(input).boxed()
        };
        let convert = |answers: Answers<'s>| answers.map_ok(|it| it.map_err(Into::into)).boxed();
        answers.map_ok(convert).boxed()
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let answer = self
            .call(Call::Vote, messages::encode_ballot(&rpc), option.hard_ttl())
            .await?;
        messages::decode_ballot_answer(answer).map_err(|error| garbled(&error))
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let answer = self
            .call(
                Call::PreVote,
                messages::encode_ballot(&rpc),
                option.hard_ttl(),
            )
            .await?;
        messages::decode_ballot_answer(answer).map_err(|error| garbled(&error))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let _sending = self.outgoing.begin();
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(vote, snapshot.snapshot) => sent,
            () = self.snapshot_stalls() => {
                self.peers.forget(self.target, self.lane);
                Err(self.timeout(RPCTypes::InstallSnapshot, TRANSFER_STALL).into())
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let answer = self
            .call(
                Call::TransferLeader,
                messages::encode_transfer(&req),
                option.hard_ttl(),
            )
            .await?;
        messages::decode_transfer_answer(answer).map_err(|error| garbled(&error))
    }
}

impl Link {
    /// Opens a stream of appends, and gives their answers.
    async fn appends<S>(&self, input: S) -> Result<Answers<'_>, RpcError>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let mut client = self.client(self.lane).await?;
        let flight = Arc::new(Flight::default());
        let (sent, peers, target) = (flight.clone(), self.peers.clone(), self.target);
        let purged = (self.lane == Lane::Log).then(|| self.purged.clone());
        let ended = flight.clone();
        let input = input.chain(stream::poll_fn(move |_| {
            ended.closed.get_or_init(Instant::now);
            Poll::Ready(None)
        }));
        let outbound = tokio_stream::StreamExt::map_while(input, move |request| {
            let point = purged.as_ref();
            if point.is_some_and(|purged| is_overtaken(purged, &request)) {
                sent.overtaken.store(true, Ordering::Relaxed);
                return None;
            }
            let (term, previous) = (request.vote.leader_id.term, request.prev_log_id);
            let ticket = peers.followers.lock().send(term, target, previous);
            sent.waiting.lock().push_back(Sent::new(&request, ticket));
            Some(peers.envelope(target, messages::encode_append(&request)))
        });
        let answers = match tokio::time::timeout(APPEND_STALL, client.append(outbound)).await {
            Err(_) => {
                self.peers.forget(self.target, self.lane);
                return Err(self.timeout(RPCTypes::AppendEntries, APPEND_STALL));
            }
            Ok(Err(status)) => return Err(self.failed(&status)),
            Ok(Ok(answers)) => answers.into_inner(),
        };
        let results = stream::unfold(Some(answers), move |answers| {
            let flight = flight.clone();
            async move {
                let mut answers = answers?;
                let result = self.next_answer(&mut answers, &flight).await?;
                let rest = result.is_ok().then_some(answers);
                Some((result, rest))
            }
        });
        Ok(results.boxed())
    }

    /// As [`Link::appends`], within the time of a heartbeat. On a full link it may take `longest`.
    async fn heartbeat<S>(&self, input: S, longest: Duration) -> Result<Answers<'_>, RpcError>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let mut answered = pin!(async {
            let answers: Vec<_> = self.appends(input).await?.collect().await;
            Ok(stream::iter(answers).boxed())
        });
        match tokio::time::timeout(self.heartbeat_limit, &mut answered).await {
            Ok(answers) => answers,
            Err(_) if self.peers.congestion.is_anywhere() => {
                let rest = longest.saturating_sub(self.heartbeat_limit);
                let answers = tokio::time::timeout(rest, answered).await;
                answers.unwrap_or_else(|_| Err(self.timeout(RPCTypes::AppendEntries, longest)))
            }
            Err(_) => Err(self.timeout(RPCTypes::AppendEntries, self.heartbeat_limit)),
        }
    }

    /// The next answer on an append stream; `None` at its end.
    async fn next_answer(
        &self,
        answers: &mut tonic::Streaming<Envelope>,
        flight: &Flight,
    ) -> Option<Result<AppendResult, RpcError>> {
        loop {
            let message = tokio::select! {
                biased;
                message = answers.message() => message,
                () = self.appends_stall(flight) => {
                    self.peers.forget(self.target, self.lane);
                    return Some(Err(self.timeout(RPCTypes::AppendEntries, APPEND_STALL)));
                }
            };
            let answer = match message {
                Ok(Some(answer)) => answer,
                Ok(None) if flight.overtaken.load(Ordering::Relaxed) => {
                    let purged = NetworkError::from_string("what comes next is purged");
                    return Some(Err(RPCError::Network(purged)));
                }
                Ok(None) => return None,
                Err(status) => return Some(Err(self.failed(&status))),
            };
            let decoded = self
                .open(answer)
                .and_then(|body| messages::decode_appended(body).map_err(|error| garbled(&error)))
                .and_then(|answer| self.unless_suspended(flight, answer));
            if flight.answered(&decoded) {
                continue;
            }
            return Some(decoded);
        }
    }

    /// Ends when an append is overdue, and its bytes do not arrive.
    async fn appends_stall(&self, flight: &Flight) {
        let (mut transfer, receiver) = (Transfer::default(), (self.target, &*self.address));
        loop {
            tokio::time::sleep(APPEND_STALL / 2).await;
            if flight.is_overdue()
                && !(self.lane == Lane::Log
                    && Box::pin(transfer.is_moving(&self.peers, receiver, false)).await)
            {
                return;
            }
        }
    }

    /// Ends when the follower neither receives nor installs the snapshot.
    async fn snapshot_stalls(&self) {
        let (mut transfer, receiver) = (Transfer::begun(), (self.target, &*self.address));
        let begun = Instant::now();
        loop {
            tokio::time::sleep(APPEND_STALL).await;
            let is_early = begun.elapsed() < SNAPSHOT_DEADLINE;
            if !transfer.is_moving(&self.peers, receiver, is_early).await {
                return;
            }
        }
    }

    /// To Raft, a follower that is suspended after a rollback is unreachable.
    fn unless_suspended(
        &self,
        flight: &Flight,
        answer: AppendResult,
    ) -> Result<AppendResult, RpcError> {
        let ticket = flight.waiting.lock().front().map(|sent| sent.ticket);
        let mut followers = self.peers.followers.lock();
        if ticket.is_none_or(|ticket| followers.admit(self.peers.me.id, ticket, &answer)) {
            return Ok(answer);
        }
        let status = Status::unavailable("the member came back from an older disk");
        Err(RPCError::Unreachable(Unreachable::new(&status)))
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: SnapshotData,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let mut client = self.client(Lane::Snapshot).await?;
        let manifest = serde_json::to_vec(snapshot.manifest()).expect("a manifest always encodes");
        let header = SnapshotHeader {
            vote: Some(vote.into()),
            manifest: manifest.into(),
            keyring: self.keys.encoded(),
        };
        let header = self
            .peers
            .envelope(self.target, header.encode_to_vec().into());
        let (frames, outbound) = mpsc::channel(SNAPSHOT_FRAMES);
        let (sent, answer) = tokio::join!(
            send_frames(header, &*snapshot, frames),
            client.install_snapshot(ReceiverStream::new(outbound)),
        );
        match sent {
            // What is damaged here is not sent again: this replica stops, and gets from the others what it lost.
            Err(error) if is_damage(&error) => {
                snapshot.condemn(&error.to_string());
                let error = TypeConfig::err_from_error(&error);
                return Err(StorageError::<TypeConfig>::read_snapshot(None, error).into());
            }
            Err(error) => return Err(StreamingError::Network(NetworkError::new(&error))),
            Ok(()) => {}
        }
        let body = self.open(answer.map_err(|status| self.failed(&status))?.into_inner())?;
        let vote = VoteForm::decode(body).map_err(|error| garbled(&error.into()))?;
        Ok(SnapshotResponse::new(vote.into()))
    }
}

/// Whether reading a snapshot failed for what is stored, and not for want of something else.
fn is_damage(error: &std::io::Error) -> bool {
    use std::io::ErrorKind;
    matches!(
        error.kind(),
        ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::NotFound
    )
}

/// Reads a snapshot's files into frames, as fast as they are taken, and checks that they are what was written.
async fn send_frames(
    header: Envelope,
    snapshot: &dyn SnapshotFiles,
    frames: mpsc::Sender<SnapshotFrame>,
) -> std::io::Result<()> {
    // A send fails when the call has ended, which the caller sees for itself.
    let header = Frame::Header(header);
    let Ok(()) = send(&frames, header).await else {
        return Ok(());
    };
    for file in &snapshot.manifest().files {
        let mut content = blocking(|| snapshot.open_file(file))?;
        let (mut offset, mut crc) = (0, 0);
        loop {
            let chunk = blocking(|| read_chunk(&mut content, file, offset))?;
            offset += chunk.data.len() as u64;
            crc = crc32c::crc32c_append(crc, &chunk.data);
            let last = chunk.last_of_file;
            if last && (offset, crc) != (file.size, file.crc32c) {
                return Err(std::io::Error::new(
                    std::io::ErrorKind::InvalidData,
                    format!("snapshot file {} is not what was written", file.name),
                ));
            }
            let Ok(()) = send(&frames, Frame::Chunk(chunk)).await else {
                return Ok(());
            };
            if last {
                break;
            }
        }
    }
    Ok(())
}

async fn send(
    frames: &mpsc::Sender<SnapshotFrame>,
    frame: Frame,
) -> Result<(), mpsc::error::SendError<SnapshotFrame>> {
    frames.send(SnapshotFrame { frame: Some(frame) }).await
}

/// The part of a file from `offset`, which is how far it has been read.
fn read_chunk(
    content: &mut (dyn std::io::Read + Send),
    file: &SnapshotFile,
    offset: u64,
) -> std::io::Result<FileChunk> {
    let mut data = Vec::with_capacity(SNAPSHOT_CHUNK_BYTES);
    let read = content
        .take(SNAPSHOT_CHUNK_BYTES as u64)
        .read_to_end(&mut data)?;
    let last_of_file = offset + read as u64 >= file.size;
    if read == 0 && !last_of_file {
        return Err(std::io::Error::new(
            std::io::ErrorKind::UnexpectedEof,
            "a snapshot file is too short",
        ));
    }
    Ok(FileChunk {
        file: file.name.clone(),
        offset,
        crc32c: crc32c::crc32c(&data),
        data: data.into(),
        last_of_file,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::durable;
    use pontoon_storage::Position;

    fn at(term: u64, index: u64) -> Option<LogId> {
        Some(durable::log_id(Position { term, index }))
    }

    fn sent(before: Option<LogId>, last: Option<LogId>) -> Sent {
        Sent {
            at: Instant::now(),
            before,
            last,
            ticket: Ticket::default(),
        }
    }

    #[test]
    fn an_answer_covers_what_it_matches_and_not_what_follows() {
        let entry_20 = at(2, 20);
        let empty = sent(entry_20, entry_20);
        let next = sent(entry_20, at(2, 21));
        assert!(empty.is_covered(entry_20));
        assert!(!next.is_covered(entry_20));
        assert!(next.is_covered(at(2, 21)));
        assert!(sent(at(2, 10), at(2, 30)).is_covered(entry_20));
    }

    #[test]
    fn an_answer_is_kept_back_while_an_append_that_it_covers_waits_for_its_own() {
        let flight = Flight::default();
        let entry_20 = at(2, 20);
        let (entries, empty) = (sent(at(2, 19), entry_20), sent(entry_20, entry_20));
        flight.waiting.lock().extend([entries, empty]);
        assert!(flight.answered(&Ok(Ok(entry_20))));
        assert!(!flight.answered(&Ok(Ok(entry_20))));
    }

    #[test]
    fn a_stream_whose_input_has_ended_is_overdue_without_an_append() {
        let flight = Flight::default();
        assert!(!flight.is_overdue());
        flight
            .closed
            .set(Instant::now() - 2 * APPEND_STALL)
            .unwrap();
        assert!(flight.is_overdue());
    }

    #[test]
    fn an_append_is_overtaken_when_it_is_empty_for_want_of_purged_entries() {
        let purged = PurgePoint::default();
        let is_overtaken = |prev_log_id| {
            let request = AppendEntriesRequest {
                vote: Vote::new_committed(2, 1),
                prev_log_id,
                entries: Vec::new(),
                leader_commit: None,
            };
            is_overtaken(&purged, &request)
        };
        assert!(!is_overtaken(at(2, 20)));
        purged.advance(21);
        assert!(is_overtaken(at(2, 20)));
        assert!(!is_overtaken(at(2, 21)));
    }
}

//! What replicas say to each other, inside the envelopes of `raft.v1`.
//!
//! Protobuf with fixed tags, apart from the durable form even where it reuses its parts. Nothing in a message is skipped: what the receiver does not
//! know it refuses, and `state::level` says when a newer version may send it.

use crate::durable::{
    At, DecodeError, EntryForm, ProposalForm, VoteForm, entry_form, entry_from, read_whole,
};
use crate::types::{LogId, TypeConfig, Vote};
use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, StreamAppendError, TransferLeaderError, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use prost::Message as _;

pub(crate) type AppendResult = Result<Option<LogId>, StreamAppendError<TypeConfig>>;

#[derive(Clone, PartialEq, prost::Message)]
struct Append {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteForm>,
    #[prost(message, optional, tag = "2")]
    previous: Option<At>,
    #[prost(message, optional, tag = "3")]
    committed: Option<At>,
    #[prost(message, repeated, tag = "4")]
    entries: Vec<AppendEntry>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct AppendEntry {
    #[prost(message, optional, tag = "1")]
    at: Option<At>,
    #[prost(message, optional, tag = "2")]
    entry: Option<EntryForm>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Appended {
    #[prost(oneof = "AppendedResult", tags = "1, 2, 3, 4")]
    result: Option<AppendedResult>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum AppendedResult {
    #[prost(message, tag = "1")]
    Matching(At),
    #[prost(bool, tag = "2")]
    MatchingNothing(bool),
    #[prost(message, tag = "3")]
    Conflict(At),
    #[prost(message, tag = "4")]
    HigherVote(VoteForm),
}

#[derive(Clone, PartialEq, prost::Message)]
struct Ballot {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteForm>,
    #[prost(message, optional, tag = "2")]
    last: Option<At>,
    #[prost(bool, tag = "3")]
    transfer: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct BallotAnswer {
    #[prost(message, optional, tag = "1")]
    vote: Option<VoteForm>,
    #[prost(bool, tag = "2")]
    granted: bool,
    #[prost(message, optional, tag = "3")]
    last: Option<At>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Transfer {
    #[prost(message, optional, tag = "1")]
    from: Option<VoteForm>,
    #[prost(uint64, tag = "2")]
    to: u64,
    #[prost(message, optional, tag = "3")]
    last: Option<At>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct TransferAnswer {
    /// Empty when it was accepted.
    #[prost(string, tag = "1")]
    refused: String,
    #[prost(message, optional, tag = "2")]
    expected_vote: Option<VoteForm>,
    #[prost(message, optional, tag = "3")]
    actual_vote: Option<VoteForm>,
    #[prost(message, optional, tag = "4")]
    expected_last: Option<At>,
    #[prost(message, optional, tag = "5")]
    actual_last: Option<At>,
}

/// The header of a snapshot.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SnapshotHeader {
    #[prost(message, optional, tag = "1")]
    pub vote: Option<VoteForm>,
    /// `storage`'s manifest as JSON.
    #[prost(bytes = "bytes", tag = "2")]
    pub manifest: Bytes,
    /// The sender's keyring: its files are sealed with keys of it.
    #[prost(bytes = "bytes", tag = "3")]
    pub keyring: Bytes,
}

/// What a replica asks another, beside Raft's own messages.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Forward {
    #[prost(oneof = "Request", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9")]
    pub request: Option<Request>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Request {
    #[prost(message, tag = "1")]
    Propose(Propose),
    #[prost(bool, tag = "2")]
    ReadIndex(bool),
    /// The leader's question for a digest.
    #[prost(message, tag = "3")]
    Compare(Compare),
    /// What the leader found in the answers.
    #[prost(message, tag = "4")]
    Judgement(Judgement),
    /// Whether the sender may take part; true when its log is empty.
    #[prost(bool, tag = "5")]
    Standing(bool),
    /// What the leader knows of each member.
    #[prost(bool, tag = "6")]
    Progress(bool),
    /// To hand leadership to this member; zero for whichever is furthest.
    #[prost(uint64, tag = "7")]
    Transfer(u64),
    /// Compares keys.
    #[prost(message, tag = "8")]
    Keys(KeysForm),
    /// What the member's disk is like.
    #[prost(bool, tag = "9")]
    Disk(bool),
}

/// The sender's keys.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct KeysForm {
    /// The newest one's number.
    #[prost(fixed64, tag = "1")]
    pub newest: u64,
    /// All of them, for who is behind; else empty.
    #[prost(bytes = "bytes", tag = "2")]
    pub keyring: Bytes,
}

/// The answering member's keys.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct KeysReport {
    /// The newest one's number.
    #[prost(fixed64, tag = "1")]
    pub newest: u64,
    /// The oldest one's generation.
    #[prost(uint32, tag = "2")]
    pub oldest: u32,
    #[prost(uint32, tag = "3")]
    pub held: u32,
    #[prost(bool, tag = "4")]
    pub rewriting: bool,
    #[prost(uint64, tag = "5")]
    pub rewritten: u64,
    /// All of them, where the asker is behind; else empty.
    #[prost(bytes = "bytes", tag = "6")]
    pub keyring: Bytes,
}

/// Asks for the digest of the state at a revision.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Compare {
    #[prost(uint64, tag = "1")]
    pub revision: u64,
}

/// What members hold at a revision.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Judgement {
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    /// What is right; empty when nobody can tell.
    #[prost(bytes = "bytes", tag = "2")]
    pub digest: Bytes,
    #[prost(message, repeated, tag = "3")]
    pub reports: Vec<Report>,
}

/// What one member holds.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Report {
    #[prost(uint64, tag = "1")]
    pub member: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub digest: Bytes,
}

/// What the leader knows of the members.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Progresses {
    #[prost(message, repeated, tag = "1")]
    pub members: Vec<MemberProgress>,
}

/// What the leader knows of a member.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct MemberProgress {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint64, tag = "2")]
    pub matched: u64,
    #[prost(uint64, optional, tag = "3")]
    pub heard_ms: Option<u64>,
    #[prost(bool, tag = "4")]
    pub voter: bool,
}

/// Forwarded proposals.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Propose {
    #[prost(message, repeated, tag = "1")]
    pub proposals: Vec<ProposalForm>,
    /// To be taken only by the leader of this term: what another leadership makes of the log then tells
    /// whether it was done.
    #[prost(uint64, tag = "2")]
    pub term: u64,
}

/// What the leader answers.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Forwarded {
    #[prost(
        oneof = "Answer",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14"
    )]
    pub answer: Option<Answer>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Answer {
    /// The proposal is committed here.
    #[prost(message, tag = "1")]
    Committed(At),
    /// Reads at or behind this index are linearizable.
    #[prost(uint64, tag = "2")]
    ReadIndex(u64),
    /// Nothing was done: ask again, or another.
    #[prost(string, tag = "3")]
    Refused(String),
    /// It may have been done.
    #[prost(string, tag = "4")]
    Unknown(String),
    /// The digest of the state at the revision asked for.
    #[prost(bytes = "bytes", tag = "5")]
    Digest(Bytes),
    /// It is taken note of.
    #[prost(bool, tag = "6")]
    Noted(bool),
    /// The sender may take part.
    #[prost(bool, tag = "7")]
    Admitted(bool),
    #[prost(message, tag = "8")]
    Progress(Progresses),
    /// This member leads.
    #[prost(uint64, tag = "9")]
    Transferred(u64),
    /// It must not be, and asking again does not help.
    #[prost(string, tag = "10")]
    Declined(String),
    #[prost(message, tag = "11")]
    Keys(KeysReport),
    /// Of several proposals, in their order.
    #[prost(message, tag = "12")]
    Each(Answers),
    #[prost(message, tag = "13")]
    Disk(DiskReport),
    /// Nothing was done, and no member that could lead has disk space.
    #[prost(string, tag = "14")]
    DiskFull(String),
}

/// Follows every [`Forwarded`] in the same body, so their tags must differ. Members of 0.2.0 skip
/// it, and send none.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct LogReport {
    /// The last committed entry that the sender knows of.
    #[prost(message, optional, tag = "100")]
    pub committed: Option<At>,
    /// The end of its log, if it can be elected.
    #[prost(message, optional, tag = "101")]
    pub last: Option<At>,
    /// Whether entries or a snapshot are arriving. Members of 0.3.0 do not say.
    #[prost(bool, optional, tag = "102")]
    pub is_receiving: Option<bool>,
    /// Whether they arrive slowly (`congestion`).
    #[prost(bool, tag = "103")]
    pub is_congested: bool,
}

/// What a leader answers to several proposals.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Answers {
    #[prost(message, repeated, tag = "1")]
    pub answers: Vec<Forwarded>,
}

/// What a member's disk is like.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct DiskReport {
    /// Bytes that are left.
    #[prost(uint64, tag = "1")]
    pub available: u64,
    /// Milliseconds of the last ten seconds that went into syncs which took longer than any should.
    #[prost(uint64, tag = "2")]
    pub slow_ms: u64,
}

fn required<T>(value: Option<T>, what: &str) -> Result<T, DecodeError> {
    value.ok_or_else(|| DecodeError(format!("a message without {what}")))
}

pub(crate) fn encode_append(request: &AppendEntriesRequest<TypeConfig>) -> Bytes {
    let entries = request.entries.iter();
    let message = Append {
        vote: Some(request.vote.into()),
        previous: request.prev_log_id.map(At::from),
        committed: request.leader_commit.map(At::from),
        entries: entries
            .map(|entry| AppendEntry {
                at: Some(entry.log_id.into()),
                entry: Some(entry_form(entry)),
            })
            .collect(),
    };
    message.encode_to_vec().into()
}

pub(crate) fn decode_append(bytes: Bytes) -> Result<AppendEntriesRequest<TypeConfig>, DecodeError> {
    let message: Append = read_whole(bytes)?;
    let entry = |entry: AppendEntry| {
        entry_from(
            required(entry.at, "an entry's position")?.into(),
            required(entry.entry, "an entry")?,
        )
    };
    Ok(AppendEntriesRequest {
        vote: required(message.vote, "a vote")?.into(),
        prev_log_id: message.previous.map(LogId::from),
        leader_commit: message.committed.map(LogId::from),
        entries: message
            .entries
            .into_iter()
            .map(entry)
            .collect::<Result<_, _>>()?,
    })
}

pub(crate) fn encode_appended(result: AppendResult) -> Bytes {
    let result = match result {
        Ok(Some(id)) => AppendedResult::Matching(id.into()),
        Ok(None) => AppendedResult::MatchingNothing(true),
        Err(StreamAppendError::Conflict(id)) => AppendedResult::Conflict(id.into()),
        Err(StreamAppendError::HigherVote(vote)) => AppendedResult::HigherVote(vote.into()),
    };
    Appended {
        result: Some(result),
    }
    .encode_to_vec()
    .into()
}

pub(crate) fn decode_appended(bytes: Bytes) -> Result<AppendResult, DecodeError> {
    Ok(
        match required(read_whole::<Appended>(bytes)?.result, "a result")? {
            AppendedResult::Matching(at) => Ok(Some(at.into())),
            AppendedResult::MatchingNothing(_) => Ok(None),
            AppendedResult::Conflict(at) => Err(StreamAppendError::Conflict(at.into())),
            AppendedResult::HigherVote(vote) => Err(StreamAppendError::HigherVote(vote.into())),
        },
    )
}

pub(crate) fn encode_ballot(request: &VoteRequest<TypeConfig>) -> Bytes {
    let message = Ballot {
        vote: Some(request.vote.into()),
        last: request.last_log_id.map(At::from),
        transfer: request.leadership_transfer_from.is_some(),
    };
    message.encode_to_vec().into()
}

/// `own` is the receiver's vote. A ballot does not name the leader that handed over, but that is the one
/// leader of the term before.
pub(crate) fn decode_ballot(
    bytes: Bytes,
    own: Vote,
) -> Result<VoteRequest<TypeConfig>, DecodeError> {
    let message: Ballot = read_whole(bytes)?;
    let mut request = VoteRequest::<TypeConfig>::new(
        required(message.vote, "a vote")?.into(),
        message.last.map(LogId::from),
    );
    let is_next_term = request.vote.leader_id.term.checked_sub(1) == Some(own.leader_id.term);
    request.leadership_transfer_from = (message.transfer && is_next_term).then_some(own);
    Ok(request)
}

pub(crate) fn encode_ballot_answer(answer: &VoteResponse<TypeConfig>) -> Bytes {
    let message = BallotAnswer {
        vote: Some(answer.vote.into()),
        granted: answer.vote_granted,
        last: answer.last_log_id.map(At::from),
    };
    message.encode_to_vec().into()
}

pub(crate) fn decode_ballot_answer(bytes: Bytes) -> Result<VoteResponse<TypeConfig>, DecodeError> {
    let message: BallotAnswer = read_whole(bytes)?;
    let vote: Vote = required(message.vote, "a vote")?.into();
    Ok(VoteResponse::new(
        vote,
        message.last.map(LogId::from),
        message.granted,
    ))
}

pub(crate) fn encode_transfer(request: &TransferLeaderRequest<TypeConfig>) -> Bytes {
    let message = Transfer {
        from: Some((*request.from_leader()).into()),
        to: *request.to_node_id(),
        last: request.last_log_id().copied().map(At::from),
    };
    message.encode_to_vec().into()
}

pub(crate) fn decode_transfer(
    bytes: Bytes,
) -> Result<TransferLeaderRequest<TypeConfig>, DecodeError> {
    let message: Transfer = read_whole(bytes)?;
    let from = required(message.from, "a vote")?.into();
    Ok(TransferLeaderRequest::new(
        from,
        message.to,
        message.last.map(LogId::from),
    ))
}

pub(crate) fn encode_transfer_answer(
    answer: &Result<(), TransferLeaderError<TypeConfig>>,
) -> Bytes {
    let message = match answer {
        Ok(()) => TransferAnswer::default(),
        Err(error @ TransferLeaderError::VoteChanged { expected, actual }) => TransferAnswer {
            refused: error.to_string(),
            expected_vote: Some((*expected).into()),
            actual_vote: Some((*actual).into()),
            ..TransferAnswer::default()
        },
        Err(error @ TransferLeaderError::LogNotFlushed { expected, actual }) => TransferAnswer {
            refused: error.to_string(),
            expected_last: expected.map(At::from),
            actual_last: actual.map(At::from),
            ..TransferAnswer::default()
        },
    };
    message.encode_to_vec().into()
}

pub(crate) fn decode_transfer_answer(
    bytes: Bytes,
) -> Result<Result<(), TransferLeaderError<TypeConfig>>, DecodeError> {
    let message: TransferAnswer = read_whole(bytes)?;
    if message.refused.is_empty() {
        return Ok(Ok(()));
    }
    Ok(Err(match (message.expected_vote, message.actual_vote) {
        (Some(expected), Some(actual)) => TransferLeaderError::VoteChanged {
            expected: expected.into(),
            actual: actual.into(),
        },
        _ => TransferLeaderError::LogNotFlushed {
            expected: message.expected_last.map(LogId::from),
            actual: message.actual_last.map(LogId::from),
        },
    }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::types::{LogEntry, Membership, Origin, Proposal, Vote};
    use openraft::EntryPayload;
    use openraft::impls::BasicNode;
    use std::collections::{BTreeMap, BTreeSet};

    fn at(term: u64, index: u64) -> LogId {
        LogId::new_term_index(term, index)
    }

    fn entries() -> Vec<LogEntry> {
        let joint = vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])];
        let node = |id| BasicNode {
            addr: format!("host{id}:1"),
        };
        let members: BTreeMap<u64, BasicNode> = (1..=4).map(|id| (id, node(id))).collect();
        let proposal = Proposal {
            origin: Origin {
                node: 3,
                token: u64::MAX,
            },
            command: Bytes::from_static(b"command"),
        };
        vec![
            LogEntry {
                log_id: at(1, 5),
                payload: EntryPayload::Blank,
            },
            LogEntry {
                log_id: at(1, 6),
                payload: EntryPayload::Normal(proposal),
            },
            LogEntry {
                log_id: at(2, 7),
                payload: EntryPayload::Membership(Membership::new(joint, members).unwrap()),
            },
        ]
    }

    #[test]
    fn appends_and_answers_are_read_as_they_were_written() {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(7, 2),
            prev_log_id: Some(at(1, 4)),
            entries: entries(),
            leader_commit: None,
        };
        let read = decode_append(encode_append(&request)).unwrap();
        assert_eq!(read.vote, request.vote);
        assert_eq!(read.prev_log_id, request.prev_log_id);
        assert_eq!(read.leader_commit, request.leader_commit);
        assert_eq!(read.entries, request.entries);
        for result in [
            Ok(None),
            Ok(Some(at(3, 4))),
            Err(StreamAppendError::Conflict(at(0, 0))),
            Err(StreamAppendError::HigherVote(Vote::new(9, 1))),
        ] {
            assert_eq!(
                decode_appended(encode_appended(result.clone())).unwrap(),
                result
            );
        }
    }

    #[test]
    fn ballots_and_transfers_are_read_as_they_were_written() {
        let mut ballot = VoteRequest::new(Vote::new(4, 2), Some(at(3, 9)));
        let leader = Vote::new_committed(3, 1);
        let read = |ballot: &_, own| decode_ballot(encode_ballot(ballot), own).unwrap();
        assert_eq!(read(&ballot, leader), ballot);
        ballot.leadership_transfer_from = Some(leader);
        assert_eq!(read(&ballot, leader), ballot);
        for other in [2, 4] {
            let late = read(&ballot, Vote::new_committed(other, 3));
            assert_eq!(late.leadership_transfer_from, None);
        }
        let answer = VoteResponse::new(Vote::new(4, 2), None, true);
        assert_eq!(
            decode_ballot_answer(encode_ballot_answer(&answer)).unwrap(),
            answer
        );
        let transfer = TransferLeaderRequest::new(Vote::new_committed(4, 2), 3, Some(at(4, 1)));
        assert_eq!(
            decode_transfer(encode_transfer(&transfer)).unwrap(),
            transfer
        );
        let refused = Err(TransferLeaderError::LogNotFlushed {
            expected: Some(at(1, 1)),
            actual: None,
        });
        assert_eq!(
            decode_transfer_answer(encode_transfer_answer(&refused)).unwrap(),
            refused
        );
        assert_eq!(
            decode_transfer_answer(encode_transfer_answer(&Ok(()))).unwrap(),
            Ok(())
        );
    }

    #[test]
    fn garbage_is_an_error_and_nothing_worse() {
        for length in 0..64_u8 {
            let garbage = Bytes::from(
                (0..length)
                    .map(|byte| byte.wrapping_mul(37))
                    .collect::<Vec<u8>>(),
            );
            drop((
                decode_append(garbage.clone()),
                decode_appended(garbage.clone()),
                decode_ballot(garbage, Vote::new(1, 1)),
            ));
        }
        assert!(decode_append(Bytes::new()).is_err());
        assert!(decode_appended(Bytes::new()).is_err());
    }

    #[test]
    fn an_entry_of_an_unknown_kind_is_not_skipped() {
        assert!(entry_from(at(1, 1), EntryForm { content: None }).is_err());
    }

    #[test]
    fn a_part_that_a_newer_version_added_is_not_skipped() {
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(7, 2),
            prev_log_id: None,
            entries: entries(),
            leader_commit: None,
        };
        let ballot = encode_ballot(&VoteRequest::new(Vote::new(4, 2), None));
        // Field 99, a number.
        let newer = |bytes: Bytes| Bytes::from([&bytes[..], &[0x98, 0x06, 0x01]].concat());
        assert!(decode_append(newer(encode_append(&request))).is_err());
        assert!(decode_ballot(newer(ballot), Vote::new(1, 1)).is_err());
        let mut record = crate::durable::encode_entry(&entries()[1]);
        assert!(crate::durable::decode_entry(record.clone()).is_ok());
        record.payload = newer(record.payload);
        assert!(crate::durable::decode_entry(record).is_err());
    }

    #[test]
    fn a_proposal_shows_no_content_in_logs() {
        let text = format!("{:?}", entries()[1]);
        assert!(
            !text.contains("command:") && !text.contains("99, 111"),
            "{text}"
        );
    }
}

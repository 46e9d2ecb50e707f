//! The commands in the log, and their stored form: transactions, compactions, and the start of a
//! restored history.
//!
//! The stored form is protobuf with fixed tags. A tag is never used again. When an entry has a
//! command or a part that this program does not know, the replica stops. If it skipped this part,
//! its state would differ from the others. [`crate::level`] makes sure that nobody writes such
//! entries while a server does not know them.

use crate::compression;
use crate::encoding::Encoded;
use crate::key::Key;
use crate::level;
use crate::limits::{COMPRESSED_BYTES, TRANSACTION_BYTES};
use crate::requests::RequestTag;
use crate::tally::Addition;
use crate::view::View;
use bytes::{Bytes, BytesMut};
use pontoon_types::{Revision, Term};
use smallvec::SmallVec;
use std::sync::Arc;

/// One entry of the replicated log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Preconditions and writes: all of them or nothing.
    Transact(Transaction),
    /// Deletes the history that only revisions up to this one need.
    Compact(Revision),
    /// Starts the history at this revision instead of zero, with everything before it compacted. So
    /// no revision of another history is valid here. Only for a store that was never written to.
    Begin(Revision),
}

/// Preconditions and writes in one entry of the log: all of them or nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Transaction {
    /// The term in which a controller planned it. `apply` refuses it in another term.
    pub fence: Option<Term>,
    /// All of them must hold.
    pub preconditions: Vec<Precondition>,
    /// They are done in this order. A key appears at most once.
    pub writes: Vec<Write>,
    /// W3C `traceparent` of the request, so that one trace follows a write. May be empty.
    pub trace: String,
    /// The request behind this transaction, if the request must not be done twice.
    pub request: Option<RequestTag>,
}

/// Something that must hold for a transaction to commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Precondition {
    /// No object is stored under the key.
    Absent(Key),
    /// An object is stored and is not being deleted.
    Live(Key),
    /// The stored object has this uid.
    Uid(Key, Arc<str>),
    /// The stored object has this revision, or the transaction that wrote it has.
    Revision(Key, Revision),
}

impl Precondition {
    /// The key that it checks.
    #[must_use]
    pub const fn key(&self) -> &Key {
        match self {
            Self::Absent(key) | Self::Live(key) | Self::Uid(key, _) | Self::Revision(key, _) => key,
        }
    }
}

/// One write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Stores the object. If the same object is stored already, nothing changes and no revision is
    /// taken.
    Put(Key, Encoded),
    /// Removes the object. Does nothing if there is none.
    Delete(Key),
    /// Adds to a tally. A tally that is missing or would pass a limit refuses the transaction as a
    /// precondition does. From level [`ANY_KIND`](crate::level::ANY_KIND).
    Add(Key, Vec<Addition>),
}

impl Write {
    /// The key that it writes.
    #[must_use]
    pub const fn key(&self) -> &Key {
        match self {
            Self::Put(key, _) | Self::Delete(key) | Self::Add(key, _) => key,
        }
    }
}

impl Transaction {
    /// Adds a precondition.
    #[must_use]
    pub fn require(mut self, precondition: Precondition) -> Self {
        self.preconditions.push(precondition);
        self
    }

    /// Adds a write of an encoded object.
    #[must_use]
    pub fn put(mut self, key: Key, object: Encoded) -> Self {
        self.writes.push(Write::Put(key, object));
        self
    }

    /// Adds a removal.
    #[must_use]
    pub fn delete(mut self, key: Key) -> Self {
        self.writes.push(Write::Delete(key));
        self
    }

    /// Refuses the transaction if the same request was done before.
    #[must_use]
    pub const fn once(mut self, request: Option<RequestTag>) -> Self {
        self.request = request;
        self
    }

    /// Refuses the transaction unless it is applied in the term in which it was planned.
    #[must_use]
    pub const fn fenced(mut self, term: Term) -> Self {
        self.fence = Some(term);
        self
    }
}

/// The bytes of a log entry are not a command that this program knows.
#[derive(Debug, thiserror::Error)]
#[error("log entry is not a command this version knows: {detail}")]
pub struct CommandError {
    /// What is wrong with it.
    pub detail: String,
}

mod durable {
    //! The protobuf form of a command. Tags never change.
    use bytes::Bytes;

    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Command {
        #[prost(oneof = "Body", tags = "1, 2, 3")]
        pub body: Option<Body>,
    }
    #[derive(Clone, PartialEq, prost::Oneof)]
    pub enum Body {
        #[prost(message, tag = "1")]
        Transact(Transact),
        #[prost(uint64, tag = "2")]
        Compact(u64),
        #[prost(uint64, tag = "3")]
        Begin(u64),
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Transact {
        #[prost(uint64, optional, tag = "1")]
        pub fence: Option<u64>,
        #[prost(message, repeated, tag = "2")]
        pub preconditions: Vec<Precondition>,
        #[prost(message, repeated, tag = "3")]
        pub writes: Vec<Write>,
        #[prost(string, tag = "4")]
        pub trace: String,
        #[prost(message, optional, tag = "5")]
        pub request: Option<RequestTag>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct RequestTag {
        #[prost(bytes = "bytes", tag = "1")]
        pub id: Bytes,
        #[prost(fixed64, tag = "2")]
        pub what: u64,
    }
    /// Strings as slices of the bytes of their entry. Protobuf encodes both in the same way.
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Key {
        #[prost(bytes = "bytes", tag = "1")]
        pub resource: Bytes,
        #[prost(bytes = "bytes", tag = "2")]
        pub namespace: Bytes,
        #[prost(bytes = "bytes", tag = "3")]
        pub name: Bytes,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Precondition {
        #[prost(message, optional, tag = "1")]
        pub key: Option<Key>,
        #[prost(oneof = "Check", tags = "2, 3, 4, 5")]
        pub check: Option<Check>,
    }
    #[derive(Clone, PartialEq, prost::Oneof)]
    pub enum Check {
        #[prost(bool, tag = "2")]
        Absent(bool),
        #[prost(bool, tag = "3")]
        Live(bool),
        #[prost(string, tag = "4")]
        Uid(String),
        #[prost(uint64, tag = "5")]
        Revision(u64),
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Write {
        #[prost(message, optional, tag = "1")]
        pub key: Option<Key>,
        /// Set only for a put.
        #[prost(bytes = "bytes", optional, tag = "2")]
        pub json: Option<Bytes>,
        #[prost(uint32, tag = "3")]
        pub splice: u32,
        #[prost(message, optional, tag = "4")]
        pub add: Option<Add>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Add {
        #[prost(message, repeated, tag = "1")]
        pub additions: Vec<Addition>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    pub struct Addition {
        #[prost(string, tag = "1")]
        pub name: String,
        #[prost(string, tag = "2")]
        pub amount: String,
        #[prost(string, tag = "3")]
        pub limit: String,
    }
}

/// The first texts in the keys of a transaction. Most come again in its other keys.
type Texts = SmallVec<Arc<str>, 8>;

/// A copy that shares one allocation with the others of its transaction.
fn bytes_out(bytes: &[u8], buffer: &mut BytesMut) -> Bytes {
    buffer.extend_from_slice(bytes);
    buffer.split().freeze()
}

fn key_out(key: &Key, buffer: &mut BytesMut) -> Option<durable::Key> {
    let mut part = |part: &str| bytes_out(part.as_bytes(), buffer);
    Some(durable::Key {
        resource: part(&key.resource),
        namespace: part(&key.namespace),
        name: part(&key.name),
    })
}

fn text_in(part: &[u8], texts: &mut Texts) -> Result<Arc<str>, CommandError> {
    if let Some(known) = texts.iter().find(|it| it.as_bytes() == part) {
        return Ok(known.clone());
    }
    let text = std::str::from_utf8(part).map_err(|_| CommandError {
        detail: "a key that is no text".into(),
    })?;
    let text = Arc::<str>::from(text);
    if texts.len() < Texts::inline_size() {
        texts.push(text.clone());
    }
    Ok(text)
}

fn key_in(key: Option<durable::Key>, texts: &mut Texts) -> Result<Key, CommandError> {
    let key = key.ok_or_else(|| CommandError {
        detail: "a write or precondition without a key".into(),
    })?;
    Ok(Key {
        resource: text_in(&key.resource, texts)?,
        namespace: text_in(&key.namespace, texts)?,
        name: text_in(&key.name, texts)?,
    })
}

impl Command {
    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let body = match self {
            Self::Compact(revision) => durable::Body::Compact(revision.0),
            Self::Begin(revision) => durable::Body::Begin(revision.0),
            Self::Transact(transaction) => durable::Body::Transact(transact_out(transaction)),
        };
        prost::Message::encode_to_vec(&durable::Command { body: Some(body) }).into()
    }

    /// The smallest stored form that the cluster of this view reads. A command that is too large
    /// stays so.
    #[must_use]
    pub fn encode_for(&self, view: &View) -> Bytes {
        let plain = self.encode();
        let suits = |write: &Write| match write {
            Write::Put(key, object) => {
                object.json.len() <= *COMPRESSED_BYTES.end() && !compression::is_secret(key)
            }
            Write::Delete(_) | Write::Add(..) => true,
        };
        let suits = level::compresses(view)
            && (*COMPRESSED_BYTES.start()..=TRANSACTION_BYTES).contains(&plain.len())
            && matches!(self, Self::Transact(it) if it.writes.iter().all(suits));
        let compressed = suits.then(|| compression::compress(&plain));
        compressed.flatten().unwrap_or(plain)
    }

    /// Reads the stored form.
    ///
    /// # Errors
    /// [`CommandError`] when the bytes are damaged or from a newer version.
    pub fn decode(mut bytes: Bytes) -> Result<Self, CommandError> {
        // As protobuf, its first byte would name the field 0, which cannot exist.
        if compression::is_compressed(&bytes) {
            bytes = compression::decompress(&bytes).ok_or_else(|| CommandError {
                detail: "it cannot be decompressed".into(),
            })?;
        }
        let length = bytes.len();
        let command: durable::Command =
            prost::Message::decode(bytes).map_err(|error| CommandError {
                detail: error.to_string(),
            })?;
        // Protobuf skips fields that it does not know. Then the encoded length is shorter than the
        // entry.
        if prost::Message::encoded_len(&command) != length {
            return Err(CommandError {
                detail: "it has parts that this version would skip".into(),
            });
        }
        match command.body {
            Some(durable::Body::Compact(revision)) => Ok(Self::Compact(Revision(revision))),
            Some(durable::Body::Begin(revision)) => Ok(Self::Begin(Revision(revision))),
            Some(durable::Body::Transact(transact)) => transact_in(transact).map(Self::Transact),
            None => Err(CommandError {
                detail: "no known body".into(),
            }),
        }
    }
}

fn transact_out(transaction: &Transaction) -> durable::Transact {
    let mut buffer = BytesMut::with_capacity(256);
    let precondition = |precondition: &Precondition| durable::Precondition {
        key: key_out(precondition.key(), &mut buffer),
        check: Some(match precondition {
            Precondition::Absent(_) => durable::Check::Absent(true),
            Precondition::Live(_) => durable::Check::Live(true),
            Precondition::Uid(_, uid) => durable::Check::Uid(uid.to_string()),
            Precondition::Revision(_, revision) => durable::Check::Revision(revision.0),
        }),
    };
    let preconditions = transaction.preconditions.iter().map(precondition).collect();
    let write = |write: &Write| {
        let (json, splice, add) = match write {
            Write::Put(_, object) => (Some(object.json.clone()), object.splice, None),
            Write::Delete(_) => (None, 0, None),
            Write::Add(_, additions) => (None, 0, Some(add_out(additions))),
        };
        durable::Write {
            key: key_out(write.key(), &mut buffer),
            json,
            splice,
            add,
        }
    };
    durable::Transact {
        fence: transaction.fence.map(|term| term.0),
        preconditions,
        writes: transaction.writes.iter().map(write).collect(),
        trace: transaction.trace.clone(),
        request: transaction.request.map(|request| durable::RequestTag {
            id: bytes_out(&request.id, &mut buffer),
            what: request.what,
        }),
    }
}

fn add_out(additions: &[Addition]) -> durable::Add {
    let additions = additions.iter().map(|addition| durable::Addition {
        name: addition.name.clone(),
        amount: addition.amount.clone(),
        limit: addition.limit.clone(),
    });
    durable::Add {
        additions: additions.collect(),
    }
}

fn add_in(add: durable::Add) -> Vec<Addition> {
    let additions = add.additions.into_iter();
    additions
        .map(
            |durable::Addition {
                 name,
                 amount,
                 limit,
             }| Addition {
                name,
                amount,
                limit,
            },
        )
        .collect()
}

fn request_in(request: &durable::RequestTag) -> Result<RequestTag, CommandError> {
    let id = request.id.as_ref().try_into().map_err(|_| CommandError {
        detail: "a request's id of another length".into(),
    })?;
    let what = request.what;
    Ok(RequestTag { id, what })
}

fn transact_in(transact: durable::Transact) -> Result<Transaction, CommandError> {
    let mut transaction = Transaction {
        fence: transact.fence.map(Term),
        trace: transact.trace,
        request: transact.request.as_ref().map(request_in).transpose()?,
        preconditions: Vec::with_capacity(transact.preconditions.len()),
        writes: Vec::with_capacity(transact.writes.len()),
    };
    let mut texts = Texts::new();
    for precondition in transact.preconditions {
        let key = key_in(precondition.key, &mut texts)?;
        transaction.preconditions.push(match precondition.check {
            Some(durable::Check::Absent(_)) => Precondition::Absent(key),
            Some(durable::Check::Live(_)) => Precondition::Live(key),
            Some(durable::Check::Uid(uid)) => Precondition::Uid(key, uid.into()),
            Some(durable::Check::Revision(revision)) => {
                Precondition::Revision(key, Revision(revision))
            }
            None => {
                return Err(CommandError {
                    detail: "an unknown precondition".into(),
                });
            }
        });
    }
    for write in transact.writes {
        let key = key_in(write.key, &mut texts)?;
        transaction.writes.push(match (write.json, write.add) {
            (_, Some(add)) => Write::Add(key, add_in(add)),
            (Some(json), None) => Write::Put(
                key,
                Encoded {
                    json,
                    splice: write.splice,
                },
            ),
            (None, None) => Write::Delete(key),
        });
    }
    Ok(transaction)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn many_keys_come_back_and_share_their_texts() {
        let keys = (0..100).map(|it| Key::new("pods", "shop", &format!("web-{it}")));
        let sent = keys.fold(Transaction::default(), Transaction::delete);
        let read = transact_in(transact_out(&sent)).unwrap();
        assert_eq!(read, sent);
        let (first, last) = (read.writes[0].key(), read.writes[99].key());
        assert!(Arc::ptr_eq(&first.namespace, &last.namespace));
    }

    #[test]
    fn a_part_that_a_newer_version_added_is_not_skipped() {
        let command = Command::Transact(Transaction::default().delete(Key::new("pods", "a", "b")));
        let bytes = command.encode();
        assert_eq!(Command::decode(bytes.clone()).unwrap(), command);
        // Field 99, a number, in the command and in its transaction.
        let more = [0x98, 0x06, 0x01];
        let beside = [&bytes[..], &more].concat();
        let mut within = beside.clone();
        within[1] += 3;
        for newer in [beside, within] {
            let error = Command::decode(newer.into()).unwrap_err().to_string();
            assert!(error.contains("would skip"), "{error}");
        }
    }
}

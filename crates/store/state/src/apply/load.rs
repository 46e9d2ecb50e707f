//! Reads the store: the current objects at the start, and the retained history.

use super::history::{Position, Step};
use super::{meta_key, version};
use crate::change::{Change, ChangeSet};
use crate::compression;
use crate::digest::Digest;
use crate::journal::Journal;
use crate::key::Key;
use crate::kv::{Family, Kv, KvError, Pair};
use crate::limits::{LOAD_PAGE_BYTES, WATCH_BATCH, WATCH_BATCH_BYTES};
use crate::object::{Meta, Object};
use crate::packing::Packer;
use crate::requests;
use crate::span::Span;
use crate::view::View;
use bytes::Bytes;
use pontoon_types::Revision;
use std::sync::Arc;

/// Entries of the history that are read at once. Each is about as small as a key.
const PAGE: usize = 4_096;

/// `key \0 !revision`: the versions of an object are next to each other, the newest first.
pub(super) fn version_key(key: &[u8], revision: Revision) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(key.len() + 9);
    bytes.extend_from_slice(key);
    bytes.push(0);
    bytes.extend_from_slice(&(!revision.0).to_be_bytes());
    bytes
}

fn split_version_key(bytes: &[u8]) -> Result<(&[u8], Revision), KvError> {
    let corrupt = || KvError::Corrupt(format!("version key {bytes:?}"));
    let (key, revision) = bytes
        .split_at_checked(bytes.len().wrapping_sub(8))
        .ok_or_else(corrupt)?;
    let key = key.strip_suffix(&[0]).ok_or_else(corrupt)?;
    let revision = u64::from_be_bytes(revision.try_into().map_err(|_| corrupt())?);
    Ok((key, Revision(!revision)))
}

/// The transaction that a revision after the compacted one belongs to.
pub(super) fn span<K: Kv>(kv: &K, revision: Revision) -> Result<Span, KvError> {
    let found = kv.scan(Family::History, &Position::start_of(revision), None, 1)?;
    let position = found.first().map(|(key, _)| Position::decode(key));
    let span = position.transpose()?.map(Position::span);
    Ok((span.filter(|span| span.first <= revision)).unwrap_or(Span::single(revision)))
}

/// The first entries of the history after a revision, and before the key `until`. It ends with a
/// transaction: with the last that fits in `page` entries, or else the first, however large it is. The
/// flag says whether more may follow.
pub(super) fn whole_transactions<K: Kv>(
    kv: &K,
    after: Revision,
    until: Option<&[u8]>,
    page: usize,
) -> Result<(Vec<Pair>, bool), KvError> {
    let start = Position::start_of(after.next());
    let mut entries = kv.scan(Family::History, &start, until, page)?;
    let Some((last, _)) = entries.last().filter(|_| entries.len() == page) else {
        return Ok((entries, false));
    };
    let last = Position::decode(last)?.transaction();
    let is_earlier = |key: &[u8]| Position::decode(key).is_ok_and(|it| it.transaction() < last);
    match entries.partition_point(|(key, _)| is_earlier(key)) {
        0 => {
            let end = Position::start_of(last.next());
            entries = kv.scan(Family::History, &start, Some(&end), usize::MAX)?;
        }
        before => entries.truncate(before),
    }
    Ok((entries, true))
}

pub(super) fn read_revision<K: Kv>(kv: &K, key: &[u8]) -> Result<Revision, KvError> {
    let Some(bytes) = kv.get(Family::Meta, key)? else {
        return Ok(Revision(0));
    };
    let bytes = bytes.first_chunk();
    let bytes = bytes.ok_or_else(|| KvError::Corrupt("a stored revision".into()))?;
    Ok(Revision(u64::from_be_bytes(*bytes)))
}

fn object(key: &[u8], revision: Revision, value: Bytes) -> Result<Object, KvError> {
    let (_, mut json) = version::decode(value);
    let key = Key::decode(key).ok_or_else(|| KvError::Corrupt(format!("object key {key:?}")))?;
    if compression::is_compressed(&json) {
        json = compression::decompress(&json)
            .ok_or_else(|| KvError::Corrupt(format!("{key} cannot be decompressed")))?;
    }
    let meta = Meta::read_from(&key.resource, crate::RawJson::new(&json))
        .map_err(|error| KvError::Corrupt(format!("{key}: {error}")))?;
    Ok(Object {
        key,
        revision,
        meta,
        json,
    })
}

/// Loads the current objects: the newest version of every key, unless this version is a removal.
pub(super) fn view<K: Kv>(kv: &K, packer: &mut Packer) -> Result<View, KvError> {
    let mut view = View {
        revision: read_revision(kv, meta_key::REVISION)?,
        compacted: read_revision(kv, meta_key::COMPACTED)?,
        ..View::default()
    };
    let mut from = Vec::new();
    let mut last_key = Vec::<u8>::new();
    let mut previous: Option<Arc<Object>> = None;
    let mut retained = 0;
    loop {
        let page = kv.page(Family::Versions, &from, LOAD_PAGE_BYTES)?;
        let more = !page.is_empty();
        for (version, json) in page {
            let (key, revision) = split_version_key(&version)?;
            retained += usize::from(revision > view.compacted);
            if key != last_key.as_slice() {
                key.clone_into(&mut last_key);
                if !json.is_empty() {
                    let mut object = object(key, revision, json.clone())?;
                    // Objects of one owner mostly follow each other, which saves the search for one.
                    let sibling = previous
                        .as_deref()
                        .filter(|it| it.meta.owners == object.meta.owners);
                    view.share_texts(&mut object, sibling);
                    let object = previous.insert(Arc::new(object));
                    let (ahead, json) = version::decode(json);
                    packer.load(&mut view, object, &json);
                    view.set_ahead(&object.key, ahead);
                }
            }
            version[..].clone_into(&mut from);
        }
        if !more {
            view.recall(requests::load(kv)?);
            check_digest(kv, &view)?;
            check_past(kv, &view, retained)?;
            return Ok(view);
        }
        from.push(0);
    }
}

/// Checks the objects against the digest that was stored with the last write. Stores of versions
/// that wrote no digest have none.
fn check_digest<K: Kv>(kv: &K, view: &View) -> Result<(), KvError> {
    match kv.get(Family::Meta, meta_key::DIGEST)? {
        Some(kept) if Digest::from_bytes(&kept) != Some(view.digest()) => {
            Err(KvError::Corrupt(format!(
                "the objects at revision {} are not those that were written: their digest is {}",
                view.revision,
                view.digest()
            )))
        }
        _ => Ok(()),
    }
}

/// Checks that the history is complete: no retained change is missing, and each change has a
/// version. The digest covers only the current objects. A storage engine that lost a table may open
/// without an error.
fn check_past<K: Kv>(kv: &K, view: &View, versions: usize) -> Result<(), KvError> {
    let mut from = Position::start_of(view.compacted.next());
    let (mut last, mut changes) = (Position::new(Span::single(view.compacted), 0), 0);
    loop {
        let page = kv.scan(Family::History, &from, None, PAGE)?;
        for (position, _) in &page {
            let position = Position::decode(position)?;
            if !position.follows(last) {
                return Err(KvError::Corrupt(format!(
                    "the changes behind revision {} are gone, up to {}",
                    last.revision, position.revision
                )));
            }
            last = position;
            changes += 1;
        }
        match page.last() {
            Some((last, _)) if page.len() == PAGE => from = [last, &[0][..]].concat(),
            _ => break,
        }
    }
    let reached = last.revision;
    if reached == view.revision && changes == versions {
        return Ok(());
    }
    Err(KvError::Corrupt(format!(
        "the past from revision {} to {} is not whole: it has {changes} changes up to {reached}, and {versions} versions",
        view.compacted, view.revision
    )))
}

/// Reads the history. It shares the store with the machine, and any thread may use it.
#[derive(Debug)]
pub struct Past<K> {
    kv: Arc<K>,
}

/// The requested revision cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum PastError {
    /// It is compacted, as are all revisions up to this one.
    #[error("revisions up to {0} are compacted")]
    Compacted(Revision),
    /// The store failed.
    #[error(transparent)]
    Kv(#[from] KvError),
}

/// The history of a store, as the feed and the reads use it.
pub trait History: Send + Sync {
    /// Up to `limit` change sets after `after`, in order. Empty when there are none.
    ///
    /// # Errors
    /// [`PastError`].
    fn changes_after(
        &self,
        after: Revision,
        limit: usize,
    ) -> Result<Vec<Arc<ChangeSet>>, PastError>;

    /// As many change sets after `after` as a watcher may hold at once.
    #[doc(hidden)]
    fn batch_after(&self, after: Revision) -> Result<Vec<Arc<ChangeSet>>, PastError> {
        self.changes_after(after, WATCH_BATCH)
    }

    /// The transaction that a revision belongs to. The replica must have reached the revision.
    #[doc(hidden)]
    fn span(&self, revision: Revision) -> Result<Span, PastError> {
        Ok(Span::single(revision))
    }

    /// The objects of a resource at `revision`, after the key `after`, at most `limit`.
    ///
    /// # Errors
    /// [`PastError`].
    fn list_at(
        &self,
        resource: &str,
        namespace: Option<&str>,
        after: Option<&Key>,
        limit: usize,
        revision: Revision,
    ) -> Result<Vec<Arc<Object>>, PastError>;

    /// The object at `revision`.
    ///
    /// # Errors
    /// [`PastError`].
    fn get_at(&self, key: &Key, revision: Revision) -> Result<Option<Arc<Object>>, PastError>;

    /// The changes of people, which outlast compaction.
    fn journal(&self) -> Journal {
        Journal::default()
    }
}

impl<K: Kv> Past<K> {
    pub(super) const fn new(kv: Arc<K>) -> Self {
        Self { kv }
    }

    /// Checks after a scan that its revision is not compacted. A compaction removes data and
    /// records this in one batch, so a scan that missed something is always detected.
    fn still_there(&self, revision: Revision) -> Result<(), PastError> {
        let compacted = read_revision(self.kv.as_ref(), meta_key::COMPACTED)?;
        if revision < compacted {
            Err(PastError::Compacted(compacted))
        } else {
            Ok(())
        }
    }

    fn version_at(&self, key: &[u8], revision: Revision) -> Result<Option<Arc<Object>>, KvError> {
        let from = version_key(key, revision);
        let until = version_key(key, Revision(0));
        match self
            .kv
            .scan(Family::Versions, &from, Some(&until), 1)?
            .pop()
        {
            Some((version, json)) if !json.is_empty() => {
                let (key, revision) = split_version_key(&version)?;
                object(key, revision, json).map(Arc::new).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// The version that exactly this revision wrote. A scan would read a block of every table, and a
    /// block is as large as its largest value.
    fn version(&self, key: &[u8], revision: Revision) -> Result<Option<Arc<Object>>, KvError> {
        let json = self.kv.get(Family::Versions, &version_key(key, revision))?;
        json.filter(|json| !json.is_empty())
            .map(|json| object(key, revision, json).map(Arc::new))
            .transpose()
    }

    /// The revision of the whole transaction whose state a read at `revision` shows.
    fn state_at(&self, revision: Revision) -> Result<Revision, KvError> {
        Ok(span(self.kv.as_ref(), revision)?.state_at(revision))
    }

    /// It ends with the set that reaches `limit` or `bytes`.
    fn changes_within(
        &self,
        after: Revision,
        limit: usize,
        mut bytes: usize,
    ) -> Result<Vec<Arc<ChangeSet>>, PastError> {
        let (entries, _) = whole_transactions(self.kv.as_ref(), after, None, PAGE)?;
        let mut sets: Vec<ChangeSet> = Vec::new();
        for (position, step) in entries {
            let Step { key, effect } = Step::decode(&step);
            let position = Position::decode(&position)?;
            let (revision, transaction) = (position.revision, position.transaction());
            if sets.last().is_none_or(|set| set.revision != transaction) {
                bytes = bytes.saturating_sub(sets.last().map_or(0, ChangeSet::weight));
                if sets.len() == limit || bytes == 0 {
                    break;
                }
                sets.push(ChangeSet {
                    revision: transaction,
                    changes: Vec::new(),
                    trace: "".into(),
                });
            }
            let before = match effect.map(|effect| effect.replaced) {
                Some(Some(replaced)) => self.version(key, replaced)?,
                Some(None) => None,
                None => self.version_at(key, Revision(revision.0 - 1))?,
            };
            let after = self.version(key, revision)?;
            if let Some(set) = sets
                .last_mut()
                .filter(|_| before.is_some() || after.is_some())
            {
                set.changes.push(Change { before, after });
            }
        }
        self.still_there(after)?;
        Ok(sets.into_iter().map(Arc::new).collect())
    }
}

impl<K: Kv> History for Past<K> {
    fn changes_after(
        &self,
        after: Revision,
        limit: usize,
    ) -> Result<Vec<Arc<ChangeSet>>, PastError> {
        self.changes_within(self.span(after)?.watch_from(after), limit, usize::MAX)
    }

    fn span(&self, revision: Revision) -> Result<Span, PastError> {
        let span = span(self.kv.as_ref(), revision)?;
        self.still_there(revision)?;
        Ok(span)
    }

    fn batch_after(&self, after: Revision) -> Result<Vec<Arc<ChangeSet>>, PastError> {
        self.changes_within(after, WATCH_BATCH, WATCH_BATCH_BYTES)
    }

    fn list_at(
        &self,
        resource: &str,
        namespace: Option<&str>,
        after: Option<&Key>,
        limit: usize,
        revision: Revision,
    ) -> Result<Vec<Arc<Object>>, PastError> {
        let revision = self.state_at(revision)?;
        let prefix = match namespace {
            Some(namespace) => [resource.as_bytes(), &[0], namespace.as_bytes(), &[0]].concat(),
            None => [resource.as_bytes(), &[0]].concat(),
        };
        let mut until = prefix.clone();
        *until.last_mut().expect("a prefix ends in a zero byte") = 1;
        let mut from = after.map_or_else(
            || prefix.clone(),
            |after| version_key(&after.encode(), Revision(0)),
        );
        let mut found = Vec::new();
        while found.len() < limit {
            let Some((version, _)) = self
                .kv
                .scan(Family::Versions, &from, Some(&until), 1)?
                .pop()
            else {
                break;
            };
            let (key, _) = split_version_key(&version)?;
            found.extend(self.version_at(key, revision)?);
            from = version_key(key, Revision(0));
            from.push(0);
        }
        self.still_there(revision)?;
        Ok(found)
    }

    fn get_at(&self, key: &Key, revision: Revision) -> Result<Option<Arc<Object>>, PastError> {
        let revision = self.state_at(revision)?;
        let found = self.version_at(&key.encode(), revision)?;
        self.still_there(revision)?;
        Ok(found)
    }

    fn journal(&self) -> Journal {
        Journal::new(self.kv.clone())
    }
}

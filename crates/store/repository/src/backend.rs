//! What `rustic_core` sees of a [`Store`] during one operation.
//!
//! `rustic_core` logs some errors and goes on. So the first failure is kept here, and every later
//! call fails. Snapshots and removals are held back until [`Backend::commit`], so that the caller
//! can look at the result before it is real.

use crate::limits::{INDEX_ATTEMPTS_COUNT, TREE_CACHE_BYTES};
use crate::{Error, FileKind, Progress, Store, StoreError};
use bytes::Bytes;
use parking_lot::Mutex;
use rustic_core::{
    BytesList, ErrorKind, FileType, Id, ReadBackend, RusticError, RusticResult, WriteBackend,
};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

pub(crate) struct Backend {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) progress: Progress,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    failure: Option<Error>,
    holds_index: bool,
    held: BTreeMap<(FileKind, Id), Bytes>,
    removed: BTreeSet<(FileKind, Id)>,
    /// The index files of the store, as [`Backend::load_index`] found them.
    index: BTreeMap<Id, Bytes>,
    /// The snapshots that were read. A backup goes on when its parent is removed.
    snapshots: BTreeMap<Id, Bytes>,
    /// A server does not give these back to the node that wrote them.
    written_trees: BTreeMap<Id, Bytes>,
    /// The pack that was used last is at the back.
    read_trees: VecDeque<(Id, Bytes)>,
    windows: Vec<std::sync::Weak<Window>>,
}

/// A part of a pack. While it lives, reads within it do not reach the store.
pub(crate) struct Window {
    pack: Id,
    start: u64,
    pub(crate) bytes: Bytes,
}

impl Window {
    /// The bytes at `range` of the pack, if it has them all.
    pub(crate) fn part(&self, range: &Range<u64>) -> Option<Bytes> {
        part(&self.bytes, self.start, range)
    }
}

pub(crate) fn hash(bytes: &[u8]) -> Id {
    Id::new(Sha256::digest(bytes).into())
}

pub(crate) fn hex(id: &Id) -> String {
    id.to_hex().as_str().to_owned()
}

impl Backend {
    pub(crate) fn new(store: Arc<dyn Store>, progress: Progress) -> Self {
        Self {
            store,
            progress,
            state: Mutex::default(),
        }
    }

    /// Keeps the error, unless there is an earlier one.
    pub(crate) fn fail(&self, error: Error) {
        self.state.lock().failure.get_or_insert(error);
    }

    pub(crate) fn take_failure(&self) -> Option<Error> {
        self.state.lock().failure.take()
    }

    /// Fails if the operation has failed or was cancelled.
    pub(crate) fn go_on(&self) -> Result<(), Error> {
        if self.progress.is_cancelled() {
            return Err(Error::Cancelled);
        }
        self.state.lock().failure.clone().map_or(Ok(()), Err)
    }

    /// Holds new index files back too.
    pub(crate) fn hold_index(&self) {
        self.state.lock().holds_index = true;
    }

    /// Reads the index files that are new. `rustic_core` would do that on a pool of threads that the
    /// whole process shares.
    pub(crate) fn load_index(&self) -> Result<Vec<Id>, Error> {
        let mut outcome = self.try_load_index();
        for _ in 1..INDEX_ATTEMPTS_COUNT {
            if matches!(outcome, Err(Error::Store(StoreError::NotFound(_)))) {
                outcome = self.try_load_index();
            }
        }
        outcome
    }

    fn try_load_index(&self) -> Result<Vec<Id>, Error> {
        let listed = self.list_stored(FileKind::Index)?;
        let mut index = BTreeMap::new();
        for id in listed.keys() {
            let known = self.state.lock().index.get(id).cloned();
            let bytes = known.map_or_else(|| self.read(FileKind::Index, id, None), Ok)?;
            index.insert(*id, bytes);
        }
        self.state.lock().index = index;
        Ok(listed.into_keys().collect())
    }

    /// Leaves an index file out until the next [`Self::load_index`].
    pub(crate) fn hide_index(&self, id: &Id) {
        self.state.lock().index.remove(id);
    }

    /// The sizes of the files that the store has, and that are not about to be removed.
    pub(crate) fn list_stored(&self, kind: FileKind) -> Result<BTreeMap<Id, u64>, Error> {
        self.go_on()?;
        let listed = self.store.list(kind)?;
        let state = self.state.lock();
        let parse = |name: &str| match kind {
            FileKind::Config => Some(Id::default()),
            _ => name.parse().ok(),
        };
        Ok(listed
            .iter()
            .filter_map(|(name, size)| Some((parse(name)?, *size)))
            .filter(|(id, _)| !state.removed.contains(&(kind, *id)))
            .collect())
    }

    pub(crate) fn window(&self, pack: Id, range: Option<Range<u64>>) -> Result<Arc<Window>, Error> {
        let window = Arc::new(Window {
            pack,
            start: range.as_ref().map_or(0, |range| range.start),
            bytes: self.read(FileKind::Pack, &pack, range)?,
        });
        let mut state = self.state.lock();
        state.windows.retain(|window| window.strong_count() > 0);
        state.windows.push(Arc::downgrade(&window));
        Ok(window)
    }

    /// Stores a file, or holds it back.
    pub(crate) fn write(
        &self,
        kind: FileKind,
        id: &Id,
        is_tree: bool,
        bytes: Bytes,
    ) -> Result<(), Error> {
        self.go_on()?;
        let mut state = self.state.lock();
        match kind {
            FileKind::Index if !state.holds_index => {}
            FileKind::Snapshot | FileKind::Index => {
                state.held.insert((kind, *id), bytes);
                return Ok(());
            }
            FileKind::Pack if is_tree => drop(state.written_trees.insert(*id, bytes.clone())),
            _ => {}
        }
        drop(state);
        Ok(self.store.write(kind, &name(kind, id), bytes)?)
    }

    /// Stores a file that was held back, and reads it again.
    pub(crate) fn publish(&self, kind: FileKind, id: &Id) -> Result<(), Error> {
        self.go_on()?;
        let held = self.state.lock().held.remove(&(kind, *id));
        let bytes = held.expect("the caller has written this file");
        self.store.write(kind, &hex(id), bytes.clone())?;
        if self.store.read(kind, &hex(id), None)? != bytes {
            self.store.remove(kind, &hex(id))?;
            let location = self.store.location();
            let text = format!("{location} gives other bytes than it was given");
            return Err(StoreError::Unavailable(text).into());
        }
        Ok(())
    }

    /// Stores the index files that were held back, and then removes. Index files go before their
    /// packs, so a cut at any point leaves a whole repository.
    pub(crate) fn commit(&self) -> Result<(), Error> {
        let (held, removed): (Vec<_>, _) = {
            let state = self.state.lock();
            (state.held.keys().copied().collect(), state.removed.clone())
        };
        for (kind, id) in held.into_iter().filter(|it| it.0 == FileKind::Index) {
            self.publish(kind, &id)?;
        }
        let (packs, others): (Vec<_>, Vec<_>) = removed
            .into_iter()
            .partition(|(kind, _)| *kind == FileKind::Pack);
        for (kind, id) in others.into_iter().chain(packs) {
            self.go_on()?;
            self.store.remove(kind, &hex(&id))?;
        }
        Ok(())
    }

    fn read(&self, kind: FileKind, id: &Id, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        self.go_on()?;
        let wanted = range.as_ref().map(|range| range.end - range.start);
        let bytes = self.store.read(kind, &name(kind, id), range)?;
        if wanted.is_some_and(|wanted| wanted != bytes.len() as u64) {
            let location = self.store.location();
            let text = format!("{location} gave a wrong number of bytes of pack {id:?}");
            return Err(StoreError::Unavailable(text).into());
        }
        Ok(bytes)
    }

    fn tree_pack(&self, pack: &Id) -> Result<Bytes, Error> {
        if let Some(bytes) = self.state.lock().tree_pack(pack) {
            return Ok(bytes);
        }
        let bytes = self.read(FileKind::Pack, pack, None)?;
        let cache = &mut self.state.lock().read_trees;
        let mut size: usize = cache.iter().map(|(_, bytes)| bytes.len()).sum();
        while size + bytes.len() > TREE_CACHE_BYTES
            && let Some((_, oldest)) = cache.pop_front()
        {
            size -= oldest.len();
        }
        cache.push_back((*pack, bytes.clone()));
        Ok(bytes)
    }

    fn keeping_failure<T>(&self, work: impl FnOnce() -> Result<T, Error>) -> RusticResult<T> {
        self.go_on().and_then(|()| work()).map_err(|error| {
            self.fail(error);
            RusticError::new(ErrorKind::Backend, "the store failed")
        })
    }
}

impl State {
    fn tree_pack(&mut self, pack: &Id) -> Option<Bytes> {
        if let Some(bytes) = self.written_trees.get(pack) {
            return Some(bytes.clone());
        }
        let place = self.read_trees.iter().rposition(|(id, _)| id == pack)?;
        let (_, bytes) = self.read_trees.remove(place)?;
        self.read_trees.push_back((*pack, bytes.clone()));
        Some(bytes)
    }

    fn in_window(&self, pack: &Id, range: &Range<u64>) -> Option<Bytes> {
        let windows = self.windows.iter().filter_map(std::sync::Weak::upgrade);
        windows
            .filter(|window| window.pack == *pack)
            .find_map(|window| window.part(range))
    }
}

/// The part `range` of a file, of which `bytes` begin at `start`.
fn part(bytes: &Bytes, start: u64, range: &Range<u64>) -> Option<Bytes> {
    let from = usize::try_from(range.start.checked_sub(start)?).ok()?;
    let to = usize::try_from(range.end - start).ok()?;
    (to <= bytes.len()).then(|| bytes.slice(from..to))
}

fn kind(file_type: FileType) -> FileKind {
    match file_type {
        FileType::Config => FileKind::Config,
        FileType::Index => FileKind::Index,
        FileType::Key => FileKind::Key,
        FileType::Snapshot => FileKind::Snapshot,
        FileType::Pack => FileKind::Pack,
    }
}

fn name(kind: FileKind, id: &Id) -> String {
    match kind {
        FileKind::Config => String::new(),
        _ => hex(id),
    }
}

impl ReadBackend for Backend {
    fn location(&self) -> String {
        self.store.location()
    }

    fn list_with_size(&self, file_type: FileType) -> RusticResult<Vec<(Id, u32)>> {
        self.keeping_failure(|| {
            let kind = kind(file_type);
            let size = |(id, bytes): (&Id, &Bytes)| (*id, bytes.len() as u64);
            let mut sizes = match kind {
                FileKind::Index => self.state.lock().index.iter().map(size).collect(),
                _ => self.list_stored(kind)?,
            };
            let state = self.state.lock();
            let held = state.held.iter().filter(|((of, _), _)| *of == kind);
            sizes.extend(held.map(|((_, id), bytes)| size((id, bytes))));
            let narrow = |(id, size)| (id, u32::try_from(size).unwrap_or(u32::MAX));
            Ok(sizes.into_iter().map(narrow).collect())
        })
    }

    fn read_full(&self, file_type: FileType, id: &Id) -> RusticResult<Bytes> {
        self.keeping_failure(|| {
            let (kind, state) = (kind(file_type), self.state.lock());
            let known = state.held.get(&(kind, *id)).or(state.index.get(id));
            if let Some(bytes) = known.or(state.snapshots.get(id)) {
                return Ok(bytes.clone());
            }
            drop(state);
            let bytes = self.read(kind, id, None)?;
            if kind == FileKind::Snapshot {
                self.state.lock().snapshots.insert(*id, bytes.clone());
            }
            Ok(bytes)
        })
    }

    fn read_partial(
        &self,
        file_type: FileType,
        id: &Id,
        is_tree: bool,
        offset: u32,
        length: u32,
    ) -> RusticResult<Bytes> {
        self.keeping_failure(|| {
            let range = u64::from(offset)..u64::from(offset) + u64::from(length);
            if let Some(bytes) = self.state.lock().in_window(id, &range) {
                return Ok(bytes);
            }
            if !is_tree {
                return self.read(kind(file_type), id, Some(range));
            }
            part(&self.tree_pack(id)?, 0, &range).ok_or_else(|| {
                let location = self.store.location();
                Error::Damaged(format!("{location} is damaged: pack {id:?} is too short"))
            })
        })
    }

    fn warmup_path(&self, _: FileType, id: &Id) -> String {
        hex(id)
    }
}

impl WriteBackend for Backend {
    fn write_bytes(
        &self,
        file_type: FileType,
        id: &Id,
        is_tree: bool,
        contents: BytesList,
    ) -> RusticResult<()> {
        self.keeping_failure(|| {
            let (kind, bytes) = (kind(file_type), Bytes::from(contents.slice().concat()));
            drop(contents);
            self.write(kind, id, is_tree, bytes)
        })
    }

    fn remove(&self, file_type: FileType, id: &Id, _: bool) -> RusticResult<()> {
        self.state.lock().removed.insert((kind(file_type), *id));
        Ok(())
    }
}

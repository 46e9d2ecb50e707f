//! What clients of the verb layer asked for, and what they were told.

use bytes::Bytes;
use parking_lot::Mutex;
use pontoon_apiserver::verbs::EventKind;
use serde_json::Value;
use std::sync::Arc;

/// An object as a client was shown it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shown {
    /// Its name.
    pub name: String,
    /// Its resourceVersion.
    pub revision: u64,
    /// All of it.
    pub json: Bytes,
}

impl Shown {
    /// Reads what a client reads of an answer; `None` when it is no object.
    pub fn of(json: &Bytes) -> Option<Self> {
        let value: Value = serde_json::from_slice(json).ok()?;
        let metadata = value.get("metadata")?;
        Some(Self {
            name: metadata.get("name")?.as_str()?.to_owned(),
            revision: metadata.get("resourceVersion")?.as_str()?.parse().ok()?,
            json: json.clone(),
        })
    }
}

/// How new a read was to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fresh {
    /// As new as anything acknowledged before.
    Newest,
    /// At least this revision.
    AtLeast(u64),
    /// Whatever there is.
    Any,
}

/// A page of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageAsk {
    /// The deed that asked for the list's first page.
    pub list: u64,
    /// Most objects of a page.
    pub limit: usize,
    /// Only red ones.
    pub red: bool,
    /// Where the page before ended.
    pub token: Option<String>,
}

/// What is asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum What {
    /// The namespace of all that follows.
    Namespace,
    /// A new object, red or not.
    Create(String, bool),
    /// Another content for this very version.
    Update(Shown, bool),
    /// One member more, whatever the version is.
    Patch(String),
    /// Removal, of any version or of one alone.
    Delete(String, Option<u64>),
    /// One object.
    Get(String, Fresh),
    /// Some of all.
    Page(PageAsk),
    /// The objects of the group in one transaction, each red or not.
    Apply(Vec<bool>),
    /// Removal of the group in one transaction.
    Clear,
}

/// What is told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Told {
    /// It is written, and looks like this.
    Wrote(Shown),
    /// It is removed, and looked like this.
    Removed(Shown),
    /// One transaction is done, and wrote these.
    Together(Vec<Shown>),
    /// It looks like this.
    Got(Shown),
    /// There is none.
    NotThere,
    /// Certainly not done: a condition does not hold.
    Refused,
    /// Certainly not done.
    NotDone,
    /// Perhaps done.
    Unknown,
    /// A page.
    Page {
        /// The list's revision.
        revision: u64,
        /// The objects.
        shown: Vec<Shown>,
        /// How to go on.
        token: Option<String>,
        /// How many are said to follow.
        left: Option<u64>,
    },
    /// What was asked for is forgotten.
    Expired,
    /// What came is no object: never to be.
    Nonsense(String),
}

/// One deed of a client.
#[derive(Debug, Clone)]
pub struct Deed {
    /// Its number, which is in what it writes.
    pub id: u64,
    /// The member that was asked.
    pub member: u64,
    /// What.
    pub what: What,
    /// When, in the order of all calls and answers.
    pub called: u64,
    /// When it was answered, and with what.
    pub answer: Option<(u64, Told)>,
}

/// What a watch delivers.
#[derive(Debug, Clone)]
pub enum Seen {
    /// A change.
    Change(EventKind, Shown),
    /// All objects that were there at this revision have been delivered.
    Initial(u64),
    /// Everything up to this revision has been.
    Bookmark(u64),
}

/// One session of a watcher, at one member.
#[derive(Debug, Clone)]
pub struct Session {
    /// Whose it is.
    pub watcher: usize,
    /// The member.
    pub member: u64,
    /// Whether it is about red objects alone.
    pub red: bool,
    /// The revision it goes on from; `None` begins with what is there.
    pub after: Option<u64>,
    /// When it was asked for.
    pub called: u64,
    /// What came.
    pub seen: Vec<Seen>,
    /// Whether it has ended, and whether it must be begun from the present.
    pub ended: Option<bool>,
}

impl Session {
    /// Where the next one goes on.
    pub fn reached(&self) -> Option<u64> {
        let marked = |seen: &Seen| match seen {
            Seen::Initial(revision) | Seen::Bookmark(revision) => Some(*revision),
            Seen::Change(..) => None,
        };
        if self.after.is_none() && !self.seen.iter().any(|seen| marked(seen).is_some()) {
            return None;
        }
        match self.seen.last() {
            None => self.after,
            Some(Seen::Change(_, shown)) => Some(shown.revision),
            Some(mark) => marked(mark),
        }
    }
}

/// The story of a run. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Story {
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    sequence: u64,
    deeds: Vec<Deed>,
    sessions: Vec<Session>,
}

impl State {
    fn next(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }
}

fn place(index: u64) -> usize {
    usize::try_from(index).unwrap_or(usize::MAX)
}

impl Story {
    /// A deed is called; gives its number. `what` is made with it.
    pub fn call(&self, member: u64, what: impl FnOnce(u64) -> What) -> Deed {
        let mut state = self.state.lock();
        let (id, called) = (state.deeds.len() as u64, state.next());
        let deed = Deed {
            id,
            member,
            what: what(id),
            called,
            answer: None,
        };
        state.deeds.push(deed.clone());
        deed
    }

    /// It is answered.
    pub fn answered(&self, id: u64, told: Told) {
        let mut state = self.state.lock();
        let at = state.next();
        if let Some(deed) = state.deeds.get_mut(place(id)) {
            deed.answer = Some((at, told));
        }
    }

    /// What a deed was answered.
    pub fn answer(&self, id: u64) -> Option<Told> {
        let state = self.state.lock();
        let answer = state.deeds.get(place(id))?.answer.as_ref();
        answer.map(|(_, told)| told.clone())
    }

    /// A session begins; gives its number.
    pub fn watch(&self, watcher: usize, member: u64, red: bool, after: Option<u64>) -> usize {
        let mut state = self.state.lock();
        let called = state.next();
        state.sessions.push(Session {
            watcher,
            member,
            red,
            after,
            called,
            seen: Vec::new(),
            ended: None,
        });
        state.sessions.len() - 1
    }

    /// Something came in a session.
    pub fn seen(&self, session: usize, seen: Seen) {
        if let Some(session) = self.state.lock().sessions.get_mut(session) {
            session.seen.push(seen);
        }
    }

    /// A session is over; `anew` when it cannot go on where it was.
    pub fn ended(&self, session: usize, anew: bool) {
        if let Some(session) = self.state.lock().sessions.get_mut(session) {
            session.ended = Some(anew);
        }
    }

    /// Where a session is, and whether it is over.
    pub fn place(&self, session: usize) -> Option<(Option<u64>, Option<bool>)> {
        let state = self.state.lock();
        let session = state.sessions.get(session)?;
        Some((session.reached(), session.ended))
    }

    /// Everything so far.
    pub fn told(&self) -> (Vec<Deed>, Vec<Session>) {
        let state = self.state.lock();
        (state.deeds.clone(), state.sessions.clone())
    }
}

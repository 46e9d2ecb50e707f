//! Entries that belong together: the requests of one run of a tool.

use crate::limits::RUN_PAUSE_MILLISECONDS;
use pontoon_api::Revision;
use pontoon_state::journal::{Action, Author, Entry, Item, Journal};
use pontoon_state::{Key, KvError};
use std::collections::{BTreeMap, HashMap};

/// One change as users know it.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Run {
    /// The newest first. There is at least one.
    pub entries: Vec<Entry>,
}

impl Run {
    /// The revision of its last write, by which it is known.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.entries[0].revision
    }

    /// The author of its last write.
    #[must_use]
    pub fn author(&self) -> &Author {
        &self.entries[0].author
    }

    /// What became of each object in the end.
    #[must_use]
    pub fn objects(&self) -> BTreeMap<&Key, Action> {
        let mut objects = BTreeMap::new();
        for item in self.entries.iter().rev().flat_map(|entry| &entry.items) {
            let action = objects.entry(&item.key).or_insert(item.action);
            *action = match (*action, item.action) {
                (Action::Created, Action::Changed) => Action::Created,
                (Action::Deleted | Action::Cascaded, Action::Created) => Action::Changed,
                (_, last) => last,
            };
        }
        objects
    }

    /// Whether earlier requests of it may have been dropped.
    pub(super) fn may_be_cut(&self) -> bool {
        let first = self.first();
        let is_near = |cut: i64| first.author.time - cut <= RUN_PAUSE_MILLISECONDS;
        !first.author.session.is_empty() && first.cut.is_some_and(is_near)
    }

    pub(super) fn first(&self) -> &Entry {
        self.entries.last().expect("a run has an entry")
    }

    /// Whether an earlier entry is a part of it.
    fn continues(&self, earlier: &Entry) -> bool {
        let (own, other) = (&self.first().author, &earlier.author);
        !own.session.is_empty() && session(own) == session(other) && self.reaches(earlier)
    }

    fn reaches(&self, earlier: &Entry) -> bool {
        self.first().author.time - earlier.author.time <= RUN_PAUSE_MILLISECONDS
    }
}

fn session(author: &Author) -> [&str; 3] {
    [&author.user, &author.tool, &author.session]
}

/// The latest runs up to a revision, the newest first, with only the items that `wanted` takes.
/// Runs without such items are left out. It reads no further back than these runs can reach.
///
/// # Errors
/// [`KvError`] when the store cannot be read.
pub fn latest_runs(
    journal: &Journal,
    until: Revision,
    limit: usize,
    wanted: impl Fn(Revision, &Author, &Item) -> bool,
) -> Result<Vec<Run>, KvError> {
    runs_since(journal, i64::MIN, until, limit, wanted)
}

/// The same, without the runs that ended before a time, in milliseconds since 1970.
///
/// # Errors
/// [`KvError`] when the store cannot be read.
pub fn runs_since(
    journal: &Journal,
    since: i64,
    until: Revision,
    limit: usize,
    wanted: impl Fn(Revision, &Author, &Item) -> bool,
) -> Result<Vec<Run>, KvError> {
    let mut entries = journal.entries(Revision(0)..=until)?;
    let mut runs: Vec<Run> = Vec::new();
    let mut open: HashMap<[String; 3], usize> = HashMap::new();
    // Once the list is full, only entries from this time on can still belong to its runs.
    let mut reach = i64::MAX;
    while let Some(mut entry) = entries.next().transpose()? {
        let is_full = runs.len() >= limit || entry.author.time < since;
        if is_full && entry.author.time < reach {
            break;
        }
        entry
            .items
            .retain(|item| wanted(entry.revision, &entry.author, item));
        if entry.items.is_empty() {
            continue;
        }
        let name = session(&entry.author).map(str::to_owned);
        let known = open.get(&name).filter(|at| runs[**at].continues(&entry));
        if known.is_none() && is_full {
            continue;
        }
        if !entry.author.session.is_empty() {
            reach = reach.min(entry.author.time - RUN_PAUSE_MILLISECONDS);
        }
        if let Some(&at) = known {
            runs[at].entries.push(entry);
            continue;
        }
        if !entry.author.session.is_empty() {
            open.insert(name, runs.len());
        }
        let entries_of_run = vec![entry];
        runs.push(Run {
            entries: entries_of_run,
        });
        if runs.len() >= limit {
            entries.narrow(|user, tool| open.keys().any(|it| it[0] == user && it[1] == tool));
        }
    }
    Ok(runs)
}

/// The whole run that a revision belongs to, up to the revision `until`.
///
/// # Errors
/// [`KvError`] when the store cannot be read.
pub fn run_at(
    journal: &Journal,
    revision: Revision,
    until: Revision,
) -> Result<Option<Run>, KvError> {
    let mut named = journal.entries(revision..=revision.min(until))?;
    let Some(named) = named.next().transpose()? else {
        return Ok(None);
    };
    let revision = named.revision;
    if named.author.session.is_empty() {
        let entries = vec![named];
        return Ok(Some(Run { entries }));
    }
    let mut entries = journal.entries(Revision(0)..=until)?;
    entries.narrow(|user, tool| named.author.user == user && named.author.tool == tool);
    let mut found: Option<Run> = None;
    for entry in entries {
        let entry = entry?;
        match &mut found {
            Some(run) if run.continues(&entry) => run.entries.push(entry),
            Some(run) if run.first().revision <= revision && !run.reaches(&entry) => break,
            Some(run) if run.first().revision <= revision => {}
            _ if session(&entry.author) == session(&named.author) => {
                let entries = vec![entry];
                found = Some(Run { entries });
            }
            _ => {}
        }
    }
    Ok(found.filter(|run| (run.first().revision..=run.revision()).contains(&revision)))
}

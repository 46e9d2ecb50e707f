//! What must hold in every run, one file each. `turn` looks after every turn of the members, `end` when all is healed and
//! quiet.

mod acknowledged;
mod bindings;
mod committed_immutable;
mod committed_on_quorum;
mod complete_backups;
mod consistent_copies;
mod digest;
mod election_safety;
mod exactly_once;
mod fencing;
mod fresh_reads;
mod leader_completeness;
mod log_matching;
mod monotone;
mod no_lost_update;
mod one_volume;
mod one_writer;
mod pages;
mod places;
mod ready;
mod replicas;
mod retention;
mod revisions;
mod serializable;
mod shown;
mod state_machine_safety;
mod streams;
mod verbs_once;
mod watch;

use crate::callers::{Deed, Session};
use crate::chronicle::Chronicle;
use crate::history::Operation;
use crate::member::Member;
use crate::storage::Storage;
use std::collections::BTreeMap;

/// What an invariant sees of a run.
#[derive(Debug)]
pub struct Sight<'a> {
    /// The members, dead ones too.
    pub members: &'a BTreeMap<u64, Member>,
    /// What is known from all of them.
    pub chronicle: &'a Chronicle,
    /// All operations; only at the end, and now and then.
    pub operations: &'a [Operation],
    /// All deeds of the verb layer's clients; only at the end.
    pub deeds: &'a [Deed],
    /// All sessions of watchers; only at the end.
    pub sessions: &'a [Session],
    /// Backups and volumes; only in turns in which they may have changed.
    pub storage: Option<&'a Storage>,
}

/// Something that must hold.
pub trait Invariant: std::fmt::Debug {
    /// Its name.
    fn name(&self) -> &'static str;

    /// Looks at one turn; says what is wrong.
    fn turn(&mut self, _: &Sight<'_>) -> Vec<String> {
        Vec::new()
    }

    /// Looks at the whole run.
    fn end(&mut self, _: &Sight<'_>) -> Vec<String> {
        Vec::new()
    }
}

/// All of them.
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(election_safety::ElectionSafety::default()),
        Box::new(log_matching::LogMatching),
        Box::new(leader_completeness::LeaderCompleteness::default()),
        Box::new(state_machine_safety::StateMachineSafety::default()),
        Box::new(committed_on_quorum::CommittedOnQuorum::default()),
        Box::new(committed_immutable::CommittedImmutable),
        Box::new(monotone::Monotone::default()),
        Box::new(digest::Digests::default()),
        Box::new(ready::Ready::default()),
        Box::new(places::Places),
        Box::new(watch::Watches),
        Box::new(revisions::Revisions),
        Box::new(acknowledged::Acknowledged),
        Box::new(serializable::Serializable),
        Box::new(exactly_once::ExactlyOnce),
        Box::new(fencing::Fencing),
        Box::new(shown::ShownIsStored),
        Box::new(no_lost_update::NoLostUpdate),
        Box::new(verbs_once::VerbsOnce),
        Box::new(fresh_reads::FreshReads),
        Box::new(pages::Pages),
        Box::new(streams::Streams),
        Box::new(replicas::Replicas),
        Box::new(bindings::Bindings),
        Box::new(complete_backups::CompleteBackups),
        Box::new(consistent_copies::ConsistentCopies),
        Box::new(retention::Retention::default()),
        Box::new(one_volume::OneVolume),
        Box::new(one_writer::OneWriter),
    ]
}

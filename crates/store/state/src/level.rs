//! Which forms of data may be written while the servers of a cluster run different versions of this
//! program.
//!
//! Each program has a level. It understands all data of this level and below. The level of a
//! cluster is the lowest level of its members, which their records hold. A program writes a new
//! form only when the cluster has reached the level of that form. So an upgrade goes one server at
//! a time, and new forms are used after the last server is upgraded.
//!
//! The level of a cluster never goes down. A server with a lower level may join or return only
//! while another member has a level as low. That member holds the level of the cluster down anyway.
//! The transaction that admits the server requires that the record of that member does not change.
//! So all present and future servers can read what was written.
//!
//! To write a form that the program before would not understand, raise the level and ask [`of`]
//! before writing. This applies to the log, the state, snapshots, and messages between servers. A
//! program refuses data that it does not understand. It never skips it.

use crate::records::{self, Member, Record as _, Wish};
use crate::{Precondition, View};

/// This program's level.
pub const LEVEL: u32 = 12;

/// The level from which on a transaction may have
/// [`TRANSACTION_WRITES`](crate::limits::TRANSACTION_WRITES).
pub const LARGE_TRANSACTIONS: u32 = 2;

/// The level from which on service accounts have tokens: every server verifies them, and gives
/// agents that cannot fill them pods without them.
pub const ACCOUNT_TOKENS: u32 = 3;

/// The level from which on there are custom resources, roles, tallies, managed fields, and all
/// kinds whose behaviour names this level.
pub const ANY_KIND: u32 = 4;

/// The level from which on the store has a backup target, volumes that are filled from a backup or
/// from another node, and the history of changes.
pub const BACKUPS: u32 = 5;

/// The level from which on the store has the kinds of API Priority and Fairness, the owners of host
/// names, encryption between nodes, and more than one generation of certificate authorities.
pub const TENANTS: u32 = 6;

/// The level from which on commands and versions are compressed, and the history names the version
/// that each change replaces.
pub const COMPRESSION: u32 = 7;

/// The level from which on the store has the kinds of dynamic resource allocation.
pub const DEVICES: u32 = 8;

/// The level from which on there are replicated volumes, loaded and prefetched images, records of
/// what controllers remember, the annotations of compose services, durations in all forms, and
/// backups with groups and more S3 settings.
#[doc(hidden)]
pub const REPLICATED_VOLUMES: u32 = 9;

/// The level from which on a marker follows a transaction that changes several objects of one
/// resource. It ends with [`OBJECT_REVISIONS`].
#[doc(hidden)]
pub const MARKERS: u32 = 10;

/// The level from which on an entry of the journal leaves its user and tool to its segment, and has
/// UUIDs in binary. Values are encrypted one by one, so the engine cannot compress that away.
#[doc(hidden)]
pub const SHORT_JOURNAL: u32 = 11;

/// The level from which on each change of a transaction has its own revision (ADR 60), and the digest
/// of a request covers its content.
#[doc(hidden)]
pub const OBJECT_REVISIONS: u32 = 12;

/// A program is too old for a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "this program is too old for the cluster: all its servers write at level {cluster}, and this one understands level {program} \
     at most; install the version that the others run"
)]
pub struct TooOld {
    /// The cluster's level.
    pub cluster: u32,
    /// The program's.
    pub program: u32,
}

/// The level of the cluster: forms up to this level may be written. A store without records of
/// members has only this server.
#[must_use]
pub fn of(view: &View) -> u32 {
    struct Lowest(u32);
    let lowest = view.derived(&[Member::RESOURCE], |view, _| {
        let present = records::members(view).into_iter();
        let present = present.filter(|(_, member)| member.wish != Wish::Removed);
        Lowest(
            present
                .map(|(_, member)| member.level)
                .min()
                .unwrap_or(LEVEL),
        )
    });
    lowest.0
}

/// Whether the cluster is known to have the level [`COMPRESSION`].
#[must_use]
pub fn compresses(view: &View) -> bool {
    is_reached(view, COMPRESSION)
}

/// A view without members says no: it may be that of a new server, which has not applied the records of
/// older ones yet.
#[doc(hidden)]
#[must_use]
pub fn is_reached(view: &View, level: u32) -> bool {
    struct Known(Option<u32>);
    let known = view.derived(&[Member::RESOURCE], |view, _| {
        let members = records::members(view);
        let has_members = members.iter().any(|(_, it)| it.wish != Wish::Removed);
        Known(has_members.then(|| of(view)))
    });
    known.0 >= Some(level)
}

/// Whether a program of this level can use a state.
///
/// # Errors
/// [`TooOld`].
pub fn check(view: &View, program: u32) -> Result<(), TooOld> {
    let cluster = of(view);
    if program < cluster {
        return Err(TooOld { cluster, program });
    }
    Ok(())
}

/// The precondition under which a program of this level may join, or return as `member`. The caller
/// makes sure that the record of `member` itself does not change.
///
/// # Errors
/// [`TooOld`].
pub fn admit(
    view: &View,
    member: Option<u64>,
    program: u32,
) -> Result<Option<Precondition>, TooOld> {
    check(view, program)?;
    let members = records::members(view);
    let mut as_low = members
        .iter()
        .filter(|(_, known)| known.wish != Wish::Removed && known.level <= program)
        .map(|(id, _)| *id);
    if as_low.clone().any(|id| Some(id) == member) {
        return Ok(None);
    }
    let witness = as_low.next().map(|id| Member::key(&id.to_string()));
    Ok(witness.and_then(|key| {
        let revision = view.get(&key)?.revision;
        Some(Precondition::Revision(key, revision))
    }))
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::limits::TRANSACTION_WRITES_AT_LEVEL_1;
    use crate::{Key, Replica as _, Solo, Transaction, encode};
    use serde_json::json;
    use std::sync::Arc;

    fn cluster(levels: &[(u64, Wish, u32)]) -> Arc<View> {
        solo(levels).view()
    }

    /// Writes the record of a member.
    pub(crate) fn record(name: &str, wish: Wish, level: u32) -> Transaction {
        let member = Member {
            wish,
            peer_address: String::new(),
            api_address: String::new(),
            version: String::new(),
            level,
            since: String::new(),
        };
        Transaction::default().put(Member::key(name), member.encoded(name))
    }

    fn solo(levels: &[(u64, Wish, u32)]) -> Arc<Solo> {
        let solo = Solo::new();
        for (id, wish, level) in levels {
            let put = record(&id.to_string(), *wish, *level);
            futures::executor::block_on(solo.propose(put)).unwrap();
        }
        solo
    }

    #[test]
    fn large_transactions_begin_with_the_last_server_to_be_upgraded() {
        let map = encode(&json!({"metadata": {"name": "m"}})).unwrap();
        let many = (0..=TRANSACTION_WRITES_AT_LEVEL_1).fold(Transaction::default(), |all, name| {
            all.put(
                Key::new("configmaps", "default", &name.to_string()),
                map.clone(),
            )
        });
        for (lowest, is_taken) in [(1, false), (LARGE_TRANSACTIONS, true)] {
            let solo = solo(&[(1, Wish::Voter, lowest), (2, Wish::Voter, LEVEL)]);
            let outcome = futures::executor::block_on(solo.propose(many.clone())).unwrap();
            assert_eq!(outcome.committed().is_ok(), is_taken, "level {lowest}");
        }
    }

    #[test]
    fn nothing_is_compressed_until_all_members_are_known_to_read_it() {
        let compresses = |levels: &[(u64, Wish, u32)]| compresses(&cluster(levels));
        assert!(!compresses(&[]));
        assert!(!compresses(&[
            (1, Wish::Voter, LEVEL),
            (2, Wish::Learner, TENANTS)
        ]));
        assert!(compresses(&[
            (1, Wish::Voter, LEVEL),
            (2, Wish::Removed, TENANTS)
        ]));
    }

    #[test]
    fn the_cluster_has_the_lowest_level_of_those_who_are_in_it() {
        let of = |levels: &[(u64, Wish, u32)]| of(&cluster(levels));
        assert_eq!(of(&[]), LEVEL);
        assert_eq!(of(&[(1, Wish::Voter, 3), (2, Wish::Learner, 2)]), 2);
        assert_eq!(of(&[(1, Wish::Voter, 3), (2, Wish::Removed, 2)]), 3);
    }

    #[test]
    fn an_older_program_comes_in_beside_one_that_is_as_old_and_only_while_that_stays() {
        let view = cluster(&[(1, Wish::Voter, 2), (2, Wish::Voter, 3)]);
        let one = Member::key("1");
        let stays = Precondition::Revision(one.clone(), view.get(&one).unwrap().revision);
        assert_eq!(admit(&view, None, 2), Ok(Some(stays.clone())));
        assert_eq!(admit(&view, Some(2), 2), Ok(Some(stays)), "a way back");
        // Its own record holds the level down.
        assert_eq!(admit(&view, Some(1), 2), Ok(None));
        let (cluster, program) = (2, 1);
        for member in [None, Some(1), Some(2)] {
            let refused = Err(TooOld { cluster, program });
            assert_eq!(admit(&view, member, 1), refused);
        }
    }
}

//! A node's name belongs to the machine that joined under it last.
//!
//! Every join revokes the certificates that the name got before. It does so also when no earlier
//! machine is known, because a deleted Node leaves no trace, and its machine may only be off. Such a
//! precaution is not listed, and does not count against the limit of revocations.

use super::certificates::{FORGOTTEN_AT_ONCE, forget_expired, issue_time, kept_until, tokens_of};
use super::{RegistrarError, later};
use crate::limits::REPLACEMENT_MARGIN;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use pontoon_identity::{Revoked, Target, internal::MACHINE_REMOVED};
use pontoon_state::records::{Record as _, Revocation, Token};
use pontoon_state::{Transaction, View};
use std::time::Duration;

/// The author of a join's revocations.
const AUTHOR: &str = "system:join";

const REASON: &str = "another machine joined under this name";

/// Whether a join wrote it.
pub fn is_of_join(record: &Revocation) -> bool {
    record.by == AUTHOR
}

/// The date of a node's last join or revocation.
pub fn last_join(view: &View, node: &str) -> Option<String> {
    let name = Target::Node(node.to_owned()).to_string();
    Revocation::find(view, &name).map(|(record, _)| record.before)
}

/// Whether a join wrote it that knew of no earlier machine.
pub(super) fn is_precaution(record: &Revocation) -> bool {
    is_of_join(record) && record.reason.is_empty()
}

/// The writes that give a name to the machine that joins, and the time of issue for its certificate.
pub(super) fn take_name(
    view: &View,
    node: &str,
    now: Timestamp,
) -> Result<(Transaction, Timestamp), RegistrarError> {
    let target = Target::Node(node.to_owned());
    let name = target.to_string();
    let (key, earlier) = (Revocation::key(&name), Revocation::find(view, &name));
    let mut transaction = Transaction::default().require(crate::unchanged(view, key.clone()));
    let has_node = view.of::<Node>().find("", node).is_some();
    let reason = match &earlier {
        Some((record, _)) if !record.reason.is_empty() => record.reason.clone(),
        None if !has_node => String::new(),
        _ => REASON.to_owned(),
    };
    // Only a machine that runs can renew its certificate, and such a machine has a Node.
    let moment = match has_node {
        true => later(now, REPLACEMENT_MARGIN)?,
        false => now,
    };
    let before = issue_time(view, &target, moment);
    if !reason.is_empty() {
        // With the token that it used, the earlier machine could repeat its join.
        let tokens = tokens_of(view, node).filter(|(_, token)| !token.used_by.is_empty());
        for (id, _) in tokens {
            transaction = transaction.delete(Token::key(&id));
        }
    }
    if view
        .count(Revocation::RESOURCE, None)
        .is_multiple_of(FORGOTTEN_AT_ONCE / 2)
    {
        // Looking at all records costs too much for every join.
        transaction = forget_expired(transaction, view, &name, now);
    }
    let record = Revocation {
        before: before.to_string(),
        until: kept_until(now, None)?.to_string(),
        by: AUTHOR.to_owned(),
        reason,
    };
    let issued = later(before, Duration::from_secs(1))?;
    Ok((transaction.put(key, record.encoded(&name)), issued))
}

/// Every revocation of the records.
#[must_use]
pub fn revoked(view: &View) -> Revoked {
    let mut replaced = Vec::new();
    let revoked = Revoked::new(Revocation::all(view).filter_map(|(name, record)| {
        let target = Target::parse(&name).ok()?;
        if let Target::Node(node) = &target
            && (is_of_join(&record) || record.reason == MACHINE_REMOVED)
        {
            replaced.push(node.clone());
        }
        Some((target, record.before.parse().ok()?))
    }));
    revoked.with_replaced(replaced)
}

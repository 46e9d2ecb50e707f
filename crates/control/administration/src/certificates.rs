//! Revoked certificates, and the authorities that signed them.

use super::succession::is_precaution;
use super::{ATTEMPTS, Registrar, RegistrarError, busy};
use crate::limits::{REVOCATION_TTL, REVOCATIONS};
use jiff::Timestamp;
use pontoon_identity::Identity;
use pontoon_identity::Target;
use pontoon_identity::lifetime::AUTHORITY;
use pontoon_state::records::{Record as _, Revocation, Token};
use pontoon_state::{Transaction, View};
use std::time::Duration;

/// Revocations that one transaction forgets, at most.
pub(super) const FORGOTTEN_AT_ONCE: usize = 64;

/// The longest reason, in bytes: a sentence or two.
const REASON_BYTES: usize = 512;

/// What is to be revoked.
#[derive(Debug, Clone)]
pub struct Revoke {
    /// Whose certificates, or which one.
    pub target: Target,
    /// For people.
    pub reason: String,
    /// When the certificate expires, if that is known.
    pub expires: Option<Timestamp>,
}

impl Registrar {
    /// Revokes certificates. A repeated call moves the time of the revocation. A node's join tokens
    /// are removed too, because the node could join again with one of them.
    ///
    /// # Errors
    /// See [`RegistrarError`].
    pub async fn revoke(
        &self,
        wanted: &Revoke,
        by: &Identity,
    ) -> Result<(String, Revocation), RegistrarError> {
        let name = wanted.target.to_string();
        if wanted.reason.len() > REASON_BYTES {
            return Err(RegistrarError::Invalid(format!(
                "reason: at most {REASON_BYTES} bytes"
            )));
        }
        for _ in 0..ATTEMPTS {
            let view = self.view().await?;
            let now = self.world.now();
            let before = issue_time(&view, &wanted.target, now);
            let until = match wanted.target {
                Target::Node(_) => crate::later(now, AUTHORITY)?,
                _ => kept_until(now, wanted.expires)?,
            };
            let record = Revocation {
                before: before.to_string(),
                reason: wanted.reason.clone(),
                until: until.to_string(),
                by: by.user.clone(),
            };

            if listed(&view, now).count() >= REVOCATIONS {
                return Err(RegistrarError::Refused(format!(
                    "there are {REVOCATIONS} revocations that have not run out: see `pontoon cluster certificates list`"
                )));
            }
            let put = crate::put(Transaction::default(), &view, &name, &record);
            let mut transaction = forget_expired(put, &view, &name, now);
            if let Target::Node(node) = &wanted.target {
                for (token, _) in tokens_of(&view, node) {
                    transaction = transaction.delete(Token::key(&token));
                }
            }
            if self.commit(transaction).await?.is_some() {
                tracing::warn!(
                    revoked = name,
                    by = by.user,
                    reason = wanted.reason,
                    "certificates are revoked"
                );
                return Ok((name, record));
            }
        }
        Err(busy())
    }

    /// What is revoked, by name.
    ///
    /// # Errors
    /// See [`RegistrarError`].
    pub async fn list_revocations(&self) -> Result<Vec<(String, Revocation)>, RegistrarError> {
        let now = self.world.now();
        let view = self.view().await?;
        Ok(listed(&view, now).collect())
    }
}

/// The time of issue for a new certificate, and the time of the next revocation. It lies after
/// every revocation of the owner, also when the clock of the revoking server was ahead.
pub(crate) fn issue_time(view: &View, target: &Target, now: Timestamp) -> Timestamp {
    let revoked = Revocation::find(view, &target.to_string())
        .and_then(|(record, _)| record.before.parse::<Timestamp>().ok())
        .and_then(|before| before.checked_add(Duration::from_secs(1)).ok());
    revoked.map_or(now, |after| now.max(after))
}

pub(super) fn kept_until(
    now: Timestamp,
    expires: Option<Timestamp>,
) -> Result<Timestamp, RegistrarError> {
    let at_most = crate::later(now, REVOCATION_TTL)?;
    let day = Duration::from_secs(24 * 3_600);
    let expires = expires.and_then(|expires| expires.checked_add(day).ok());
    Ok(expires.map_or(at_most, |expires| expires.min(at_most)))
}

fn is_over(record: &Revocation, now: Timestamp) -> bool {
    let until = record.until.parse::<Timestamp>();
    until.is_ok_and(|until| until < now)
}

fn listed(view: &View, now: Timestamp) -> impl Iterator<Item = (String, Revocation)> {
    Revocation::all(view).filter(move |(_, record)| !is_over(record, now) && !is_precaution(record))
}

/// Deletes some revocations other than `kept`, unless they are renewed meanwhile. A node can renew an
/// expired certificate, so a record stays until the CA has expired too.
pub(super) fn forget_expired(
    all: Transaction,
    view: &View,
    kept: &str,
    now: Timestamp,
) -> Transaction {
    let long_ago = now.checked_sub(AUTHORITY).unwrap_or(Timestamp::MIN);
    Revocation::all(view)
        .filter(|(_, record)| is_over(record, long_ago))
        .take(FORGOTTEN_AT_ONCE)
        .filter(|(name, _)| name != kept)
        .map(|(name, _)| Revocation::key(&name))
        .fold(all, |all, key| {
            all.require(crate::unchanged(view, key.clone())).delete(key)
        })
}

/// Tokens that a node used, or that are for it.
pub(super) fn tokens_of(view: &View, node: &str) -> impl Iterator<Item = (String, Token)> {
    let owner = format!("node/{node}");
    Token::all(view).filter(move |(_, token)| token.used_by == owner || token.node_name == node)
}

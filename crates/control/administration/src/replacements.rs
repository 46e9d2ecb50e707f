//! How a member whose log or state is damaged comes back: as another.
//!
//! It may have lost entries that it acknowledged, so it must never vote again under its old id. One
//! transaction removes the old member and adds the new one. So both never exist together, and a
//! repeated request finds the new member.

use super::authorities::not_while_replacing;
use super::members::{check_majority, staying, still};
use super::names::with_name;
use super::servers::{ServerPlace, check_address};
use super::{ATTEMPTS, Registrar, RegistrarError, busy};
use crate::limits::REASON_BYTES;
use pontoon_identity::token;
use pontoon_state::internal::ServerName;
use pontoon_state::records::{self, Member, Record as _, Replacement, Wish};
use pontoon_state::{Precondition, Transaction, View, level};

/// What a damaged member says that is to be replaced.
#[derive(Debug, Clone)]
pub struct ReplaceRequest {
    /// Who it was, as its certificate proved.
    pub member: u64,
    /// Makes a repeated request the same request.
    pub attempt: String,
    /// Where the other members will reach it.
    pub peer_address: String,
    /// Where clients will reach it.
    pub api_address: String,
    /// What it runs.
    pub version: String,
    /// What that understands: see [`pontoon_state::level`].
    pub level: u32,
    /// What is damaged.
    pub reason: String,
}

impl Registrar {
    /// Removes a damaged member and adds its server as a new member, in one transaction. The
    /// successor of a voter becomes a voter.
    ///
    /// # Errors
    /// See [`RegistrarError`]: [`RegistrarError::Refused`] when the remaining voters are not a
    /// working majority, [`RegistrarError::Denied`] when the request can never succeed.
    pub async fn replace(&self, request: &ReplaceRequest) -> Result<ServerPlace, RegistrarError> {
        check_address("peer_address", &request.peer_address)?;
        check_address("api_address", &request.api_address)?;
        token::check_attempt(&request.attempt).map_err(RegistrarError::Invalid)?;
        for _ in 0..ATTEMPTS {
            let view = self.view().await?;
            not_while_replacing(&view, "no server is replaced")?;
            if let Some(id) = replaced_before(&view, request)? {
                return self.place(&view, id);
            }
            let known = self.membership.progress().await?;
            let staying = staying(&view, &known, request.member);
            check_majority(request.member, &staying, false)?;
            let id = self.vacant(&view, &request.peer_address, Some(request.member))?;
            let mut transaction = self.replacing(&view, request, id)?;
            transaction.preconditions.extend(still(&view, &staying));
            let name = ServerName::of(&view, request.member).unwrap_or_default();
            let transaction = with_name(transaction, &view, id, &name);
            if self.commit(transaction).await?.is_some() {
                tracing::warn!(
                    member = request.member,
                    by = id,
                    reason = request.reason,
                    "a damaged member is replaced"
                );
                return self.place(&*self.view().await?, id);
            }
        }
        Err(busy())
    }

    fn replacing(
        &self,
        view: &View,
        request: &ReplaceRequest,
        id: u64,
    ) -> Result<Transaction, RegistrarError> {
        let (old, new) = (request.member.to_string(), id.to_string());
        let (member, object) = Member::find(view, &old).ok_or_else(|| {
            RegistrarError::NotFound(format!("there is no member {old} to be replaced"))
        })?;
        let now = self.world.now().to_string();
        let successor = Member {
            wish: member.wish,
            peer_address: request.peer_address.clone(),
            api_address: request.api_address.clone(),
            version: request.version.clone(),
            level: request.level,
            since: now.clone(),
        };
        let record = Replacement {
            by: id,
            attempt: token::hash(request.attempt.as_bytes()),
            reason: request.reason.chars().take(REASON_BYTES).collect(),
            since: now,
        };
        let removed = Member {
            wish: Wish::Removed,
            ..member
        };
        let mut transaction = Transaction::default()
            .require(Precondition::Revision(object.key.clone(), object.revision))
            .require(Precondition::Absent(Member::key(&new)))
            .require(Precondition::Absent(Replacement::key(&old)))
            .put(object.key.clone(), removed.encoded(&old))
            .put(Member::key(&new), successor.encoded(&new))
            .put(Replacement::key(&old), record.encoded(&old));
        let as_low = level::admit(view, Some(request.member), request.level)?;
        transaction.preconditions.extend(as_low);
        Ok(transaction)
    }
}

/// The place that this attempt was given before, if it was; an error when there will be none.
fn replaced_before(view: &View, request: &ReplaceRequest) -> Result<Option<u64>, RegistrarError> {
    let old = request.member;
    let anew = "to join as another member, start with an empty data directory and a new token \
                (`pontoon cluster token create --role server`)";
    let Some((record, _)) = Replacement::find(view, &old.to_string()) else {
        if records::is_removed(view, old) {
            return Err(RegistrarError::Denied(format!(
                "member {old} was removed from this cluster: {anew}"
            )));
        }
        return Ok(None);
    };
    if record.attempt != token::hash(request.attempt.as_bytes()) {
        return Err(RegistrarError::Denied(format!(
            "member {old} was replaced by member {} already, at the request of another server: {anew}",
            record.by
        )));
    }
    if records::is_removed(view, record.by) {
        return Err(RegistrarError::Denied(format!(
            "member {}, which replaced member {old}, was removed from this cluster: {anew}",
            record.by
        )));
    }
    Ok(Some(record.by))
}

//! How a server whose log or state is damaged comes back, without a person.
//!
//! It may have acknowledged what it has no longer, so it must not vote under its old id, whatever
//! it is given back (docs/adr/0010). The others give it another place in exchange for the old one;
//! what was damaged is set aside, and the server joins as any other does: it gets the log, and
//! votes when it has caught up.
//!
//! Steps, each of which may be the last for now and is done again: the attempt is kept, the cluster
//! asked, what is damaged set aside, the new place kept, the attempt forgotten. Nothing is moved
//! before the cluster has said yes, which it does not without a working majority: until then what
//! is here may be the last copy.

use crate::certificates::Certificates;
use crate::joining::{self, Addresses, described};
use crate::limits::{REPAIR_ANSWER, REPAIR_PAUSE};
use crate::metrics;
use crate::sealing;
use crate::server_record::{self, Repair, ServerRecord};
use crate::wiring::{tell, waiting};
use anyhow::{Context as _, anyhow};
use pontoon_consensus::{TlsParts, dial_peer};
use pontoon_identity::Wrapping;
use pontoon_identity::authority::generations::Generations;
use pontoon_state::level::LEVEL;
use pontoon_storage::damage;
use pontoon_types::internal::suggest;
use pontoon_wire::internal::pontoon::v1 as wire;
use pontoon_wire::internal::pontoon::v1::replacement_client::ReplacementClient;
use pontoon_world::World;
use std::sync::Arc;
use tonic::{Code, Status};

/// Whether a server with this damage may have itself replaced.
///
/// # Errors
/// Why it must not start, and what to do.
pub(crate) fn permitted(automatic: bool, place: &ServerRecord, damage: &str) -> anyhow::Result<()> {
    let ServerRecord { member, .. } = place;
    if place.peers.is_empty() {
        return Err(anyhow!("{damage}")).with_context(|| {
            format!("member {member} knows no other server that has what it lost: restore it from a backup")
        });
    }
    if !automatic {
        return Err(anyhow!("{damage}")).with_context(|| {
            format!(
                "member {member} must not start with what it has: with --repair=auto the other servers replace it; or remove it \
                 (`{command}`), and join with an empty data directory and a new token",
                command = suggest!("pontoon cluster remove {}", member)
            )
        });
    }
    Ok(())
}

/// Has the other servers give this one another place, for as long as that takes, and makes it so on
/// disk.
pub(crate) async fn replace(
    place: &ServerRecord,
    repair: &Repair,
    addresses: &Addresses,
    wrapping: &Wrapping,
    world: &World,
) -> anyhow::Result<ServerRecord> {
    metrics::describe();
    ::metrics::gauge!(metrics::REPAIRING).set(1.0);
    eprintln!(
        "Member {} is damaged and asks the other servers for another place: {}",
        repair.member, repair.reason
    );
    let directory = place.directory();
    // As its certificate has to say, though the new place may be on disk already.
    let mut me = place.clone();
    me.member = repair.member;
    let authorities = Generations::open(&directory.join("pki"), world)
        .context("the certificate authorities cannot be opened")?;
    let tls = Certificates::new(Arc::new(authorities), world.clone()).of_member(&me)?;
    let answer = ask(&me, repair, addresses, &tls).await?;
    let member = answer.member_id;
    damage::set_aside(directory, &repair.name).context("the damaged data cannot be moved aside")?;
    let aside = directory.join(format!("damaged-{}", repair.name));
    if let Err(error) = sealing::keep_with(directory, &aside) {
        tracing::warn!(
            error = format!("{error:#}"),
            "the damaged data may be unreadable later"
        );
    }
    let place = joining::keep(directory, answer, wrapping, server_record::REPAIRING)?;
    tracing::warn!(
        damaged = repair.member,
        member,
        "this server comes back as another member"
    );
    eprintln!(
        "Member {} is removed; this server is member {member} from here on. What was damaged is kept in {}",
        repair.member,
        aside.display()
    );
    ::metrics::gauge!(metrics::REPAIRING).set(0.0);
    ::metrics::counter!(metrics::REPAIRS).increment(1);
    Ok(place)
}

/// Asks every other server in turn, until one gives a place or says that there will be none.
async fn ask(
    me: &ServerRecord,
    repair: &Repair,
    addresses: &Addresses,
    tls: &TlsParts,
) -> anyhow::Result<wire::JoinServerResponse> {
    let request = wire::ReplaceRequest {
        attempt: repair.attempt.clone(),
        peer_address: addresses.peer.clone(),
        api_address: addresses.api.clone(),
        version: crate::VERSION.into(),
        reason: repair.reason.clone(),
        level: LEVEL,
    };
    let member = me.identity();
    let mut told = None;
    loop {
        let mut reasons = Vec::new();
        for (id, address) in &me.peers {
            let asked = async {
                let channel = dial_peer(&member, tls, *id, address).await;
                let channel = channel.map_err(|error| Status::unavailable(error.to_string()))?;
                ReplacementClient::new(channel)
                    .replace(request.clone())
                    .await
            };
            let answer = tokio::time::timeout(REPAIR_ANSWER, asked).await;
            match answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer"))) {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) if is_final(status.code()) => {
                    return Err(anyhow!("{}", status.message())).with_context(|| {
                        format!("member {} is damaged, and is not replaced", me.member)
                    });
                }
                Err(status) => reasons.push(format!("member {id}: {}", described(&status))),
            }
        }
        let (what, why) = (
            "the other servers to give this one another place",
            reasons.join("; "),
        );
        told = Some(told.map_or_else(|| tell(what, &why), |told| waiting(told, what, &why)));
        tokio::time::sleep(REPAIR_PAUSE).await;
    }
}

/// Whether asking again would not help. A cluster without a working majority may have one later; a
/// server of an older version may be replaced by a newer one.
const fn is_final(code: Code) -> bool {
    matches!(
        code,
        Code::PermissionDenied | Code::NotFound | Code::InvalidArgument | Code::Unauthenticated
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn a_server_is_replaced_that_knows_others_and_is_not_told_otherwise() {
        let (root, world) = (tempfile::tempdir().unwrap(), World::real());
        let alone = server_record::found(root.path(), &world).unwrap();
        let refusal = |automatic, place: &ServerRecord| {
            let refused = permitted(automatic, place, "a bit is wrong");
            refused.err().map(|error| format!("{error:#}"))
        };
        let said = refusal(true, &alone).unwrap();
        assert!(
            said.contains("a bit is wrong") && said.contains("backup"),
            "{said}"
        );
        let peers = BTreeMap::from([(2, "10.0.0.2:6444".to_owned())]);
        let among = alone.remember(peers).unwrap();
        assert_eq!(refusal(true, &among), None);
        assert!(refusal(false, &among).unwrap().contains("--repair=auto"));
    }

    #[test]
    fn it_goes_on_asking_while_the_cluster_may_still_say_yes() {
        for code in [
            Code::FailedPrecondition,
            Code::Unavailable,
            Code::Unimplemented,
        ] {
            assert!(!is_final(code), "{code:?}");
        }
        assert!(is_final(Code::PermissionDenied) && is_final(Code::NotFound));
    }
}

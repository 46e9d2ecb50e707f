//! A machine whose node name another machine has taken must not run that node's pods.

use crate::limits::REPLACED_PATIENCE;
use pontoon_agent::enrol::Member;
use pontoon_network::interfaces::Interfaces;

/// Asks a server before a node starts its pods again after a reboot. Where its network is still set
/// up, its pods run already and must not wait; the session will tell.
pub(super) async fn refuse(member: &Member) -> anyhow::Result<()> {
    if Interfaces::read().is_ok_and(|machine| machine.served().is_some()) {
        return Ok(());
    }
    let refusal = member.ask_if_replaced(REPLACED_PATIENCE).await;
    refusal.map_or(Ok(()), |refusal| Err(refusal.into()))
}

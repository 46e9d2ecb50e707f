//! A server has the name of its machine, and a new machine can take the name of a dead one.

use super::{ATTEMPTS, Registrar, RegistrarError, busy};
use crate::limits::HEARD_RECENTLY_MS;
use pontoon_state::internal::ServerName;
use pontoon_state::records::{self, Wish};
use pontoon_state::{Transaction, View};
use pontoon_types::internal::suggest;

impl Registrar {
    /// Records this server's name. Without a `setting`, it keeps the name that it has, as a node does.
    #[doc(hidden)]
    pub async fn register_name(
        &self,
        setting: Option<&str>,
        host: &str,
    ) -> Result<(), RegistrarError> {
        let member = self.membership.me();
        for _ in 0..ATTEMPTS {
            let view = self.view().await?;
            let recorded = ServerName::of(&view, member);
            let name = setting.or(recorded.as_deref()).unwrap_or(host);
            if recorded.as_deref() == Some(name) {
                return Ok(());
            }
            let put = with_name(Transaction::default(), &view, member, name);
            if self.commit(put).await?.is_some() {
                return Ok(());
            }
        }
        Err(busy())
    }

    /// Removes the server of this name, unless it still answers. Says whether there was one.
    pub(super) async fn dismiss_namesake(
        &self,
        view: &View,
        name: &str,
    ) -> Result<bool, RegistrarError> {
        let namesakes =
            Vec::from_iter(records::members(view).into_iter().filter(|(id, member)| {
                member.wish != Wish::Removed && ServerName::of(view, *id).as_deref() == Some(name)
            }));
        let id = match namesakes[..] {
            [] => return Ok(false),
            [(id, _)] => id,
            _ => {
                return Err(RegistrarError::Refused(format!(
                    "several servers have the name {name}: remove the dead one by its id, and join with a token that names no machine"
                )));
            }
        };
        let known = self.membership.progress().await?;
        let heard = known
            .iter()
            .find(|it| it.id == id)
            .and_then(|it| it.heard_ms);
        if heard.is_some_and(|ms| ms <= HEARD_RECENTLY_MS) {
            return Err(RegistrarError::Refused(format!(
                "this token replaces the machine {name}, whose server still answers: switch it off, or run `{command}` first",
                command = suggest!("pontoon cluster remove {}", name)
            )));
        }
        self.dismiss(id, false).await?;
        Ok(true)
    }
}

/// Adds the write that names a member. An empty name adds nothing.
pub(super) fn with_name(
    transaction: Transaction,
    view: &View,
    member: u64,
    name: &str,
) -> Transaction {
    if name.is_empty() {
        return transaction;
    }
    let record = ServerName {
        name: name.to_owned(),
    };
    crate::put(transaction, view, &member.to_string(), &record)
}

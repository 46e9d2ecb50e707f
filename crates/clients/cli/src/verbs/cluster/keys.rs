//! `cluster keys` and `cluster rotate data-key`: what stored data is encrypted with.

use crate::{
    console::Console,
    error::CliError,
    exit,
    limits::KEYS_PAUSE,
    output::{json, table},
};
use pontoon_client::messages::{KeyState, MemberKeys};
use pontoon_operations::internal::Session;
use serde_json::{Value, json};

/// Encrypt the data of every server with a new key. Existing data is rewritten in the background.
#[derive(Debug, clap::Args)]
pub struct RotateArgs {
    /// Wait until every server that answers has rewritten its data.
    #[arg(long)]
    pub wait: bool,
}

/// Sign the tokens of service accounts with a new key. Existing tokens keep working.
#[derive(Debug, clap::Args)]
pub(crate) struct RotateTokenArgs {
    /// Make no key, and remove all but the newest. Their tokens stop working.
    #[arg(long)]
    pub(super) retire: bool,
}

impl RotateTokenArgs {
    pub(super) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        let older = session
            .client
            .rotate_token_key(self.retire)
            .await?
            .saturating_sub(1);
        console.line(&format!("the newest key signs tokens; older keys: {older}"))?;
        Ok(exit::OK)
    }
}

pub(super) async fn show(
    json: bool,
    session: &Session,
    console: &mut Console,
) -> Result<u8, CliError> {
    let members = session.client.keys().await?;
    if json {
        console.print(&json::pretty(&as_json(&members)))?;
    } else {
        console.print(&as_table(&members))?;
    }
    Ok(exit::OK)
}

pub(super) async fn rotate(
    args: &RotateArgs,
    session: &Session,
    console: &mut Console,
) -> Result<u8, CliError> {
    let client = &session.client;
    let known = newest(&client.keys().await?);
    let key = client.rotate_key(known).await?;
    let mut members = client.keys().await?;
    while args.wait && members.iter().any(|member| is_behind(member, key)) {
        tokio::time::sleep(KEYS_PAUSE).await;
        members = client.keys().await?;
    }
    console.line(&format!("key/{key} is what servers encrypt with"))?;
    console.print(&as_table(&members))?;
    Ok(exit::OK)
}

fn newest(members: &[MemberKeys]) -> u32 {
    let states = members.iter().filter_map(|member| member.state.as_ref());
    states.map(|state| state.newest).max().unwrap_or(0)
}

/// Whether a member that answers has yet to encrypt with `key`, or to rewrite something.
fn is_behind(member: &MemberKeys, key: u32) -> bool {
    member
        .state
        .as_ref()
        .is_some_and(|state| state.newest < key || state.rewriting)
}

fn word(state: Option<&KeyState>, newest: u32) -> &'static str {
    match state {
        None => "silent",
        Some(state) if state.newest < newest => "behind",
        Some(state) if state.rewriting => "rewriting",
        Some(_) => "done",
    }
}

fn as_table(members: &[MemberKeys]) -> String {
    let headings = ["ID", "STATE", "KEY", "OLDEST", "KEYS", "REWRITTEN"];
    let newest = newest(members);
    let rows = members.iter().map(|member| {
        let state = member.state.as_ref();
        let number =
            |of: &dyn Fn(&KeyState) -> String| state.map_or_else(|| "<unknown>".to_owned(), of);
        vec![
            member.id.to_string(),
            word(state, newest).to_owned(),
            number(&|state| state.newest.to_string()),
            number(&|state| state.oldest.to_string()),
            number(&|state| state.held.to_string()),
            number(&|state| state.rewritten.to_string()),
        ]
    });
    table::headed(&headings, rows)
}

fn as_json(members: &[MemberKeys]) -> Value {
    let newest = newest(members);
    let member = |member: &MemberKeys| {
        let state = member.state.as_ref();
        json!({
            "id": member.id,
            "state": word(state, newest),
            "key": state.map(|state| state.newest),
            "oldestKey": state.map(|state| state.oldest),
            "keys": state.map(|state| state.held),
            "rewritten": state.map(|state| state.rewritten),
        })
    };
    json!({
        "key": newest,
        "members": members.iter().map(member).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, state: Option<KeyState>) -> MemberKeys {
        MemberKeys { id, state }
    }

    fn state(newest: u32, rewriting: bool) -> KeyState {
        KeyState {
            newest,
            oldest: 1,
            held: newest,
            rewriting,
            rewritten: 7,
        }
    }

    #[test]
    fn a_rotation_is_shown_member_by_member() {
        let members = [
            member(1, Some(state(2, false))),
            member(2, Some(state(2, true))),
            member(3, Some(state(1, false))),
            member(4, None),
        ];
        let table = as_table(&members);
        let words: Vec<&str> = table
            .lines()
            .skip(1)
            .filter_map(|line| line.split_whitespace().nth(1))
            .collect();
        assert_eq!(words, ["done", "rewriting", "behind", "silent"]);
        let behind: Vec<bool> = members.iter().map(|member| is_behind(member, 2)).collect();
        assert_eq!(behind, [false, true, true, false]);
        assert_eq!(as_json(&members)["members"][3]["key"], Value::Null);
    }
}

//! Which name the node of this machine takes, and whether it replaces an earlier one.

use crate::verbs::cluster::machines::is_silent;
use crate::{console::Console, error::CliError, limits::NAMESAKE_PATIENCE, progress::Progress};
use pontoon_identity::enrolment::Enrolment;
use pontoon_operations::internal::{Session, Subject, watching};
use serde_json::Value;
use std::{path::Path, time::Duration};

/// How the line with the name begins in `agent.env`.
pub(super) const SETTING: &str = "PONTOON_NODE_NAME=";

/// The name in the text of `agent.env`.
pub(super) fn in_settings(text: &str) -> Option<String> {
    let value = text
        .lines()
        .rev()
        .find_map(|it| it.trim().strip_prefix(SETTING))?;
    Some(value.trim_matches(['"', '\'']).to_owned()).filter(|it| !it.is_empty())
}

/// A server whose host name is no DNS name calls itself `localhost`, which no node should.
pub(super) fn differs_from_host(name: &str) -> bool {
    let host = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .to_lowercase();
    !["", "localhost", &host].contains(&name)
}

/// The name under which the agent has joined.
pub(super) fn enrolled(directory: &Path) -> Result<String, CliError> {
    match Enrolment::read(directory) {
        Ok(Some(enrolment)) => Ok(enrolment.node().to_string()),
        Ok(None) => Err(CliError::usage("the agent has not joined")),
        Err(error) => Err(CliError::usage(error.to_string())),
    }
}

/// Whether a node of this name exists. One that still answers is replaced only if the token names it.
pub(super) async fn replaces_node(
    name: &str,
    token_id: Option<&str>,
    session: &Session,
    console: &Console,
) -> Result<bool, CliError> {
    if name.is_empty()
        || session
            .find_in(&session.builtin("nodes"), "", name)
            .await?
            .is_none()
    {
        return Ok(false);
    }
    let tokens = session.client.list_tokens().await?;
    if tokens
        .iter()
        .any(|it| Some(it.id.as_str()) == token_id && it.node_name == name)
    {
        return Ok(true);
    }
    let _progress = Progress::new(
        console,
        format!("checking that the earlier node {name} is off"),
    );
    match await_node(name, session, NAMESAKE_PATIENCE, |node| {
        node.is_none_or(is_silent)
    })
    .await?
    {
        true => Ok(true),
        false => Err(CliError::hinted(
            format!("the server runs, but another machine is the node {name} and answers"),
            "give this machine another name with node-name in /etc/pontoon/server.yaml and PONTOON_NODE_NAME in \
             /etc/pontoon/agent.env, restart pontoon-server, and run this command again",
        )),
    }
}

/// Whether a node gets into a state in time.
pub(super) async fn await_node(
    name: &str,
    session: &Session,
    timeout: Duration,
    is_there: impl Fn(Option<&Value>) -> bool,
) -> Result<bool, CliError> {
    let watched = Subject::new(&session.builtin("nodes"), "", name);
    let decide = |node: Option<&Value>| Ok::<_, CliError>(is_there(node).then_some(()));
    Ok(
        Box::pin(watching::until(session, &watched, Some(timeout), decide))
            .await?
            .is_some(),
    )
}

#[cfg(test)]
mod tests {
    use super::in_settings;

    #[test]
    fn the_last_name_counts_as_for_systemd() {
        let text = "#PONTOON_NODE_NAME=a\nPONTOON_NODE_NAME=b\r\nPONTOON_NODE_NAME=\"c\"\r\n";
        assert_eq!(in_settings(text).as_deref(), Some("c"));
        assert_eq!(
            in_settings("# PONTOON_NODE_NAME=a\nPONTOON_NODE_NAME=\n"),
            None
        );
    }
}

//! `cluster token`.

use crate::{
    console::Console,
    error::CliError,
    exit,
    globals::duration,
    output::{json, table},
};
use jiff::Timestamp;
use pontoon_client::messages::{CreateTokenRequest, Role, TokenInfo};
use pontoon_operations::internal::Session;
use serde_json::{Value, json};
use std::time::Duration;

/// What there is to do with tokens.
#[derive(Debug, clap::Subcommand)]
pub enum Token {
    /// Create a token that lets one server or one agent join. It is shown only once.
    Create(CreateArgs),
    /// List tokens, without their secrets.
    List(super::OutputArgs),
    /// Revoke a token, so that nobody can join with it.
    Revoke(RevokeArgs),
}

/// Arguments of `cluster token create`.
#[derive(Debug, clap::Args)]
pub struct CreateArgs {
    /// What may join with the token.
    #[arg(long, value_parser = ["server", "agent"])]
    pub role: String,
    /// How long the token is valid, such as 1h [default: a day].
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub ttl: Option<Duration>,
    /// The machine to replace. Whoever joins with the token takes its name.
    #[arg(long, value_name = "NAME")]
    pub node: Option<String>,
    /// Output format: json.
    #[arg(short, long, value_parser = ["json"])]
    pub output: Option<String>,
}

/// Arguments of `cluster token revoke`.
#[derive(Debug, clap::Args)]
pub struct RevokeArgs {
    /// The token's id, as `pontoon cluster token list` shows it, or the token.
    pub id: String,
}

impl Token {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        match self {
            Self::Create(args) => create(args, session, console).await?,
            Self::List(args) => list(&args, session, console).await?,
            Self::Revoke(args) => {
                session.client.revoke_token(&args.id).await?;
                // What was pasted may be the token itself.
                let id = args.id.split('.').nth(2).unwrap_or(&args.id);
                console.line(&format!("token/{id} revoked"))?;
            }
        }
        Ok(exit::OK)
    }
}

async fn create(
    args: CreateArgs,
    session: &Session,
    console: &mut Console,
) -> Result<(), CliError> {
    let role = if args.role == "server" {
        Role::Server
    } else {
        Role::Agent
    };
    let ttl = args.ttl.unwrap_or_default();
    if args.ttl.is_some() && ttl.as_secs() == 0 {
        return Err(CliError::usage("--ttl must be at least one second"));
    }
    // The caller may lack the right to read nodes.
    if let Some(name) = &args.node
        && let Ok(Some(node)) = session.find_in(&session.builtin("nodes"), "", name).await
        && !super::machines::is_silent(&node.value)
    {
        console.note(&format!(
            "Warning: node {name} still answers. Switch it off before another machine joins with this token: \
             otherwise its pods run on both for a moment, and its volumes are left behind."
        ));
    }
    let wanted = CreateTokenRequest {
        role: role.into(),
        ttl_seconds: ttl.as_secs(),
        node_name: args.node.unwrap_or_default(),
    };
    let made = session.client.create_token(wanted).await?;
    let info = made.info.unwrap_or_default();
    if args.output.is_some() {
        let mut shown = shown(&info);
        shown["token"] = made.token.into();
        return Ok(console.print(&json::pretty(&shown))?);
    }
    // Alone on standard output, so that `$(...)` takes it as it is.
    console.line(&made.token)?;
    console.note(&format!(
        "It lets one {} join until {}, and is not shown again.",
        args.role,
        seconds(&info.expires)
    ));
    Ok(())
}

async fn list(
    args: &super::OutputArgs,
    session: &Session,
    console: &mut Console,
) -> Result<(), CliError> {
    let tokens = session.client.list_tokens().await?;
    if args.output.is_some() {
        let tokens: Vec<Value> = tokens.iter().map(shown).collect();
        return Ok(console.print(&json::pretty(&json!({"tokens": tokens})))?);
    }
    let rows = tokens.iter().map(|token| {
        let node = if token.node_name.is_empty() {
            "<any>"
        } else {
            &token.node_name
        };
        let used = if token.used_by.is_empty() {
            "<unused>"
        } else {
            &token.used_by
        };
        vec![
            token.id.clone(),
            role(token).to_owned(),
            seconds(&token.expires),
            node.to_owned(),
            used.to_owned(),
        ]
    });
    let headings = ["ID", "ROLE", "EXPIRES", "NODE", "USED-BY"];
    Ok(console.print(&table::headed(&headings, rows))?)
}

/// A time as people read it: to the second.
fn seconds(time: &str) -> String {
    time.parse::<Timestamp>().map_or_else(
        |_| time.to_owned(),
        |time| time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
    )
}

fn role(token: &TokenInfo) -> &'static str {
    match token.role() {
        Role::Server => "server",
        Role::Agent => "agent",
        Role::Unspecified => "unknown",
    }
}

fn shown(token: &TokenInfo) -> Value {
    json!({
        "id": token.id,
        "role": role(token),
        "expires": token.expires,
        "nodeName": token.node_name,
        "usedBy": token.used_by,
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn times_are_told_to_the_second() {
        let told = super::seconds("2026-12-18T20:58:09.023809067Z");
        assert_eq!(told, "2026-12-18T20:58:09Z");
        assert_eq!(super::seconds("soon"), "soon");
    }
}

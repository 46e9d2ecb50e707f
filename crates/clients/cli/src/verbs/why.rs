//! `why`: in words, why an object waits, fails or sits where it does.

mod connection;

use super::describe::related;
use crate::{
    console::Console,
    error::CliError,
    exit, fields, pods, rights,
    session::{Found, Session, Wanted},
    why::{Facts, explain, rootless::troubled_pod},
};
use futures::StreamExt as _;
use pontoon_client::messages::LogsRequest;
use serde_json::Value;

/// Most owners above an object that are told: a pod's ReplicaSet and its Deployment, and what may stand above.
const OWNERS: usize = 4;

/// How much of the end of a failed container's log is searched for a refusal of the API, and how
/// long its node may take.
const LOG_LINES: i64 = 50;
const LOG_BYTES: i64 = 256 << 10;
const LOG_WAIT: std::time::Duration = std::time::Duration::from_secs(3);

/// Arguments of `why`.
#[derive(Debug, clap::Args)]
pub struct WhyArgs {
    /// POD or TYPE/NAME such as deploy/web, svc/web, node/one.
    #[arg(value_name = "POD | TYPE/NAME | TYPE NAME", required = true, num_args = 1..)]
    pub targets: Vec<String>,
    /// A connection to explain instead.
    #[command(flatten)]
    pub connection: connection::ConnectionArgs,
}

impl WhyArgs {
    pub(crate) async fn run(
        self,
        session: &Session,
        console: &mut Console,
    ) -> Result<u8, CliError> {
        // `why pod web` names one object, as everywhere; `why web` a pod.
        let named = if self.targets.len() > 1 {
            match session.asked(&self.targets).await? {
                Wanted::Objects(objects) => objects,
                Wanted::Collections(_) => Vec::new(),
            }
        } else {
            vec![pods::parse(session, &self.targets[0]).await?]
        };
        for (index, (resource, name)) in named.into_iter().enumerate() {
            let found = session.get(&resource, &name).await?;
            if let Some(answer) = Box::pin(self.connection.explain(session, &found)).await? {
                console.print(&answer)?;
                continue;
            }
            let facts = facts(session, found).await?;
            if index > 0 {
                console.line("")?;
            }
            console.print(&explain(&facts, session.now()))?;
            if let Some(refused) = refused(session, &facts).await {
                console.line(&refused)?;
            }
            if let Some(isolation) = Box::pin(connection::isolation(session, &facts)).await {
                console.print(&isolation)?;
            }
        }
        Ok(exit::OK)
    }
}

/// The rule that the first failed container lacks, if its log tells of a refusal.
async fn refused(session: &Session, facts: &Facts) -> Option<String> {
    let failed = |status: &&Value| {
        let codes = [
            "/state/terminated/exitCode",
            "/lastState/terminated/exitCode",
        ];
        codes
            .iter()
            .any(|code| fields::integer(status, code).is_some_and(|code| code != 0))
    };
    let (pod, status) = std::iter::once(&facts.object)
        .chain(&facts.related.pods)
        .find_map(|pod| {
            let lists = ["/status/initContainerStatuses", "/status/containerStatuses"];
            Some((
                pod,
                lists
                    .into_iter()
                    .flat_map(|list| fields::list(pod, list))
                    .find(failed)?,
            ))
        })?;
    let request = LogsRequest {
        namespace: fields::namespace(pod).to_owned(),
        pod: fields::name(pod).to_owned(),
        container: fields::text(status, "/name").to_owned(),
        previous: status["state"]["running"].is_object(),
        tail_lines: Some(LOG_LINES),
        limit_bytes: Some(LOG_BYTES),
        ..LogsRequest::default()
    };
    let read = async {
        Some(
            session
                .client
                .logs(request)
                .await
                .ok()?
                .collect::<Vec<_>>()
                .await,
        )
    };
    let chunks = tokio::time::timeout(LOG_WAIT, read).await.ok()??;
    let log: Vec<u8> = chunks.into_iter().flatten().flatten().collect();
    let missing = String::from_utf8_lossy(&log)
        .lines()
        .rev()
        .find_map(rights::of_refusal)?;
    let (name, account) = (
        fields::name(pod),
        fields::text(pod, "/spec/serviceAccountName"),
    );
    Some(format!(
        "The log of pod {name} (service account {account}) shows a refusal: {missing}."
    ))
}

async fn facts(session: &Session, found: Found) -> Result<Facts, CliError> {
    let related = related(session, &found).await?;
    let owners = owners(session, &found.value).await?;
    let mut facts = Facts {
        object: found.value,
        owners,
        node: None,
        related,
    };
    let pod = troubled_pod(&facts).unwrap_or(&facts.object);
    let on = fields::text(pod, "/spec/nodeName");
    facts.node = if on.is_empty() {
        None
    } else {
        match session.find_in(&session.builtin("nodes"), "", on).await {
            // Most users may not read nodes.
            Err(CliError::Server(error)) if error.reason() == Some("Forbidden") => None,
            found => found?.map(|node| node.value),
        }
    };
    Ok(facts)
}

/// Who controls an object, and who controls that one.
async fn owners(session: &Session, object: &Value) -> Result<Vec<Value>, CliError> {
    let namespace = fields::namespace(object).to_owned();
    let mut owners: Vec<Value> = Vec::new();
    while owners.len() < OWNERS {
        let Some(reference) = fields::controller(owners.last().unwrap_or(object)) else {
            break;
        };
        let (api_version, kind) = (
            fields::text(reference, "/apiVersion"),
            fields::text(reference, "/kind"),
        );
        let Some(resource) = session.of_kind(api_version, kind).await? else {
            break;
        };
        let name = fields::text(reference, "/name").to_owned();
        let Some(owner) = session.find_in(&resource, &namespace, &name).await? else {
            break;
        };
        owners.push(owner.value);
    }
    Ok(owners)
}

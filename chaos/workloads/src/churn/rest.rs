//! One stream of a REST watcher. It does what the simplest clients do: it lists, asks for no bookmarks, and resumes from the
//! `resourceVersion` of the last object that it got.

use super::follow::{End, selection};
use super::{Churn, NAMESPACE, key};
use crate::limits::{CALL_DEADLINE, WATCH_SILENCE};
use crate::objects::Servers;
use anyhow::{Context as _, Result, ensure};
use http_body_util::BodyExt as _;
use hyper::StatusCode;
use pontoon_history::ledger::Version;
use pontoon_history::watch::{Item, Kind, Stream};
use serde::Deserialize;
use tokio::time::timeout;

#[derive(Debug, Deserialize)]
#[serde(tag = "type", content = "object", rename_all = "UPPERCASE")]
enum Event {
    Added(ConfigMap),
    Modified(ConfigMap),
    Deleted(ConfigMap),
    Error(Status),
}

#[derive(Debug, Deserialize)]
struct Status {
    code: u16,
}

#[derive(Debug, Deserialize)]
struct List {
    metadata: Metadata,
    items: Vec<ConfigMap>,
}

#[derive(Debug, Deserialize)]
struct ConfigMap {
    metadata: Metadata,
    data: Data,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    #[serde(default)]
    name: String,
    resource_version: String,
}

#[derive(Debug, Deserialize)]
struct Data {
    text: String,
}

impl ConfigMap {
    fn version(&self) -> Result<(u64, Version)> {
        let version = Version {
            revision: self.metadata.resource_version.parse()?,
            value: self.data.text.parse()?,
        };
        let key = key(&self.metadata.name).context("an object that is not churned")?;
        Ok((key, version))
    }
}

/// Reads from one of the servers, and leaves after so many events, whatever else has arrived.
pub(super) async fn read(
    churn: &Churn,
    (servers, server): (&Servers, usize),
    stream: &mut Stream,
    leave_after: usize,
) -> Result<End> {
    let selected = selection(&stream.scope);
    let path = format!(
        "/api/v1/namespaces/{NAMESPACE}/configmaps?labelSelector={}&fieldSelector={}",
        escaped(&selected.labels),
        escaped(&selected.fields)
    );
    if stream.from == 0 {
        let list = timeout(CALL_DEADLINE, list(servers, server, &path)).await??;
        let present = list.items.iter().map(ConfigMap::version);
        let present = present.collect::<Result<Vec<_>>>()?;
        stream.from = list.metadata.resource_version.parse()?;
        stream.present = Some(present);
    }
    let path = format!("{path}&watch=true&resourceVersion={}", stream.from);
    let response = timeout(CALL_DEADLINE, servers.get(server, &path)).await??;
    if response.status() != StatusCode::OK {
        return Ok(failed(response.status().as_u16()));
    }
    let (mut body, mut unread) = (response.into_body(), Vec::<u8>::new());
    while stream.items.len() < leave_after {
        if churn.is_over(stream) {
            return Ok(End::Over);
        }
        let Some(end) = unread.iter().position(|byte| *byte == b'\n') else {
            let Ok(Some(frame)) = timeout(WATCH_SILENCE, body.frame()).await else {
                break;
            };
            unread.extend_from_slice(&frame?.into_data().unwrap_or_default());
            continue;
        };
        let line: Vec<u8> = unread.drain(..=end).collect();
        let (kind, object) = match serde_json::from_slice::<Event>(&line)? {
            Event::Added(object) => (Kind::Added, object),
            Event::Modified(object) => (Kind::Modified, object),
            Event::Deleted(object) => (Kind::Deleted, object),
            Event::Error(status) => return Ok(failed(status.code)),
        };
        let (key, Version { revision, value }) = object.version()?;
        stream.items.push(Item::Event {
            kind,
            key,
            value,
            revision,
        });
    }
    Ok(End::Left)
}

async fn list(servers: &Servers, server: usize, path: &str) -> Result<List> {
    let response = servers.get(server, path).await?;
    ensure!(response.status().is_success(), "{}", response.status());
    let body = response.into_body().collect().await?.to_bytes();
    Ok(serde_json::from_slice(&body)?)
}

const fn failed(code: u16) -> End {
    match code {
        410 => End::Expired,
        _ => End::Broken,
    }
}

/// The selectors of a scope have no other character that a query reserves.
fn escaped(selector: &str) -> String {
    selector.replace(' ', "%20").replace('=', "%3D")
}

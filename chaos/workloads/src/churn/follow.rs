//! A watcher: follows one stream after another, each from the last event of the one before.

use super::{Churn, DIVISOR, NAMESPACE, key, rest};
use crate::limits::{
    CATCH_UP_PATIENCE, CHANGES_PER_BRIEF_STREAM, CHANGES_PER_STREAM, PACE_OF_FAILURE,
};
use crate::objects::{Servers, number as value_of, target};
use futures::StreamExt as _;
use pontoon_client::api::Selection;
use pontoon_client::messages::{WatchEvent, watch_event::Type};
use pontoon_client::{Client, ClientError};
use pontoon_history::ledger::Version;
use pontoon_history::watch::{Item, Kind, Scope, Stream};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;

/// How often a watcher looks whether it has seen everything.
const LOOK: Duration = Duration::from_millis(100);

/// The API that a watcher uses.
#[derive(Debug, Clone, Copy)]
pub(super) enum Front {
    Grpc,
    Rest,
}

pub(super) async fn follow(
    churn: &Churn,
    servers: &Servers,
    front: Front,
    number: u32,
    scope: Scope,
    seed: u64,
) -> anyhow::Result<()> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut from = 0;
    let mut attempt = 0;
    loop {
        attempt += 1;
        // Another server each time: time must not go backwards between them.
        let server = random.random_range(0..servers.count());
        let mut stream = Stream {
            name: format!(
                "{front:?} watcher {number}, stream {attempt} from {from}, server {server}"
            ),
            scope: scope.clone(),
            from,
            present: None,
            items: Vec::new(),
            until: 0,
        };
        let leave_after = length(front, &mut random);
        let ended = match front {
            Front::Grpc => {
                let client = servers.client(server)?;
                let ended = Box::pin(read(churn, &client, &mut stream, leave_after)).await;
                ended.unwrap_or_else(|error| match error.is_expired() {
                    true => End::Expired,
                    false => End::Broken,
                })
            }
            Front::Rest => {
                let ended = rest::read(churn, (servers, server), &mut stream, leave_after);
                Box::pin(ended).await.unwrap_or(End::Broken)
            }
        };
        let over = ended == End::Over || churn.is_over(&stream);
        if over && let Some((last, _)) = churn.last.get() {
            // Whoever was there to the end must have seen everything, and everybody had the time to be.
            stream.until = *last;
        }
        if over || stream.present.is_some() || from != 0 {
            let reached = stream.leave();
            from = if ended == End::Expired { 0 } else { reached };
            churn.seen().streams.push(stream);
        }
        if over {
            return Ok(());
        }
        if ended != End::Left {
            tokio::time::sleep(PACE_OF_FAILURE).await;
        }
    }
}

/// After how many items a watcher leaves a good stream. gRPC's watchers also keep some through many faults.
fn length(front: Front, random: &mut StdRng) -> usize {
    let usual = random.random_range(CHANGES_PER_STREAM / 4..CHANGES_PER_STREAM);
    match (front, random.random_range(0..8_u8)) {
        (Front::Grpc, 0) => 20 * usual,
        (Front::Grpc, 1..4) | (Front::Rest, 0) => usual,
        _ => random.random_range(1..=CHANGES_PER_BRIEF_STREAM),
    }
}

impl Churn {
    /// Whether a stream has come to the last change in its scope, or had its time to.
    pub(super) fn is_over(&self, stream: &Stream) -> bool {
        let Some((last, at)) = self.last.get() else {
            return false;
        };
        let seen = self.seen();
        let own = seen.changes.iter().filter(|it| stream.scope.holds(it.key));
        let last = own.map(|it| it.revision).max().unwrap_or(*last);
        stream.reached() >= last || at.elapsed() > CATCH_UP_PATIENCE
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    /// The stream was closed, or the watcher left it.
    Left,
    /// There is nothing more to see.
    Over,
    /// Its revision is compacted: the next one begins with what exists.
    Expired,
    /// It failed.
    Broken,
}

pub(super) fn selection(scope: &Scope) -> Selection {
    let (labels, fields) = match scope {
        Scope::All => (
            format!(
                "chaos in ({})",
                (0..DIVISOR).map(super::label).collect::<Vec<_>>().join(",")
            ),
            String::new(),
        ),
        Scope::Key(key) => (
            String::new(),
            format!("metadata.name={}", super::name(*key)),
        ),
        Scope::Residue { remainder, .. } => {
            (format!("chaos={}", super::label(*remainder)), String::new())
        }
    };
    Selection {
        labels,
        fields,
        ..Selection::default()
    }
}

async fn read(
    churn: &Churn,
    client: &Client,
    stream: &mut Stream,
    leave_after: usize,
) -> Result<End, ClientError> {
    let events = client
        .watch(
            &target(NAMESPACE, ""),
            &selection(&stream.scope),
            stream.from,
        )
        .await?;
    let mut events = std::pin::pin!(events);
    let mut present: Option<Vec<(u64, Version)>> = (stream.from == 0).then(Vec::new);
    while stream.items.len() < leave_after {
        let event = match tokio::time::timeout(LOOK, events.next()).await {
            Err(_) if churn.is_over(stream) => return Ok(End::Over),
            Err(_) => continue,
            Ok(None) => return Ok(End::Left),
            Ok(Some(event)) => event?,
        };
        match (&mut present, event.r#type()) {
            (Some(found), Type::Bookmark) => {
                stream.from = event.revision;
                stream.present = Some(std::mem::take(found));
                present = None;
            }
            (Some(found), _) => {
                if let Some((key, object)) = event
                    .object
                    .as_ref()
                    .and_then(|object| Some((key(&object.name)?, object)))
                {
                    found.push((
                        key,
                        Version {
                            revision: object.revision,
                            value: value_of(object),
                        },
                    ));
                }
            }
            (None, _) => stream.items.extend(item(&event)),
        }
    }
    Ok(End::Left)
}

fn item(event: &WatchEvent) -> Option<Item> {
    let kind = match event.r#type() {
        Type::Bookmark => return Some(Item::Bookmark(event.revision)),
        Type::Added => Kind::Added,
        Type::Modified => Kind::Modified,
        Type::Deleted => Kind::Deleted,
        Type::Unspecified => return None,
    };
    let object = event.object.as_ref()?;
    Some(Item::Event {
        kind,
        key: key(&object.name)?,
        value: value_of(object),
        revision: object.revision,
    })
}

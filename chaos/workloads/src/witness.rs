//! Watches one resource through one server after another. Where history was compacted away in
//! between, what exists stands for what was missed.

use crate::limits::{PACE_OF_FAILURE, SIGHTS};
use crate::objects::{Servers, Stop};
use anyhow::bail;
use futures::StreamExt as _;
use pontoon_client::api::Selection;
use pontoon_client::messages::{Object, Target, WatchEvent, watch_event::Type};
use pontoon_client::{Client, ClientError};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::time::Duration;

/// How often a watcher looks whether it is to stop.
const LOOK: Duration = Duration::from_millis(100);

/// An object at a revision. The last events of a broken stream may come twice.
pub(crate) struct Seen<'a> {
    pub(crate) revision: u64,
    pub(crate) object: &'a Object,
    pub(crate) gone: bool,
    /// It became so at exactly this revision, and not at some time in a gap before it.
    pub(crate) exact: bool,
}

/// What is known of the objects, and from where to go on.
struct Witness<F> {
    target: Target,
    tell: F,
    told: usize,
    alive: BTreeMap<String, Object>,
    /// Everything up to here was seen whole.
    whole: u64,
    /// The revision of the last event.
    last: u64,
}

/// Tells of each change until told to stop. Returns the number of gaps.
pub(crate) async fn watch(
    target: Target,
    servers: &Servers,
    seed: u64,
    stop: &Stop,
    tell: impl FnMut(Seen<'_>),
) -> anyhow::Result<usize> {
    let mut gaps = 0;
    let mut random = StdRng::seed_from_u64(seed);
    let mut witness = Witness {
        target,
        tell,
        told: 0,
        alive: BTreeMap::new(),
        whole: 0,
        last: 0,
    };
    while !stop.said() {
        let server = random.random_range(0..servers.count());
        let ended = witness.follow(&servers.client(server)?, stop).await;
        if ended.as_ref().is_err_and(ClientError::is_expired) {
            witness.whole = 0;
            gaps += 1;
        }
        if ended.is_err() {
            tokio::time::sleep(PACE_OF_FAILURE).await;
        }
        if witness.told > SIGHTS {
            bail!("more than {SIGHTS} changes of {}", witness.target.resource);
        }
    }
    Ok(gaps)
}

impl<F: FnMut(Seen<'_>)> Witness<F> {
    async fn follow(&mut self, client: &Client, stop: &Stop) -> Result<(), ClientError> {
        let events = client
            .watch(&self.target, &Selection::default(), self.whole)
            .await?;
        let mut events = std::pin::pin!(events);
        let mut present = (self.whole == 0).then(Vec::new);
        loop {
            let event = match tokio::time::timeout(LOOK, events.next()).await {
                Err(_) if stop.said() => return Ok(()),
                Err(_) => continue,
                Ok(None) => return Ok(()),
                Ok(Some(event)) => event?,
            };
            match (&mut present, event.r#type()) {
                (Some(found), Type::Bookmark) => {
                    let found = std::mem::take(found);
                    self.begin(event.revision, found);
                    present = None;
                }
                (Some(found), _) => found.extend(event.object),
                (None, Type::Bookmark) => self.whole = self.whole.max(event.revision),
                (None, _) => self.take(event),
            }
        }
    }

    /// What exists at a revision; what is known and does not is gone.
    fn begin(&mut self, revision: u64, found: Vec<Object>) {
        let before = std::mem::take(&mut self.alive);
        for object in &found {
            (self.tell)(Seen {
                revision,
                object,
                gone: false,
                exact: false,
            });
        }
        let found: BTreeMap<String, Object> = found
            .into_iter()
            .map(|object| (object.uid.clone(), object))
            .collect();
        for (uid, object) in &before {
            if !found.contains_key(uid) {
                (self.tell)(Seen {
                    revision,
                    object,
                    gone: true,
                    exact: false,
                });
            }
        }
        self.alive = found;
        (self.whole, self.last) = (revision, revision);
    }

    fn take(&mut self, event: WatchEvent) {
        if event.revision > self.last {
            // Something of a later transaction: the one before it is whole.
            self.whole = self.whole.max(self.last);
            self.last = event.revision;
        }
        let gone = event.r#type() == Type::Deleted;
        let Some(object) = event.object else {
            return;
        };
        self.told += 1;
        (self.tell)(Seen {
            revision: event.revision,
            object: &object,
            gone,
            exact: true,
        });
        if gone {
            self.alive.remove(&object.uid);
        } else {
            self.alive.insert(object.uid.clone(), object);
        }
    }
}

//! Writes that are sent again: what was done is not done twice, and answered as it was.
//!
//! A client marks a write with an id, and repeats it under the same one when the answer was lost.
//! The store refuses the second transaction of an id ([`pontoon_state::requests`]); here the
//! refusal, and whatever else a repetition meets because its first copy was faster (a name that is
//! taken, a version that is gone), becomes the answer that the first copy had. An id counts for one
//! caller, one verb, one object and one content.

use super::get::{blocking, past};
use super::{Deleted, Verbs};
use crate::error::{VerbError, bad_request, too_old};
use crate::metrics;
use crate::request::{Caller, Target, Verb, Written};
use pontoon_api::Revision;
use pontoon_api::deletion::is_released;
use pontoon_objects::{Draft, Drafted, Effect, Request, Start, Stop};
use pontoon_state::apply::PastError;
use pontoon_state::seeded::{self, Bug};
use pontoon_state::{Change, ChangeSet, Done, Key, RequestTag, View, level};
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use std::collections::HashMap;
use std::sync::Arc;

/// A write's result.
pub(super) enum Outcome<T> {
    /// It was done by this call.
    Now(T),
    /// An earlier copy of the same request did it.
    Before(Repeat),
}

/// What an earlier copy of a request did.
pub(super) struct Repeat(Arc<ChangeSet>);

/// A digest of what a request sends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Content(u64);

/// What the copies of a request have in common.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tag {
    /// Its digest covers verb and object. A cluster with servers of 0.3.0 stores only that.
    bare: RequestTag,
    content: Content,
}

impl Tag {
    /// The form that the cluster of this view stores.
    pub(super) fn stored(self, view: &View) -> RequestTag {
        match level::is_reached(view, level::OBJECT_REVISIONS) {
            true => self.with_content(),
            false => self.bare,
        }
    }

    const fn with_content(self) -> RequestTag {
        RequestTag {
            what: self.bare.what ^ self.content.0,
            ..self.bare
        }
    }

    /// The earlier copy of the request.
    ///
    /// # Errors
    /// 400 when another request had its id.
    pub(super) fn done(self, view: &View) -> Result<Option<Done>, VerbError> {
        match view.done(&self.bare.id) {
            Some(done) if ![self.bare.what, self.with_content().what].contains(&done.what) => {
                Err(bad_request(
                    "pontoon-request-id was used for another request before: every request needs an id of its own",
                ))
            }
            done => Ok(done),
        }
    }
}

impl Caller {
    /// It costs nothing for a request without an id. The id salts it, because digests are stored
    /// unencrypted and a request may hold a password.
    pub(super) fn content(&self, sent: &impl Serialize) -> Content {
        Content(self.request.map_or(0, |request| {
            let mut digest = digest_io::IoWrapper(Sha256::new_with_prefix(request));
            serde_json::to_writer(&mut digest, sent).expect("what was sent as JSON is JSON");
            u64::from_be_bytes(
                *digest
                    .0
                    .finalize()
                    .first_chunk()
                    .expect("SHA-256 gives 32 bytes"),
            )
        }))
    }

    /// Marks what the caller's request comes to; `None` when it has no id. `name` is the object's,
    /// or what it is to be generated from.
    pub(super) fn tag(
        &self,
        verb: Verb,
        target: &Target,
        name: &str,
        content: Content,
    ) -> Option<Tag> {
        let storage = target.kind.storage();
        let parts: [&str; 4] = [&storage, &target.namespace, name, &target.subresource];
        self.tag_of(verb.as_str(), parts, content)
    }

    /// As [`Caller::tag`], of whatever the parts describe.
    pub(super) fn tag_of<'a>(
        &self,
        verb: &'a str,
        parts: impl IntoIterator<Item = &'a str>,
        content: Content,
    ) -> Option<Tag> {
        let request = self.request?;
        let mut id = Sha256::new();
        id.update(request);
        id.update(&self.identity.user);
        let mut what = Sha256::new();
        for part in std::iter::once(verb).chain(parts) {
            what.update((part.len() as u64).to_be_bytes());
            what.update(part);
        }
        let (id, what) = (id.finalize(), what.finalize());
        let bare = RequestTag {
            id: *id.first_chunk().expect("SHA-256 gives 32 bytes"),
            what: u64::from_be_bytes(*what.first_chunk().expect("SHA-256 gives 32 bytes")),
        };
        Some(Tag { bare, content })
    }
}

impl Verbs {
    /// Writes one object, unless an earlier copy of the request did. The answer has the stored
    /// form.
    pub(super) async fn write(
        &self,
        (request, tag): (Request, Option<Tag>),
        start: Start,
        target: &Target,
        mut step: impl FnMut(&mut Draft<'_>) -> Result<Drafted, Stop> + Send,
    ) -> Result<Written, VerbError> {
        let (tag, writer) = (tag.filter(|_| !request.dry_run), self.writer());
        // What starts from the local view is a creation.
        let _turn = match start {
            Start::Local => None,
            Start::Newest => self.turn_to_write([target]).await,
        };
        let done = match self
            .once(
                tag,
                Box::pin(writer.write(request, start, |draft| {
                    let drafted = self.costly.run(self.world.clock(), || step(draft))?;
                    Ok(without_stored_object(drafted, draft.request))
                })),
            )
            .await?
        {
            Outcome::Before(done) => return done.written(target),
            Outcome::Now(done) => done,
        };
        let json = match done.result.effect {
            Effect::Removed => done.result.object.to_string().into(),
            _ => done.json(),
        };
        Ok(Written {
            json,
            created: done.result.effect == Effect::Created,
            warnings: done.result.warnings,
        })
    }

    /// Does a write unless an earlier copy of its request did, also one that comes between.
    ///
    /// A failed attempt looks again: the view here has everything that made it fail.
    pub(super) async fn once<T>(
        &self,
        tag: Option<Tag>,
        work: impl Future<Output = Result<T, VerbError>> + Send,
    ) -> Result<Outcome<T>, VerbError> {
        let Some(tag) = tag else {
            return work.await.map(Outcome::Now);
        };
        if let Some(done) = self.done(&self.replica.view(), tag).await? {
            return Ok(Outcome::Before(done));
        }
        match work.await {
            Ok(done) => Ok(Outcome::Now(done)),
            Err(error) => match self.done(&self.replica.view(), tag).await? {
                Some(done) => Ok(Outcome::Before(done)),
                None => Err(error),
            },
        }
    }

    async fn done(&self, view: &View, tag: Tag) -> Result<Option<Repeat>, VerbError> {
        let Some(done) = tag.done(view)? else {
            return Ok(None);
        };
        metrics::repeated();
        let (history, revision) = (self.replica.history(), done.revision);
        let before = Revision(revision.0 - 1);
        let found = blocking(move || history.changes_after(before, 1)).await?;
        match found {
            Ok(sets) => match sets.into_iter().next() {
                Some(set) if set.revision == revision => Ok(Some(Repeat(set))),
                _ => Err(forgotten(revision)),
            },
            Err(PastError::Compacted(_)) => Err(forgotten(revision)),
            Err(error) => Err(past(error)),
        }
    }
}

/// The store gives back what it writes. So the drafted tree is freed before the wait for Raft, while
/// it is still in the CPU's cache.
fn without_stored_object(mut drafted: Drafted, request: &Request) -> Drafted {
    let is_put = matches!(drafted.effect, Effect::Created | Effect::Changed) && !request.dry_run;
    if is_put && !seeded::makes(Bug::AckBeforeCommit) {
        drafted.object = serde_json::Value::Null;
    }
    drafted
}

fn forgotten(revision: Revision) -> VerbError {
    too_old(format!(
        "the request was done at revision {revision}; that revision is compacted: read the object"
    ))
}

impl Repeat {
    /// The revision at which it was done.
    pub(super) fn revision(&self) -> Revision {
        self.0.revision
    }

    /// What it did to each object.
    pub(super) fn changes(&self) -> HashMap<&Key, &Change> {
        let changes = self.0.changes.iter();
        changes
            .map(|change| (&change.object().key, change))
            .collect()
    }

    /// What it did to an object; to the collection's only one when the target has no name.
    fn change(&self, target: &Target) -> Option<&Change> {
        let storage = target.kind.storage();
        self.0.changes.iter().find(|change| {
            let key = &change.object().key;
            *key.resource == *storage
                && *key.namespace == *target.namespace
                && (target.name.is_empty() || *key.name == *target.name)
        })
    }

    fn changed(&self, target: &Target) -> Result<&Change, VerbError> {
        self.change(target).ok_or_else(|| {
            VerbError::Internal(format!(
                "revision {} did not write {target:?}",
                self.0.revision
            ))
        })
    }

    /// The answer to a creation or change.
    pub(super) fn written(&self, target: &Target) -> Result<Written, VerbError> {
        let change = self.changed(target)?;
        Ok(Written {
            json: change.object().json.clone(),
            warnings: Vec::new(),
            created: change.before.is_none(),
        })
    }

    /// The answer to a deletion.
    pub(super) fn deleted(&self, target: &Target) -> Result<Deleted, VerbError> {
        let change = self.changed(target)?;
        let object = change.object();
        Ok(Deleted {
            json: object.json.clone(),
            uid: object.meta.uid.clone(),
            gone: change.after.is_none()
                || is_released(target.kind.built_in_name(), &object.value()?),
        })
    }
}

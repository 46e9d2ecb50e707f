//! Reading the objects of a time: exactly while its revision is kept, and after that from the
//! journal.

use super::reader::Reader;
use super::{Verbs, unreadable};
use crate::error::{VerbError, too_old};
use crate::limits::{HISTORY_ANSWER_BYTES, HISTORY_SKEW_MILLISECONDS};
use crate::request::{Caller, Freshness, Target, Verb};
use crate::selection::Selection;
use pontoon_api::Revision;
use pontoon_api::kinds::duration::human;
use pontoon_objects::history::{between, walk_at};
use pontoon_objects::json::timestamp;
use pontoon_state::Object;
use pontoon_wire::internal::pontoon::v1 as wire;
use std::sync::Arc;

impl Verbs {
    /// The revision of a time, if it is kept. Else the journal must have every change since.
    pub(crate) async fn locate(
        self: &Arc<Self>,
        caller: &Caller,
        asked: wire::LocateTimeRequest,
    ) -> Result<wire::LocateTimeResponse, VerbError> {
        let now = self.world.now().as_millisecond();
        let time = if asked.ago {
            now.saturating_sub(asked.time)
        } else {
            asked.time
        };
        if time > now + HISTORY_SKEW_MILLISECONDS {
            let (time, now) = (shown(time), shown(now));
            let message = format!("{time} is in the future: the server's clock says {now}");
            return Err(VerbError::BadRequest(message));
        }
        let _turn = self.history.turns.acquire().await;
        let view = self.view(Freshness::Newest).await?;
        let (marked, first_mark) = {
            let marks = self.history.marks.lock();
            let mut kept = marks
                .iter()
                .filter(|(_, it)| *it >= view.compacted().max(Revision(1)));
            let first = kept.clone().next().map(|(time, _)| *time);
            (kept.rfind(|(at, _)| *at <= time).map(|(_, it)| *it), first)
        };
        let read = move |reader: &Reader| {
            let complete = complete_since(reader)?;
            let since = complete.into_iter().chain(first_mark).min().unwrap_or(now);
            // Marks are some time apart. The times of people's changes are exact.
            let revision = match marked {
                None => None,
                Some(marked) => {
                    let (last, next) =
                        between(&reader.journal, &reader.view, time).map_err(unreadable)?;
                    let revision = marked.max(last.unwrap_or_default());
                    Some(next.map_or(revision, |next| revision.min(Revision(next.0 - 1))))
                }
            };
            let revision = revision.filter(|it| *it >= reader.view.compacted());
            if revision.is_none() && complete.is_none_or(|complete| time < complete) {
                return Err(too_early(time, since, now));
            }
            let revision = revision.unwrap_or_default().0;
            Ok(wire::LocateTimeResponse {
                time,
                revision,
                since,
            })
        };
        self.read_history(caller, view, read).await
    }

    /// A page of the objects of a time, from the journal, and whether more follow. `after` is the
    /// path of the last object of the page before.
    pub(crate) async fn recall(
        self: &Arc<Self>,
        caller: &Caller,
        (target, selection): (&Target, &Selection),
        time: i64,
        after: String,
    ) -> Result<(Vec<Arc<Object>>, bool), VerbError> {
        if target.name.is_empty() {
            self.permit_selected(caller, Verb::List, target, selection)
                .await?;
        } else {
            self.permit_verb(caller, Verb::Get, target).await?;
        }
        let _turn = self.history.turns.acquire().await;
        let (view, now) = (
            self.view_with_history().await?,
            self.world.now().as_millisecond(),
        );
        let (asked, selected) = (target.clone(), selection.clone());
        let read = move |reader: &Reader| {
            let (resource, after) = (asked.kind.storage(), split(&after));
            let is_asked = |key: &pontoon_state::Key| {
                (asked.name.is_empty() || *key.name == *asked.name)
                    && (&*key.namespace, &*key.name) > after
                    && reader.sees(key, reader.view.revision(), time)
            };
            let found = walk_at(
                &reader.journal,
                &reader.view,
                (&resource, asked.scope()),
                time,
                &is_asked,
            );
            let (objects, lost) = found.map_err(unreadable)?;
            // Asked last, so that it covers what was dropped during the scan.
            let since = complete_since(reader)?.unwrap_or(now);
            if time < since {
                return Err(too_early(time, since, now));
            }
            if let Some(key) = lost.first() {
                let message =
                    format!("{key} was too large for the history to keep its version of that time");
                return Err(too_old(message));
            }
            let mut bytes = 0;
            let objects = objects.filter(|it| {
                reader.sees(&it.key, it.revision, time) && selected.matches(&*asked.kind, it)
            });
            let page = objects.take_while(|object| {
                bytes += object.weight();
                bytes <= HISTORY_ANSWER_BYTES
            });
            let page: Vec<_> = page.collect();
            Ok((page, bytes > HISTORY_ANSWER_BYTES))
        };
        let (mut objects, has_more) = self.read_history(caller, view, read).await?;
        if objects.is_empty() && !target.name.is_empty() {
            return Err(target.not_found());
        }
        self.show(target, &mut objects).await?;
        Ok((objects, has_more))
    }
}

/// Namespace and name.
fn split(path: &str) -> (&str, &str) {
    path.split_once('/').unwrap_or(("", path))
}

/// From when on the journal has every change. `None` before the first one.
fn complete_since(reader: &Reader) -> Result<Option<i64>, VerbError> {
    let extent = reader.journal.extent().map_err(unreadable)?;
    let ends = [extent.crowded_out, extent.expired, Some(reader.oldest)];
    Ok(extent
        .began
        .map(|began| ends.into_iter().flatten().fold(began, i64::max)))
}

fn too_early(time: i64, since: i64, now: i64) -> VerbError {
    // Rounded up, so that the time in the message can be asked for.
    let (time, age, since) = (shown(time), human((now - since) / 1000), shown(since + 999));
    too_old(format!(
        "the objects of {time} are not known: the history reaches back to {since} ({age} ago)"
    ))
}

fn shown(time: i64) -> String {
    jiff::Timestamp::from_millisecond(time).map_or_else(|_| "that time".to_owned(), timestamp)
}

//! `get --at`: the objects of a revision or of a time.

use crate::{console::Console, error::CliError, verbs::history::moment};
use pontoon_client::messages::{LocateTimeRequest, Object, Target};
use pontoon_client::{ClientError, Selection};
use pontoon_operations::internal::{Found, Resource, Session, found};
use pontoon_types::internal::duration;

// `GetArgs::at` is a number for programs that build it. Revisions stay below 2^53, so these two
// bits mark milliseconds since 1970, and milliseconds before the present.
const TIME: u64 = 1 << 63;
const AGO: u64 = 1 << 62;

/// Where objects are read from.
#[derive(Debug, Clone, Copy)]
pub(super) enum Source {
    /// The store, at this revision. Zero is the present.
    Revision(u64),
    /// The history, at this time.
    History(i64),
}

/// Reads a revision, a time as RFC 3339 has it, or a duration such as `2h`, `2h ago` or `1d12h`.
pub(super) fn parse(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let (mark, number) = if text.bytes().all(|byte| byte.is_ascii_digit()) {
        (0, text.parse().ok())
    } else if let Ok(time) = text.parse::<jiff::Timestamp>() {
        (TIME, u64::try_from(time.as_millisecond()).ok())
    } else {
        (
            AGO,
            ago(text.strip_suffix("ago").unwrap_or(text).trim_end()),
        )
    };
    let number = number.filter(|number| *number < AGO);
    number.map(|number| mark | number).ok_or_else(|| {
        "use a revision, a time such as 2026-01-02T15:04:05Z, or a duration such as 90s, 2h or '3d ago'".to_owned()
    })
}

pub(super) const fn is_duration(at: u64) -> bool {
    at & AGO != 0
}

/// In milliseconds. `14:30:00` is refused: whoever types it means a time of day.
fn ago(text: &str) -> Option<u64> {
    let duration = duration::parse(text).filter(|_| !text.contains(':'))?;
    duration.as_millis().try_into().ok()
}

impl Source {
    pub(super) async fn of(
        at: Option<u64>,
        session: &Session,
        console: &mut Console,
    ) -> Result<Self, CliError> {
        let at = at.unwrap_or(0);
        if at < AGO {
            return Ok(Self::Revision(at));
        }
        let request = LocateTimeRequest {
            time: (at & (AGO - 1)).cast_signed(),
            ago: is_duration(at),
        };
        let located = session.client.locate(request).await?;
        if located.revision != 0 {
            return Ok(Self::Revision(located.revision));
        }
        console.note(&format!(
            "note: this is {} as the history has it, which reaches back to {}. Changes of people are taken back. \
             What controllers did since, such as to statuses and pods, is not.",
            moment(located.time),
            moment(located.since)
        ));
        Ok(Self::History(located.time))
    }

    /// A collection, and the revision from which a watch can go on.
    pub(super) async fn list(
        self,
        session: &Session,
        (kind, namespace): (&Resource, &str),
        mut selection: Selection,
    ) -> Result<(Vec<Found>, u64), CliError> {
        match self {
            Self::Revision(revision) => {
                selection.at_revision = revision;
                Ok(session.list(kind, namespace, &selection).await?)
            }
            Self::History(time) => {
                let items = session
                    .client
                    .recall(kind.target(namespace, ""), &selection, time)
                    .await?;
                let items = items.iter().map(|object| found(kind, object));
                Ok((items.collect::<Result<_, _>>()?, 0))
            }
        }
    }

    pub(super) async fn get(
        self,
        session: &Session,
        target: Target,
    ) -> Result<Object, ClientError> {
        match self {
            Self::Revision(revision) => session.client.get(target, revision).await,
            Self::History(time) => {
                let mut items = session
                    .client
                    .recall(target, &Selection::default(), time)
                    .await?;
                items
                    .pop()
                    .ok_or_else(|| ClientError::Malformed("it has no object".to_owned()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revision_a_time_and_a_duration_are_told_apart() {
        for (text, expected) in [
            ("42", 42),
            ("1970-01-01T01:00:01.5+01:00", TIME | 1_500),
            ("90s", AGO | 90_000),
            ("2h ago", AGO | 7_200_000),
            ("1d", AGO | 86_400_000),
            ("1d1m ago", AGO | 86_460_000),
        ] {
            assert_eq!(parse(text), Ok(expected), "{text}");
        }
        let huge = ["9223372036854775808", "99999999999999999d"];
        let vague = [
            "",
            "ago",
            "5 ago",
            "-1h",
            "d",
            "1d5",
            "2026-01-02T15:04:05",
            "14:30:00",
            "yesterday",
        ];
        for wrong in huge.into_iter().chain(vague) {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}

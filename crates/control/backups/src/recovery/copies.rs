//! Which copy of a PVC the restore of a cluster takes, and what is wrong with it. Pure.

use crate::records::{self, Entry, Outcome, Series, VolumeCopy};
use crate::restore::host_paths::pairs;
use pontoon_state::View;
use std::fmt;

/// How a PVC's copy falls short of a crash-consistent one from the chosen backup.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Flaw {
    /// It is from the backup with this id.
    Older(String),
    /// No copy is crash-consistent. It is from the backup with this id.
    Torn(String),
    /// The backup leaves it out, but the one with this id has a copy.
    LeftOut { why: String, id: String },
    /// With the reason, if the backup has one.
    Missing(Option<String>),
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Older(id) => write!(
                f,
                "gets older data: its newest crash-consistent copy is from backup {id}"
            ),
            Self::Torn(id) => write!(
                f,
                "gets a copy from backup {id} that is not crash-consistent: check its data before you use it"
            ),
            Self::LeftOut { why, id } => write!(
                f,
                "is not restored: {why}. `pontoon restore` can take its copy from backup {id}"
            ),
            Self::Missing(Some(why)) => write!(f, "has no copy: {why}"),
            Self::Missing(None) => f.write_str("has no copy"),
        }
    }
}

/// The series of a PVC up to its newest crash-consistent copy, or all of it if it has none.
pub(super) fn usable(view: &View, path: &str, uid: &str) -> Series {
    let all: Series = records::get(view, path).unwrap_or_default();
    let mut series = all.clone();
    series.entries.retain(|it| it.claim_uid == uid);
    pairs::drop_unmatched(view, path, &mut series);
    while let Some((backup, copy)) = series.newest_copy(uid) {
        if is_consistent(view, backup, copy) {
            return series;
        }
        let unfit = backup.to_owned();
        series.entries.retain(|it| it.backup < unfit);
    }
    all
}

/// What is wrong with the copy that [`usable`] leaves.
pub(super) fn flaw(view: &View, path: &str, uid: &str, backup: &str) -> Option<Flaw> {
    let all: Series = records::get(view, path).unwrap_or_default();
    let outcome = all.entry(backup).map(|it| &it.outcome);
    let series = usable(view, path, uid);
    Some(match (series.newest_copy(uid), outcome) {
        (Some((id, _)), Some(Outcome::NotCovered(why))) => Flaw::LeftOut {
            why: why.clone(),
            id: id.to_owned(),
        },
        (None, Some(Outcome::NotCovered(why) | Outcome::Failed(why))) => {
            Flaw::Missing(Some(why.clone()))
        }
        (None, _) => Flaw::Missing(None),
        (Some((id, copy)), _) if !is_consistent(view, id, copy) => Flaw::Torn(id.to_owned()),
        // Several backups can list one snapshot.
        (Some((_, copy)), Some(Outcome::Copied(own))) if own.snapshot == copy.snapshot => {
            return None;
        }
        (Some((id, _)), _) => Flaw::Older(id.to_owned()),
    })
}

/// A database and its WAL must come from one backup, so a copy counts only with the rest of its pod's.
fn is_consistent(view: &View, backup: &str, copy: &VolumeCopy) -> bool {
    let is_whole = |copy: &VolumeCopy| copy.not_at_one_moment.is_empty();
    let others = copy.captured_with.iter();
    let mut others = others.filter_map(|path| records::get::<Series>(view, path));
    is_whole(copy) && others.all(|it| it.entry(backup).and_then(Entry::copy).is_some_and(is_whole))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_state::records::Record as _;
    use pontoon_state::{Replica as _, Solo, Transaction};
    use serde_json::json;

    #[tokio::test]
    async fn the_volumes_of_a_pod_come_from_one_backup_and_each_shortfall_is_named() {
        let with = |other: &str| json!({"copied": {"capturedWith": [other]}});
        let (good, failed) = (json!({"copied": {}}), json!({"failed": "no node"}));
        let torn = json!({"copied": {"notAtOneMoment": "busy"}});
        let older = || Some(Flaw::Older("1".into()));
        let cases = [
            ("a/good", [torn.clone(), good.clone()], None),
            (
                "a/off",
                [good.clone(), json!({"notCovered": "off"})],
                Some(Flaw::LeftOut {
                    why: "off".into(),
                    id: "1".into(),
                }),
            ),
            ("a/older", [good, torn.clone()], older()),
            (
                "a/torn",
                [failed.clone(), torn],
                Some(Flaw::Torn("2".into())),
            ),
            ("a/data", [with("a/wal"), with("a/wal")], older()),
            ("a/wal", [with("a/data"), failed.clone()], older()),
            (
                "a/none",
                [failed.clone(), failed],
                Some(Flaw::Missing(Some("no node".into()))),
            ),
        ];
        let store = Solo::new();
        for (path, [first, second], _) in &cases {
            let entries = [("1", first), ("2", second)]
                .map(|(id, it)| json!({"backup": id, "claimUid": "u", "outcome": it}));
            let mut series: Series = serde_json::from_value(json!({"entries": entries})).unwrap();
            if let Outcome::Copied(copy) = &mut series.entries[1].outcome {
                copy.snapshot.push_str("newer");
            }
            let put = Transaction::default().put(Series::key(path), series.encoded(path));
            store.propose(put).await.unwrap().committed().unwrap();
        }
        for (path, _, expected) in cases {
            assert_eq!(flaw(&store.view(), path, "u", "2"), expected, "{path}");
        }
    }
}

//! What is wrong with the copy of a PVC that the restore of a cluster takes. Pure.

use crate::records::{self, Outcome, Series};
use crate::restore::copies::Choice;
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

pub(super) fn flaw(view: &View, path: &str, choice: Option<&Choice>, backup: &str) -> Option<Flaw> {
    let all: Series = records::get(view, path).unwrap_or_default();
    Some(match (choice, all.entry(backup).map(|it| &it.outcome)) {
        (Some(choice), Some(Outcome::NotCovered(why))) => Flaw::LeftOut {
            why: why.clone(),
            id: choice.backup.clone(),
        },
        (None, Some(Outcome::NotCovered(why) | Outcome::Failed(why))) => {
            Flaw::Missing(Some(why.clone()))
        }
        (None, _) => Flaw::Missing(None),
        (Some(choice), _) if choice.obstacle.is_some() => Flaw::Torn(choice.backup.clone()),
        // Several backups can list one snapshot.
        (Some(choice), Some(Outcome::Copied(own))) if own.snapshot == choice.copy.snapshot => {
            return None;
        }
        (Some(choice), _) => Flaw::Older(choice.backup.clone()),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use pontoon_fixtures::{Edit as _, Store as _, object, pvc};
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
        store.put(
            object("v1", "Namespace", "a")
                .set("/metadata/creationTimestamp", "1970-01-01T00:00:00Z"),
        );
        for (path, [first, second], _) in &cases {
            store.put(pvc(path).set("/metadata/uid", "u"));
            let entries = [("1", first), ("2", second)]
                .map(|(id, it)| json!({"backup": id, "claimUid": "u", "outcome": it}));
            let mut series: Series = serde_json::from_value(json!({"entries": entries})).unwrap();
            if let Outcome::Copied(copy) = &mut series.entries[1].outcome {
                copy.snapshot.push_str("newer");
            }
            let put = Transaction::default().put(Series::key(path), series.encoded(path));
            store.propose(put).await.unwrap().committed().unwrap();
        }
        let chosen = crate::restore::copies::of_cluster(&store.view(), "2");
        for (path, _, expected) in cases {
            assert_eq!(
                flaw(&store.view(), path, chosen.get(path), "2"),
                expected,
                "{path}"
            );
        }
    }
}

//! What the store holds about backups and moves. It is read as plain JSON, so that the invariants
//! share no type and no rule with the product.

use super::objects::NAMESPACE;
use pontoon_state::View;
use serde_json::Value;
use std::collections::BTreeMap;

/// Objects, or the contents of records, by name.
pub type Table = BTreeMap<String, Value>;

pub const SERIES: &str = "backupseries.pontoon";

const RESOURCES: [(&str, Option<&str>); 9] = [
    ("nodes", None),
    ("pods", Some(NAMESPACE)),
    ("persistentvolumeclaims", None),
    ("persistentvolumes", None),
    ("backuprestores.pontoon", None),
    ("backups.pontoon", None),
    (SERIES, None),
    ("backupjobs.pontoon", None),
    ("backupstates.pontoon", None),
];

/// The store at one revision.
#[derive(Debug, Default)]
pub struct Facts {
    pub nodes: Table,
    pub pods: Table,
    pub claims: Table,
    pub volumes: Table,
    pub moves: Table,
    pub backups: Table,
    pub series: Table,
    pub jobs: Table,
    pub state: Value,
    /// Of all these objects.
    revisions: Vec<u64>,
}

/// Empty unless it is a string.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The revision of an object.
pub fn revision(object: &Value) -> u64 {
    let revision = text(&object["metadata"]["resourceVersion"]).parse();
    revision.expect("a stored object has a revision")
}

/// The backups of a series, the oldest first, each with its snapshot if it copied the volume.
pub fn entries(series: &Value) -> impl Iterator<Item = (&str, Option<&str>)> {
    let entries = series["entries"].as_array().into_iter().flatten();
    entries.map(|it| {
        (
            text(&it["backup"]),
            it["outcome"]["copied"]["snapshot"].as_str(),
        )
    })
}

/// The newest copy that counts as crash-consistent, and the backup that made it.
pub fn good_copy(series: &Value) -> Option<(&str, &Value)> {
    let made = series["entries"]
        .as_array()?
        .iter()
        .filter(|it| it["origin"] != "carried");
    made.map(|it| (text(&it["backup"]), &it["outcome"]["copied"]))
        .rfind(|it| it.1["notAtOneMoment"] == "")
}

/// Whether the PVC says that a move has stopped its pods.
pub fn is_stopped(claim: &Value) -> bool {
    let conditions = claim["status"]["conditions"].as_array().into_iter();
    (conditions.flatten()).any(|it| it["type"] == "Moving" && it["reason"] == "Stopped")
}

pub fn table(view: &View, resource: &str, namespace: Option<&str>) -> Table {
    let objects = view.list(resource, namespace).map(|it| {
        let mut object: Value = serde_json::from_slice(&it.json).expect("the store holds JSON");
        let record = object.get_mut("record").map(Value::take);
        (it.key.name.to_string(), record.unwrap_or(object))
    });
    objects.collect()
}

impl Facts {
    /// The facts of a later view, if they differ.
    pub fn updated(&self, view: &View) -> Option<Self> {
        let all = RESOURCES.iter().flat_map(|it| view.list(it.0, it.1));
        let revisions: Vec<u64> = all.map(|it| it.revision.0).collect();
        if revisions == self.revisions {
            return None;
        }
        let [
            nodes,
            pods,
            claims,
            volumes,
            moves,
            backups,
            series,
            jobs,
            state,
        ] = RESOURCES.map(|it| table(view, it.0, it.1));
        let state = state.into_values().next().unwrap_or_default();
        Some(Self {
            nodes,
            pods,
            claims,
            volumes,
            moves,
            backups,
            series,
            jobs,
            state,
            revisions,
        })
    }

    /// The backups that a user can restore, the oldest first.
    pub fn restorable(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.backups.iter().filter(|it| it.1["isRemoved"] != true)
    }

    /// The first restorable backup of each round, by the id of the round.
    pub fn rounds(&self) -> BTreeMap<&str, &Value> {
        let mut rounds = BTreeMap::new();
        for (id, backup) in self.restorable() {
            let first = Some(text(&backup["completes"])).filter(|it| !it.is_empty());
            rounds.entry(first.unwrap_or(id)).or_insert(backup);
        }
        rounds
    }

    pub fn was_cancelled(&self) -> bool {
        self.state["backup"]["last"]["isCancelled"] == true
    }

    /// The volume that a PVC names.
    pub fn volume_of(&self, claim: &str) -> Option<&str> {
        self.claims.get(claim)?["spec"]["volumeName"].as_str()
    }

    /// The node of that volume.
    pub fn node_of(&self, claim: &str) -> Option<&str> {
        self.volumes.get(self.volume_of(claim)?)?["metadata"]["labels"]["pontoon/node"].as_str()
    }

    /// How often a `backup` or a `check` was requested.
    pub fn requested(&self, task: &str) -> u64 {
        self.state[task]["requested"].as_u64().unwrap_or(0)
    }

    pub fn is_requested(&self, task: &str) -> bool {
        self.state[task]["requested"] != self.state[task]["served"]
    }

    pub fn has_move(&self, stage: &str) -> bool {
        self.moves.values().any(|it| it["stage"] == stage)
    }

    /// The work that has begun and not ended.
    pub fn under_way(&self) -> impl Iterator<Item = &'static str> {
        let all = [
            (self.state["backup"]["running"].is_object(), "a backup"),
            (self.state["mustThin"] == true, "retention"),
            (self.state["check"]["running"]["prunes"] == true, "a prune"),
            (self.has_move("open"), "a first pass"),
            (self.has_move("stopped"), "a last pass"),
        ];
        all.into_iter().filter_map(|(is, it)| is.then_some(it))
    }

    pub fn ended_since(&self, before: &Self) -> Vec<&'static str> {
        let only_in = |a: &Table, b: &Table| a.keys().filter(|it| !b.contains_key(*it)).count();
        let mut ended = vec!["backup made"; only_in(&self.backups, &before.backups)];
        ended.extend(vec![
            "backup expired";
            only_in(&before.backups, &self.backups)
        ]);
        ended.extend(
            (self.was_cancelled() && !before.was_cancelled()).then_some("backup cancelled"),
        );
        for (id, backup) in &self.backups {
            if backup["completes"] != "" && !before.backups.contains_key(id) {
                ended.push("follow-up made");
            }
        }
        for (name, now) in &self.moves {
            match text(&now["stage"]) {
                _ if before.moves.get(name) == Some(now) => {}
                "done" => ended.push("move done"),
                "givenUp" => ended.push("move abandoned"),
                _ => {}
            }
        }
        ended
    }
}

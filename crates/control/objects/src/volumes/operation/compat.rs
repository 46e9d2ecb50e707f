//! Moves as 0.3.0 stores them: one record for the group, named after its first volume. A move keeps
//! that form if it began in it, and gets it while a server of 0.3.0 may lead.

use super::{LEVEL, Member, Operation, Purpose, Source, Stage, require, split};
use crate::Draft;
use k8s_openapi::api::core::v1::Pod;
use pontoon_state::records::Record;
use pontoon_state::{View, Write, level};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Move {
    namespace: String,
    from: String,
    to: String,
    parts: Vec<Part>,
    stage: MoveStage,
    grace_seconds: Option<i64>,
    problem: String,
    done_bytes: u64,
    total_bytes: u64,
    /// 0.3.0 drops this and the next.
    #[serde(default)]
    pods: Vec<Pod>,
    #[serde(default)]
    ended: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Part {
    claim: String,
    claim_uid: String,
    source: String,
    capacity_bytes: i64,
    copy: String,
}

#[derive(Serialize, Deserialize)]
enum MoveStage {
    Copying,
    Stopped,
    Done,
    Failed,
}

impl Record for Move {
    const RESOURCE: &'static str = "volumemoves.pontoon";
    const KIND: &'static str = "VolumeMove";
}

pub(super) fn members(view: &View) -> impl Iterator<Item = Member> {
    Move::all(view).flat_map(|(name, mut it)| {
        let (stage, waiting, error) = match it.stage {
            MoveStage::Copying => (Stage::Open, it.problem, String::new()),
            MoveStage::Stopped => (Stage::Stopped, it.problem, String::new()),
            MoveStage::Done => (Stage::Done, it.problem, String::new()),
            MoveStage::Failed => (Stage::GivenUp, String::new(), it.problem),
        };
        it.parts.into_iter().map(move |part| {
            let operation = Operation {
                purpose: Purpose::Move,
                claim_uid: part.claim_uid,
                source: Source {
                    capacity: part.capacity_bytes,
                    ..Source::default()
                },
                former_node: it.from.clone(),
                former_volume: part.source,
                planned_node: it.to.clone(),
                node: (!part.copy.is_empty()).then(|| it.to.clone()),
                volume: part.copy,
                stage: stage.clone(),
                waiting: waiting.clone(),
                error: error.clone(),
                ended: it.ended,
                group: name.clone(),
                pods: std::mem::take(&mut it.pods),
                grace_seconds: it.grace_seconds,
                progress: [it.done_bytes, it.total_bytes],
                ..Operation::default()
            };
            (format!("{}/{}", it.namespace, part.claim), operation)
        })
    })
}

/// False if the group does not have this form.
pub(super) fn save(draft: &mut Draft<'_>, before: &[Member], after: &[Member]) -> bool {
    let moves = after.iter().chain(before).next();
    let Some((path, first)) = moves.filter(|(_, it)| it.purpose == Purpose::Move) else {
        return false;
    };
    let key = Move::key(&first.group);
    if draft.view.get(&key).is_none() && level::of(draft.view) >= LEVEL {
        return false;
    }
    require(draft, &key);
    let parts = after.iter().map(|(path, it)| Part {
        claim: split(path).1.to_owned(),
        claim_uid: it.claim_uid.clone(),
        source: it.former_volume.clone(),
        capacity_bytes: it.source.capacity,
        copy: it.volume.clone(),
    });
    let (stage, problem) = match first.stage {
        Stage::Stopped => (MoveStage::Stopped, &first.waiting),
        Stage::Done => (MoveStage::Done, &first.waiting),
        Stage::GivenUp => (MoveStage::Failed, &first.error),
        _ => (MoveStage::Copying, &first.waiting),
    };
    let record = Move {
        namespace: split(path).0.to_owned(),
        from: first.former_node.clone(),
        to: first.destination().to_owned(),
        parts: parts.collect(),
        stage,
        grace_seconds: first.grace_seconds,
        problem: problem.clone(),
        done_bytes: first.progress[0],
        total_bytes: first.progress[1],
        pods: first.pods.clone(),
        ended: first.ended,
    };
    if after.is_empty() {
        draft.transaction.writes.push(Write::Delete(key));
    } else if after != before {
        let put = Write::Put(key, record.encoded(&first.group));
        draft.transaction.writes.push(put);
    }
    true
}

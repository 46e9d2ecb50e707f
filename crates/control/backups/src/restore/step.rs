//! The steps of a group of restores: those of every operation, and the jobs that fill its volumes.

use super::lost_node::is_lost;
use super::{Member, replicas};
use crate::claims;
use crate::error::conflict;
use crate::records::{self, Fill, Job, Method, ONLY, Purpose, Restore, Series, Stage, State};
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::replication::ReplicatedVolume;
use pontoon_objects::{Draft, Stop};
use pontoon_state::records::Record as _;
use pontoon_volume_control::internal::operations::{Step as Shared, Transition};

/// A number is the index of a member.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Step {
    Shared(Shared),
    /// Gives the node a job.
    Start(usize),
    /// The job is gone without a result.
    Reopen(usize),
    /// The job has failed, and another will follow unless the group was to replace a volume.
    Fail {
        member: usize,
        error: String,
        is_damaged: bool,
    },
}

impl Step {
    pub(crate) fn wait(why: impl Into<String>) -> Self {
        Self::Shared(Shared::Wait(why.into()))
    }

    pub(crate) fn give_up(why: impl Into<String>) -> Self {
        Self::Shared(Shared::GiveUp(why.into()))
    }

    pub(crate) fn draft(&self, draft: &mut Draft<'_>, group: &[Member]) -> Result<(), Stop> {
        if matches!(self, Self::Shared(Shared::Switch(_))) {
            let lost = group
                .iter()
                .filter(|(_, it)| it.purpose == Purpose::LostNode);
            lost.into_iter()
                .try_for_each(|(_, it)| require_loss(draft, it))?;
        }
        let mut transition = Transition::of(draft, group);
        if !matches!(self, Self::Shared(_)) {
            transition.set(|it| it.waiting.clear());
        }
        match self {
            Self::Shared(step) => transition.take(step)?,
            Self::Start(member) => match &mut transition.group[*member] {
                (_, it) if it.host_path.is_some() => {
                    super::host_paths::steps::start(transition.draft, it)
                }
                (path, it) => start(transition.draft, path, it)?,
            },
            Self::Reopen(member) => transition.group[*member].1.stage = Stage::Open,
            Self::Fail {
                member,
                error,
                is_damaged,
            } => {
                let failed = &group[*member].1;
                if *is_damaged && failed.failures == 0 {
                    report_damage(transition.draft, &failed.source.series, error);
                }
                fail(&mut transition, *member, error)?;
            }
        }
        transition.finish().map(drop)
    }
}

/// The switch away from a lost node holds only while neither it nor a replica is back.
fn require_loss(draft: &mut Draft<'_>, restore: &Restore) -> Result<(), Stop> {
    records::require(draft, &claims::node_key(&restore.former_node));
    records::require(draft, &ReplicatedVolume::key(&restore.former_volume));
    if !is_lost(draft.view, &restore.former_node) {
        return Err(conflict("its node is back"));
    }
    replicas::failover(draft.view, restore).map_or(Ok(()), |why| Err(conflict(why)))
}

fn fail(transition: &mut Transition<'_, '_>, member: usize, error: &str) -> Result<(), Stop> {
    let group = &transition.group;
    let mut error = match group.len() {
        1 => error.to_owned(),
        _ => format!("PVC {} has failed: {error}", group[member].0),
    };
    if matches!(group[member].1.method, Method::InPlace { .. }) {
        error +=
            ". If the node lacks disk space, --discard-current-data frees that of the current data";
    }
    if group.iter().any(|(_, it)| it.purpose == Purpose::Replace) {
        return transition.take(&Shared::GiveUp(error));
    }
    transition.set(|it| it.error.clone_from(&error));
    transition.count_failure(member, Stage::Open);
    Ok(())
}

/// A node's word raises the alarm. The check that follows reads everything, and confirms or ends it.
fn report_damage(draft: &mut Draft<'_>, series: &str, error: &str) {
    if records::get::<Series>(draft.view, series).is_some() {
        records::change(draft, series, |it: &mut Series| it.damage = error.into());
        records::change(draft, ONLY, |it: &mut State| it.check.requested += 1);
    }
}

fn start(draft: &mut Draft<'_>, path: &str, restore: &mut Restore) -> Result<(), Stop> {
    let volume = claims::volume_named(draft.view, &restore.volume);
    let volume = volume.ok_or_else(|| conflict("the volume is gone"))?;
    let source = &restore.source;
    let bytes = local::confirmed(&volume).unwrap_or_else(|| volume::capacity(&volume).units());
    let job = Job {
        node: restore.node.clone().unwrap_or_default(),
        volume: restore.volume.clone(),
        claim: path.to_owned(),
        claim_uid: restore.claim_uid.clone(),
        series: source.series.clone(),
        master_key: source.master_key.clone(),
        fill: Some(Fill {
            snapshot: source.copy.snapshot.clone(),
            bytes: bytes.unsigned_abs(),
            enforce_size: restore.enforces_size(),
            replaces: match restore.method {
                Method::InPlace { .. } if restore.stops_pods_first() => {
                    restore.former_volume.clone()
                }
                _ => String::new(),
            },
        }),
        ..Job::default()
    };
    let id = format!("restore-{:016x}", draft.request.entropy().u64());
    records::put(draft, &id, &job);
    restore.stage = Stage::Filling(id);
    Ok(())
}

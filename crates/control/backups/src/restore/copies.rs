//! Which copy each PVC gets, in every kind of restore. The PVCs of one pod get those of one backup. Pure.

use super::contents::Contents;
use super::host_paths::pairs::Pair;
use super::plan::Obstacle;
use super::{belongs_to, components, is_lost};
use crate::records::{self, ONLY, Outcome, Series, Setting, Source, VolumeCopy};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use pontoon_api::Resource as _;
use pontoon_api::volume::{self, local};
use pontoon_objects::internal::replication;
use pontoon_objects::internal::scratch::is_scratch;
use pontoon_state::records::Record as _;
use pontoon_state::{Object, View};
use pontoon_wire::internal::pontoon::v1 as wire;
use std::collections::{BTreeMap, HashMap};

/// The copy for one PVC.
#[derive(Clone)]
pub(crate) struct Choice {
    pub(super) master_key: String,
    pub(crate) backup: String,
    /// The PVC that was copied.
    pub(super) claim_uid: String,
    pub(crate) copy: VolumeCopy,
    /// Equal for the PVCs that must be restored together.
    pub(super) group: usize,
    pub(super) notes: Vec<String>,
    pub(crate) obstacle: Option<Obstacle>,
}

/// The copies that one PVC may get.
struct Candidates<'a> {
    claim: &'a Object,
    /// The oldest first. It is not empty.
    copies: Vec<Choice>,
    /// False if backups leave it out. Its last copy must not hold its partners back.
    is_covered: bool,
}

impl Choice {
    /// For a volume like this one.
    pub(crate) fn source(&self, path: &str, volume: &PersistentVolume) -> Source {
        let policy = volume
            .spec
            .as_ref()
            .and_then(|it| it.persistent_volume_reclaim_policy.clone());
        Source {
            series: path.to_owned(),
            master_key: self.master_key.clone(),
            backup: self.backup.clone(),
            copy: self.copy.clone(),
            capacity: volume::capacity(volume).units(),
            attributes: replication::attributes(volume),
            reclaim_policy: policy.unwrap_or_else(|| "Retain".to_owned()),
        }
    }

    fn is_consistent(&self) -> bool {
        self.copy.not_at_one_moment.is_empty()
    }
}

impl Candidates<'_> {
    fn newest(&self) -> &Choice {
        &self.copies[self.copies.len() - 1]
    }

    fn of_backup(&self, backup: &str) -> Option<&Choice> {
        self.copies.iter().rfind(|it| it.backup == backup)
    }
}

/// For the restore of a cluster from the backup whose objects the view has, by `NAMESPACE/CLAIM`. That
/// takes a copy even if it has an obstacle.
pub(crate) fn of_cluster(view: &View, backup: &str) -> BTreeMap<String, Choice> {
    let cluster = records::get::<Setting>(view, ONLY)
        .map(|it| it.cluster)
        .unwrap_or_default();
    let claims = view.list(PersistentVolumeClaim::RESOURCE, None);
    let mut chosen = BTreeMap::new();
    for contents in Contents::of_view(view, [&cluster, backup], claims) {
        let choices = choose(view, &contents, None).into_iter();
        chosen.extend(choices.map(|(name, it)| (format!("{}/{name}", contents.namespace), it)));
    }
    chosen
}

/// By the names of the PVCs that have a copy. Nothing is asked in the restore of a cluster.
pub(super) fn choose(
    view: &View,
    contents: &Contents,
    asked: Option<&wire::RestoreRequest>,
) -> BTreeMap<String, Choice> {
    let all = candidates(view, contents, asked);
    let allows_inconsistent = asked.is_some_and(|it| it.allow_inconsistent);
    let mut groups = BTreeMap::<usize, Vec<&Candidates<'_>>>::new();
    for (member, group) in all.iter().zip(components(all.len(), edges(contents, &all))) {
        groups.entry(group).or_default().push(member);
    }
    let mut chosen = BTreeMap::new();
    for (group, members) in groups {
        let is_usable = |it: &Choice| allows_inconsistent || it.is_consistent();
        let has_all = |backup: &str| {
            members
                .iter()
                .all(|it| it.of_backup(backup).is_some_and(is_usable))
        };
        let common = members[0].copies.iter().rfind(|it| has_all(&it.backup));
        for member in &members {
            let own = common.and_then(|it| member.of_backup(&it.backup));
            let mut choice = own
                .or_else(|| member.copies.iter().rfind(|it| is_usable(it)))
                .unwrap_or_else(|| member.newest())
                .clone();
            choice.group = group;
            let more = notes(member, &choice, members.len());
            choice.notes.extend(more);
            if own.is_none() && !allows_inconsistent {
                choice.obstacle = Some(match member.copies.iter().any(Choice::is_consistent) {
                    true => Obstacle::NoCommonBackup,
                    false => Obstacle::Inconsistent(choice.copy.not_at_one_moment.clone()),
                });
            }
            chosen.insert(member.claim.key.name.to_string(), choice);
        }
    }
    chosen
}

fn candidates<'a>(
    view: &View,
    contents: &'a Contents,
    asked: Option<&wire::RestoreRequest>,
) -> Vec<Candidates<'a>> {
    let lineage = contents.lineage();
    let of = |claim: &'a Object| {
        let volume = contents.volume_of(claim);
        if volume.is_some_and(|it| !local::is_local(&it) || !belongs_to(&it, claim)) {
            return None;
        }
        let mut series = Series::read(contents.get(&Series::key(&claim.key.path()))?)?;
        let takes_any = asked.is_some_and(|it| it.hand_over && !it.claim.is_empty());
        series.entries.retain(|it| {
            it.backup <= contents.backup
                && it
                    .copy()
                    .is_none_or(|copy| !contents.removed.contains(&copy.snapshot))
                && (takes_any || lineage.owns(view, &contents.cluster, claim, it))
        });
        let is_covered = !matches!(series.entries.last()?.outcome, Outcome::NotCovered(_));
        let note = match_host_path(view, contents, asked, &mut series);
        let copies = series
            .entries
            .iter()
            .filter(|it| it.is_result())
            .filter_map(|entry| {
                Some(Choice {
                    copy: entry.copy()?.clone(),
                    master_key: series.master_key.clone(),
                    backup: entry.backup.clone(),
                    claim_uid: entry.claim_uid.clone(),
                    group: 0,
                    notes: Vec::from_iter(note.clone()),
                    obstacle: None,
                })
            });
        let copies: Vec<Choice> = copies.collect();
        (!copies.is_empty()).then_some(Candidates {
            claim,
            copies,
            is_covered,
        })
    };
    contents.claims().filter_map(of).collect()
}

/// Drops the copies that are newer than that of a host path, if the pods get that copy. Gives a note.
fn match_host_path(
    view: &View,
    contents: &Contents,
    asked: Option<&wire::RestoreRequest>,
    series: &mut Series,
) -> Option<String> {
    let pair = Pair::of(view, series)?;
    let (place, backup) = (&pair.place, &pair.backup);
    let gets_copy = asked.is_none_or(|asked| {
        let (name, is_whole) = (&asked.new_name, asked.claim.is_empty());
        let own_name = if is_whole {
            &asked.namespace
        } else {
            &asked.claim
        };
        match name.is_empty() || name == own_name {
            true => is_lost(view, &place.node),
            // A rehearsal takes no earlier copy of a host path.
            false => is_whole && !is_scratch(name),
        }
    });
    if !gets_copy
        || asked.is_some_and(|it| it.allow_inconsistent)
        || pair.is_outlived(&contents.users)
    {
        let level = if gets_copy { "WARNING: " } else { "" };
        return Some(format!(
            "{level}It may not match the copy of host path {place}, which was last captured in backup {backup}."
        ));
    }
    series.entries.retain(|it| it.backup <= *backup);
    Some(format!(
        "Its newer copies do not match that of host path {place}; --allow-inconsistent takes the newest."
    ))
}

/// The PVCs that were captured together, or that one pod used. Backups of 0.2.0 have only the pods.
fn edges(contents: &Contents, all: &[Candidates<'_>]) -> Vec<[usize; 2]> {
    let covered = || all.iter().enumerate().filter(|(_, it)| it.is_covered);
    let by_path: HashMap<String, usize> = covered()
        .map(|(at, it)| (it.claim.key.path(), at))
        .collect();
    let (mut edges, mut first_of_pod) = (Vec::new(), HashMap::new());
    for (at, member) in covered() {
        let partners = member.newest().copy.captured_with.iter();
        edges.extend(partners.filter_map(|path| Some([at, *by_path.get(path)?])));
        for (pod, _) in contents
            .users
            .get(&*member.claim.key.name)
            .into_iter()
            .flatten()
        {
            edges.push([at, *first_of_pod.entry(&pod.key.name).or_insert(at)]);
        }
    }
    edges
}

fn notes(member: &Candidates<'_>, choice: &Choice, group_size: usize) -> Vec<String> {
    let (mut notes, newest) = (Vec::new(), member.newest());
    if *choice.claim_uid != *member.claim.meta.uid {
        notes.push("The copy is that of an earlier PVC with this name.".to_owned());
    }
    if !choice.is_consistent() {
        let why = &choice.copy.not_at_one_moment;
        notes.push(format!("Its copy is not crash-consistent: {why}."));
    } else if choice.copy.captured_with.len() + 1 < group_size {
        notes.push(
            "The PVCs of its pods were copied at different times, so they may not match.".into(),
        );
    }
    if newest.backup != choice.backup && !newest.is_consistent() {
        notes.push(format!(
            "The copy in backup {} is not crash-consistent; --allow-inconsistent takes it.",
            newest.backup
        ));
    }
    notes
}

//! Which copy each PVC gets. The PVCs of one pod get those of one backup. Pure.

use super::contents::Contents;
use super::host_paths::pairs::Pair;
use super::plan::Obstacle;
use super::{belongs_to, components, is_lost};
use crate::records::{Outcome, Series, VolumeCopy};
use pontoon_api::volume::local;
use pontoon_objects::internal::scratch::is_scratch;
use pontoon_state::records::Record as _;
use pontoon_state::{Object, View};
use pontoon_wire::internal::pontoon::v1 as wire;
use std::collections::{BTreeMap, HashMap};

/// The copy for one PVC.
#[derive(Clone)]
pub(super) struct Choice {
    pub(super) master_key: String,
    pub(super) backup: String,
    /// The PVC that was copied.
    pub(super) claim_uid: String,
    pub(super) copy: VolumeCopy,
    /// Equal for the PVCs that must be restored together.
    pub(super) group: usize,
    pub(super) notes: Vec<String>,
    pub(super) obstacle: Option<Obstacle>,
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

/// By the names of the PVCs that have a copy.
pub(super) fn choose(
    view: &View,
    contents: &Contents,
    asked: &wire::RestoreRequest,
) -> BTreeMap<String, Choice> {
    let all = candidates(view, contents, asked);
    let mut groups = BTreeMap::<usize, Vec<&Candidates<'_>>>::new();
    for (member, group) in all.iter().zip(components(all.len(), edges(contents, &all))) {
        groups.entry(group).or_default().push(member);
    }
    let mut chosen = BTreeMap::new();
    for (group, members) in groups {
        let is_usable = |it: &Choice| asked.allow_inconsistent || it.is_consistent();
        let has_all = |backup: &str| {
            members
                .iter()
                .all(|it| it.of_backup(backup).is_some_and(is_usable))
        };
        let common = members[0].copies.iter().rfind(|it| has_all(&it.backup));
        for member in &members {
            let own = common.and_then(|it| member.of_backup(&it.backup));
            let mut choice = own.unwrap_or_else(|| member.newest()).clone();
            choice.group = group;
            let more = notes(member, &choice, members.len());
            choice.notes.extend(more);
            if own.is_none() && !asked.allow_inconsistent {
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
    asked: &wire::RestoreRequest,
) -> Vec<Candidates<'a>> {
    let lineage = contents.lineage();
    let of = |claim: &'a Object| {
        let volume = contents.volume_of(claim);
        if volume.is_some_and(|it| !local::is_local(&it) || !belongs_to(&it, claim)) {
            return None;
        }
        let mut series = Series::read(contents.get(&Series::key(&claim.key.path()))?)?;
        let takes_any = asked.hand_over && !asked.claim.is_empty();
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
    asked: &wire::RestoreRequest,
    series: &mut Series,
) -> Option<String> {
    let pair = Pair::of(view, series)?;
    let (place, backup, name) = (&pair.place, &pair.backup, &asked.new_name);
    let is_whole = asked.claim.is_empty();
    let own_name = if is_whole {
        &asked.namespace
    } else {
        &asked.claim
    };
    let gets_copy = match name.is_empty() || name == own_name {
        true => is_lost(view, &place.node),
        // A rehearsal takes no earlier copy of a host path.
        false => is_whole && !is_scratch(name),
    };
    if !gets_copy || asked.allow_inconsistent || pair.is_outlived(&contents.users) {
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

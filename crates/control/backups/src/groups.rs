//! Which volumes are captured at one instant, and what their copies are worth. Pure.

use crate::claims::{self, Subject};
use crate::error::{readable, stored};
use crate::host_paths::index::Reader;
use crate::limits::{GROUP_RECORD_BYTES, GROUP_VOLUMES};
use crate::records::{self, Outcome, Series, VolumeCopy};
use k8s_openapi::api::core::v1::Pod;
use pontoon_objects::summaries::PodSummary;
use pontoon_state::records::Record as _;
use pontoon_state::{Stored, View};
use std::collections::{BTreeMap, BTreeSet};

/// A copy that the target has.
#[derive(Default)]
pub(crate) struct Captured {
    /// `None` for a host path that is no directory.
    pub(crate) copy: Option<VolumeCopy>,
    /// As in `BackupJobResult`.
    pub(crate) capture: String,
}

/// Union-find over the positions of subjects.
struct Partition(Vec<usize>);

impl Partition {
    fn root(&mut self, mut at: usize) -> usize {
        while self.0[at] != at {
            self.0[at] = self.0[self.0[at]];
            at = self.0[at];
        }
        at
    }

    /// No pod writes on two nodes. A lost volume joins all, because they cannot match its last copy.
    fn join(&mut self, subjects: &[Subject], members: &[usize]) {
        let has_lost = members.iter().any(|it| subjects[*it].place.is_err());
        let mut firsts = BTreeMap::new();
        for &member in members {
            let node = subjects[member].node().filter(|_| !has_lost);
            let first = self.root(*firsts.entry(node).or_insert(member));
            let own = self.root(member);
            self.0[own] = first;
        }
    }
}

/// All subjects, each in one group. Where a group is not possible its members stand alone, and
/// [`outsider`] keeps their copies from counting as crash-consistent.
pub(crate) fn all(view: &View) -> Vec<Vec<Subject>> {
    let subjects: Vec<Subject> = claims::subjects(view).collect();
    let mut partition = Partition((0..subjects.len()).collect());
    if crate::compat::is_upgraded(view) {
        for members in links(view, &subjects) {
            partition.join(&subjects, &members);
        }
    }
    let mut joined = BTreeMap::<usize, Vec<Subject>>::new();
    for (at, subject) in subjects.into_iter().enumerate() {
        joined.entry(partition.root(at)).or_default().push(subject);
    }
    let mut groups = Vec::new();
    for members in joined.into_values() {
        match fits(view, &members) {
            true => groups.push(members),
            false => groups.extend(members.into_iter().map(|it| vec![it])),
        }
    }
    groups
}

/// The positions of the subjects of each pod. Volumes without a pod stay with those of their last
/// one, whose successor may start at any time.
fn links(view: &View, subjects: &[Subject]) -> Vec<Vec<usize>> {
    let covered = subjects.iter().enumerate().filter(|it| it.1.is_covered());
    let covered: BTreeMap<&str, usize> = covered.map(|(at, it)| (&*it.path, at)).collect();
    let positions = |paths: &[String]| -> Vec<usize> {
        let found = paths.iter().filter_map(|it| covered.get(it.as_str()));
        found.copied().collect()
    };
    let (mut present, mut former) = (Vec::new(), Vec::new());
    let (pods, mut reader) = (view.of::<Pod>().list(None), Reader::default());
    for (paths, has_ended) in pods.filter_map(|it| series_of(view, it, &mut reader)) {
        match has_ended {
            true => former.push(positions(&paths)),
            false => present.push(positions(&paths)),
        }
    }
    let used: BTreeSet<usize> = present.iter().flatten().copied().collect();
    for (path, &at) in covered.iter().filter(|it| !used.contains(it.1)) {
        let series: Series = records::get(view, path).unwrap_or_default();
        if let Some((_, copy)) = series.newest_copy(&subjects[at].uid) {
            former.push([positions(&copy.captured_with), vec![at]].concat());
        }
    }
    for mut members in former {
        members.retain(|it| !used.contains(it));
        present.push(members);
    }
    present
}

/// The series that a pod may write to, and whether it has ended.
fn series_of<'a>(
    view: &View,
    pod: Stored<'a, Pod>,
    reader: &mut Reader<'a>,
) -> Option<(Vec<String>, bool)> {
    let summary = readable(pod.summary::<PodSummary>())?;
    let namespace = &pod.key().namespace;
    let paths = summary.claims.iter().map(|it| format!("{namespace}/{it}"));
    let paths: Vec<String> = paths.chain(reader.series_of(view, pod)).collect();
    (!paths.is_empty()).then(|| (paths, summary.is_terminal()))
}

/// Whether one transaction can record the copies.
fn fits(view: &View, members: &[Subject]) -> bool {
    let series = (members.iter()).filter_map(|it| view.get(&Series::key(&it.path)));
    members.len() <= GROUP_VOLUMES
        && series.map(|it| it.json.len()).sum::<usize>() <= GROUP_RECORD_BYTES
}

/// A volume that a pod uses beside one of these, and that was not captured with them.
pub(crate) fn outsider(view: &View, node: &str, members: &[&str]) -> Option<String> {
    let is_member = |path: &String| members.contains(&path.as_str());
    let is_here = |path: &str| claims::find(view, path).is_some_and(|it| it.node() == Some(node));
    let (pods, mut reader) = (view.of::<Pod>().on_node(node), Reader::default());
    let pods = pods.filter_map(|it| series_of(view, it, &mut reader));
    pods.filter(|(paths, has_ended)| !has_ended && paths.iter().any(is_member))
        .flat_map(|(paths, _)| paths)
        .find(|path| !is_member(path) && is_here(path))
}

/// The outcomes of a group in which a member has an error. No member keeps a copy.
pub(crate) fn failed(members: &[&str], errors: &[Option<String>]) -> Option<Vec<Outcome>> {
    let mut all = members.iter().zip(errors);
    let (path, error) = all.find_map(|(path, error)| Some((path, error.as_ref()?)))?;
    let name = claims::split(path).1;
    let shared = stored(format!("it is captured with {name}, which failed: {error}"));
    let outcome = |own: &Option<String>| Outcome::Failed(own.as_ref().unwrap_or(&shared).clone());
    Some(errors.iter().map(outcome).collect())
}

/// The outcomes of a group whose members all have a copy. All are crash-consistent, or none is.
pub(crate) fn copied(
    members: &[&str],
    copies: Vec<Captured>,
    outsider: Option<&str>,
) -> Vec<Outcome> {
    let flaw = inconsistency(members, &copies, outsider);
    let with_copy = members.iter().zip(&copies).filter(|it| it.1.copy.is_some());
    let with_copy: Vec<&str> = with_copy.map(|it| *it.0).collect();
    let outcomes = members.iter().zip(copies).map(|(own, captured)| {
        let Some(mut copy) = captured.copy else {
            return Outcome::NotCovered(
                "it is a single file; mount its directory to include it".into(),
            );
        };
        let others = with_copy.iter().filter(|it| *it != own);
        match &flaw {
            None => copy.captured_with = others.map(|it| (*it).to_owned()).collect(),
            Some(why) if copy.not_at_one_moment.is_empty() => copy.not_at_one_moment = stored(why),
            Some(_) => {}
        }
        Outcome::Copied(copy)
    });
    outcomes.collect()
}

fn inconsistency(members: &[&str], copies: &[Captured], outsider: Option<&str>) -> Option<String> {
    let reasons = copies
        .iter()
        .map(|it| it.copy.as_ref().map_or("", |it| &it.not_at_one_moment));
    if let Some((path, why)) = members.iter().zip(reasons).find(|it| !it.1.is_empty()) {
        let name = claims::split(path).1;
        return Some(format!("it is captured with {name}, where {why}"));
    }
    if let Some((_, name)) = outsider.map(claims::split) {
        return Some(format!(
            "its pod also uses {name}, which was not captured with it: the pod is new, a server \
             needs an upgrade, or pods share too many volumes"
        ));
    }
    let copies = Vec::from_iter(copies.iter().filter(|it| it.copy.is_some()));
    let captures: BTreeSet<&str> = copies.iter().map(|it| &*it.capture).collect();
    if copies.len() > 1 && captures.contains("") {
        return Some("its node captures one volume at a time; the agent needs an upgrade".into());
    }
    (captures.len() > 1).then(|| "the volumes of its pod were captured at different times".into())
}

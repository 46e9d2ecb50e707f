//! Sorts findings into causes with their effects, notices, and those that are acknowledged.

use super::Survey;
use crate::{
    Health, Subject,
    acknowledgement::{Record, holder},
    finding::{Finding, Level},
    object::{Kind as _, Node},
    wording::State,
};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// A finding that has a level.
pub(super) struct Entry {
    pub(super) finding: Finding,
    /// The other pods for which it stands.
    pub(super) similar: Vec<Subject>,
    pub(super) record: Option<Record>,
}

impl Survey {
    pub(super) fn sort(&mut self, mut entries: Vec<Entry>) {
        // Each round places all roots. What an acknowledged root may not hide needs another root.
        while !entries.is_empty() {
            let roots = roots(&parents(&entries));
            let mut trees: BTreeMap<usize, Vec<Entry>> = BTreeMap::new();
            for (at, entry) in std::mem::take(&mut entries).into_iter().enumerate() {
                let tree = trees.entry(roots[at]).or_default();
                tree.insert(if at == roots[at] { 0 } else { tree.len() }, entry);
            }
            for mut tree in trees.into_values() {
                let root = tree.remove(0);
                entries.extend(self.place(root, tree));
            }
        }
        self.rank();
    }

    /// Gives back the effects that still need a place.
    fn place(&mut self, root: Entry, mut effects: Vec<Entry>) -> Vec<Entry> {
        let mut cause = root.finding;
        let namespace = cause.subject.namespace.clone();
        let is_local =
            |it: &Entry| !namespace.is_empty() && it.finding.subject.namespace == namespace;
        let known = Vec::from_iter(effects.extract_if(.., |it| it.record.is_some()));
        let record = root.record.filter(|record| {
            let mut local = effects.iter().filter(|it| is_local(it));
            local.all(|it| record.covers_effect(&cause, &it.finding))
        });
        cause
            .sites
            .extend(known.iter().flat_map(|it| it.finding.sites.iter().cloned()));
        cause.sites.sort();
        cause.sites.dedup();
        cause.acknowledged = record.as_ref().map(Record::terms);
        if let Some(terms) = cause.acknowledged.clone() {
            let local = effects.extract_if(.., |it| is_local(it));
            let hidden = Vec::from_iter(local.map(|Entry { mut finding, .. }| {
                finding.acknowledged = Some(terms.clone());
                finding.involved.push(holder(&cause).clone());
                finding
            }));
            self.acknowledged.push(raised(cause, &hidden));
            self.acknowledged.extend(hidden);
        } else if effects.is_empty() && cause.level == Some(Level::Notice) {
            self.notices.push(cause);
        } else {
            let all = Vec::from_iter(effects.drain(..).map(|it| it.finding));
            self.causes.push((raised(cause, &all), all));
        }
        self.acknowledged
            .extend(known.into_iter().map(|it| Finding {
                acknowledged: it.record.as_ref().map(Record::terms),
                ..it.finding
            }));
        effects
    }
}

/// A cause is as urgent as its worst effect, and has the sites of all.
fn raised(mut cause: Finding, effects: &[Finding]) -> Finding {
    if !effects.is_empty() {
        cause.level = effects
            .iter()
            .filter_map(|it| it.level)
            .chain(cause.level)
            .min();
        let sites = effects.iter().flat_map(|it| &it.sites).chain(&cause.sites);
        let sites: BTreeSet<String> = sites.cloned().collect();
        (cause.sites, cause.health) = (Vec::from_iter(sites), Health::Ill);
    }
    cause
}

/// The place of each entry's cause. A notice is nobody's effect, unless it is of a failover.
fn parents(entries: &[Entry]) -> Vec<Option<usize>> {
    let mut places = HashMap::new();
    for (at, entry) in entries.iter().enumerate() {
        for subject in entry.similar.iter().chain([&entry.finding.subject]) {
            // Built-in kinds come first, so a custom kind of the same name takes no effects.
            places.entry(subject).or_insert(at);
        }
    }
    let faults = entries
        .iter()
        .map(|it| Some(&it.finding).filter(|it| it.health == Health::Ill || fails_over(it)));
    faults
        .map(|it| places.get(it?.cause.as_ref()?).copied())
        .collect()
}

/// Such a pod links the failed requests of its Services to its dead node.
fn fails_over(pod: &Finding) -> bool {
    matches!(pod.state, State::PodAwaitsPrimary { .. })
        && pod.cause.as_ref().is_some_and(|it| it.kind == Node::NAME.1)
}

/// The end of each chain of parents, or the first member of its cycle. It visits each entry once.
fn roots(parents: &[Option<usize>]) -> Vec<usize> {
    let mut roots: Vec<Option<usize>> = vec![None; parents.len()];
    let mut is_visited = vec![false; parents.len()];
    for start in 0..parents.len() {
        let (mut path, mut at) = (Vec::new(), start);
        while !std::mem::replace(&mut is_visited[at], true) {
            path.push(at);
            at = parents[at].unwrap_or(at);
        }
        let cycle = path.iter().copied().skip_while(|it| *it != at);
        let root = roots[at].or_else(|| cycle.min());
        for member in path {
            roots[member] = root;
        }
    }
    roots.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        acknowledgement::Acknowledgements, tests::answers::FOR_EVER, verdict::Verdict,
        wording::State,
    };
    use Level::{AtRisk, Failing, Notice};

    /// The first letter of a name is its namespace. Only `a2` was failing at the acknowledgement.
    fn sorted(all: &[(&str, Level, &str)], acknowledged: &str) -> Survey {
        let subject = |name: &str| Subject::new("Pod", &name[..1], name);
        let entries = all.iter().map(|&(name, level, cause)| {
            let mut finding = Verdict::open()
                .raise(level, State::PodNotReady)
                .about(subject(name));
            (finding.cause, finding.sites) = (Some(subject(cause)), vec![format!("{name}.test")]);
            let mut records = Acknowledgements::default();
            let effect = Verdict::unhealthy(State::PodNotReady).about(subject("a2"));
            records.add(&finding, &[effect], &FOR_EVER);
            let record = records.covering(&finding).filter(|_| name == acknowledged);
            Entry {
                finding,
                similar: Vec::new(),
                record,
            }
        });
        let mut survey = Survey::default();
        survey.sort(entries.collect());
        survey
    }

    fn causes(survey: &Survey) -> Vec<(&str, usize)> {
        survey
            .causes
            .iter()
            .map(|it| (it.0.subject.name.as_str(), it.1.len()))
            .collect()
    }

    #[test]
    fn chains_and_cycles_have_one_root() {
        let parents = [
            Some(2),
            Some(2),
            Some(1),
            Some(4),
            Some(5),
            None,
            Some(6),
            Some(3),
        ];
        assert_eq!(roots(&parents), [1, 1, 1, 5, 5, 5, 6, 5]);
    }

    #[test]
    fn a_cause_is_as_urgent_as_its_worst_effect() {
        let survey = sorted(
            &[
                ("a1", AtRisk, "-"),
                ("a2", Failing, "a3"),
                ("a3", Notice, "-"),
            ],
            "",
        );
        assert_eq!(causes(&survey), [("a3", 1), ("a1", 0)]);
        assert!(survey.causes[0].0.is_fault());
        assert!(
            survey
                .to_string()
                .contains("Level: failing now\nSites: a2.test"),
            "{survey}"
        );
    }

    #[test]
    fn an_acknowledged_cause_hides_no_worse_effect_and_no_other_namespace() {
        let mut all = [
            ("a1", Failing, "-"),
            ("a2", Failing, "a1"),
            ("b1", Failing, "a2"),
            ("b2", Failing, "b1"),
        ];
        assert_eq!(causes(&sorted(&all, "a1")), [("b1", 1)]);
        assert_eq!(causes(&sorted(&all, "b1")), [("a1", 2)]);
        all[0].1 = AtRisk;
        assert_eq!(causes(&sorted(&all, "a1")), [("a1", 3)]);
    }

    #[test]
    fn an_acknowledgement_is_listed_once_and_hides_no_later_outage_and_no_site() {
        let all = [
            ("a1", Failing, "-"),
            ("a2", Failing, "a1"),
            ("a3", Failing, "a1"),
        ];
        let known = sorted(&all[..2], "a1");
        assert_eq!(
            (known.acknowledged.len(), known.acknowledgements().len()),
            (2, 1)
        );
        assert_eq!(causes(&sorted(&all, "a1")), [("a1", 2)]);
        assert_eq!(
            sorted(&all[..2], "a2").causes[0].0.sites,
            ["a1.test", "a2.test"]
        );
    }

    #[test]
    fn faults_with_sites_come_first() {
        let mut survey = sorted(&[("a1", Failing, "-"), ("a2", Failing, "-")], "");
        survey.causes[0].0.sites.clear();
        survey.rank();
        assert_eq!(causes(&survey), [("a2", 0), ("a1", 0)]);
    }

    #[test]
    fn the_text_counts_what_the_exit_code_counts() {
        let mut survey = sorted(
            &[
                ("a1", Notice, "-"),
                ("a2", Failing, "-"),
                ("a3", Failing, "-"),
            ],
            "a2",
        );
        survey.causes[0].0.is_on_trial = true;
        for words in [
            "No fault was found",
            "Notice: Pod a/a1",
            "Acknowledged: Pod a/a2",
        ] {
            assert!(survey.to_string().contains(words), "{survey}");
        }
        assert!(survey.text(1).to_string().contains("1 fault was found"));
    }
}

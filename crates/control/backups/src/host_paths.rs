//! Host paths as backups see them, and the data of pods that is in no backup. Pure.
//!
//! A directory of one node has one series for each namespace that includes it, whichever pod mounts
//! it: `NAMESPACE/hostpath/NAME`. Its entries have the uid of the namespace.

pub(crate) mod index;

use crate::claims::{self, Place, Subject};
use crate::compat::is_upgraded;
use crate::error::stored;
use crate::limits::{HOST_PATH_NAME_BYTES, UNCOVERED_WORKLOADS};
use crate::records::{self, Entry, HostPath, Origin, Outcome, Series};
use index::Index;
use pontoon_api::volume::host_paths::INCLUDE;
use pontoon_objects::json::namespace_key;
use pontoon_state::View;
use pontoon_state::records::Record as _;
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};

/// How the name of a host path begins, in its namespace. No PVC has a slash in its name.
const PREFIX: &str = "hostpath/";

/// Repositories have this name too, so it must never change.
pub(crate) fn series_name(namespace: &str, node: &str, path: &str) -> String {
    let digest = Sha256::digest(format!("{node}:{path}"));
    let id = digest[..6]
        .iter()
        .fold(0_u64, |id, it| (id << 8) | u64::from(*it));
    let last = path.rsplit('/').next().unwrap_or_default().chars();
    let word: String = last
        .filter(char::is_ascii_alphanumeric)
        .take(HOST_PATH_NAME_BYTES)
        .collect();
    let name = format!("{}-{id:012x}", word.to_ascii_lowercase());
    format!("{namespace}/{PREFIX}{}", name.trim_start_matches('-'))
}

/// `NAME`, if the series is that of a host path.
pub(crate) fn name_of(series: &str) -> Option<&str> {
    claims::split(series).1.strip_prefix(PREFIX)
}

/// The host paths that have a repository, in one namespace or in all.
pub(crate) fn recorded(view: &View, namespace: Option<&str>) -> Vec<(String, HostPath, Series)> {
    let all = view.list(Series::RESOURCE, None).filter_map(|object| {
        let name = &*object.key.name;
        name_of(name).filter(|_| namespace.is_none_or(|it| it == claims::split(name).0))?;
        let series = Series::read(object)?;
        Some((name.to_owned(), series.host_path.clone()?, series))
    });
    all.collect()
}

/// Where the data of a series is, if it is a host path that a pod includes.
pub(crate) fn mounted(view: &View, series: &str) -> Option<HostPath> {
    name_of(series)?;
    Index::of(view).mounted.get(series).cloned()
}

pub(crate) fn subjects(view: &View, namespace: Option<&str>) -> Vec<Subject> {
    let mut names: BTreeSet<String> = Index::of(view).mounted.keys().cloned().collect();
    names.retain(|name| namespace.is_none_or(|it| it == claims::split(name).0));
    names.extend(recorded(view, namespace).into_iter().map(|it| it.0));
    names.iter().filter_map(|it| find(view, it)).collect()
}

pub(crate) fn find(view: &View, series: &str) -> Option<Subject> {
    let uid = uid(view, series)?.to_owned();
    let place = match mounted(view, series) {
        Some(mounted) => Ok(Place {
            node: mounted.node,
            volume: String::new(),
        }),
        None => Err(Outcome::NotCovered(
            "no pod mounts it now, so only its earlier copies exist".into(),
        )),
    };
    Some(Subject {
        path: series.to_owned(),
        uid,
        place,
    })
}

/// A host path exists while a pod includes it, or a workload may still need its copy. A server of
/// 0.2.0 would drop the path from its records.
pub(crate) fn uid<'a>(view: &'a View, series: &str) -> Option<&'a str> {
    let (index, namespace) = (Index::of(view), claims::split(series).0);
    let exists = index.mounted.contains_key(series)
        || index.awaits(
            namespace,
            &records::get::<Series>(view, series)?.host_path?.path,
        );
    let owner = view.get(&namespace_key(namespace))?;
    (exists && is_upgraded(view)).then_some(&*owner.meta.uid)
}

/// The data in no backup, by `NAMESPACE/KIND/NAME` of its workload. These are no subjects, so that
/// no backup waits for pods that come and go.
pub(crate) fn uncovered(view: &View, namespace: Option<&str>) -> Vec<(String, String)> {
    let index = Index::of(view);
    let mut all = BTreeMap::<String, String>::new();
    for (workload, gaps) in &index.gaps {
        let data = Vec::from_iter(gaps.data.iter().map(String::as_str)).join(", ");
        let hint = match gaps.can_include {
            true => format!("; the pod annotation {INCLUDE} includes directories"),
            false => String::new(),
        };
        all.insert(
            workload.clone(),
            stored(format!("no backup has its {data}{hint}")),
        );
    }
    if !is_upgraded(view) {
        for (series, it) in &index.mounted {
            let workload = format!("{}/{}", claims::split(series).0, it.workload);
            all.insert(
                workload,
                "its host paths are copied when all servers are upgraded".into(),
            );
        }
    }
    all.retain(|name, _| namespace.is_none_or(|it| it == claims::split(name).0));
    let (all, mut listed) = (Vec::from_iter(all), Vec::new());
    for own in all.chunk_by(|a, b| claims::split(&a.0).0 == claims::split(&b.0).0) {
        listed.extend(own.iter().take(UNCOVERED_WORKLOADS).cloned());
        if let more @ 1.. = own.len().saturating_sub(UNCOVERED_WORKLOADS) {
            let name = format!("{}/workloads/other", claims::split(&own[0].0).0);
            listed.push((
                name,
                format!("{more} more workloads have data in no backup"),
            ));
        }
    }
    listed
}

impl Series {
    /// Puts a line of [`uncovered`] into the listing of a backup.
    pub(crate) fn list_uncovered(&mut self, backup: &str, why: &str) {
        if self.entry(backup).is_none() {
            self.entries.push(Entry {
                backup: backup.to_owned(),
                claim_uid: String::new(),
                outcome: Outcome::NotCovered(why.to_owned()),
                origin: Origin::Own,
            });
        }
    }
}

impl std::fmt::Display for HostPath {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} of {} on node {}",
            stored(&self.path),
            stored(&self.workload),
            self.node
        )
    }
}

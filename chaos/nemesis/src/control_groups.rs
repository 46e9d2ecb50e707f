//! The control groups that an agent makes for its pods. They are in no namespace, so a host notes
//! them in its directory, where the run after a killed one finds them too.

use anyhow::Result;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const NOTES: &str = "control-groups";
pub(crate) const ROOT: &str = "/sys/fs/cgroup";

/// Notes the groups `pontoon/INSTANCE` that these processes are in, and this one is not.
pub(crate) fn note(directory: &Path, processes: &[u32]) -> Result<()> {
    let own = of(std::process::id());
    let mut groups = noted(directory);
    groups.extend(processes.iter().flat_map(|process| of(*process)));
    let lines: String = groups
        .difference(&own)
        .map(|it| format!("{it}\n"))
        .collect();
    Ok(fs::write(directory.join(NOTES), lines)?)
}

/// Notes the one group `pontoon/INSTANCE` of a directory.
pub(crate) fn note_one(directory: &Path, group: &str) -> Result<()> {
    Ok(fs::write(directory.join(NOTES), format!("{group}\n"))?)
}

/// Removes the noted groups. The kernel refuses that for a group with a process.
pub(crate) fn remove(directory: &Path) {
    for group in noted(directory) {
        let hierarchies = fs::read_dir(ROOT).into_iter().flatten().flatten();
        hierarchies.for_each(|hierarchy| remove_tree(&hierarchy.path().join(&group)));
        remove_tree(&Path::new(ROOT).join(&group));
    }
}

fn noted(directory: &Path) -> BTreeSet<String> {
    let text = fs::read_to_string(directory.join(NOTES)).unwrap_or_default();
    text.lines().filter_map(instance).collect()
}

fn of(process: u32) -> BTreeSet<String> {
    let text = pontoon_launcher::procfs::read(process, "cgroup");
    let paths = text.lines().filter_map(|line| line.split_once(":/"));
    paths.filter_map(|(_, path)| instance(path)).collect()
}

/// The part of a path up to `pontoon/INSTANCE`.
fn instance(path: &str) -> Option<String> {
    let (above, below) = path.split_once("pontoon/")?;
    let name = below.split('/').next().filter(|name| !name.is_empty())?;
    Some(format!("{above}pontoon/{name}"))
}

fn remove_tree(group: &Path) {
    for directory in pontoon_launcher::leftovers::directories(group) {
        let _ = fs::remove_dir(directory);
    }
}

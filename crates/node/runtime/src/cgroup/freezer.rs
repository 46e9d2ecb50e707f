//! Finds the file that freezes a cgroup: `cgroup.freeze` of version 2, or else `freezer.state`.

use super::{Group, field, members};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The switch that stops all processes of a cgroup, also those that join it meanwhile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Freezer {
    file: PathBuf,
}

const UNIFIED: &str = "cgroup.freeze";
const LEGACY: &str = "freezer.state";

impl Freezer {
    /// Version 2 comes first, because a process that it has frozen can be killed.
    ///
    /// # Errors
    /// If the node has no freezer that this process may use.
    pub fn of(group: &Group) -> io::Result<Self> {
        // An older runc leaves the unified hierarchy of a hybrid node empty.
        let mut unified = group.directories.iter().map(|(_, it)| it);
        let file = match unified.find(|it| it.join(UNIFIED).exists() && !members(it).is_empty()) {
            Some(directory) => directory.join(UNIFIED),
            None => adopt(group)?.join(LEGACY),
        };
        File::options().write(true).open(&file)?;
        Ok(Self { file })
    }

    /// The freezer with this [`Self::file`], if the path is one.
    pub fn at(file: &Path) -> Option<Self> {
        (file.ends_with(UNIFIED) || file.ends_with(LEGACY)).then(|| Self { file: file.into() })
    }

    /// The file that takes the [`Self::words`].
    pub fn file(&self) -> &Path {
        &self.file
    }

    /// What freezes, and what thaws.
    pub fn words(&self) -> [&'static str; 2] {
        match self.file.ends_with(UNIFIED) {
            true => ["1", "0"],
            false => ["FROZEN", "THAWED"],
        }
    }

    /// Whether all processes have stopped, or the cgroup is gone.
    pub fn is_frozen(&self) -> bool {
        let is_frozen = match self.file.ends_with(UNIFIED) {
            true => field(&self.file.with_file_name("cgroup.events"), "frozen") == Some(1),
            false => fs::read_to_string(&self.file).is_ok_and(|it| it.trim() == "FROZEN"),
        };
        is_frozen || !self.file.exists()
    }

    /// Lets the processes continue.
    pub fn thaw(&self) {
        // It fails for a cgroup that is gone.
        let _ = fs::write(&self.file, self.words()[1]);
    }
}

/// Moves the processes into their freezer of version 1. The process runtime of 0.2.0 made none.
fn adopt(group: &Group) -> io::Result<&Path> {
    let found = group.directory_of("freezer");
    let (_, directory) = found.ok_or_else(|| io::Error::other("the node has no cgroup freezer"))?;
    let all = group.members();
    let inside = BTreeSet::from_iter(members(directory));
    // A process of another pid namespace is listed as 0, which would move the caller.
    for pid in all.iter().filter(|it| **it > 0 && !inside.contains(*it)) {
        fs::create_dir_all(directory)?;
        // It fails for a process that has ended.
        let _ = fs::write(directory.join("cgroup.procs"), pid.to_string());
    }
    Ok(directory)
}

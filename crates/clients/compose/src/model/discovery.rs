//! The files that Docker Compose reads when none is named.

use super::{Choices, Loader, value};
use crate::budget::Budget;
use crate::limits::{LOADED_PER_BYTE, PROJECT_BYTES};
use crate::machine::{Entry, Machine, join};
use crate::node::{Place, Remark, Result};
use crate::variables::Lookup;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// In Docker's order of preference, as are [`OVERRIDES`].
const NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];
const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// The files of `COMPOSE_FILE`, or else the nearest compose file at or above `start`, with its
/// override. Empty if there is none.
///
/// # Errors
/// When an env file cannot be read.
pub fn find_files(
    machine: &dyn Machine,
    working_directory: &Path,
    start: &Path,
    choices: &Choices,
    warnings: &mut BTreeSet<Remark>,
) -> Result<Vec<PathBuf>> {
    let (start, budget) = (
        join(working_directory, start),
        Budget::new(0, LOADED_PER_BYTE, PROJECT_BYTES),
    );
    // Loading the project reads the env files again, and warns then.
    let mut repeated = BTreeSet::new();
    let mut loader = Loader {
        machine,
        warnings: &mut repeated,
        profiles: BTreeSet::new(),
        named_services: &[],
        files: 0,
        budget: &budget,
    };
    let shell = |name: &str| machine.variable(name);
    let named = env_files(machine, working_directory, choices);
    let variables = loader.variables(&Place::new("--env-file", 1), &start, &named, &shell)?;
    if let Some(names) = listed(&|name| shell(name).or_else(|| value(&variables, name))) {
        return Ok(names.iter().map(|it| join(working_directory, it)).collect());
    }
    let Some(directory) = start
        .ancestors()
        .find(|it| !present(machine, it, NAMES).is_empty())
    else {
        return Ok(Vec::new());
    };
    let mut files = Vec::new();
    for names in [NAMES, OVERRIDES] {
        if let Some((first, others)) = present(machine, directory, names).split_first() {
            let at = Place::new(*first, 1);
            warnings.extend(
                others
                    .iter()
                    .map(|it| at.says(format!("this file is read, and {it} is not"))),
            );
            files.push(directory.join(first));
        }
    }
    Ok(files)
}

/// The files in place of `.env`.
pub(super) fn env_files(
    machine: &dyn Machine,
    working_directory: &Path,
    choices: &Choices,
) -> Vec<PathBuf> {
    let is_asked = choices.env_files.is_empty() && choices.command.is_some();
    match machine.variable("COMPOSE_ENV_FILES").filter(|_| is_asked) {
        Some(names) => names
            .split(',')
            .map(|it| join(working_directory, it))
            .collect(),
        None => choices
            .env_files
            .iter()
            .map(|it| join(working_directory, it))
            .collect(),
    }
}

/// A warning about files that `docker compose` would merge without being asked.
pub(super) fn unread(
    machine: &dyn Machine,
    working_directory: &Path,
    files: &[(String, String)],
    given: Lookup<'_>,
) -> Option<String> {
    let first = Path::new(&files.first()?.0);
    let directory = join(&working_directory.join(first), "..");
    let read = BTreeSet::from_iter(files.iter().map(|it| join(working_directory, &it.0)));
    if let Some(mut names) = listed(given) {
        names.retain(|it| {
            !read.contains(&join(&directory, it)) && !read.contains(&join(working_directory, it))
        });
        let names = names.join(", ");
        return (!names.is_empty()).then(|| format!("-f takes the place of COMPOSE_FILE, so this is not read: {names}. Add each with -f, or use `pontoon compose up`"));
    }
    if !NAMES.contains(&first.file_name()?.to_str()?) {
        return None;
    }
    let mut overrides = present(machine, &directory, OVERRIDES).into_iter();
    let path = first.with_file_name(overrides.find(|it| !read.contains(&directory.join(it)))?);
    let name = path.display();
    Some(format!("{name} is not read; to merge it, add -f {name}"))
}

fn listed(given: Lookup<'_>) -> Option<Vec<String>> {
    let names = given("COMPOSE_FILE").filter(|it| !it.is_empty())?;
    let separator = given("COMPOSE_PATH_SEPARATOR").filter(|it| !it.is_empty());
    Some(
        names
            .split(separator.as_deref().unwrap_or(":"))
            .map(str::to_owned)
            .collect(),
    )
}

fn present(machine: &dyn Machine, directory: &Path, names: [&'static str; 4]) -> Vec<&'static str> {
    let exists = |name: &&str| {
        machine
            .entry(&directory.join(name))
            .is_ok_and(|it| it != Entry::Missing)
    };
    names.into_iter().filter(exists).collect()
}

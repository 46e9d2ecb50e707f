//! Where the kubeconfig is looked for: `--kubeconfig`, then the files of KUBECONFIG, then the one
//! that `pontoon dev` writes, then kubectl's, then that of this machine's server. The file of a
//! stopped `pontoon dev` comes last.

pub(crate) mod known_servers;
mod stopped;

use crate::{
    error::CliError,
    globals::{Globals, Surroundings, impersonation},
    invocation::Invocation,
};
use known_servers::KnownServers;
use pontoon_client::ClientError;
use pontoon_identity::{
    EpochFile, Kubeconfig,
    kubeconfig::{Profile, contexts::Contexts},
    token,
};
use std::{
    fs::File,
    io::Write as _,
    path::{Path, PathBuf},
    sync::Once,
};

/// What the server of `pontoon cluster init` writes.
const OF_MACHINE: &str = "/var/lib/pontoon/admin.kubeconfig";

/// The files that the flags and the environment choose.
pub fn files(globals: &Globals, surroundings: &Surroundings) -> Result<Vec<PathBuf>, CliError> {
    static TOLD: Once = Once::new();
    let places = places(globals.kubeconfig.as_ref(), surroundings.variable);
    let (paths, note) = places.choose(stopped::is_stopped)?;
    if let Some(note) = note {
        // Sessions are opened without a console, and none of them may go without this note.
        TOLD.call_once(|| drop(writeln!(std::io::stderr(), "{note}")));
    }
    Ok(paths)
}

/// Reads the kubeconfig that the flags and the environment choose.
pub fn read(invocation: &Invocation) -> Result<Profile, CliError> {
    let paths = files(&invocation.globals, &invocation.surroundings)?;
    read_files(invocation, &paths, invocation.globals.context.as_deref())
}

/// Reads a context of files, with the impersonation of the command line.
pub fn read_files(
    invocation: &Invocation,
    paths: &[PathBuf],
    context: Option<&str>,
) -> Result<Profile, CliError> {
    let mut profile = Profile::read(paths, context)?;
    impersonation::apply(invocation.impersonation.clone(), &mut profile.impersonation);
    if let Some(known) = KnownServers::of(&profile, invocation.surroundings.variable) {
        known.add_to(&mut profile.base);
    }
    Ok(profile)
}

/// The newest epoch that this user has seen through a kubeconfig. `None` without a home that can be
/// read. A copy of the cluster at another address has a file of its own.
pub fn epochs(kubeconfig: &Kubeconfig, variable: fn(&str) -> Option<String>) -> Option<EpochFile> {
    let path = note_path("epochs", kubeconfig, variable)?;
    EpochFile::open(&path, &kubeconfig.authorities).ok()
}

/// Where this user keeps a note about the cluster of a kubeconfig.
fn note_path(
    subject: &str,
    kubeconfig: &Kubeconfig,
    variable: fn(&str) -> Option<String>,
) -> Option<PathBuf> {
    let authority = kubeconfig.authorities.first()?;
    let name = token::hash(&[kubeconfig.server.as_bytes(), authority].concat());
    Some(
        data_home(variable)?
            .join("pontoon")
            .join(subject)
            .join(name),
    )
}

/// Names `pontoon dev` only if its kubeconfig is in use. Elsewhere it would hide the real cluster.
pub(crate) fn with_hint_for_dev(error: CliError, invocation: &Invocation) -> CliError {
    match error {
        CliError::Server(ClientError::Unreachable(why)) if is_of_dev(invocation) => {
            CliError::hinted(
                why.trim_end(),
                "is the cluster running? start one with `pontoon dev`",
            )
        }
        other => other,
    }
}

/// Whether the chosen kubeconfig lies in a data directory of `pontoon dev`.
fn is_of_dev(invocation: &Invocation) -> bool {
    let paths = files(&invocation.globals, &invocation.surroundings);
    paths.is_ok_and(|paths| {
        paths
            .iter()
            .all(|it| it.with_file_name("dev.lock").exists())
    })
}

/// The contexts of the kubeconfigs that the flags and the environment choose.
pub fn contexts(globals: &Globals, surroundings: &Surroundings) -> Result<Contexts, CliError> {
    Ok(Contexts::read(&files(globals, surroundings)?)?)
}

#[derive(Debug, PartialEq, Eq)]
enum Places {
    /// The user named it: no other file takes its place.
    Named(PathBuf),
    /// The user listed them: they are merged.
    Listed(Vec<PathBuf>),
    /// The user named none.
    Usual {
        dev: Option<PathBuf>,
        kubectl: Option<PathBuf>,
        machine: PathBuf,
    },
}

impl Places {
    /// The files to merge, and a note if they take the place of a stopped `pontoon dev`.
    fn choose(
        self,
        is_stopped: impl Fn(&Path) -> bool,
    ) -> Result<(Vec<PathBuf>, Option<String>), CliError> {
        let (dev, kubectl, machine) = match self {
            Self::Named(path) => return Ok((vec![path], None)),
            Self::Listed(paths) if paths.iter().any(|path| path.exists()) => {
                return Ok((paths, None));
            }
            Self::Listed(tried) => return Err(CliError::NoKubeconfig { tried }),
            Self::Usual {
                dev,
                kubectl,
                machine,
            } => (dev, kubectl, machine),
        };
        let other = kubectl.clone().filter(|path| path.exists());
        let other = other.or_else(|| File::open(&machine).is_ok().then(|| machine.clone()));
        match (dev.clone().filter(|path| path.exists()), other) {
            (Some(dev), Some(other)) if is_stopped(&dev) => {
                let note = format!(
                    "note: `pontoon dev` is stopped, so this command uses {}",
                    other.display()
                );
                Ok((vec![other], Some(note)))
            }
            (Some(path), _) | (None, Some(path)) => Ok((vec![path], None)),
            (None, None) => {
                let tried = dev.into_iter().chain(kubectl).chain([machine]).collect();
                Err(CliError::NoKubeconfig { tried })
            }
        }
    }
}

/// Whether verbs reach the cluster of this kubeconfig, as its user, when no flag names one.
#[must_use]
pub fn finds(kubeconfig: &Path, variable: fn(&str) -> Option<String>) -> bool {
    let found = places(None, variable).choose(stopped::is_stopped);
    let found = found.and_then(|(paths, _)| Ok(Profile::read(&paths, None)?));
    let wanted = Profile::read(&[kubeconfig], None);
    matches!((found, wanted), (Ok(found), Ok(wanted)) if found.base == wanted.base)
}

fn places(named: Option<&PathBuf>, variable: fn(&str) -> Option<String>) -> Places {
    if let Some(path) = named {
        return Places::Named(path.clone());
    }
    if let Some(list) = variable("KUBECONFIG") {
        let mut paths: Vec<PathBuf> = std::env::split_paths(&list)
            .filter(|path| !path.as_os_str().is_empty())
            .collect();
        return if paths.len() == 1 {
            Places::Named(paths.remove(0))
        } else {
            Places::Listed(paths)
        };
    }
    let home = variable("HOME").map(PathBuf::from);
    Places::Usual {
        dev: data_home(variable).map(|data| data.join("pontoon/dev/admin.kubeconfig")),
        kubectl: home.map(|home| home.join(".kube/config")),
        machine: OF_MACHINE.into(),
    }
}

/// Where a user's programs keep things (the XDG base directory specification).
pub fn data_home(variable: fn(&str) -> Option<String>) -> Option<PathBuf> {
    let named = variable("XDG_DATA_HOME").map(PathBuf::from);
    named.or_else(|| variable("HOME").map(|home| PathBuf::from(home).join(".local/share")))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_flag_comes_before_the_environment() {
        let variable = |_: &str| Some("/elsewhere".to_owned());
        assert_eq!(
            places(Some(&"/named".into()), variable),
            Places::Named("/named".into())
        );
        assert_eq!(places(None, variable), Places::Named("/elsewhere".into()));
        let several = |_: &str| Some("/a::/b".to_owned());
        assert_eq!(
            places(None, several),
            Places::Listed(vec!["/a".into(), "/b".into()])
        );
    }

    #[test]
    fn devs_kubeconfig_is_in_the_users_data() {
        let data = |name: &str| (name == "XDG_DATA_HOME").then(|| "/data".to_owned());
        let usual = Places::Usual {
            dev: Some("/data/pontoon/dev/admin.kubeconfig".into()),
            kubectl: None,
            machine: OF_MACHINE.into(),
        };
        assert_eq!(places(None, data), usual);
    }

    #[test]
    fn a_stopped_dev_hides_no_other_cluster() {
        for (present, is_stopped, chosen, is_noted) in [
            ("dev kubectl machine", false, "dev", false),
            ("dev kubectl machine", true, "kubectl", true),
            ("dev machine", true, "machine", true),
            ("dev", true, "dev", false),
            ("machine", true, "machine", false),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let at = |name: &str| directory.path().join(name);
            for name in present.split(' ') {
                File::create(at(name)).unwrap();
            }
            let places = Places::Usual {
                dev: Some(at("dev")),
                kubectl: Some(at("kubectl")),
                machine: at("machine"),
            };
            let (paths, note) = places.choose(|_| is_stopped).unwrap();
            assert_eq!((paths, note.is_some()), (vec![at(chosen)], is_noted));
        }
    }
}

//! Where the kubeconfig is looked for: `--kubeconfig`, then the files of KUBECONFIG, then the one
//! that `pontoon dev` writes, then kubectl's.

use crate::{
    error::CliError,
    globals::{Globals, Surroundings},
};
use pontoon_identity::{EpochFile, Kubeconfig, kubeconfig::contexts::Contexts, token};
use std::path::{Path, PathBuf};

/// Reads the kubeconfig that the flags and the environment choose.
pub fn read(globals: &Globals, surroundings: &Surroundings) -> Result<Kubeconfig, CliError> {
    let places = places(globals.kubeconfig.as_ref(), surroundings.variable);
    places.read(globals.context.as_deref())
}

/// The newest epoch that this user has seen through a kubeconfig. `None` without a home that can be
/// read. A copy of the cluster at another address has a file of its own.
pub fn epochs(kubeconfig: &Kubeconfig, variable: fn(&str) -> Option<String>) -> Option<EpochFile> {
    let authority = kubeconfig.authorities.first()?;
    let name = token::hash(&[kubeconfig.server.as_bytes(), authority].concat());
    let path = data_home(variable)?.join("pontoon/epochs").join(name);
    EpochFile::open(&path, &kubeconfig.authorities).ok()
}

/// The contexts of the kubeconfigs that the flags and the environment choose.
pub fn contexts(globals: &Globals, surroundings: &Surroundings) -> Result<Contexts, CliError> {
    let places = places(globals.kubeconfig.as_ref(), surroundings.variable);
    let paths = match places {
        Places::Named(path) => vec![path],
        Places::Listed(paths) => paths,
        Places::Usual(paths) => match paths.iter().find(|path| path.exists()) {
            Some(path) => vec![path.clone()],
            None => return Err(CliError::NoKubeconfig { tried: paths }),
        },
    };
    Ok(Contexts::read(&paths)?)
}

#[derive(Debug, PartialEq, Eq)]
enum Places {
    /// The user named it: no other file takes its place.
    Named(PathBuf),
    /// The user listed them: they are merged.
    Listed(Vec<PathBuf>),
    /// The first that exists.
    Usual(Vec<PathBuf>),
}

impl Places {
    fn read(self, context: Option<&str>) -> Result<Kubeconfig, CliError> {
        match self {
            Self::Named(path) => Ok(Kubeconfig::read(&path, context)?),
            Self::Listed(paths) if paths.iter().any(|path| path.exists()) => {
                Ok(Kubeconfig::read_merged(&paths, context)?)
            }
            Self::Usual(paths) => match paths.iter().find(|path| path.exists()) {
                Some(path) => Ok(Kubeconfig::read(path, context)?),
                None => Err(CliError::NoKubeconfig { tried: paths }),
            },
            Self::Listed(tried) => Err(CliError::NoKubeconfig { tried }),
        }
    }
}

/// Whether verbs reach the cluster of this kubeconfig, as its user, when no flag names one.
#[must_use]
pub fn finds(kubeconfig: &Path, variable: fn(&str) -> Option<String>) -> bool {
    let found = places(None, variable).read(None);
    let wanted = Kubeconfig::read(kubeconfig, None);
    matches!((found, wanted), (Ok(found), Ok(wanted)) if found == wanted)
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
    let ours = data_home(variable).map(|data| data.join("pontoon/dev/admin.kubeconfig"));
    let kubectls = home.map(|home| home.join(".kube/config"));
    Places::Usual(ours.into_iter().chain(kubectls).collect())
}

/// Where a user's programs keep things (the XDG base directory specification).
pub fn data_home(variable: fn(&str) -> Option<String>) -> Option<PathBuf> {
    let named = variable("XDG_DATA_HOME").map(PathBuf::from);
    named.or_else(|| variable("HOME").map(|home| PathBuf::from(home).join(".local/share")))
}

#[cfg(test)]
mod tests {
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
    fn devs_kubeconfig_comes_before_kubectls() {
        let home = |name: &str| (name == "HOME").then(|| "/home/a".to_owned());
        assert_eq!(
            places(None, home),
            Places::Usual(vec![
                "/home/a/.local/share/pontoon/dev/admin.kubeconfig".into(),
                "/home/a/.kube/config".into()
            ])
        );
        let data = |name: &str| (name == "XDG_DATA_HOME").then(|| "/data".to_owned());
        assert_eq!(
            places(None, data),
            Places::Usual(vec!["/data/pontoon/dev/admin.kubeconfig".into()])
        );
    }
}

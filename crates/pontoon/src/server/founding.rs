//! Under systemd, only `pontoon cluster init` founds a cluster. Otherwise a first server whose disk is
//! empty or not mounted would found a second one at its old address.

use crate::server_record;
use anyhow::bail;
use pontoon_cli::internal::FOUNDING_PERMIT;
use pontoon_types::internal::suggest;
use std::path::PathBuf;

/// The directory with the file that `init` has written. Outside the package's unit, none is needed.
#[derive(Debug)]
pub(super) struct Permit(Option<PathBuf>);

impl Permit {
    /// systemd sets `STATE_DIRECTORY` from the unit's `StateDirectory=pontoon`, also in units of older packages.
    pub(super) fn of_unit(variable: impl Fn(&str) -> Option<String>) -> anyhow::Result<Self> {
        let directory = variable("STATE_DIRECTORY").map(PathBuf::from);
        let directory = directory.filter(|it| it.ends_with("pontoon"));
        if let Some(permit) = directory.as_ref().map(|it| it.join(FOUNDING_PERMIT))
            && !permit.exists()
        {
            bail!(
                "this server has no data, and does not found a cluster by itself. If its disk is not mounted, mount it. To replace \
                 a server, run `pontoon cluster join`. For a new cluster, run `pontoon cluster init`, or `{command}`",
                command = suggest!("touch {}", permit.display())
            );
        }
        Ok(Self(directory))
    }

    /// A permit holds for one cluster.
    pub(super) fn use_up(self) -> anyhow::Result<()> {
        self.0
            .map_or(Ok(()), |it| server_record::remove(&it, FOUNDING_PERMIT))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_unit_founds_once_and_only_with_a_permit() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("pontoon");
        std::fs::create_dir(&directory).unwrap();
        let unit = |_: &str| Some(directory.display().to_string());
        let refused = Permit::of_unit(unit).unwrap_err().to_string();
        assert!(refused.contains("pontoon cluster init"), "{refused}");
        std::fs::write(directory.join(FOUNDING_PERMIT), "").unwrap();
        Permit::of_unit(unit).unwrap().use_up().unwrap();
        assert!(Permit::of_unit(unit).is_err());
    }

    #[test]
    fn other_servers_need_no_permit() {
        for state in [None, Some("/var/lib/runner")] {
            let permit = Permit::of_unit(|_| state.map(str::to_owned));
            permit.unwrap().use_up().unwrap();
        }
    }
}

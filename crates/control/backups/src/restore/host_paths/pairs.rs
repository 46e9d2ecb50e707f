//! A host path is copied only while a pod mounts it, and a PVC always. So the newest copies of a
//! stopped workload do not match. Pure.

use super::source;
use crate::claims;
use crate::host_paths::name_of;
use crate::records::{self, HostPath, Series};
use crate::restore::Users;
use crate::restore::plan::Plan;
use pontoon_api::volume::host_paths;
use pontoon_state::View;

/// The last backup that captured a PVC together with a host path.
pub(in crate::restore) struct Pair {
    pub(in crate::restore) backup: String,
    pub(in crate::restore) place: HostPath,
    /// The series that were captured with the host path.
    members: Vec<String>,
    has_new_partner: bool,
}

impl Pair {
    /// `None` unless the PVC has a newer copy than a host path that a workload still includes.
    /// `own` ends with the backup that is restored.
    pub(in crate::restore) fn of(view: &View, own: &Series) -> Option<Self> {
        let backup = &own.entries.last()?.backup;
        let mut copies = (own.entries.iter().rev())
            .filter(|it| it.is_result() && !it.outcome.is_failure())
            .filter_map(|it| Some((&it.backup, &it.copy()?.captured_with)));
        let (newest, present) = copies.clone().next()?;
        let (last, partners) = copies
            .find(|(_, all)| all.iter().any(|it| name_of(it).is_some()))
            .filter(|it| it.0 != newest)?;
        partners.iter().find_map(|name| {
            let series: Series = records::get(view, name)?;
            series.entry(backup)?;
            let found = source(name, &series, backup, false).filter(|it| it.backup == *last)?;
            Some(Self {
                backup: found.backup,
                place: series.host_path?,
                members: found.copy.captured_with,
                has_new_partner: present.iter().any(|it| !partners.contains(it)),
            })
        })
    }

    /// Whether a pod without the host path uses the PVCs. It would lose all that it wrote since.
    pub(in crate::restore) fn is_outlived(&self, users: &Users) -> bool {
        let pods = (self.members.iter()).filter_map(|it| users.get(claims::split(it).1));
        self.has_new_partner
            || pods
                .flatten()
                .any(|(_, pod)| host_paths::of(pod).all(|it| it.path != self.place.path))
    }
}

/// The backup whose copy of a host path matches the PVCs of a plan.
pub(super) fn backup_for<'a>(plan: &'a Plan, series: &str) -> &'a str {
    let mut restores = plan.items.iter().flat_map(|it| &it.restore);
    restores
        .find(|it| it.source.copy.captured_with.iter().any(|it| it == series))
        .map_or(plan.backup.as_str(), |it| it.source.backup.as_str())
}

//! Where the files would run something else than Docker does. The files may have been edited since,
//! and `sudo` gives them other variables and another `~`.

use super::conflicts::Conflict;
use super::engine::{Container, Mount};
use super::processes::data_path;
use super::transfers::Plan;
use pontoon_compose::{Remark, internal::ServiceFootprint};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const ALIGN: &str =
    "make the files say what Docker runs. `sudo -E` keeps your variables and your ~";
const MOVE_NEIGHBOURS: &str =
    "let those containers use a published port, or stop them and take them over next";

impl Plan<'_> {
    /// A deployed service has been through this, and may have moved on.
    pub(super) fn differences(&self) -> Vec<Conflict> {
        let mut remarks = BTreeSet::new();
        for &(service, container) in self.containers.iter().filter(|it| !it.0.is_deployed) {
            let mounts = container.mounts().iter();
            let lost = mounts.filter_map(|it| self.lost_mount(service, container, it));
            remarks.extend(lost.map(|it| (it, ALIGN)));
            remarks.extend(
                self.other_variables(service, container)
                    .map(|it| (it, ALIGN)),
            );
            remarks.extend(
                self.neighbours(service, container)
                    .map(|it| (it, MOVE_NEIGHBOURS)),
            );
        }
        let conflict = |(remark, hint)| Conflict {
            remark,
            hint,
            is_fatal: true,
        };
        remarks.into_iter().map(conflict).collect()
    }

    /// Unless the mount is copied, or used in place.
    fn lost_mount(
        &self,
        service: &ServiceFootprint,
        container: &Container,
        mount: &Mount,
    ) -> Option<Remark> {
        let (engine, target) = (&self.survey.engine, mount.destination.trim_end_matches('/'));
        let planned = service.mounts.get(target);
        let volume = engine.volumes.get(&mount.name);
        let mut transfers = self.copies.iter().chain(&self.kept);
        let claim = planned.and_then(|it| it.claim.as_deref());
        // An anonymous volume without a PVC is judged when the image's VOLUME is known.
        if let Some(own) = volume
            && transfers.any(|it| {
                it.volume.name == own.name && (own.is_anonymous() || it.claim.as_deref() == claim)
            })
        {
            return other_part(service, container, mount).filter(|_| !own.is_anonymous());
        }
        let (source, path) = (
            engine.source(mount),
            planned.and_then(|it| it.path.as_deref()),
        );
        let name = match volume {
            Some(volume) if volume.is_directory() => format!("the volume {}", volume.name),
            Some(_) => source.display().to_string(),
            None => data_path(source)?.display().to_string(),
        };
        let is_in_place = path.is_some_and(|it| {
            it == source || (data_path(it).is_some() && data_path(it) == data_path(source))
        });
        // Secrets and configs are read-only mounts in Docker, and copies here. A user has made the PVC
        // for a volume of a driver.
        let is_replaced = (path.is_none() && !mount.is_writable)
            || (claim.is_some() && volume.is_some_and(|it| !it.is_directory()));
        if is_in_place || is_replaced {
            return None;
        }
        let instead = match (path, claim) {
            (Some(path), _) => path.display().to_string(),
            (None, Some(claim)) => format!("the PVC {claim}, without that data"),
            (None, None) => "nothing".to_owned(),
        };
        Some(planned.map_or(&service.at, |it| &it.at).says(format!(
            "{} has {name} at {target}, and {} would get {instead}",
            container.name(),
            service.key
        )))
    }

    /// It names no values, which may be passwords.
    fn other_variables(&self, service: &ServiceFootprint, container: &Container) -> Option<Remark> {
        let image = self.survey.engine.images.get(&container.image)?;
        let (present, mut next) = (by_name(container.variables()), by_name(image.variables()));
        next.extend(
            service
                .environment
                .iter()
                .map(|it| (it.0.as_str(), it.1.as_str())),
        );
        let mut names = BTreeSet::from_iter(present.keys().chain(next.keys()).copied());
        names.retain(|it| present.get(it) != next.get(it));
        (!names.is_empty()).then(|| {
            service.at.says(format!(
                "{} would get other values than {} has for: {}",
                service.key,
                container.name(),
                Vec::from_iter(names).join(", ")
            ))
        })
    }

    /// Docker's networks do not reach pods.
    fn neighbours(
        &self,
        service: &ServiceFootprint,
        container: &Container,
    ) -> impl Iterator<Item = Remark> {
        let survey = self.survey;
        container.networks().filter(|_| container.state.running).filter_map(move |network| {
            let others = survey.engine.running().filter(|it| !survey.owns(it));
            let members = others.filter(|it| it.networks().any(|it| it == network));
            let names = Vec::from_iter(members.map(Container::name)).join(", ");
            (!names.is_empty()).then(|| {
                service.at.says(format!(
                    "{} would leave Docker's network {network}, and lose its connection with {names}",
                    service.key
                ))
            })
        })
    }
}

/// A named volume is copied whole, so the service must get the same `subpath` of it.
fn other_part(service: &ServiceFootprint, container: &Container, mount: &Mount) -> Option<Remark> {
    let target = mount.destination.trim_end_matches('/');
    let planned = service.mounts.get(target)?;
    let root = Path::new("/");
    let (present, next) = (
        root.join(container.sub_path(mount)),
        root.join(&planned.sub_path),
    );
    (present != next).then(|| {
        planned.at.says(format!(
            "{} has {} of the volume {} at {target}, and {} would get {}",
            container.name(),
            present.display(),
            mount.name,
            service.key,
            next.display()
        ))
    })
}

fn by_name(variables: &[String]) -> BTreeMap<&str, &str> {
    variables
        .iter()
        .filter_map(|it| it.split_once('='))
        .collect()
}

//! Decides what a take-over stops, and which of Docker's volumes goes into which PVC.

use super::engine::{Container, Volume};
use super::{Survey, claims};
use crate::error::ComposeError;
use pontoon_compose::{Place, internal::ServiceFootprint};
use pontoon_operations::internal::metadata;
use pontoon_types::internal::suggest;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::{fmt, path::Path};

/// A volume of Docker, and where the project expects its data.
pub(super) struct Transfer<'a> {
    pub volume: &'a Volume,
    pub service: &'a ServiceFootprint,
    pub at: &'a Place,
    /// The path in the container.
    pub target: &'a str,
    /// `None` also while the cluster does not know the image's VOLUME.
    pub claim: Option<String>,
    /// The directory within the PVC.
    pub sub_path: &'a str,
}

pub(super) struct Plan<'a> {
    pub survey: &'a Survey,
    /// In start order.
    pub containers: Vec<(&'a ServiceFootprint, &'a Container)>,
    pub copies: Vec<Transfer<'a>>,
    /// Their PVCs have data of their own.
    pub kept: Vec<Transfer<'a>>,
}

impl fmt::Display for Transfer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.volume.is_anonymous() {
            write!(
                f,
                "the volume {:.12} ({} of {})",
                self.volume.name, self.target, self.service.key
            )
        } else {
            write!(f, "the volume {}", self.volume.name)
        }
    }
}

impl<'a> Transfer<'a> {
    /// Replicas count from 1.
    fn new(
        volume: &'a Volume,
        service: &'a ServiceFootprint,
        target: &'a str,
        replica: usize,
    ) -> Self {
        let mount = service.mounts.get(target);
        let mut claim = mount.and_then(|it| it.claim.clone());
        if replica > 1 && mount.is_some_and(|it| it.is_per_replica) {
            claim = claim.map(|first| format!("{first}-{replica}"));
        }
        Self {
            volume,
            service,
            at: mount.map_or(&service.at, |it| &it.at),
            target,
            claim,
            sub_path: mount
                .filter(|_| volume.is_anonymous())
                .map_or("", |it| it.sub_path.as_str()),
        }
    }

    pub(super) fn refusal(
        &self,
        reason: impl fmt::Display,
        hint: impl Into<String>,
    ) -> ComposeError {
        let remark = self
            .at
            .says(format!("{self} cannot be taken over: {reason}"));
        ComposeError::VolumeRefused {
            remark,
            advice: hint.into(),
        }
    }
}

impl Survey {
    pub(super) fn owns(&self, container: &Container) -> bool {
        container.project() == Some(self.footprint.project.as_str())
    }

    pub(super) fn containers_of<'a>(
        &'a self,
        service: &'a ServiceFootprint,
    ) -> impl Iterator<Item = &'a Container> {
        let all = self.engine.containers.iter();
        all.filter(move |it| self.owns(it) && it.service() == service.key)
    }

    pub(super) fn claim(&self, name: Option<&str>) -> Option<&Value> {
        self.claims.as_ref()?.get(name?)
    }

    pub(super) fn transfers(&self) -> Vec<Transfer<'_>> {
        let mut all = Vec::new();
        for service in &self.footprint.services {
            let mut named = BTreeSet::new();
            for (target, mount) in &service.mounts {
                if let Some(name) = &mount.docker_volume
                    && let Some(volume) = self.engine.volumes.get(name)
                {
                    named.insert(target.as_str());
                    all.push(Transfer::new(volume, service, target, 1));
                }
            }
            let mut replicas = Vec::from_iter(self.containers_of(service));
            replicas.sort_by_key(|it| it.number());
            // What a container has at a path counts also if the file has another name for it.
            for (replica, container) in (1..).zip(replicas) {
                for mount in container.mounts() {
                    let target = mount.destination.trim_end_matches('/');
                    if !named.contains(target)
                        && let Some(volume) = self.engine.volumes.get(&mount.name)
                    {
                        all.push(Transfer::new(volume, service, target, replica));
                    }
                }
            }
        }
        // A named volume without a PVC is a bind mount, or has left the file.
        all.retain(|it| it.claim.is_some() || it.volume.is_anonymous());
        let mut seen = BTreeSet::new();
        all.retain(|it| seen.insert((it.volume.name.clone(), it.claim.clone())));
        all
    }

    pub(super) fn refuse_partial_copies(&self) -> Result<(), ComposeError> {
        self.refuse_partial_copies_except(&[])
    }

    fn refuse_partial_copies_except(&self, copies: &[Transfer<'_>]) -> Result<(), ComposeError> {
        for mount in self
            .footprint
            .services
            .iter()
            .flat_map(|it| it.mounts.values())
        {
            if let Some(name) = mount.claim.as_deref()
                && self.claim(Some(name)).is_some_and(claims::is_partial)
                && copies.iter().all(|it| it.claim.as_deref() != Some(name))
            {
                let remark = mount.at.says(format!(
                    "the PVC {name} has an incomplete copy of a Docker volume"
                ));
                return Err(ComposeError::PartialCopy {
                    remark,
                    namespace: self.namespace.clone(),
                    holder: claims::holder_name(&self.footprint.project),
                    claim: name.to_owned(),
                });
            }
        }
        Ok(())
    }

    pub(super) fn plan(&self) -> Result<Plan<'_>, ComposeError> {
        let mut plan = Plan {
            survey: self,
            containers: Vec::new(),
            copies: Vec::new(),
            kept: Vec::new(),
        };
        for service in &self.footprint.services {
            plan.containers
                .extend(self.containers_of(service).map(|it| (service, it)));
        }
        for container in self.engine.running().filter(|it| self.owns(it)) {
            // Docker would delete the anonymous volumes of a container that removes itself.
            if container.host_config.auto_remove
                || plan.containers.iter().all(|it| it.1.id != container.id)
            {
                return Err(ComposeError::UnknownContainer {
                    container: container.name().to_owned(),
                });
            }
        }
        for transfer in self.transfers() {
            if let Some(claim) = self
                .claim(transfer.claim.as_deref())
                .filter(|it| !claims::is_partial(it))
            {
                self.check_kept(&transfer, claim)?;
                plan.kept.push(transfer);
            } else {
                self.check_copy(&transfer)?;
                plan.copies.push(transfer);
            }
        }
        self.refuse_partial_copies_except(&plan.copies)?;
        let is_deployed = self.footprint.services.iter().any(|it| it.is_deployed);
        if plan.containers.is_empty()
            && plan.copies.is_empty()
            && plan.kept.is_empty()
            && !is_deployed
        {
            return Err(ComposeError::NothingToTakeOver {
                project: self.footprint.project.clone(),
            });
        }
        Ok(plan)
    }

    /// The containers that may write to a volume, also stopped ones.
    pub(super) fn writers<'a>(&'a self, volume: &'a Volume) -> impl Iterator<Item = &'a Container> {
        self.engine.containers.iter().filter(move |container| {
            container
                .mounts()
                .iter()
                .any(|it| it.is_writable && it.name == volume.name)
        })
    }

    fn check_copy(&self, transfer: &Transfer<'_>) -> Result<(), ComposeError> {
        if !transfer.volume.is_directory() {
            return Err(transfer.refusal(
                "a driver or a device has its files",
                "make a PVC for that storage, and set external: true",
            ));
        }
        if !self.is_here(transfer.service) {
            return Err(transfer.refusal(
                "its service is tied to another node",
                "take it over on this node, and move the volume afterwards",
            ));
        }
        match self
            .writers(transfer.volume)
            .find(|it| it.state.running && !self.owns(it))
        {
            Some(other) => Err(transfer.refusal(
                format!("the Docker container {} writes to it too", other.name()),
                "stop that container first",
            )),
            None => Ok(()),
        }
    }

    /// When both sides have been written to, only a person can choose.
    fn check_kept(&self, transfer: &Transfer<'_>, claim: &Value) -> Result<(), ComposeError> {
        let name = transfer.claim.as_deref().unwrap_or_default();
        if metadata(claim).deletion_timestamp.is_some() {
            return Err(transfer.refusal(
                format!("the PVC {name} is being deleted"),
                "delete the pods that use it, and repeat the command",
            ));
        }
        let since = claims::filled_at(claim);
        let is_newer = |it: &Container| {
            it.state.running || it.state.started_at.parse::<jiff::Timestamp>().ok() > since
        };
        if transfer.volume.is_directory() && self.writers(transfer.volume).any(is_newer) {
            return Err(transfer.refusal(
                format!("Docker has used it since the PVC {name} got its data, so either may be newer"),
                format!("to keep the PVC's data, stop the project in Docker and leave --take-over out. To replace it, {}", self.how_to_replace(name)),
            ));
        }
        Ok(())
    }

    fn how_to_replace(&self, claim: &str) -> String {
        format!(
            "first run `pontoon compose down` and `{command}`",
            command = suggest!("pontoon delete -n {} pvc/{}", self.namespace, claim)
        )
    }
}

impl Plan<'_> {
    /// The preview.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = vec![format!(
            "The take-over of Docker's project {}:",
            self.survey.footprint.project
        )];
        for image in self.images() {
            lines.push(format!("  loads the image {image}, if Docker has it, in place of any loaded image of that name"));
        }
        for (service, container) in &self.containers {
            if service.image.is_none() && !service.is_deployed {
                lines.push(format!(
                    "  loads the image of {}, without a build",
                    container.name()
                ));
            }
        }
        for (_, container) in self.containers.iter().rev().filter(|it| it.1.state.running) {
            lines.push(format!(
                "  stops the container {}, and turns its restart off",
                container.name()
            ));
        }
        for copy in &self.copies {
            lines.push(match copy.claim.as_deref() {
                Some(claim) => format!("  copies {copy} to the PVC {claim}"),
                None => format!("  copies {copy}, if the service keeps a volume there"),
            });
        }
        for kept in &self.kept {
            let claim = kept.claim.as_deref().unwrap_or_default();
            lines.push(format!(
                "  does not copy {kept}, because the PVC {claim} exists. To replace its data, {}",
                self.survey.how_to_replace(claim)
            ));
        }
        for path in self.paths() {
            lines.push(format!(
                "  uses {} in place, without a copy",
                path.display()
            ));
        }
        lines.extend(self.omissions());
        lines
    }

    /// The replicas and volumes that Docker has, and the files do not ask for.
    pub(super) fn omissions(&self) -> Vec<String> {
        let (survey, mut lines) = (self.survey, Vec::new());
        for service in &survey.footprint.services {
            let (key, replicas) = (&service.key, service.replicas);
            let count = survey.containers_of(service).count() as u64;
            if count > replicas {
                lines.push(format!(
                    "  runs {replicas} of the {count} replicas of {key}. To keep all, set scale: {count}"
                ));
            }
        }
        let active =
            BTreeSet::from_iter(survey.footprint.services.iter().map(|it| it.key.as_str()));
        let planned = self.copies.iter().chain(&self.kept);
        let mut told = BTreeSet::from_iter(planned.map(|it| &it.volume.name));
        for container in &survey.engine.containers {
            let key = container.service();
            if !survey.owns(container) || key.is_empty() || active.contains(key) {
                continue;
            }
            for mount in container.mounts() {
                if survey.engine.volumes.contains_key(&mount.name) && told.insert(&mount.name) {
                    lines.push(format!(
                        "  does not copy the volume {}. To copy it, add the file or --profile of {key}",
                        mount.name
                    ));
                }
            }
        }
        lines
    }

    /// A deployed service may have a newer image than Docker. An archive of Docker's does not keep
    /// a registry's digest, so nodes pull such an image.
    pub(super) fn images(&self) -> BTreeSet<&str> {
        let services = &self.survey.footprint.services;
        let deployed = services.iter().filter(|it| it.is_deployed);
        let deployed = BTreeSet::from_iter(deployed.filter_map(|it| it.image.as_deref()));
        let all = services.iter().filter_map(|it| it.image.as_deref());
        all.filter(|it| !it.contains('@') && !deployed.contains(it))
            .collect()
    }

    /// The bind mounts that both Docker and the cluster write to.
    pub(super) fn paths(&self) -> BTreeSet<&Path> {
        let services = self.survey.footprint.services.iter();
        let mounts = services.flat_map(|it| it.mounts.values());
        let paths = mounts.filter_map(|it| it.written_path.as_deref());
        paths
            .filter(|it| super::processes::data_path(it).is_some())
            .collect()
    }

    /// The commands that start the project in Docker as it was.
    pub(super) fn docker_commands(&self) -> Vec<pontoon_types::internal::Command> {
        let mut policies: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (service, container) in &self.containers {
            // An interrupted take-over has turned the container's own policy off.
            let policy = container
                .restart()
                .unwrap_or_else(|| service.restart.clone());
            if !matches!(policy.as_str(), "" | "no" | "none" | "false") {
                policies.entry(policy).or_default().push(container.name());
            }
        }
        let updates = policies.iter().map(|(policy, names)| {
            suggest!("docker update --restart={}", policy).with_values(names)
        });
        let compose = suggest!("docker compose -p {}", self.survey.footprint.project);
        let start = if self.containers.is_empty() {
            suggest!(compose => "up -d")
        } else {
            suggest!(compose => "start")
        };
        updates.chain([start]).collect()
    }
}
